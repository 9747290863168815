//! `Thread`: the cluster's own thread, which has its own runtime.

use std::net::TcpListener as StdListener;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::task::spawn_on;
use noex_core::{ExitReason, LocalNode, report};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{mpsc, watch};

use super::accept::{Acceptor, listen};
use super::commands::{Command, CommandSender, Commands, commands};
use super::dialer::Dialer;
use super::driver::Driver;
use super::handshake_limiter::HandshakeLimiter;
use super::identity::Identity;
use super::initial_sync::InitialSync;
use super::keep_alive::stall_time;
use super::key_memory::KeyMemory;
use super::operator_log::OperatorLog;
use super::peer_reporter::PeerReporter;
use super::rate_limiter::RateLimiter;
use super::stall_detector::StallDetector;
use crate::config::{Jitter, ValidConfig};
use crate::discovery::Sources;
use crate::proto::backoff::BackoffPolicy;
use crate::proto::idleness::Idleness;
use crate::proto::membership::{HANDSHAKE_TIMEOUT, InjectedFault, Machine, OwnIdentity, Rules};
use crate::proto::outages::Outages;
use crate::proto::paths::PathMonitor;
use crate::proto::wire::frame_size_max;
use crate::view::View;

/// The maximum number of events that wait for the driver. If there are more, the tasks that report
/// them have to wait.
const EVENTS_MAX: usize = 1_024;

/// The minimum time-out for the answer to a dial. Otherwise the time-out is half the failure
/// detection time, up to the handshake time-out.
///
/// Windows repeats a refused connection attempt for 2 s. The dial must outlast that, or else a
/// killed node would look like a silent one.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_millis(if cfg!(windows) { 3_000 } else { 500 });

/// The cluster's own thread.
#[derive(Debug)]
pub(crate) struct Thread {
    sender: CommandSender,
    ended: watch::Receiver<bool>,
    handle: Mutex<Option<JoinHandle<()>>>,
    runtime: Arc<OnceLock<Handle>>,
}

/// The parameters of the thread.
#[derive(Debug)]
pub(crate) struct ThreadParts {
    pub(crate) config: ValidConfig,
    pub(crate) listener: StdListener,
    pub(crate) identity: Arc<Identity>,
    pub(crate) node: LocalNode,
    pub(crate) view: Arc<View>,
    /// The application's runtime.
    pub(crate) runtime: Handle,
    pub(crate) initial_sync: InitialSync,
}

impl Thread {
    /// Starts the thread.
    ///
    /// # Panics
    /// If the operating system can't start a thread.
    pub(crate) fn start(parts: ThreadParts) -> Self {
        let (sender, commands) = commands();
        let (end, ended) = watch::channel(false);
        let runtime = Arc::new(OnceLock::new());
        let own_runtime = Arc::clone(&runtime);
        // `run` fails the node after a panic.
        let handle = std::thread::Builder::new()
            .name("noex-cluster".to_owned())
            .spawn(move || {
                run(parts, commands, &own_runtime);
                end.send_replace(true);
            })
            .expect("the operating system can start a thread");
        Self {
            sender,
            ended,
            handle: Mutex::new(Some(handle)),
            runtime,
        }
    }

    /// Returns a handle for a task that takes the place of the thread. The task gets the commands,
    /// and drops the sender when it has ended.
    #[cfg(feature = "testing")]
    pub(crate) fn simulated() -> (Self, Commands, watch::Sender<bool>) {
        let (sender, commands) = commands();
        let (end, ended) = watch::channel(false);
        let handle = Mutex::new(None);
        (
            Self {
                sender,
                ended,
                handle,
                runtime: Arc::default(),
            },
            commands,
            end,
        )
    }

    /// Returns the runtime of the thread, once it has one.
    pub(crate) fn runtime(&self) -> Option<&Handle> {
        self.runtime.get()
    }

    /// Sends a command to the thread, or ignores it if the thread has ended.
    pub(crate) fn command(&self, command: Command) {
        self.sender.send(command);
    }

    /// Waits until the thread has ended.
    pub(crate) async fn ended(&self) {
        let mut ended = self.ended.clone();
        // An error means that the thread panicked, so it has ended too.
        let _ended_or_gone = ended.wait_for(|ended| *ended).await;
        let handle = self.handle.lock().take();
        if let Some(handle) = handle
            && handle.join().is_err()
        {
            report!(
                error,
                EventKind::Panicked,
                "cluster thread panicked: other nodes may report this node as failed"
            );
        }
    }
}

