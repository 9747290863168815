//! `Driver`: passes inputs to the membership machine, and performs its outputs.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::task::spawn_on;
use noex_core::{Creation, EventKind, LocalNode, NodeDownReason, Peer, Router, report};
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{sleep_until, timeout_at};

use super::clock::now;
use super::commands::{Command, Commands};
use super::control::{Control, ControlContext};
use super::dialer::Dialer;
use super::driver_event::{DriverEvent, Greeting};
use super::identity::Identity;
use super::initial_sync::InitialSync;
use super::keep_alive::KeepAlive;
use super::lane::{LaneContext, LaneQueue, LaneTasks};
use super::operator_log;
use super::operator_log::OperatorLog;
use super::peer_reporter::PeerReporter;
use super::session::Session;
use super::stall_detector::{RuntimeStall, StallDetector};
use super::stream::SecureStream;
use crate::abort_on_drop::AbortOnDrop;
use crate::discovery::Sources;
use crate::proto::idleness::Idleness;
use crate::proto::membership::{
    DialId, Endpoint, HANDSHAKE_TIMEOUT, Input, Machine, Message, NodeStats, Output, SessionId,
    Status, Via,
};
use crate::proto::paths::{PathMonitor, PathOutput};
use crate::proto::wire::{AcceptVerdict, Refusal};
use crate::router::ClusterRouter;
use crate::view::View;

/// How many times the driver yields to the tasks that read sockets before it handles a time-out. On
/// each yield the runtime polls its sockets once, and every ready task runs once and reports what
/// it read.
const READ_TURNS: usize = 4;

/// Passes inputs to the membership machine, and performs its outputs.
#[derive(Debug)]
pub(super) struct Driver {
    pub(super) machine: Machine,
    pub(super) paths: PathMonitor,
    pub(super) node: LocalNode,
    pub(super) identity: Arc<Identity>,
    pub(super) view: Arc<View>,
    pub(super) dialer: Arc<Dialer>,
    pub(super) events: mpsc::Receiver<DriverEvent>,
    pub(super) commands: Commands,
    /// The deadline at which a requested leave starts, even if signals still wait for a session.
    pub(super) leave_at: Option<Instant>,
    /// `false` once the user has asked to leave.
    pub(super) is_staying: bool,
    pub(super) initial_sync: InitialSync,
    pub(super) stall_detector: StallDetector,
    pub(super) sources: Sources,
    /// The application's runtime, on which the lanes run.
    pub(super) runtime: Handle,
    pub(super) miss_threshold: u32,
    pub(super) sessions: SortedMap<SessionId, Session>,
    pub(super) dials: SortedMap<DialId, DialTask>,
    pub(super) asking: SortedMap<SessionId, (Greeting, oneshot::Sender<AcceptVerdict>)>,
    pub(super) last_session: u64,
    pub(super) idleness: Idleness<SessionId>,
    pub(super) notices: OperatorLog,
    pub(super) peers: PeerReporter,
}

/// A dial in progress.
#[derive(Debug)]
pub(super) struct DialTask {
    /// Lets the dial continue after its peer has proved its identity.
    proceed: Arc<Notify>,
    _task: AbortOnDrop,
}

impl Driver {
    /// Runs until the node has left the cluster, or its last `Cluster` handle was dropped.
    pub(super) async fn run(mut self) {
        loop {
            self.perform();
            if self.view.status() == Status::Stopped {
                return;
            }

            let due = self.machine.poll_timeout();
            let paths_due = self.paths.poll_timeout();
            let far = now() + Duration::from_hours(1);
            tokio::select! {
                biased;
                // Commands come first, so that a flood of events from peers can't delay them.
                command = self.commands.next() => {
                    let Some(command) = command else { return };
                    self.handle_command(command);
                }
                () = settled(&self.view.router, self.leave_at) => self.leave(),
                // Ignore stalls while leaving: a leave must finish even if the runtime is
                // blocked.
                stall = self.stall_detector.wait_until_blocked(), if self.is_staying => {
                    if !self.wait_while_blocked(stall).await {
                        return;
                    }
                }
                () = self.initial_sync.completed(), if self.machine.is_joining() => {
                    self.feed(Input::Synced);
                }
                peer = self.view.router.wanted() => self.feed(Input::Wanted { peer }),
                event = self.events.recv() => {
                    let Some(event) = event else { return };
                    self.handle_event(event);
                }
                () = sleep_until(due.unwrap_or(far).into()) => {}
                () = sleep_until(paths_due.unwrap_or(far).into()) => self.check_paths(),
                () = sleep_until(self.idleness.timeout().into()) => self.check_idle_sessions(),
            }

            self.handle_ready_events();
            if due.is_some_and(|due| due <= now()) {
                self.read_sockets().await;
                self.machine.handle_timeout(now());
            }
        }
    }

