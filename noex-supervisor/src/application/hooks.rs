//! `Application`: a program, with hooks for its start and stop.

use std::error::Error;
use std::future::Future;
use std::pin::Pin;

use crate::supervisor::SupervisorBuilder;

/// A program's root [`Supervisor`](crate::Supervisor) and lifecycle hooks, like an application in
/// Erlang/OTP.
///
/// The hooks run before the supervisor starts, before it stops, and after it has stopped.
///
/// A [`SupervisorBuilder`] is an application without hooks. An
/// [`ApplicationServer`](crate::ApplicationServer) runs an application on a node, and
/// `noex::run_application` runs it as the whole program.
///
/// # Examples
/// A program passes its application to `run_application`. This example runs an application the way
/// a test would:
/// ```
/// use std::error::Error;
/// use std::sync::mpsc::{Sender, channel};
///
/// use noex::prelude::*;
/// use noex::supervisor::{ApplicationServer, SupervisorBuilder};
///
/// struct Shop {
///     log: Sender<&'static str>,
/// }
///
/// impl Application for Shop {
///     async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
///         let float: u32 = "5000".parse()?; // from the configuration
///         let till = ChildSpec::new("till", move || Agent::start(move || float).name("till"));
///         Ok(Supervisor::builder().child(till))
///     }
///
///     async fn prep_stop(&mut self) {
///         self.log.send("no new customers").unwrap();
///     }
///
///     async fn stop(&mut self) {
///         self.log.send("closed").unwrap();
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let (log, lines) = channel();
/// ApplicationServer::start(Shop { log }).await?;
/// assert!(ApplicationServer::of(node.local()).is_some());
///
/// node.stop().await;
/// assert_eq!(Vec::from_iter(lines.try_iter()), ["no new customers", "closed"]);
/// # Ok(())
/// # }
/// ```
pub trait Application: Send + 'static {
    /// Returns the root supervisor, which the application then starts. The application counts as
    /// started once all children of this supervisor have started. Use this method to create
    /// everything that the children need.
    ///
    /// # Errors
    /// If this hook returns an error, the application does not start, and no other hook runs.
    fn start(
        &mut self,
    ) -> impl Future<Output = Result<SupervisorBuilder, Box<dyn Error + Send + Sync>>> + Send;

    /// Runs when the application is asked to stop, while all its children are still running. Use it
    /// to stop accepting new work.
    ///
    /// The hook times out after 5 s, which `NOEX_STOP_TIMEOUT` extends. It does not run if the root
    /// supervisor exited on its own.
    fn prep_stop(&mut self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Runs after all children have exited, even if the root supervisor exited on its own. The hook
    /// times out like [`prep_stop`](Self::prep_stop).
    fn stop(&mut self) -> impl Future<Output = ()> + Send {
        async {}
    }
}

impl Application for SupervisorBuilder {
    async fn start(&mut self) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Ok(std::mem::take(self))
    }
}

/// The future of a hook.
pub(super) type Hook<'a, T = ()> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The dyn-compatible form of [`Application`].
pub(super) trait AnyApplication: Send {
    fn start(&mut self) -> Hook<'_, Result<SupervisorBuilder, Box<dyn Error + Send + Sync>>>;
    fn prep_stop(&mut self) -> Hook<'_>;
    fn stop(&mut self) -> Hook<'_>;
}

impl<A: Application> AnyApplication for A {
    fn start(&mut self) -> Hook<'_, Result<SupervisorBuilder, Box<dyn Error + Send + Sync>>> {
        Box::pin(Application::start(self))
    }

    fn prep_stop(&mut self) -> Hook<'_> {
        Box::pin(Application::prep_stop(self))
    }

    fn stop(&mut self) -> Hook<'_> {
        Box::pin(Application::stop(self))
    }
}
