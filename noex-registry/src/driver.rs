//! `Driver`: performs the outputs of the registry's state machine, the `Replica`.

use std::sync::Arc;
use std::time::Duration;

use noex_core::flow::Order;
use noex_core::mailbox::Info;
use noex_core::sorted::SortedMap;
use noex_core::{
    CallError, Creation, EventKind, ExitReason, LocalNode, PeerEvent, Pid, Target, report, task,
};
use noex_gen_server::{Address, CastError, Dest, GenServer};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::item_observer::{ItemObserver, ItemObservers};
use crate::proto::{
    Clocks, Counting, Envelope, GroupEvent, Input, Machine, Message, Now, Output, Replica,
};
use crate::published::Published;
use crate::server::{NAME, RegistryServer};
use crate::skew_log::SkewLog;

/// Nodes that start together can register the same name at once. That does no harm if the loser is
/// younger than this, has handled no message, and has a parent that learns of its end.
const NEW_HOLDER_TIME: Duration = Duration::from_secs(1);

/// Performs the outputs of the replica, which decides what this node does with names and groups.
/// The registry keeps the driver under a lock, so that outputs are performed in the order in which
/// the replica returned them. No output blocks.
#[derive(Debug)]
pub(crate) struct Driver {
    replica: Replica,
    /// The pending confirmation requests, by request number. Each `Notify` is notified when all
    /// nodes that were asked have confirmed or are down.
    unconfirmed: SortedMap<u64, Arc<Notify>>,
    next_request: u64,
    /// Notified when this node knows all names and groups of the cluster that it joins.
    synced: Arc<Notify>,
    observers: ItemObservers,
    /// The tasks that find out if members that are late in the current round can't be reached.
    checks: SortedMap<Creation, AbortHandle>,
    skew_log: SkewLog,
    /// How much of the node's rest the replica knows of.
    rested: Duration,
}

impl Driver {
    pub(crate) fn new(node: &LocalNode) -> Self {
        Self {
            replica: Replica::new(node.creation(), now(node)),
            unconfirmed: SortedMap::new(),
            next_request: 0,
            synced: Arc::default(),
            observers: ItemObservers::default(),
            checks: SortedMap::new(),
            skew_log: SkewLog::default(),
            rested: Duration::ZERO,
        }
    }

    /// Returns the inputs to handle when the registry's process starts or restarts. They tell the
    /// machine which nodes went down while the process was not running, which nodes are up (`up`),
    /// and which of those are neighbours.
    pub(crate) fn initial_inputs(&self, node: &LocalNode, up: &[Creation]) -> Vec<Input> {
        let gone = self
            .machine()
            .nodes()
            .filter(|node| !up.contains(node))
            .map(|node| Input::NodeDown { node });
        let up = up.iter().map(|node| Input::NodeUp { node: *node });
        gone.chain(up).chain([neighbours_of(node)]).collect()
    }

    /// Handles an input, and performs the resulting outputs. If the input is a registration that is
    /// refused, returns the process that owns the name.
    pub(crate) fn handle_input(
        &mut self,
        input: Input,
        node: &LocalNode,
        published: &Published,
    ) -> Option<Pid> {
        // A message is either a periodic comparison, or follows another input on its sender.
        if !matches!(input, Input::Message { .. }) {
            node.interrupt_rest();
        }
        let since = node.lease_time();
        self.check_pause(node);
        self.replica.handle_input(input, now(node));
        let refused_by = self.perform(node, published);
        self.renew_permit(node, since);
        refused_by
    }

    pub(crate) fn handle_timeout(&mut self, node: &LocalNode, published: &Published) {
        let since = node.lease_time();
        self.check_pause(node);
        self.replica.handle_timeout(now(node));
        self.perform(node, published);
        self.renew_permit(node, since);
    }

    /// Renews the node's permit. Servers that a distributed supervisor runs only handle messages
    /// while the permit is valid. `since` must be read before the replica checks for a pause,
    /// because the node can be paused between that check and this call.
    fn renew_permit(&self, node: &LocalNode, since: Duration) {
        if let Some(permit) = self.replica.permit() {
            node.renew_lease(since + permit);
        }
    }

    /// Records that another node is up or down, which affects the rank of this node in name
    /// conflicts. Must be called before [`handle_input`](Self::handle_input) gets the same event.
    pub(crate) fn handle_peer(&mut self, node: &LocalNode, event: &PeerEvent) {
        self.check_pause(node);
        self.replica.handle_peer(event, now(node));
    }

    /// Handles the clocks in a cast from the node `from`. Must be called before
    /// [`handle_input`](Self::handle_input) gets the cast.
    pub(crate) fn handle_clocks(&mut self, node: &LocalNode, from: Creation, clocks: Clocks) {
        self.skew_log.check(node, from, clocks);
        self.replica.handle_clocks(clocks, now(node));
    }

