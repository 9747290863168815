//! `IntoConfig`: what the function in `#[noex::main(config = …)]` may return.

use std::error::Error;

use noex_cluster::ClusterConfig;
use noex_core::text_with_causes;

/// A configuration, or the result of loading one.
#[diagnostic::on_unimplemented(
    message = "the `config` function returns `{Self}`",
    label = "expected `ClusterConfig` or `Result<ClusterConfig, E>`",
    note = "the function can't be async, but it can call `tokio::runtime::Handle::current().block_on`"
)]
pub trait IntoConfig {
    /// Returns the configuration.
    ///
    /// # Errors
    /// The text of the function's error, with its causes.
    fn into_config(self) -> Result<ClusterConfig, String>;
}

impl IntoConfig for ClusterConfig {
    fn into_config(self) -> Result<ClusterConfig, String> {
        Ok(self)
    }
}

impl<E: Into<Box<dyn Error>>> IntoConfig for Result<ClusterConfig, E> {
    fn into_config(self) -> Result<ClusterConfig, String> {
        self.map_err(|error| text_with_causes(&*error.into()))
    }
}
