//! The code that `#[noex::main]` runs around the body of `main`.

use std::convert::Infallible;
use std::fmt::Display;
use std::future::Future;
use std::num::NonZeroUsize;
use std::pin::{Pin, pin};
use std::process::{ExitCode, Termination};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

#[cfg(feature = "cluster")]
use noex_cluster::{BindError, ClusterConfig};
use noex_core::stop_budget::{RUNTIME_TIMEOUT, StopBudget, StopMark};
use noex_core::{EventKind, LocalNode, Share, report, setting, task};
use noex_supervisor::RootFailure;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use crate::exit_timer::{self, ExitGuard, LastLinesGuard};
#[cfg(feature = "logging")]
use crate::logging::{init as init_logging, log_panics};
use crate::stop_times::StopTimes;
use crate::stopping::{self, StopSignals};
use crate::{Node, shutdown_request, stderr, store_check};

/// How long the store may continue to open after a signal. A healthy store opens in this time, and
/// is then closed cleanly, so it leaves neither a lease nor a file that needs a repair.
const INTERRUPTED_START_TIMEOUT: Duration = Duration::from_secs(1);

/// With a single worker, one handler that never yields would stop all other servers of the node.
const DEFAULT_WORKERS_MIN: usize = 2;

/// After how many tasks a busy worker polls its sockets and timers. With tokio's default of 61, they
/// would wait for 12 ms of time slices. See `docs/design/cores.md`.
const EVENT_INTERVAL: u32 = 16;

/// Spawns a task that belongs to the current node.
///
/// Use this function instead of `tokio::spawn` if several nodes share the tokio runtime. If the
/// runtime has only one node, every task on the runtime already belongs to that node.
///
/// Like `tokio::spawn`, this function does not propagate the current trace to the new task.
///
/// # Panics
/// Panics if there is no current node.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let node = LocalNode::current().expect(
        "no current node: start one first, with #[noex::main] or Node::start_local(); on another \
         runtime or thread, call node.set_default() first; if the runtime has several nodes, \
         spawn the task inside node.within(..)",
    );
    // The task is the program's, which gets its panic from the handle.
    task::spawn(&node, future)
}

/// Calls the function that `#[noex::main(config = …)]` names.
type Configure = fn() -> Result<ClusterConfig, String>;

/// A node without a network has no configuration.
#[cfg(not(feature = "cluster"))]
type ClusterConfig = Infallible;

/// Runs `body` as the main task of a new node. Without `configure`, the node is configured from the
/// environment.
pub fn run<B, F>(worker_threads: Option<usize>, configure: Option<Configure>, body: B) -> ExitCode
where
    B: FnOnce() -> F,
    F: Future<Output: Termination>,
{
    init_logging();
    run_with(worker_threads, configure, || Ok::<_, Infallible>(()), body)
}

/// Like [`run`], for a program that sets up its logging with the function `logging`. The guard that
/// this returns is dropped after the node has stopped.
pub fn run_with_logging<G, E: Display, F: Future<Output: Termination>>(
    worker_threads: Option<usize>,
    configure: Option<Configure>,
    logging: impl FnOnce() -> Result<G, E>,
    body: impl FnOnce() -> F,
) -> ExitCode {
    // This comes first, so that `logging` can replace the hook or add to it.
    log_panics();
    run_with(worker_threads, configure, logging, body)
}

fn run_with<G, E: Display, F: Future<Output: Termination>>(
    worker_threads: Option<usize>,
    configure: Option<Configure>,
    logging: impl FnOnce() -> Result<G, E>,
    body: impl FnOnce() -> F,
) -> ExitCode {
    let _last_lines = LastLinesGuard;
    let node = Arc::new(OnceLock::new());
    if let Some(code) = store_check::run_if_requested() {
        return code;
    }

    shutdown_request::accept_for_program();
    let root_failure = Arc::new(RootFailure::default());
    let times = match StopTimes::from_env() {
        Ok(times) => times,
        Err(error) => return refuse(&error),
    };
    let _timer = match exit_timer::start(times, Arc::clone(&root_failure)) {
        Ok(guard) => guard,
        Err(error) => return refuse(&format!("cannot start the shutdown timer: {error}")),
    };

    let runtime = match runtime(worker_threads, &node) {
        Ok(runtime) => runtime,
        Err(error) => return refuse(&format!("cannot start the runtime: {error}")),
    };
    LocalNode::bind_thread(Arc::clone(&node));

    // An exporter may spawn tasks when it is set up, and wait for them when it is dropped.
    let within_runtime = runtime.enter();
    let code = match logging() {
        Ok(_guard) => {
            let body = Box::pin(async {
                let running = ExitGuard;
                let outcome = body().await;
                drop(running);
                stderr::muted_if_stalled(|| outcome.report())
            });
            let code = run_on(&runtime, &node, configure, root_failure, times, body);
            exit_timer::handle_node_stopped(code);
            code
        }
        Err(error) => refuse(&format!("cannot set up logging: {error}")),
    };

    drop(within_runtime);
    // Tasks that still block their threads end when the program exits.
    runtime.shutdown_timeout(RUNTIME_TIMEOUT);
    code
}