    pub(crate) const fn set_first(&mut self) {
        self.replica.set_first();
    }

    pub(crate) fn take_rejoin(&mut self) -> bool {
        self.replica.take_rejoin()
    }

    pub(crate) fn timeout(&self) -> Instant {
        Instant::from_std(self.replica.poll_timeout())
    }

    /// Logs a pause of the node. The rest of a test cluster is none.
    fn check_pause(&mut self, node: &LocalNode) {
        let rested = node.rested();
        self.replica.handle_rest(rested.saturating_sub(self.rested));
        self.rested = rested;
        self.replica.handle_skipped(node.skipped_time());
        // A private node has no other nodes, and a program may have many private ones.
        if let Some(pause) = self.replica.pause(Instant::now().into_std())
            && !node.is_private()
        {
            report!(
                warn,
                node,
                EventKind::NodePaused,
                ?pause,
                "this node did nothing for a while: comparing names with the other nodes"
            );
        }
    }

    /// Creates a request for other nodes to confirm that they know the latest entries of this node.
    /// Returns the number of the request, and a [`Notify`] that is notified when all of these nodes
    /// have confirmed or are down.
    pub(crate) fn request_confirmation(&mut self) -> (u64, Arc<Notify>) {
        let request = self.next_request;
        self.next_request += 1;
        let confirmed = Arc::default();
        self.unconfirmed.insert(request, Arc::clone(&confirmed));
        (request, confirmed)
    }

    /// Forgets a request. Returns `false` if it was confirmed.
    pub(crate) fn remove_request(&mut self, request: u64) -> bool {
        self.unconfirmed.remove(&request).is_some()
    }

    /// Returns a [`Notify`] that is notified when this node knows all names and groups of the
    /// cluster that it joins.
    pub(crate) fn synced(&self) -> Arc<Notify> {
        Arc::clone(&self.synced)
    }

    pub(crate) const fn counting(&self) -> Counting {
        self.replica.counting()
    }

    pub(crate) const fn machine(&self) -> &Machine {
        self.replica.machine()
    }

    pub(crate) fn holder(&self, name: &str) -> Option<Pid> {
        self.machine().holder(name)
    }

    pub(crate) fn observe_items(
        &mut self,
        node: &LocalNode,
        prefix: String,
        observer: Arc<dyn ItemObserver>,
    ) {
        for (name, holder) in self.machine().item_holders(&prefix) {
            let holder = self.holder(&name).map(|pid| (holder, pid));
            observer.holder_changed(node, &name[prefix.len()..], holder);
        }
        self.observers.add(prefix, observer);
    }

    fn perform(&mut self, node: &LocalNode, published: &Published) -> Option<Pid> {
        let mut refused_by = None;
        while let Some(output) = self.replica.poll_output() {
            match output {
                Output::Publish {
                    name,
                    holder,
                    is_item,
                    refuses_calls,
                } => {
                    published.set_holder(&name, holder, is_item, refuses_calls);
                    let machine = self.replica.machine();
                    let holder = || Some((machine.item_holder(&name)?, machine.holder(&name)?));
                    self.observers.notify(node, &name, holder);
                }
                Output::SetAwaited { name, is_awaited } => published.set_awaited(&name, is_awaited),
                Output::Confirmed { request } => {
                    if let Some(confirmed) = self.unconfirmed.remove(&request) {
                        confirmed.notify_one();
                    }
                }
                Output::CheckReachable { node: other, round } => {
                    let check = || check_reachable(node, other, round);
                    self.checks.entry(other).or_insert_with(check);
                }
                Output::RoundEnded => {
                    for check in std::mem::take(&mut self.checks).into_values() {
                        check.abort();
                    }
                }
                Output::Synced => self.synced.notify_one(),
                Output::PublishGroup(event) => {
                    self.replica.handle_group(&event);
                    published.publish_group(event);
                }
                Output::PublishValue { group, pid, value } => {
                    published.set_value(&group, pid, value);
                }
                Output::NotifyWatcher { watcher, event } => notify_watcher(node, watcher, event),
                Output::NotifyHost { host, event } => {
                    node.post(host, Info::Other(Box::new(event)));
                }
                Output::Refused { holder } => refused_by = Some(holder),
                Output::Watch { pid } => {
                    published.watch(pid);
                    // If the process ended before it was watched, the exit hook ignored its exit.
                    // Report the exit here instead.
                    if !node.set_known(pid) {
                        self.replica
                            .handle_input(Input::ProcessEnded { pid }, now(node));
                    }
                }
                Output::Unwatch { pid } => published.unwatch(pid),
                Output::Evict { name, pid, winner } => evict(node, &name, pid, winner),
                Output::EvictServer { pid, winner } => end_loser(node, pid, winner),
                Output::Flood { to, message } => flood(node, &to, &message),
                Output::Send { to, message } => {
                    send(node, to, message, self.replica.clocks(node.wall_clock()));
                }
            }
        }
        refused_by
    }
}

