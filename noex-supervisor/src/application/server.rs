//! `ApplicationServer`: runs the hooks and the root supervisor of an application.

use std::fmt;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::process::Contained;
use noex_core::{CallError, ExitReason, LocalNode, Pid, ReplyTo, report};
use noex_gen_server::task::Task;
use noex_gen_server::{Context, Flow, GenServer, ServerRef, Start, StartError};
use serde::{Deserialize, Serialize};

use super::hooks::{AnyApplication, Application, Hook};
use crate::stop_child::stop_tree;

/// The local name of the application server on its node.
const NAME: &str = "noex.application";

/// Runs an [`Application`]. A node can have only one application.
///
/// The server counts as started once the application's root supervisor and all its children have
/// started. When the server is asked to stop, it runs `prep_stop`, stops the supervisor, and runs
/// `stop`. The supervisor can take as long as it needs to stop, up to the deadline of a
/// node that shuts down. If the supervisor exits on its own, the server exits with the same reason.
///
/// If a hook panics or times out, no other hooks run. The children are still stopped.
pub struct ApplicationServer {
    /// The application, or `None` after one of its hooks has failed.
    application: Option<Contained<Box<dyn AnyApplication>>>,
    /// The root supervisor, while it runs.
    root: Option<Pid>,
    is_prepared: bool,
}

/// The arguments of an [`ApplicationServer`], created from an [`Application`].
pub struct ApplicationArgs(Box<dyn AnyApplication>);

impl<A: Application> From<A> for ApplicationArgs {
    fn from(application: A) -> Self {
        Self(Box::new(application))
    }
}

/// The calls of an [`ApplicationServer`].
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ApplicationCall {
    /// Runs the `prep_stop` hook unless it has already run.
    PrepareStop(ReplyTo<()>),
}

impl ApplicationServer {
    /// Starts `application`. Completes when all children of its root supervisor have started.
    ///
    /// # Errors
    /// Returns [`StartError::Init`] with the reason if the `start` hook or the supervisor failed,
    /// and [`StartError::AlreadyStarted`] if the node already has an application.
    ///
    /// # Examples
    /// See [`Application`].
    pub fn start(application: impl Application) -> Start<Self> {
        <Self as GenServer>::start(application.into()).name(NAME)
    }

    /// Returns the application running on `node`, if any.
    ///
    /// # Examples
    /// See [`Application`].
    #[must_use]
    pub fn of(node: &LocalNode) -> Option<ServerRef<Self>> {
        let _inside = node.enter_block();
        node.whereis(NAME).map(ServerRef::from_pid)
    }

    /// Runs the application's [`prep_stop`](Application::prep_stop), unless it ran before. The
    /// children keep running.
    ///
    /// # Errors
    /// Returns [`CallError`] if the server has exited.
    #[doc(hidden)]
    pub async fn prepare_stop(server: &ServerRef<Self>) -> Result<(), CallError> {
        let prepared = server.call(ApplicationCall::PrepareStop);
        prepared.timeout(Duration::MAX).await
    }

    async fn run_prep_stop(&mut self) {
        if !std::mem::replace(&mut self.is_prepared, true) {
            self.run("prep_stop", |application| application.prep_stop())
                .await;
        }
    }

    /// Runs a hook in its own task, so that the server can still stop the children if the hook
    /// panics or hangs.
    async fn run(
        &mut self,
        name: &str,
        hook: impl for<'a> FnOnce(&'a mut dyn AnyApplication) -> Hook<'a> + Send + 'static,
    ) {
        let Some(mut application) = self.application.take() else {
            return;
        };

        let mut task = Task::spawn_unlinked(async move {
            hook(&mut **application).await;
            application
        });
        let node = LocalNode::current();
        let budget = node.as_ref().map(LocalNode::stop_budget);
        match task.yield_for(budget.unwrap_or_default().patience()).await {
            Some(Ok(application)) => self.application = Some(application),
            Some(Err(reason)) => report!(
                error, EventKind::UncleanStop, hook = name, %reason,
                "application hook failed: skipping later hooks"
            ),
            None => {
                report!(
                    error,
                    EventKind::UncleanStop,
                    hook = name,
                    "application hook timed out: killing it, skipping later hooks"
                );
                // Don't wait until the task has ended, because the hook may block its thread.
                drop(Task::spawn_unlinked(task.shutdown(Duration::ZERO)));
            }
        }
    }
}

impl GenServer for ApplicationServer {
    type Args = ApplicationArgs;
    type Call = ApplicationCall;
    type Cast = ();

    const __ROLE: Role = Role::Application;

    const __OWNED_STOP_TIMEOUT: Option<Duration> = Some(Duration::MAX);

    async fn init(args: ApplicationArgs, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let mut application = Contained::new(args.0);
        let supervisor = application
            .start()
            .await
            .map_err(|error| ExitReason::with_causes(&*error))?;
        let root = supervisor.start_link().await.map_err(|error| match error {
            StartError::Init(reason) => reason,
            other => ExitReason::error(other),
        })?;
        Ok(Self {
            application: Some(application),
            root: Some(root.pid()),
            is_prepared: false,
        })
    }

    async fn handle_call(&mut self, call: ApplicationCall, _cx: &mut Context<Self>) -> Flow {
        let ApplicationCall::PrepareStop(reply) = call;
        self.run_prep_stop().await;
        reply.send(());
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Exit(exit) if self.root == Some(exit.from) => {
                self.root = None;
                Flow::Stop(exit.reason)
            }
            // Any other linked process was started by the `start` hook. If such a process fails,
            // the application ends too.
            Info::Exit(exit) if exit.reason != ExitReason::Normal => Flow::Stop(exit.reason),
            _other => Flow::Continue,
        }
    }

    async fn terminate(&mut self, _reason: &ExitReason, cx: &mut Context<Self>) {
        if let Some(root) = self.root.take() {
            self.run_prep_stop().await;
            stop_tree(cx.node(), cx.pid(), root).await;
        }
        self.run("stop", |application| application.stop()).await;
    }

    /// Returns a fixed protocol name. The default is the path of the type, which would change if
    /// the type moved to another module.
    fn protocol() -> &'static str {
        "noex.application.1"
    }
}

impl fmt::Debug for ApplicationServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApplicationServer")
            .field("root", &self.root)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for ApplicationArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApplicationArgs").finish_non_exhaustive()
    }
}