/// The function `main` of a program. It prints its own error.
type Body<'a> = Pin<Box<dyn Future<Output = ExitCode> + 'a>>;

/// Not generic, so that no program compiles the start and the stop of its node again.
#[inline(never)]
fn run_on(
    runtime: &Runtime,
    node: &OnceLock<LocalNode>,
    configure: Option<Configure>,
    root_failure: Arc<RootFailure>,
    times: StopTimes,
    body: Body<'_>,
) -> ExitCode {
    // Listen first, so that a signal is not missed while the configuration is loaded.
    let signals = match StopSignals::listen() {
        Ok(signals) => signals,
        Err(error) => return refuse(&format!("cannot listen for signals: {error}")),
    };

    // This is outside of `block_on`, so that the function may block on a future itself.
    let mut config = None;
    if let Some(configure) = configure {
        match configure() {
            Ok(configured) => config = Some(configured),
            Err(error) => return refuse(&format!("cannot configure the node: {error}")),
        }
    }

    let code = runtime.block_on(run_node(node, config, signals, root_failure, times, body));
    if let Some(node) = node.get() {
        node.flush_log();
    }
    code
}

fn runtime(
    worker_threads: Option<usize>,
    node: &Arc<OnceLock<LocalNode>>,
) -> std::io::Result<Runtime> {
    let node = Arc::clone(node);
    let mut builder = Builder::new_multi_thread();
    if let Some(threads) = worker_threads.or_else(default_workers) {
        builder.worker_threads(threads);
    }
    builder
        .enable_all()
        .event_interval(EVENT_INTERVAL)
        .on_thread_start(move || LocalNode::bind_thread(Arc::clone(&node)))
        .build()
}

/// Returns `None` if the user has set tokio's variable, which tokio then reads itself.
fn default_workers() -> Option<usize> {
    if std::env::var_os("TOKIO_WORKER_THREADS").is_some() {
        return None;
    }
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    Some(cores.max(DEFAULT_WORKERS_MIN))
}