/// Returns the input that tells the machine the current neighbours, which are the nodes to which
/// this node forwards changes.
pub(crate) fn neighbours_of(node: &LocalNode) -> Input {
    Input::Neighbours {
        nodes: node.neighbours().into_iter().collect(),
        message_size_max: node.router().message_size_max(),
        silence_max: node.router().silence_max(),
    }
}

/// Spawns a task that tells the registry if the registry of `other` can't be reached: the session
/// can't be opened or is lost, or that node has no registry.
fn check_reachable(node: &LocalNode, other: Creation, round: u64) -> AbortHandle {
    let own = node.clone();
    let check = async move {
        let name = NAME.into();
        own.ended(Target::Named { node: other, name }).await;
        // A node that is down is reported by an event of its own.
        if let Some(server) = own.whereis(NAME)
            && own.node_of(other).is_some()
        {
            let input = Input::Unreachable { node: other, round };
            own.post(server, Info::Other(Box::new(input)));
        }
    };
    task::spawn_vital(node, "registry", check).abort_handle()
}

fn evict(node: &LocalNode, name: &str, pid: Pid, winner: Pid) {
    let winner_node = node.node_of(winner.creation());
    let is_new = node.process_info(pid).is_some_and(|info| {
        info.started_linked && info.mailbox.handled == 0 && info.uptime < NEW_HOLDER_TIME
    });
    if is_new {
        report!(
            info, node, EventKind::NameConflict, name, %pid, %winner, winner_node?,
            "global name conflict: stopping the local holder, which has only just started"
        );
    } else {
        report!(
            warn, node, EventKind::NameConflict, name, %pid, %winner, winner_node?,
            "global name conflict: stopping the local holder"
        );
    }
    end_loser(node, pid, winner);
}

fn end_loser(node: &LocalNode, pid: Pid, winner: Pid) {
    if let Err(error) = node.exit(node.pid(), pid, ExitReason::NameConflict(winner)) {
        noex_core::debug!(%pid, %error, "could not stop the process that lost its name");
    }
}

/// Posts a group's change to a watcher. If the watcher has ended, the change is dropped.
fn notify_watcher(node: &LocalNode, watcher: Pid, event: GroupEvent) {
    if !node.post(watcher, Info::Other(Box::new(event))) {
        noex_core::debug!(pid = %watcher, "group event dropped: the watcher has ended");
    }
}

fn flood(node: &LocalNode, to: &[Creation], message: &Message) {
    let payload = rmp_serde::to_vec_named(message).expect("plain data can be encoded");
    node.flood(to, NAME, &payload.into());
}

/// Sends a message to the registry of another node. If the message is lost, the receiver finds out
/// at the next comparison of versions, and fetches what it missed.
fn send(node: &LocalNode, to: Creation, message: Message, clocks: Clocks) {
    let order = match message {
        Message::Confirmed(_) | Message::Answer(_) => Order::Confirmation,
        _ => Order::Plain,
    };
    let remote = RemoteRegistry { node, to, order };
    let envelope = Envelope {
        from: node.creation(),
        message,
        clocks: Some(clocks),
    };

    // Send at once. This code can run within a handler of a durable server, where a cast would
    // otherwise be held back until the server's state is stored.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    let cast = || RegistryServer::cast(remote, envelope);
    match noex_core::effects::immediately(cast) {
        Ok(()) => {}
        // A retry would not help, because the message would still be too large.
        Err(CastError::Other(_, error @ CallError::TooLarge { .. })) => report!(
            warn, EventKind::LimitReached, node = node.node_of(to), %error,
            "registry message too large to send: the other node can miss names and groups; raise \
             message_size_max"
        ),
        Err(error) => {
            let node = node.node_of(to).map(tracing::field::display);
            noex_core::debug!(node, %error, "registry message not sent");
        }
    }
}

/// The registry of another node.
#[derive(Clone, Copy)]
struct RemoteRegistry<'a> {
    node: &'a LocalNode,
    to: Creation,
    order: Order,
}

impl Dest<RegistryServer> for RemoteRegistry<'_> {
    fn order(&self) -> Order {
        self.order
    }

    fn resolve(&self) -> Result<Address<RegistryServer>, CallError> {
        Ok(Address::Remote {
            node: self.node.clone(),
            target: Target::Named {
                node: self.to,
                name: NAME.into(),
            },
        })
    }
}

/// Returns the current time. The wall clock is read first, so that a pause between the two reads
/// can't move the time of the cluster ahead.
fn now(node: &LocalNode) -> Now {
    let wall = node.wall_clock();
    let at = Instant::now().into_std();
    Now { at, wall }
}
