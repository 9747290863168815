//! Pure: the holders of names, the members of groups, and the updates for other nodes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};

use super::claim::{Claim, ClaimHistory, Clock};
use super::entries::entry::{Entry, Key};
use super::entries::local_entries::LocalEntries;
use super::entries::node_pid::{is_node_pid, node_pid};
use super::entries::table::Table;
use super::event::{Input, Now, Output};
use super::group_event::GroupEvent;
use super::groups::watchers::Watchers;
use super::item_table::{ItemHolder, Items};
use super::items::item_name::SlotName;
use super::items::kept_names::KeptNames;
use super::names::asking::Asking;
use super::names::name_handoff::NameHandoff;
use super::names::rank::RANK_MAX;
use super::names::sharing::Sharing;
use super::sync::confirmations::Confirmations;
use super::sync::message::{Message, Unregister};
use super::sync::message_budget::MessageBudget;
use super::sync::neighbours::Neighbours;
use super::sync::origins::Origins;
use super::sync::sync_progress::SyncProgress;

/// How often versions are compared with a neighbour.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

/// How long after another node comes up this node compares versions with a neighbour. By then, the
/// neighbour may know the new node's entries. One comparison covers all nodes that come up within
/// this delay. While this node is starting, this is also the interval between comparisons.
const COMPARE_DELAY: Duration = Duration::from_millis(100);

/// The holders of names and the members of groups, as seen by this node.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(super) me: Creation,
    pub(super) clock: Clock,
    pub(super) sharing: Sharing,
    pub(super) table: Table,
    pub(super) local: LocalEntries,
    pub(super) origins: Origins,
    watchers: Watchers,
    name_handoff: NameHandoff,
    pub(super) items: Items,
    pub(super) kept_names: KeptNames,
    /// Whether this node is stopping.
    pub(super) is_draining: bool,
    pub(super) confirmations: Confirmations,
    pub(super) asking: Asking,
    pub(super) neighbours: Neighbours,
    /// The progress of the synchronisation with the cluster after a start or a pause. `None` if no
    /// synchronisation is in progress.
    pub(super) initial_sync: Option<SyncProgress>,
    /// The number of times that this node was paused for so long that other nodes may have
    /// considered it down.
    pub(super) pauses: u64,
    /// The limits on the number and total size of the entries in one message.
    pub(super) budget: MessageBudget,
    /// When the collected changes are sent.
    pub(super) send_at: Option<Instant>,
    /// The length of the [streak](super::sync::sending), and when it ends unless it is continued.
    pub(super) streak: u32,
    pub(super) streak_end: Instant,
    compare_at: Instant,
    pub(super) outputs: VecDeque<Output>,
}