async fn run_node(
    bound: &OnceLock<LocalNode>,
    config: Option<ClusterConfig>,
    mut signals: StopSignals,
    root_failure: Arc<RootFailure>,
    times: StopTimes,
    body: Body<'_>,
) -> ExitCode {
    let started = tokio::select! {
        biased;
        started = start_node(config) => started,
        // The node is still looking up its address, so there is nothing to stop.
        () = interruption(&mut signals) => return ExitCode::SUCCESS,
    };
    let node = match started {
        Ok(node) => node,
        Err(error) => return refuse(&format!("cannot start the node: {error}")),
    };
    if bound.set(node.local().clone()).is_err() {
        return refuse("this runtime already has a node");
    }
    noex_core::log::set_main_node(node.local());

    if let Some(code) = start_or_give_up(&node, &mut signals).await {
        node.stop().await;
        return code;
    }

    node.local().extend(Arc::clone(&root_failure));
    if node.failure().is_some() {
        root_failure.trigger();
    }
    let mut body = pin!(async {
        node.running().await;
        body.await
    });
    let mut has_signal = false;
    let stop_requested = async {
        tokio::select! {
            // A child that asks for the shutdown as it ends must not hide the failure.
            biased;
            () = root_failure.happened() => ExitCode::FAILURE,
            signal = signals.next() => {
                noex_core::info!(signal, "signal received: shutting down");
                has_signal = true;
                ExitCode::SUCCESS
            }
            () = shutdown_request::requested_of_program() => {
                noex_core::info!("shutdown requested: shutting down");
                ExitCode::SUCCESS
            }
        }
    };
    let (code, is_requested) = tokio::select! {
        // Check for a failure first: the body may return because its supervisor gave up.
        biased;
        code = stop_requested => (code, true),
        code = &mut body => (exit_code(node.local(), code), false),
    };
    // The other nodes must tell this from a stop by an operator, to judge the release of a canary.
    if !has_signal && node.share() != Share::OFF {
        report!(
            info,
            *node.local(),
            EventKind::ProgramEnded,
            "the program ends without a signal, while its node has a share"
        );
    }

    let earlier_kills = node.local().overdue_kills();
    let is_lifted = !is_requested && code == ExitCode::SUCCESS;
    // This applies to the servers that `main` stops after a signal, too.
    let plan = times.extend(StopBudget::DIRECT);
    node.local()
        .plan_stop(if is_lifted { plan.lifted() } else { plan });

    let finish_steps = async {
        if !times.jobs.is_zero() {
            node.finish_steps(times.jobs).await;
        }
    };
    let stop = async {
        let asked = Instant::now();
        node.prepare_stop();
        if !is_requested {
            finish_steps.await;
            return node.stop_since(Instant::now()).await;
        }

        let budget = times.extend(StopBudget::AFTER_SIGNAL);
        let finish_main = async {
            // The entities and children stay until then. If all nodes stop together, the calls of
            // `main` would otherwise find no host.
            let main_end = asked + budget.main_end();
            if stopping::request_stop() && timeout_at(main_end, &mut body).await.is_ok() {
                return asked.elapsed();
            }
            // `main` may be within `Node::stop`, which only continues while it is polled.
            tokio::select! {
                biased;
                () = node.until_not_stopping() => {}
                _code_is_that_of_the_request = body => {}
            }
            asked.elapsed()
        };
        let (main_time, ()) = tokio::join!(finish_main, finish_steps);

        // The later steps don't get the time that the jobs have left.
        let job_time = times.jobs.min(asked.elapsed());
        let budget = budget.after_main(main_time).after_jobs(job_time);
        node.local().plan_stop(budget);
        let leave_by = asked + budget.time_of(StopMark::Leave);
        if timeout_at(leave_by, node.stop_since(asked)).await.is_err() {
            report!(
                warn,
                EventKind::UncleanStop,
                "cluster not left in time: other nodes see closed connections"
            );
        }
    };

    let last_signal = async {
        if is_lifted {
            late_request(&mut signals, &root_failure).await;
            node.local().fix_stop_deadline();
        }
        signals.next().await
    };
    tokio::select! {
        () = stop => {
            let killed = node.local().overdue_kills() - earlier_kills;
            if killed > 0 {
                report_killed(node.local(), killed);
            }
            let is_clean = killed == 0 || code != ExitCode::SUCCESS;
            if is_clean && node.failure().is_none() { code } else { ExitCode::FAILURE }
        }
        signal = last_signal => {
            report!(
                warn, EventKind::UncleanStop,
                signal, "second signal received: exiting without waiting"
            );
            ExitCode::FAILURE
        }
    }
}

/// Starts the services of `node`. Returns an exit code if that fails or is interrupted.
async fn start_or_give_up(node: &Node, signals: &mut StopSignals) -> Option<ExitCode> {
    let mut starting = pin!(start_services(node));
    tokio::select! {
        biased;
        started = &mut starting => return started.err().map(|error| refuse(&error)),
        () = interruption(signals) => {}
    }
    node.prepare_stop();
    match timeout(INTERRUPTED_START_TIMEOUT, starting).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Some(refuse(&error)),
        Err(_elapsed) => noex_core::info!("the store is still being opened: not waiting for it"),
    }
    Some(ExitCode::SUCCESS)
}

/// Waits for a signal or a shutdown request, before `main` runs.
async fn interruption(signals: &mut StopSignals) {
    tokio::select! {
        biased;
        signal = signals.next() => noex_core::info!(signal, "signal received: shutting down"),
        () = shutdown_request::requested_of_program() => {
            noex_core::info!("shutdown requested: shutting down");
        }
    }
}

/// Waits for anything that starts the exit timer, during a shutdown whose deadline is lifted.
async fn late_request(signals: &mut StopSignals, root_failure: &RootFailure) {
    let cause = tokio::select! {
        biased;
        signal = signals.next() => {
            noex_core::info!(signal, "signal received: the shutdown now has a deadline");
            return;
        }
        () = shutdown_request::requested_of_program() => "request",
        () = root_failure.happened() => "failure",
    };
    noex_core::info!(cause, "the shutdown now has a deadline");
}

fn report_killed(node: &LocalNode, servers: u64) {
    report!(
        error,
        *node,
        EventKind::UncleanStop,
        servers,
        "servers have lost work because they did not stop in time: exiting with a failure; earlier \
         lines name them, and NOEX_STOP_TIMEOUT gives them more time"
    );
}

/// Returns the exit code of `main`. A failure is reported while the node still runs, so that its
/// neighbours can tell it from a graceful leave.
fn exit_code(node: &LocalNode, code: ExitCode) -> ExitCode {
    // `run_application` reports its own failure, with the cause.
    if code != ExitCode::SUCCESS && node.event_count(EventKind::ProgramFailed) == 0 {
        report!(
            error,
            *node,
            EventKind::ProgramFailed,
            "main has failed: stopping the node; its error, if any, is on standard error"
        );
    }
    code
}

