//! `run_application`: runs an application as the main program.

use std::fmt;

use noex_core::{ExitReason, report};
use noex_gen_server::StartError;
use noex_supervisor::{Application, ApplicationServer};
use thiserror::Error;

use crate::shutdown_signal;

/// The reason why a program that runs as an [`Application`] failed. By the time this error is
/// returned, the application's children have been stopped.
#[derive(Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ApplicationError {
    /// A hook or a child failed to start.
    #[error("the program failed to start: {0}")]
    Start(#[from] StartError),
    /// The root supervisor exited with an error, usually because it gave up restarting a child.
    /// This error is also returned if the node has [failed](crate::Node::failure).
    #[error("the program failed: {0}")]
    Failed(ExitReason),
}

noex_core::exit_reason_from!(ApplicationError);

/// Prints the `Display` text, because Rust prints the error of `main` with `Debug`.
impl fmt::Debug for ApplicationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Runs `application` as the main program.
///
/// Starts the application's root supervisor on the current node, and waits until the supervisor
/// exits or the program is asked to stop. In any program, you can request a stop with
/// [`request_shutdown`](crate::request_shutdown). Under [`#[noex::main]`](macro@crate::main),
/// SIGTERM and SIGINT have the same effect.
///
/// You can also pass a [`SupervisorBuilder`](crate::supervisor::SupervisorBuilder) as the
/// application. To run a server with a `Global` name, put a `DistributedSupervisor` under the root
/// supervisor, as shown in
/// [the guide to singletons](crate::guide::distributed_supervision#run-a-singleton).
///
/// After a signal, this function returns while the application is still running.
/// [`Node::stop`](crate::Node::stop) then stops the application:
/// [`prep_stop`](Application::prep_stop) runs, in-flight calls are answered, names are released,
/// the children stop in reverse order, [`stop`](Application::stop) runs, and the node leaves the
/// cluster.
///
/// The program is finished when the root supervisor exits normally, either because it was stopped
/// or because its [significant](crate::ChildSpec::significant) children have exited. If the root
/// supervisor gives up because its children fail too often, this function returns an error.
///
/// # Errors
/// Fails with an [`ApplicationError`]. If `main` returns the error, Rust prints it, and the program
/// exits with code 1.
///
/// # Cancel safety
/// Dropping the future during startup kills the application. If you drop the future later, the
/// application keeps running.
///
/// # Examples
/// ```no_run
/// use noex::prelude::*;
/// # struct Log;
/// # #[noex::server]
/// # impl Log { fn init() -> Self { Self } }
/// # struct Till;
/// # #[noex::server]
/// # impl Till { fn init() -> Self { Self } }
///
/// #[noex::main]
/// async fn main() -> Result<(), ApplicationError> {
///     let shop = Supervisor::builder()
///         .child(ChildSpec::new("log", || Log::start(()).name("log")))
///         .child(ChildSpec::new("till", || Till::start(()).name("till")));
///     run_application(shop).await
/// }
/// ```
pub async fn run_application(application: impl Application) -> Result<(), ApplicationError> {
    let node = noex_core::LocalNode::current();
    let outcome = run(application).await;
    if let Some(node) = node
        && let Some(failure) = node.vitals().failure()
    {
        return Err(ApplicationError::Failed(failure.reason.clone()));
    }
    if let Err(error) = &outcome {
        report!(error, EventKind::ProgramFailed, "{error}");
    }
    outcome
}

async fn run(application: impl Application) -> Result<(), ApplicationError> {
    let mut start = ApplicationServer::start(application);
    // If a signal arrives during the start, wait until the application has started. It can't stop
    // gracefully before that.
    let server = tokio::select! {
        biased;
        started = &mut start => started?,
        () = shutdown_signal() => start.await?,
    };
    noex_core::info!("application started");
    let ended = server.ended();
    tokio::select! {
        biased;
        () = shutdown_signal() => Ok(()),
        reason = ended => match reason {
            ExitReason::Normal | ExitReason::Shutdown => Ok(()),
            failure => Err(ApplicationError::Failed(failure)),
        },
    }
}