impl Machine {
    pub(crate) fn new(me: Creation, now: Now) -> Self {
        Self {
            me,
            clock: Clock::default(),
            sharing: Sharing::Shared,
            table: Table::default(),
            local: LocalEntries::new(me),
            origins: Origins::default(),
            watchers: Watchers::default(),
            name_handoff: NameHandoff::default(),
            items: Items::default(),
            kept_names: KeptNames::default(),
            is_draining: false,
            confirmations: Confirmations::default(),
            asking: Asking::default(),
            neighbours: Neighbours::default(),
            initial_sync: None,
            pauses: 0,
            budget: MessageBudget::default(),
            send_at: None,
            streak: 0,
            streak_end: now.at,
            compare_at: now.at + COMPARE_INTERVAL,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn handle_input(&mut self, input: Input, now: Now) {
        // Each neighbour sends a copy of a delta, so most of them are not new.
        if let Input::Message { message, .. } = &input
            && let Message::Delta(delta) | Message::SlotDelta(delta, _) = message
            && !self.origins.is_new(delta)
        {
            return;
        }
        self.apply_input(input, now);
        self.finish_input(now);
    }

    /// Reports and sends what an input has changed.
    pub(super) fn finish_input(&mut self, now: Now) {
        self.name_handoff.set_deadlines(now.at);
        self.check_initial_sync();
        self.notify_hosts();
        self.send_or_collect_changes(now.at);
        self.advance_asking(now.at);
        self.repeat_requests(now.at);
    }

    fn apply_input(&mut self, input: Input, now: Now) {
        match input {
            Input::Register { name, pid } => self.register(name, pid, now),
            Input::Unregister { name } => self.unregister(name),
            Input::Join { group, pid } => self.join(group, pid),
            Input::Leave { group, pid } => self.leave(group, pid),
            Input::Enter { group, pid, value } => self.enter(group, pid, value),
            Input::SetValue { group, pid, value } => self.set_value(group, pid, value),
            Input::AnnounceMembers { asked, request } => {
                self.confirmations.add_without_late(request, asked);
            }
            Input::RequestOverdue { request } => self.confirmations.set_overdue(request),
            Input::CancelRequest { request } => self.confirmations.cancel(request),
            Input::Drain { asked, request } => self.drain(asked, request),
            Input::ClaimItem {
                item,
                host,
                handed_over,
            } => self.claim_item(item, host, handed_over, now),
            Input::AskForItems { items, host } => self.ask_for_items(items, host, now),
            Input::CatchUp { host } => self.asking.add_host(host),
            Input::Reserve { name } => self.reserve(name, now),
            Input::CancelReservation { name, history } => self.cancel_reservation(name, history),
            Input::Unreachable { node, round } => self.answered(node, round, 0),
            Input::RunItem { item, pid } => self.run_item(item, pid),
            Input::FinishItem { item } => self.finish_item(&item),
            Input::SetLosses { item, losses } => self.set_losses(item, losses),
            Input::SetRunsOnce { item } => self.set_runs_once(item),
            Input::SetProbation { items, probation } => self.set_probation(items, probation),
            Input::RetireItem { item, host } => self.retire_item(&item, host, now),
            Input::KeptNames {
                item,
                names,
                change,
            } => self.change_kept_names(item, names, &change, now),
            Input::ReleaseItem { item } => self.release_item(item),
            Input::AnnounceHandover {
                items,
                asked,
                request,
            } => self.announce_handover(&items, asked, request),
            Input::WatchItems { host, interest } => self.watch_items(host, interest),
            Input::SetRank { rank } => self.set_rank(rank),
            Input::Paused => {
                self.sync_after_pause();
                self.compare_soon(now);
            }
            Input::ReleaseAll => self.release_all(),
            Input::BeginInitialSync => self.begin_initial_sync(),
            Input::Connected => {
                if let Some(sync) = &mut self.initial_sync {
                    sync.is_connected = true;
                }
            }
            Input::EndInitialSync => self.initial_sync = None,
            Input::WatchGroup { group, watcher } => {
                self.watch(watcher);
                self.watchers.add(&group, watcher);
            }
            Input::UnwatchGroup { group, watcher } => self.unwatch_group(&group, watcher),
            Input::ProcessEnded { pid } => self.process_ended(pid),
            Input::RemoteProcessEnded { pid, version } => {
                self.remote_process_ended(pid, version, now);
            }
            Input::NodeUp { node } => self.node_up(node, now),
            Input::NodeDown { node } => self.node_down(node, now),
            Input::RemoveEarly { node, keys } => {
                for key in &keys {
                    self.remove(key, node);
                }
            }
            Input::Neighbours {
                nodes,
                message_size_max,
                ..
            } => {
                self.budget = MessageBudget::of(message_size_max);
                for added in self.neighbours.replace(nodes) {
                    self.compare_with_new_neighbour(added);
                }
            }
            Input::Reconnected { node } if self.neighbours.contains(node) => {
                self.compare_with_new_neighbour(node);
            }
            Input::Reconnected { .. } => {}
            Input::Message { from, message } => self.handle_message(from, message, now),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Now) {
        if self.send_at.is_some_and(|at| at <= now.at) {
            self.send_changes();
        }

        for (origin, attempts) in self.origins.take_due(now.at) {
            self.retry_fetch(origin, attempts);
        }
        self.repeat_questions(now.at);
        self.repeat_requests(now.at);
        for (to, versions) in self.neighbours.take_announcements(now.at) {
            self.send_versions(to, versions, None);
        }
        for name in self.name_handoff.take_due(now.at) {
            self.set_awaited(&name, false);
        }

        if now.at >= self.compare_at {
            let interval = match self.initial_sync {
                Some(_) => COMPARE_DELAY,
                None => COMPARE_INTERVAL,
            };
            self.compare_at = now.at + interval;
            if let Some(neighbour) = self.neighbours.next_in_turn() {
                self.send_summary(neighbour);
            }
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let others = [
            self.send_at,
            self.origins.deadline(),
            self.neighbours.deadline(),
            self.name_handoff.deadline(),
            self.asking.deadline(),
            self.confirmations.deadline(),
        ];
        others.into_iter().flatten().chain([self.compare_at]).min()
    }

    /// Returns the holder of a name. A process on a stopping node stays the holder until another
    /// process takes over the name.
    pub(crate) fn holder(&self, name: &str) -> Option<Pid> {
        let winner = self.table.winner(name)?;
        if winner.is_reservation() || winner.is_retired() {
            None
        } else {
            Some(winner.pid)
        }
    }

    /// Returns the history of this node's claim to a name, unless it is tentative.
    pub(crate) fn local_claim(&self, name: &str) -> Option<ClaimHistory> {
        let claim = self.table.claim(name, self.me)?;
        if claim.is_tentative() {
            None
        } else {
            Some(claim.history)
        }
    }

    /// Returns `true` if this node has a claim to a name, even a tentative one.
    pub(crate) fn has_claim(&self, name: &str) -> bool {
        self.table.claim(name, self.me).is_some()
    }

    /// Returns the names of this node's processes, without those that move with an item.
    pub(crate) fn singletons(&self) -> impl Iterator<Item = Arc<str>> {
        let entries = self.table.entries_of(self.me, None);
        entries.filter_map(|entry| match entry {
            Entry::Claim { name, claim } if claim.host.is_none() && !claim.is_tentative() => {
                Some(name)
            }
            Entry::Claim { .. } | Entry::Member { .. } | Entry::Rank { .. } => None,
        })
    }

    /// Returns the version of this node's entries, including the collected changes.
    pub(crate) fn local_version(&self) -> u64 {
        self.local.next_version()
    }

    /// Returns the items that start with `prefix` and have a holder.
    pub(crate) fn item_holders(&self, prefix: &str) -> Vec<(Arc<str>, ItemHolder)> {
        self.items.holders(prefix)
    }

    /// Returns the node that holds an item.
    pub(crate) fn item_holder(&self, item: &str) -> Option<ItemHolder> {
        self.items.holder(item)
    }

    /// The processes of this node that have entries or watch a group. May contain duplicates.
    #[cfg(test)]
    pub(crate) fn watched(&self) -> impl Iterator<Item = Pid> {
        let node = node_pid(self.me);
        let owners = self.local.pids().filter(move |pid| *pid != node);
        owners.chain(self.watchers.pids())
    }

    /// Returns `true` if `node` is up, and its entries have arrived.
    pub(crate) fn knows_entries_of(&self, node: Creation) -> bool {
        self.origins
            .version(node)
            .is_some_and(|version| version > 0)
    }

    /// Returns the other nodes that are up.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Creation> {
        self.origins.versions().map(|(node, _)| node)
    }

    /// Returns one of the names of a process of this node.
    pub(crate) fn name_of(&self, pid: Pid) -> Option<Arc<str>> {
        self.local.first_name(pid)
    }

    fn register(&mut self, name: Arc<str>, pid: Pid, now: Now) {
        if self.register_kept_name(&name, pid) {
            return;
        }

        let holder = self.table.winner(&name).copied();
        let of_item = self.claim_of_item_run_by(pid);
        let is_same_item = |holder: &Claim| {
            let history = of_item.map(|claim| claim.history);
            history.is_some_and(|of_item| {
                of_item == holder.history || of_item.continues(&holder.history)
            })
        };

        match &holder {
            Some(holder) if holder.pid == pid => return,
            Some(holder) if !self.can_take_over(holder) && !is_same_item(holder) => {
                let holder = holder.pid;
                self.outputs.push_back(Output::Refused { holder });
                return;
            }
            Some(_) | None => {}
        }

        let claim = of_item.unwrap_or_else(|| {
            let since = self.clock.tick(now.wall);
            Claim::new(pid, since).draining(self.is_draining)
        });

        let former = self.table.claim(&name, self.me).copied();
        if let Some(former) = former.filter(|former| former.host.is_none() || former.is_retired()) {
            self.release(&Key::Name(Arc::clone(&name)));
            if !former.is_tentative() {
                self.evict(&name, former.pid, pid);
            }
        }

        self.kept_names.remove(&name);
        self.items.add_alias(pid, &name);
        self.add_local(Entry::Claim { name, claim });
    }

    fn unregister(&mut self, name: Arc<str>) {
        match self.holder(&name) {
            Some(pid) if pid.creation() == self.me => self.unregister_local(name),
            Some(pid) => {
                let message = Message::Unregister(Unregister { name, pid });
                let to = pid.creation();
                self.outputs.push_back(Output::Send { to, message });
            }
            None => {}
        }
    }

    /// Returns `true` if a process of this node can take over the name, because the current
    /// holder's node is stopping, or this node has reserved it. A node that is itself stopping
    /// only takes retired names.
    pub(super) fn can_take_over(&self, claim: &Claim) -> bool {
        let is_reserved_here = claim.is_reservation() && claim.origin() == self.me;
        claim.is_retired() || ((claim.is_offered() || is_reserved_here) && !self.is_draining)
    }

    fn join(&mut self, group: Arc<str>, pid: Pid) {
        if self.is_draining && !is_node_pid(pid) {
            return;
        }
        let value = None;
        let entry = Entry::Member { group, pid, value };
        if !self.local.increment_count(pid, &entry.key()) {
            self.add_local(entry);
        }
    }

    fn leave(&mut self, group: Arc<str>, pid: Pid) {
        let key = Key::Member { group, pid };
        if !self.local.decrement_count(pid, &key) {
            self.release_local(&key);
        }
    }

    fn unwatch_group(&mut self, group: &Arc<str>, watcher: Pid) {
        if self.watchers.is_watching(watcher) {
            self.watchers.remove(group, watcher);
            self.unwatch(watcher);
        }
    }

    fn process_ended(&mut self, pid: Pid) {
        if self.watchers.is_watching(pid) {
            self.watchers.forget(pid);
            self.unwatch(pid);
        }
        self.release_all_of(pid);
        self.item_process_ended(pid);
        self.worker_ended(pid);
    }

    fn node_up(&mut self, node: Creation, now: Now) {
        if node == self.me {
            return;
        }
        self.origins.up(node, now.at);
        self.add_to_round(node, now.at);
        self.compare_soon(now);
        if self.neighbours.contains(node) {
            self.compare_with_new_neighbour(node);
        }
    }

    fn compare_soon(&mut self, now: Now) {
        self.compare_at = self.compare_at.min(now.at + COMPARE_DELAY);
    }

    /// Compares versions with a neighbour that may have missed entries of this node.
    ///
    /// If this node is starting, or if it owns items and the neighbour has just come up, this node
    /// also sends its entries at once, which saves three messages. The neighbour needs them
    /// urgently: it claims no items until it knows the entries of a new node, and it may be running
    /// duplicates of this node's items.
    fn compare_with_new_neighbour(&mut self, node: Creation) {
        let has_come_up = self.origins.version(node) == Some(0);
        let is_urgent = self.initial_sync.is_some() || (has_come_up && self.items.has_local());
        if is_urgent && self.sharing != Sharing::Withheld {
            self.send_state(node, self.me, None);
        }
        self.send_summary(node);
    }

    /// Returns up to `limit` keys of a lost `node` that can be removed ahead of its `NodeDown`, and
    /// the key after which the search continues. These are the plain names, whose removal looks like
    /// the exit of their processes. Group members follow once no name is left, as in `NodeDown`.
    pub(crate) fn keys_to_remove_early(
        &self,
        node: Creation,
        after: Option<&Key>,
        limit: usize,
    ) -> (Vec<Key>, Option<Key>) {
        let entries = Vec::from_iter(self.table.entries_of(node, after).take(limit));
        let next = entries.get(limit - 1).map(Entry::key);
        let first = self.table.entries_of(node, Some(&Key::Rank)).next();
        let has_names = matches!(first, Some(Entry::Claim { .. }));
        let is_plain = |entry: &&Entry| match entry {
            Entry::Claim { name, claim } => claim.host.is_none() && !self.table.is_contested(name),
            Entry::Member { pid, .. } => !has_names && !is_node_pid(*pid),
            Entry::Rank { .. } => false,
        };
        let keys = entries.iter().filter(is_plain).map(Entry::key).collect();
        (keys, next)
    }

    fn node_down(&mut self, node: Creation, now: Now) {
        if node == self.me {
            return;
        }
        self.asked_node_down(node);
        self.origins.down(node, now.at);
        self.stop_waiting_for(node);
        for key in self.table.keys_of(node) {
            self.remove(&key, node);
        }
    }

    /// Removes an entry of another node, and publishes the change.
    pub(super) fn remove(&mut self, key: &Key, origin: Creation) {
        if self.table.remove(key, origin).is_some() {
            self.publish(key);
        }
    }

    /// Publishes the change after an entry with this key was added or removed.
    pub(super) fn publish(&mut self, key: &Key) {
        match key {
            Key::Name(name) => self.publish_name(name),
            Key::Member { group, pid } => {
                let group = Arc::clone(group);
                let pid = *pid;
                let event = if self.table.contains(key, pid.creation()) {
                    GroupEvent::Joined { group, pid }
                } else {
                    GroupEvent::Left { group, pid }
                };
                self.publish_group(&event);
            }
            Key::Rank => {
                for name in self.table.contested_names() {
                    self.publish_name(&name);
                }
            }
        }
    }

    /// Publishes the holder of a name after the claims to the name have changed. If this node's own
    /// claim has lost, it is dropped.
    pub(super) fn publish_name(&mut self, name: &Arc<str>) {
        let mut standing = self.table.standing(name, self.me);
        if let Some(own) = standing.own
            && let Some(winner) = standing.winner
            && own.pid != winner.pid
        {
            self.release(&Key::Name(Arc::clone(name)));
            if own.host.is_some() {
                self.item_lost(name, &own, &winner);
            } else if !own.is_draining() {
                self.evict(name, own.pid, winner.pid);
            }
            standing = self.table.standing(name, self.me);
        }

        let winner = standing.winner;
        let was_item = self.publish_item(name, &standing);
        // The processes of a stopping node can still reach each other by name. An item that is
        // being handed over is not reachable from any node.
        let is_reachable = |claim: &Claim| {
            !claim.is_draining() || (claim.is_offered() && claim.origin() == self.me)
        };
        let holder = winner
            .filter(|claim| is_reachable(claim) && !standing.has_predecessor)
            .and_then(|claim| claim.process());
        let is_item = winner.is_some_and(|claim| claim.host.is_some());
        let refuses_calls = holder.is_none() && winner.is_some_and(|claim| claim.refuses_calls);

        if (is_item || was_item) && holder.is_none() && SlotName::parse(name).is_some() {
            // A slot is not called by its name, so only observers need to know of it.
            let name = Arc::clone(name);
            let is_item = false;
            return self.outputs.push_back(Output::Publish {
                name,
                holder,
                is_item,
                refuses_calls,
            });
        }

        // Mark the name as awaited before publishing that it has no holder, so that calls by this
        // name wait instead of failing. An item that has lost its holder is awaited too, because
        // another host will soon start the item's server.
        let is_finished = winner.is_some_and(|claim| claim.is_finished);
        let is_awaited = holder.is_none() && (winner.is_some() || was_item) && !is_finished;
        if is_awaited && self.name_handoff.holder_draining(name) {
            self.set_awaited(name, true);
        }
        if winner.is_none() {
            self.name_handoff.holder_gone(name);
        }

        self.outputs.push_back(Output::Publish {
            name: Arc::clone(name),
            holder,
            is_item,
            refuses_calls,
        });
        if (holder.is_some() || is_finished) && self.name_handoff.holder_found(name) {
            self.set_awaited(name, false);
        }
    }

    /// Publishes the rank of this node.
    fn set_rank(&mut self, rank: u32) {
        if rank == RANK_MAX {
            self.release_local(&Key::Rank);
        } else {
            let node = node_pid(self.me);
            self.add_local(Entry::Rank { node, rank });
        }
    }

    pub(super) fn evict(&mut self, name: &Arc<str>, pid: Pid, winner: Pid) {
        let name = Arc::clone(name);
        self.outputs.push_back(Output::Evict { name, pid, winner });
    }

    fn set_awaited(&mut self, name: &Arc<str>, is_awaited: bool) {
        let name = Arc::clone(name);
        self.outputs
            .push_back(Output::SetAwaited { name, is_awaited });
    }

    /// Publishes a change of a group, and then notifies the group's watchers. In this order, a
    /// watcher that reads the group already sees the change.
    fn publish_group(&mut self, event: &GroupEvent) {
        self.outputs.push_back(Output::PublishGroup(event.clone()));
        for watcher in self.watchers.of_group(event.group()) {
            let event = event.clone();
            self.outputs
                .push_back(Output::NotifyWatcher { watcher, event });
        }
    }

    /// Adds an entry of a process of this node.
    pub(super) fn add_local(&mut self, entry: Entry) {
        let key = entry.key();
        self.withhold_if_first(&entry);
        self.watch(entry.owner());
        self.table.insert(&entry);
        self.local.add(entry);
        self.publish(&key);
    }

    /// Removes an entry of this node, if it exists.
    pub(super) fn release_local(&mut self, key: &Key) {
        if self.release(key).is_some() {
            self.publish(key);
        }
    }

    /// Removes all entries of this node's processes. Hosts keep their items until they end, so that
    /// no other node starts a server that is still running here.
    fn release_all(&mut self) {
        let pids = self.local.pids().filter(|pid| !self.items.is_host(*pid));
        for pid in pids.collect::<Vec<_>>() {
            self.release_all_of(pid);
        }
    }

    /// Removes all entries of a process of this node.
    fn release_all_of(&mut self, pid: Pid) {
        for key in self.local.keys_of(pid) {
            if !key.is_hidden() {
                self.release_local(&key);
            }
        }
    }

    /// Removes an entry of this node, but does not publish the removal. Returns the entry's owner.
    pub(super) fn release(&mut self, key: &Key) -> Option<Pid> {
        let pid = self.table.remove(key, self.me)?.owner();
        self.local.release(pid, key);
        self.unwatch(pid);
        Some(pid)
    }

    /// Starts watching for the end of a local process, unless it is already watched. Must be called
    /// before the process gets an entry or starts to watch a group.
    pub(super) fn watch(&mut self, pid: Pid) {
        if !self.is_watched(pid) {
            self.outputs.push_back(Output::Watch { pid });
        }
    }

    /// Stops watching for the end of a local process if it has no entries, watches no groups, and
    /// is neither the host nor the server of an item. Call this after removing any of these.
    pub(super) fn unwatch(&mut self, pid: Pid) {
        if !self.is_watched(pid) {
            self.outputs.push_back(Output::Unwatch { pid });
        }
    }

    /// Returns `true` if the end of the process is watched, or if `pid` stands for the node itself,
    /// which does not need to be watched.
    fn is_watched(&self, pid: Pid) -> bool {
        self.local.has_entries(pid)
            || self.watchers.is_watching(pid)
            || self.items.contains(pid)
            || self.kept_names.is_worker(pid)
            || pid == node_pid(self.me)
    }
}
