//! The cluster's secret, the keys derived from it, and each node's key pair.

#[expect(
    clippy::module_inception,
    reason = "the folder is named after its main type"
)]
mod secret;
mod secret_file;
mod strength;
mod concern;
mod keyring;
mod static_key;

pub use secret::Secret;
pub use secret::SecretError;

pub(crate) use concern::Concern;
pub(crate) use keyring::{KeyMark, Keyring, LinkKey};
pub(crate) use secret::{COMMENT, GENERATE};
pub(crate) use secret_file::SecretFile;
pub(crate) use static_key::StaticKey;
pub(crate) use strength::is_weak;