    /// Waits while the application's runtime is blocked. Until it runs again or the user asks to
    /// leave, this node reads no events and sends no heartbeats, as if its process were suspended.
    ///
    /// Returns `false` if the driver has to end.
    async fn wait_while_blocked(&mut self, stall: RuntimeStall) -> bool {
        let node = &self.identity.node;
        if stall == RuntimeStall::Ended {
            noex_core::debug!(%node, "runtime shut down: closing all sessions");
            return false;
        }

        let waited = self.stall_detector.timeout();
        report!(
            warn, self.node, EventKind::RuntimeBlocked, %node, ?waited,
            "runtime blocked: no heartbeats are sent until it runs tasks again, and other nodes \
             may declare this one down; move blocking code to a `BlockingServer` or \
             `spawn_blocking`"
        );

        while self.is_staying {
            tokio::select! {
                biased;
                command = self.commands.next() => {
                    let Some(command) = command else { return false };
                    self.handle_command(command);
                    self.perform();
                }
                blocked_for = self.stall_detector.wait_until_resumed() => {
                    let Some(blocked_for) = blocked_for else { return false };
                    let node = &self.identity.node;
                    report!(
                        warn, EventKind::RuntimeUnblocked,
                        %node, ?blocked_for, "runtime runs again: sending heartbeats"
                    );
                    return true;
                }
            }
        }
        true
    }

    /// Reads and handles the data that waits in the sockets. If this process was paused, the
    /// heartbeats that arrived in the meantime must count before peers are declared silent.
    async fn read_sockets(&mut self) {
        for _ in 0..READ_TURNS {
            tokio::task::yield_now().await;
            self.handle_ready_events();
        }
    }

