//! `TaskOutput`: what a task can return if no caller awaits it.

use std::convert::Infallible;
use std::error::Error;

use noex_core::ExitReason;

/// The output of a task that no caller awaits, such as one from
/// [`Context::spawn`](crate::Context::spawn) or `ChildSpec::task`.
///
/// It is `()` or a `Result`. An `Err` makes the task fail, with the error and its causes as the
/// exit reason. An [`ExitReason`] is used as it is. The value in an `Ok` is dropped.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// async fn import() -> std::io::Result<()> {
///     std::fs::metadata("orders.csv")?;
///     Ok(())
/// }
///
/// let child = ChildSpec::task("import", import);
/// # drop(child);
/// ```
#[diagnostic::on_unimplemented(
    message = "this task can't return `{Self}`, because no caller awaits it",
    note = "return `()`, or a `Result` whose error converts to `Box<dyn Error + Send + Sync>`; \
            to discard a value, write `async move {{ _ = work.await }}`"
)]
pub trait TaskOutput {
    /// Returns the exit reason of a task that has returned this value.
    #[doc(hidden)]
    fn into_exit_reason(self) -> ExitReason;
}

impl TaskOutput for () {
    fn into_exit_reason(self) -> ExitReason {
        ExitReason::Normal
    }
}

impl<T, E> TaskOutput for Result<T, E>
where
    E: Into<Box<dyn Error + Send + Sync>>,
{
    fn into_exit_reason(self) -> ExitReason {
        match self {
            Ok(_value) => ExitReason::Normal,
            Err(error) => reason_of(error.into()),
        }
    }
}

impl TaskOutput for Infallible {
    fn into_exit_reason(self) -> ExitReason {
        match self {}
    }
}

/// This is `!`, the output of a future that loops forever. Stable Rust can only name that type as
/// the return type of a function.
impl TaskOutput for <fn() -> ! as never::Function>::Output {
    fn into_exit_reason(self) -> ExitReason {
        self
    }
}

mod never {
    #[expect(unnameable_types, reason = "it only names `!`")]
    pub trait Function {
        type Output;
    }

    impl<T> Function for fn() -> T {
        type Output = T;
    }
}

fn reason_of(error: Box<dyn Error + Send + Sync>) -> ExitReason {
    match error.downcast::<ExitReason>() {
        Ok(reason) => *reason,
        Err(error) => ExitReason::with_causes(&*error),
    }
}