/// The main function of the thread. All its tasks end with its runtime.
fn run(parts: ThreadParts, commands: Commands, own_runtime: &OnceLock<Handle>) {
    // Make the node current, so that the log lines of this thread are attributed to it.
    let _inside = parts.node.enter_block();
    let _detach_on_drop = DetachOnDrop {
        node: parts.node.clone(),
        view: Arc::clone(&parts.view),
    };

    let vitals = parts.node.vitals().clone();
    let runtime = match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            vitals.fail("cluster", ExitReason::error(&error));
            return report!(
                error, EventKind::NetworkFailed,
                %error, "can't join: the cluster thread has no runtime"
            );
        }
    };

    own_runtime.get_or_init(|| runtime.handle().clone());
    runtime.block_on(async move {
        let listener = crate::listener::duplicate(&parts.listener).and_then(TcpListener::from_std);
        match listener {
            Ok(listener) => {
                vitals
                    .guard("cluster", drive(parts, commands, listener))
                    .await;
            }
            Err(error) => {
                vitals.fail("cluster", ExitReason::error(&error));
                report!(
                    error, EventKind::NetworkFailed,
                    %error, "can't join: listening on the port failed"
                );
            }
        }
    });
    runtime.shutdown_background();
}

/// Takes the node out of its cluster when the thread ends, even if it panics.
struct DetachOnDrop {
    node: LocalNode,
    view: Arc<View>,
}

impl Drop for DetachOnDrop {
    fn drop(&mut self) {
        self.view.detach(&self.node);
    }
}

async fn drive(parts: ThreadParts, commands: Commands, listener: TcpListener) {
    let ThreadParts {
        config,
        listener: _closed_with_its_clone,
        identity,
        node,
        view,
        runtime,
        initial_sync,
    } = parts;
    let (events_tx, events) = mpsc::channel(EVENTS_MAX);
    let rules = rules_of(&config);
    let detection = rules.detection_time();

    let dialer = Arc::new(Dialer {
        identity: Arc::clone(&identity),
        events: events_tx.clone(),
        warnings: RateLimiter::default(),
        unreachable: RateLimiter::default(),
        seed_outages: Outages::new(config.join_timeout).into(),
        broken: Arc::default(),
        listens_on_loopback: config.secret_rules.listens_on_loopback(),
        missing_secret: RateLimiter::default(),
        key_memory: KeyMemory::default(),
        answer_timeout: (detection / 2).clamp(ANSWER_TIMEOUT_MIN, HANDSHAKE_TIMEOUT),
        frame_size_max: frame_size_max(config.message_size_max),
    });
    let acceptor = Arc::new(Acceptor {
        identity: Arc::clone(&identity),
        events: events_tx,
        handshake_limiter: HandshakeLimiter::default(),
        unauthenticated: RateLimiter::default(),
        broken: Arc::clone(&dialer.broken),
        frame_size_max: frame_size_max(config.message_size_max),
    });

    let own = OwnIdentity {
        peer: identity.peer(),
        key: identity.static_key.public(),
        incarnation: identity.incarnation,
    };
    let sources = Sources::new(
        config.seeds,
        config.discoveries,
        config.join_timeout,
        runtime.clone(),
    );
    let now = tokio::time::Instant::now().into_std();
    let machine = Machine::new(own, rules, sources.names(), rand::random(), now);

    // The listener runs as long as the runtime.
    let listening = node.vitals().guard("listener", listen(listener, acceptor));
    drop(spawn_on(&Handle::current(), listening));

    let driver = Driver {
        machine,
        paths: PathMonitor::new(rules, stall_time(&rules)),
        peers: PeerReporter::new(node.clone(), Arc::clone(&view)),
        node,
        identity,
        view,
        dialer,
        events,
        commands,
        leave_at: None,
        is_staying: true,
        initial_sync,
        stall_detector: StallDetector::new(runtime.clone(), rules.heartbeat_interval),
        sources,
        runtime,
        miss_threshold: config.miss_threshold,
        sessions: SortedMap::new(),
        dials: SortedMap::new(),
        asking: SortedMap::new(),
        last_session: 0,
        idleness: Idleness::new(config.session_idle_timeout, now),
        notices: OperatorLog::default(),
    };
    Box::pin(driver.run()).await;
}

fn rules_of(config: &ValidConfig) -> Rules {
    Rules {
        heartbeat_interval: config.heartbeat_interval,
        miss_threshold: config.miss_threshold,
        join_timeout: config.join_timeout,
        discovery_interval: config.discovery_interval,
        backoff: BackoffPolicy {
            base: config.reconnect.base,
            max: config.reconnect.max,
            jitter: config.reconnect.jitter == Jitter::Full,
        },
        observers: config.observers,
        is_behind_proxy: config.behind_proxy,
        fault: InjectedFault::None,
    }
}