    fn handle_ready_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            self.handle_event(event);
            self.perform();
        }
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Reconnect(node) => self.feed(Input::Reconnect { node }),
            Command::Disconnect(node) => self.feed(Input::Disconnect { node }),
            Command::Introduce(peer) => self.feed(Input::Introduce { peer }),
            Command::Leave => {
                self.is_staying = false;
                self.leave_at = self.leave_at.or_else(|| Some(now() + SESSION_TIMEOUT));
            }
        }
    }

    fn leave(&mut self) {
        self.leave_at = None;
        self.feed(Input::Leave);
    }

    fn feed(&mut self, input: Input) {
        let now = now();
        self.paths.handle_input(&input, now);
        self.machine.handle_input(input, now);
    }

    fn check_paths(&mut self) {
        self.paths.handle_timeout(now());
        self.perform_path_outputs();
    }

    fn perform_path_outputs(&mut self) {
        while let Some(output) = self.paths.poll_output() {
            match output {
                PathOutput::Broken { node, fault } => {
                    self.notices.log_broken_path(&self.node, &node, &fault);
                    self.view.set_fault(&node, Some(fault));
                }
                PathOutput::Healed { node } => {
                    operator_log::log_healed_path(&node);
                    self.view.set_fault(&node, None);
                }
                PathOutput::Dial { peer } => self.feed(Input::Wanted { peer }),
            }
        }
    }

    /// Turns an event from another task into an input for the membership machine, and stores the
    /// streams that come with the event.
    fn handle_event(&mut self, event: DriverEvent) {
        match event {
            DriverEvent::Input(input) => self.feed(input),
            DriverEvent::Unresolved { dial } => self.paths.handle_unresolved(dial, now()),
            DriverEvent::DialFailed { dial, how } => {
                self.dials.remove(&dial);
                self.feed(Input::DialFailed { dial, how });
            }
            DriverEvent::Dialled {
                dial,
                greeting,
                control,
                lane,
            } => {
                self.dials.remove(&dial);
                let session = self.next_session();
                let mut streams = self.new_session(greeting);
                streams.control = Some(self.start_control(session, *control, &streams));
                streams.lane_stream = Some(lane);
                self.sessions.insert(session, streams);
                self.opened(session, Via::Dial(dial));
            }
            DriverEvent::Asked { greeting, verdict } => {
                let session = self.next_session();
                let Greeting { peer, key, .. } = greeting.clone();
                self.asking.insert(session, (greeting, verdict));
                self.feed(Input::Asked { session, peer, key });
            }
            DriverEvent::Accepted { session, control } => self.accepted(session, *control),
            DriverEvent::LaneAsked {
                session,
                greeting,
                verdict,
            } => {
                // An error means that the peer has disconnected, and needs no answer.
                drop(verdict.send(self.lane_verdict(session, &greeting)));
            }
            DriverEvent::LaneAccepted { session, lane } => self.lane_accepted(session, lane),
            DriverEvent::LaneOverdue { session } => {
                // The lane may have arrived at the same moment as the time-out.
                if self
                    .sessions
                    .get(&session)
                    .is_some_and(Session::awaits_lane)
                {
                    self.close(session);
                    self.feed(Input::AcceptFailed { session });
                }
            }
        }
    }

    fn opened(&mut self, session: SessionId, via: Via) {
        let Some(streams) = self.sessions.get(&session) else {
            return;
        };
        let greeting = streams.greeting.clone();
        self.feed(Input::SessionOpened {
            session,
            peer: greeting.peer,
            key: greeting.key,
            incarnation: greeting.incarnation,
            via,
        });
    }

    fn new_session(&self, greeting: Greeting) -> Session {
        let interval = self.identity.heartbeat_interval;
        let keep_alive = KeepAlive::new(interval, self.miss_threshold, greeting.keep_alive);
        Session::new(greeting, Arc::new(keep_alive))
    }

    fn next_session(&mut self) -> SessionId {
        self.last_session += 1;
        SessionId(self.last_session)
    }

    /// Performs the outputs of the machine.
    fn perform(&mut self) {
        let counts = &self.view.counts;
        counts
            .sessions
            .store(self.machine.session_count(), Ordering::Relaxed);
        counts
            .dials
            .store(self.machine.dial_count(), Ordering::Relaxed);
        counts
            .members
            .store(self.machine.member_count(), Ordering::Relaxed);

        while let Some(output) = self.machine.poll_output() {
            self.paths.handle_output(&output, now());
            self.perform_path_outputs();
            match output {
                Output::Resolve { seed } => self.resolve(seed),
                Output::Dial { dial, to } => self.dial(dial, to),
                Output::Proceed { dial } => {
                    if let Some(task) = self.dials.get(&dial) {
                        task.proceed.notify_one();
                    }
                }
                Output::CancelDial { dial } => drop(self.dials.remove(&dial)),
                Output::Answer { session, answer } => self.answer(session, answer),
                Output::Heartbeat { session } => {
                    self.send(session, &Message::Heartbeat(self.identity.stats()));
                }
                Output::Send { session, message } => self.send(session, &message),
                Output::Goodbye { session } => {
                    if let Some(streams) = self.sessions.get_mut(&session) {
                        streams.say_goodbye();
                    }
                }
                Output::EndLane { session } => self.close_idle(session),
                Output::CloseSession { session } => self.close(session),
                Output::Notice(notice) => self.notices.log(&self.node, &notice),
                Output::PeerUp { peer } => {
                    self.dialer.seed_outages.lock().handle_started();
                    self.peers.up(&peer, self.handshake_stats(peer.creation));
                }
                Output::SessionOpened { peer, session } => self.session_opened(session, &peer),
                Output::SessionLost { peer } => self.peers.session_lost(&peer),
                Output::IdleSessionClosed { peer } => self.idle_closed(peer.creation),
                Output::PeerDown {
                    peer,
                    reason: NodeDownReason::GracefulShutdown,
                } if self.machine.is_leaving() => self.peers.left_behind(&peer),
                Output::PeerDown { peer, reason } => self.peers.down(&peer, reason),
                Output::Neighbours { nodes } => self.peers.set_neighbours(nodes),
                Output::Stats { peer, stats, age } => self.view.update_stats(&peer, stats, age),
                Output::Forgotten { node } => self.view.forget(&node),
                Output::Status(status) => self.status_changed(status),
            }
        }
    }

    fn resolve(&self, seed: usize) {
        let query = self.sources.query(seed);
        let events = self.dialer.events.clone();
        let task = async move {
            let addresses = query.await;
            // This fails only if the driver has ended. Then the event no longer matters.
            let resolved = Input::Resolved { seed, addresses };
            drop(events.send(DriverEvent::Input(resolved)).await);
        };
        // Dropping the handle does not stop the task. It ends by itself in bounded time, or with
        // its runtime.
        let task = self.node.vitals().guard("cluster", task);
        drop(spawn_on(&Handle::current(), task));
    }

    fn dial(&mut self, dial: DialId, to: Endpoint) {
        let proceed = Arc::new(Notify::new());
        let dialling = Arc::clone(&self.dialer).dial(dial, to, Arc::clone(&proceed));
        // A panic counts as a failed dial.
        let _task = AbortOnDrop(spawn_on(&Handle::current(), dialling));
        self.dials.insert(dial, DialTask { proceed, _task });
    }

    fn send(&self, session: SessionId, message: &Message) {
        if let Some(control) = self.sessions.get(&session).and_then(|s| s.control.as_ref()) {
            control.send(message);
        }
    }

    fn close(&mut self, session: SessionId) {
        if let Some(streams) = self.sessions.remove(&session) {
            if streams.keep_alive.has_stalled() {
                self.paths.handle_stall(&streams.greeting.peer.id, now());
            }
            streams.close();
        }
    }

    fn start_control(
        &self,
        session: SessionId,
        stream: SecureStream,
        streams: &Session,
    ) -> Control {
        let context = ControlContext {
            session,
            ends: self.identity.ends(streams.greeting.peer.creation),
            events: self.dialer.events.clone(),
            keep_alive: Arc::clone(&streams.keep_alive),
        };
        Control::start(stream, context)
    }

    fn answer(&mut self, session: SessionId, answer: Result<(), Refusal>) {
        let Some((greeting, verdict)) = self.asking.remove(&session) else {
            return;
        };

        let answer = match answer {
            Ok(()) => {
                let events = self.dialer.events.clone();
                let mut streams = self.new_session(greeting);
                // This only sleeps and sends, so it can't panic.
                streams.task = Some(AbortOnDrop(spawn_on(&Handle::current(), async move {
                    tokio::time::sleep(HANDSHAKE_TIMEOUT).await;
                    // This fails only if the driver has ended. Then the event no longer matters.
                    drop(events.send(DriverEvent::LaneOverdue { session }).await);
                })));
                self.sessions.insert(session, streams);
                AcceptVerdict::Accepted { session: session.0 }
            }
            Err(refusal) => {
                noex_core::debug!(node = %greeting.peer.id, %refusal, "session refused");
                AcceptVerdict::Refused(refusal)
            }
        };

        // This fails if the peer has disconnected. An accepted session is then closed when the
        // time-out for its lane expires.
        let _gone = verdict.send(answer);
    }

    fn accepted(&mut self, session: SessionId, control: SecureStream) {
        let Some(streams) = self.sessions.get(&session) else {
            return;
        };
        let control = self.start_control(session, control, streams);
        if let Some(streams) = self.sessions.get_mut(&session) {
            streams.control = Some(control);
        }
    }

    /// Answers a request for a lane. It is accepted only if the session is waiting for its lane,
    /// and was opened by the same node with the same key.
    fn lane_verdict(&self, session: SessionId, greeting: &Greeting) -> AcceptVerdict {
        let waiting = self
            .sessions
            .get(&session)
            .filter(|streams| streams.control.is_some() && streams.awaits_lane());
        match waiting {
            Some(streams) if streams.greeting.is_of(greeting) => {
                AcceptVerdict::Accepted { session: session.0 }
            }
            Some(_) => AcceptVerdict::Refused(Refusal::WrongKey),
            None => AcceptVerdict::Refused(Refusal::UnknownSession),
        }
    }

    /// Attaches the lane to its session, and reports the session as open. If the peer has opened
    /// two lanes at once, the second one is dropped.
    fn lane_accepted(&mut self, session: SessionId, lane: Box<SecureStream>) {
        let waiting = self.sessions.get_mut(&session);
        if let Some(streams) = waiting.filter(|streams| streams.awaits_lane()) {
            streams.lane_stream = Some(lane);
            streams.task = None;
            self.opened(session, Via::Accept);
        }
    }

    fn status_changed(&mut self, status: Status) {
        let is_unsynced = self.initial_sync.end();
        // `prepare_stop` may have changed and logged the status already.
        if self.view.enter(status) {
            operator_log::log_status(&self.identity.node, status);
        }
        if status == Status::Running && is_unsynced && !self.sources.is_empty() {
            let sessions = self.machine.session_count();
            operator_log::log_join_timeout(&self.identity.node, sessions);
        }
    }

    fn session_opened(&mut self, session: SessionId, peer: &Peer) {
        let Some(queue) = self.peers.session_opened(peer) else {
            return;
        };
        self.start_lane(session, queue);
        if let Some(streams) = self.sessions.get(&session) {
            self.view
                .update_stats(peer, streams.greeting.stats, Duration::ZERO);
        }
    }

    /// Starts the lane of the session, which carries signals to and from the peer.
    fn start_lane(&mut self, session: SessionId, queue: Arc<LaneQueue>) {
        let Some(streams) = self.sessions.get_mut(&session) else {
            return;
        };
        let Some(stream) = streams.lane_stream.take() else {
            return;
        };
        let context = LaneContext {
            node: self.node.clone(),
            session,
            events: self.dialer.events.clone(),
            keep_alive: Arc::clone(&streams.keep_alive),
        };
        let lane = LaneTasks::start(&self.runtime, *stream, Arc::clone(&queue), context);
        streams.lane = Some((lane, queue));
    }

    /// Returns the statistics that `peer` sent in the handshake of its session.
    fn handshake_stats(&self, peer: Creation) -> NodeStats {
        for streams in self.sessions.values() {
            if streams.greeting.peer.creation == peer {
                return streams.greeting.stats;
            }
        }
        NodeStats::default()
    }

    /// Looks for sessions that are idle and that the membership protocol does not need. Whether a
    /// process still depends on the peer is checked on the application's runtime, because that
    /// takes time if there are many processes.
    fn check_idle_sessions(&mut self) {
        let uses = |streams: &Session| Some(streams.lane.as_ref()?.1.uses());
        let sessions = self
            .sessions
            .iter()
            .filter_map(|(session, streams)| Some((*session, uses(streams)?)));
        let mut idle = self.idleness.check(sessions, now());
        idle.retain(|session| self.machine.is_unneeded(*session));
        if idle.is_empty() {
            return;
        }
        let peer = |session| Some((session, self.sessions.get(&session)?.greeting.peer.creation));
        let idle: Vec<(SessionId, Creation)> = idle.into_iter().filter_map(peer).collect();
        let node = self.node.clone();
        let events = self.dialer.events.clone();
        // Dropping the handle does not stop the task. It ends by itself, or with its runtime.
        // After a panic, the sessions stay open.
        drop(spawn_on(&self.runtime, async move {
            let bound = node.dependent_peers();
            for (session, _) in idle.into_iter().filter(|(_, peer)| !bound.contains(peer)) {
                // This fails only if the driver has ended. Then the event no longer matters.
                let close = Input::CloseIdle { session };
                drop(events.send(DriverEvent::Input(close)).await);
            }
        }));
    }

    /// Starts to close an idle session. New signals wait for the next session.
    fn close_idle(&mut self, session: SessionId) {
        if let Some(streams) = self.sessions.get_mut(&session) {
            streams.close_idle();
            noex_core::debug!(node = %streams.greeting.peer.id, "closing idle session");
            self.view.router.close_idle(streams.greeting.peer.creation);
        }
    }

    /// Finishes closing an idle session. If a process has started to depend on the peer in the
    /// meantime, opens a new session: without a session, this node could not detect a lost
    /// connection and end the affected calls, links and monitors.
    fn idle_closed(&self, peer: Creation) {
        self.view.router.idle_closed(peer);
        let node = self.node.clone();
        let router = Arc::clone(&self.view.router);
        // Dropping the handle does not stop the task. It ends by itself, or with its runtime.
        // After a panic, the next signal opens the session.
        drop(spawn_on(&self.runtime, async move {
            if node.dependent_peers().contains(&peer)
                && let Err(error) = router.connect(peer)
            {
                noex_core::debug!(node = %peer, %error, "no new session: the node is down");
            }
        }));
    }
}

/// How long a leave waits for sessions that are being opened.
const SESSION_TIMEOUT: Duration = Duration::from_millis(500);

/// Waits until no signal is waiting for a session to open, or until `deadline`. Never completes if
/// `deadline` is `None`.
///
/// # Cancel safety
/// The future changes nothing, so it can be dropped at any time.
async fn settled(router: &ClusterRouter, deadline: Option<Instant>) {
    let Some(deadline) = deadline else {
        return pending().await;
    };
    if timeout_at(deadline.into(), router.settled()).await.is_err() {
        noex_core::debug!("leaving the cluster: dropping signals that still wait for a session");
    }
}