/// Starts a node with `config`, or else with the configuration in the environment variables.
#[cfg(feature = "cluster")]
async fn start_node(config: Option<ClusterConfig>) -> Result<Node, BindError> {
    let config = match config {
        Some(config) => config,
        None => ClusterConfig::from_env()?,
    };
    Node::start(config).await
}

/// Starts a node without a network, because without the feature `cluster` there is no other kind.
/// This is an exception to the rule that features only add something.
#[cfg(not(feature = "cluster"))]
async fn start_node(_config: Option<ClusterConfig>) -> Result<Node, String> {
    use crate::node::{MEMORY_LIMIT_VARIABLE, memory_limit_from_env};

    let memory_limit = memory_limit_from_env().map_err(|(value, error)| {
        format!(
            "{MEMORY_LIMIT_VARIABLE} `{}`: {error}",
            value.escape_debug()
        )
    })?;
    let node = Node::start_local().await;
    node.set_memory_limit(memory_limit);
    Ok(node)
}

/// Starts the HTTP server and opens the store, if `NOEX_HTTP` and `NOEX_STORE` are set.
async fn start_services(node: &Node) -> Result<(), String> {
    let _not_ready = noex_durable::StoreWait::begin(node.local());
    let variable = |name| setting::variable(name).map_err(|error| error.to_string());
    if let Some(address) = variable("NOEX_HTTP")? {
        serve_http(node, &address)
            .await
            .map_err(|error| format!("NOEX_HTTP `{}`: {error}", address.escape_debug()))?;
    }
    if let Some(url) = variable("NOEX_STORE")? {
        // The URL is not logged, because it can contain a password.
        open_store(node, &url)
            .await
            .map_err(|error| format!("NOEX_STORE: {error}"))?;
    }
    Ok(())
}

#[cfg(feature = "store")]
async fn open_store(node: &Node, url: &str) -> Result<(), crate::store::StoreError> {
    node.open_store(url).await.map(drop)
}

#[cfg(not(feature = "store"))]
fn open_store(_node: &Node, _url: &str) -> std::future::Ready<Result<(), &'static str>> {
    std::future::ready(Err(
        "the program was built without the feature `store` (for a file) or `postgres` of noex",
    ))
}

#[cfg(feature = "observe")]
async fn serve_http(node: &Node, address: &str) -> Result<(), Box<dyn std::error::Error>> {
    let address = crate::observe::parse_address(address)?;
    let observer = node.observer().await;
    match setting::variable("NOEX_HTTP_TOKEN")? {
        None => observer.listen(address)?,
        Some(token) => {
            let token = token
                .parse()
                .map_err(|error| format!("NOEX_HTTP_TOKEN {error}"))?;
            observer.listen_with_token(address, token)?
        }
    };
    Ok(())
}

#[cfg(not(feature = "observe"))]
fn serve_http(_node: &Node, _address: &str) -> std::future::Ready<Result<(), &'static str>> {
    std::future::ready(Err(
        "the program was built without the feature `observe` of noex",
    ))
}

/// Does nothing: without the feature `logging`, the program sets up its own logging.
#[cfg(not(feature = "logging"))]
fn init_logging() {}

/// Does nothing: without the feature `logging`, the standard library prints panics.
#[cfg(not(feature = "logging"))]
fn log_panics() {}

fn refuse(message: &str) -> ExitCode {
    exit_timer::handle_main_ended();
    if tracing::enabled!(tracing::Level::ERROR) {
        report!(error, EventKind::ProgramFailed, "{message}");
    } else {
        // The reason for the exit must be visible, even if `RUST_LOG` hides errors.
        let _ignored = stderr::write_line(format!("{message}\n").as_bytes());
    }
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Poll;

    use super::*;

    #[test]
    fn a_busy_worker_fires_a_timer_after_few_tasks() {
        let runtime = runtime(Some(1), &Arc::default()).unwrap();
        let busy = async {
            let mut timer = Box::pin(tokio::time::sleep(Duration::from_millis(1)));
            // The timer has a resolution of 1 ms, so it is due by then.
            let due = timer.deadline() + Duration::from_millis(2);
            let mut turns = 0;
            poll_fn(|cx| {
                if timer.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(turns);
                }
                while Instant::now() < due {
                    std::hint::spin_loop();
                }
                turns += 1;
                cx.waker().wake_by_ref();
                Poll::Pending
            })
            .await
        };
        let turns = runtime.block_on(task::spawn_on(runtime.handle(), busy));
        assert!(turns.unwrap() <= 16);
    }
}
