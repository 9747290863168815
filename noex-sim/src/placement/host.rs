//! The part of the world that performs the outputs of a node's machines. It does what the
//! registry's driver and the process `DistributedSupervisor` do in production.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};
use noex_placement::sim::{Input, ItemId, Offer, Output, OwnOffer, Placement, Seed, Settings};
use noex_registry::sim::{HandedOver, Input as RegistryInput, Output as RegistryOutput};
use noex_registry::{GroupEvent, ItemEvent};

use super::copies::Copy;
use super::defect::Defect;
use super::event::{Content, Event, HostMessage, Stage};
use super::invariants::Conflict;
use super::node::{Posted, Request, Server};
use super::world::World;

/// The name of the registry group that all distributed supervisors join.
const GROUP: &str = "s";

/// How long a node takes to start its distributed supervisor after it has joined the cluster.
const HOST_START: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(50);

/// How long a server takes to start, and to end.
const SERVER_START: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(5);
const SERVER_END: Range<Duration> = Duration::from_micros(100)..Duration::from_millis(1);

/// How long other nodes have to confirm a request.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a new host waits before it claims items, and how long a host waits for the claims of a
/// new node. The production machines use the same value. [`Defect::NoInitialSync`] skips this
/// delay.
const START_DELAY: Duration = Duration::from_millis(500);

pub(crate) fn before_start_delay(now: Instant) -> Instant {
    let before = now.checked_sub(START_DELAY);
    before.expect("the clock's origin is at least `START_DELAY` in the past")
}

impl World {
    /// Marks a starting node as running, because it has joined its cluster or its join has timed
    /// out.
    pub(crate) fn join_ended(&mut self, node: usize) {
        if self.nodes[node].stage != Stage::Starting {
            return;
        }
        self.nodes[node].stage = Stage::Running;
        self.input(node, RegistryInput::EndInitialSync);
        self.within(HOST_START, Event::StartHost { node });
        self.perform(node);
    }

    pub(crate) fn start_host(&mut self, node: usize) {
        if self.nodes[node].stage != Stage::Running {
            return;
        }
        self.trace(|| format!("n{node} hosts items"));
        let host = self.nodes[node].host();
        let settings = Settings {
            min_hosts: 1,
            rebalances: true,
            batch_size: usize::MAX,
        };
        let peer = &self.nodes[node].peer;
        let me = (peer.creation, Seed::of_node(&peer.id));
        let mut now = self.time_of(node).at;
        if self.defect == Defect::NoInitialSync {
            now = before_start_delay(now);
        }
        let items = self.items.iter().map(Arc::clone);
        let mut placement = Placement::new(me, items, settings, now);
        self.input(node, RegistryInput::WatchItems { host });
        for (item, holder) in self.nodes[node].registry.item_holders() {
            let input = Input::HolderChanged {
                item,
                holder: Some(holder),
                was_lost: false,
            };
            placement.handle_input(input, now);
        }
        self.nodes[node].placement = Some(placement);
        let group = Arc::from(GROUP);
        let watcher = host;
        self.input(node, RegistryInput::WatchGroup { group, watcher });
        for other in self.nodes[node].members.clone() {
            self.host_joined(node, other);
        }
        let group = Arc::from(GROUP);
        self.input(node, RegistryInput::Join { group, pid: host });
        self.perform(node);
        self.update_parts(self.parts());
    }

    /// Performs all outputs of a node's machines.
    pub(crate) fn perform(&mut self, node: usize) {
        loop {
            self.perform_registry(node);
            let placement = self.nodes[node].placement.as_mut();
            if let Some(output) = placement.and_then(Placement::poll_output) {
                self.perform_placement(node, output);
            } else if let Some(posted) = self.nodes[node].mailbox.pop_front() {
                self.handle_posted(node, posted);
            } else {
                break;
            }
        }
        self.schedule_timer(node);
    }

    fn perform_registry(&mut self, node: usize) {
        while let Some(output) = self.nodes[node].registry.poll_output() {
            match output {
                RegistryOutput::Flood { to, message } => {
                    for to in to {
                        self.send(node, to, Content::Registry(message.clone()));
                    }
                }
                RegistryOutput::Send { to, message } => {
                    self.send(node, to, Content::Registry(message));
                }
                RegistryOutput::NotifyHost { event, .. } => {
                    self.nodes[node].mailbox.push_back(Posted::Item(event));
                }
                RegistryOutput::NotifyWatcher { event, .. } => {
                    self.nodes[node].mailbox.push_back(Posted::Group(event));
                }
                RegistryOutput::PublishGroup(event) => {
                    let members = &mut self.nodes[node].members;
                    match event {
                        GroupEvent::Joined { pid, .. } => members.insert(pid),
                        GroupEvent::Left { pid, .. } => members.remove(&pid),
                    };
                }
                RegistryOutput::Confirmed { request } => self.confirmed(node, request),
                RegistryOutput::Synced => self.join_ended(node),
                RegistryOutput::Refused { .. } => self.nodes[node].is_refused = true,
                RegistryOutput::Publish { .. }
                | RegistryOutput::SetAwaited { .. }
                | RegistryOutput::Watch { .. }
                | RegistryOutput::Unwatch { .. }
                | RegistryOutput::Evict { .. }
                | RegistryOutput::EvictServer { .. } => {}
            }
        }
    }

    fn perform_placement(&mut self, node: usize, output: Output) {
        match output {
            Output::Claim(item) => {
                self.trace(|| format!("n{node} claims {item}"));
                let is_claimed = self.claim(node, &item, None);
                self.place(node, Input::Claimed { item, is_claimed });
            }
            Output::TakeOver { item, offer } => {
                let Offer { from, history, .. } = offer;
                let is_claimed = self.claim(node, &item, Some(HandedOver { from, history }));
                if !is_claimed {
                    self.refuse(node, Arc::clone(&item), offer);
                }
                self.place(node, Input::Claimed { item, is_claimed });
            }
            Output::Refuse { item, offer } => self.refuse(node, item, offer),
            Output::Start(item) => self.start_server(node, item),
            Output::StopInOrder(item) | Output::Evict { item, .. } => self.end_server(node, &item),
            Output::AnnounceHandover(items) => {
                for item in &items {
                    let server = self.nodes[node].servers.get(item);
                    if let Some(copy) = server.and_then(|server| server.copy) {
                        self.waiting.insert(Arc::clone(item), (self.now, copy));
                    }
                }
                let (request, asked) = self.new_request(node);
                let requests = &mut self.nodes[node].requests;
                requests.insert(request, Request::Handover(items.clone()));
                let input = RegistryInput::AnnounceHandover {
                    items,
                    asked,
                    request,
                };
                self.input(node, input);
                self.after(CONFIRM_TIMEOUT, Event::Unconfirmed { node, request });
            }
            Output::Offer(offer) => self.offer(node, offer),
            Output::TakeBack { item, attempts } => {
                let from = self.nodes[node].peer.creation;
                let history = self.nodes[node].registry.local_claim(&item);
                let is_claimed = history.is_some_and(|history| {
                    let history = history.handed_over(attempts + 1);
                    self.claim(node, &item, Some(HandedOver { from, history }))
                });
                self.place(node, Input::Claimed { item, is_claimed });
            }
            Output::Finish(item) => self.input(node, RegistryInput::FinishItem { item }),
            Output::Release(item) => self.input(node, RegistryInput::ReleaseItem { item }),
            Output::Pull { items, from } => {
                self.send(node, from, Content::Host(HostMessage::Pull(items)));
            }
            Output::HandedOver => self.handed_over(node),
        }
    }

    fn offer(&mut self, node: usize, offer: OwnOffer) {
        let OwnOffer {
            item, to, attempt, ..
        } = offer;
        self.place(
            node,
            Input::OfferSent {
                item: Arc::clone(&item),
                attempt,
            },
        );
        if let Some(history) = self.nodes[node].registry.local_claim(&item) {
            self.trace(|| format!("n{node} offers {item} to n{}", self.creations[&to]));
            let history = history.handed_over(attempt);
            let offer = HostMessage::Offer {
                item,
                attempt,
                history,
            };
            self.send(node, to, Content::Host(offer));
        }
    }

    /// Passes an input to the placement machine of a node.
    pub(crate) fn place(&mut self, node: usize, input: Input) {
        let now = self.time_of(node).at;
        if let Some(placement) = &mut self.nodes[node].placement {
            placement.handle_input(input, now);
        }
    }

    fn claim(&mut self, node: usize, item: &ItemId, handed_over: Option<HandedOver>) -> bool {
        let input = RegistryInput::ClaimItem {
            item: Arc::clone(item),
            host: self.nodes[node].host(),
            handed_over,
        };
        self.input(node, input);
        let held = self.nodes[node].registry.local_claim(item);
        held.is_some() && handed_over.is_none_or(|it| held == Some(it.history))
    }

    fn refuse(&mut self, node: usize, item: ItemId, offer: Offer) {
        let attempt = offer.attempt;
        let refused = HostMessage::Refused { item, attempt };
        self.send(node, offer.from, Content::Host(refused));
    }

    /// Continues a handover or drain that was waiting for confirmations. Called when the other
    /// nodes have confirmed the request, or when it has timed out.
    pub(crate) fn confirmed(&mut self, node: usize, request: u64) {
        match self.nodes[node].requests.remove(&request) {
            Some(Request::Handover(items)) => {
                self.place(node, Input::HandoverAnnounced { items });
                self.perform(node);
            }
            Some(Request::Drain) => self.drained(node),
            None => {}
        }
    }

    // ---- servers ----

    fn start_server(&mut self, node: usize, item: ItemId) {
        let pid = self.new_pid(node);
        self.nodes[node].is_refused = false;
        let input = RegistryInput::RunItem {
            item: Arc::clone(&item),
            pid,
        };
        self.input(node, input);
        self.perform_registry(node);
        let server = Server {
            pid,
            copy: None,
            is_ending: false,
        };
        let servers = &mut self.nodes[node].servers;
        let before = servers.insert(Arc::clone(&item), server);
        assert!(
            before.is_none(),
            "{item} is started before its last server has ended"
        );
        let event = if self.nodes[node].is_refused {
            Event::ServerEnded { node, item, pid }
        } else {
            Event::ServerStarted { node, item, pid }
        };
        self.within(SERVER_START, event);
    }

    pub(crate) fn server_started(&mut self, node: usize, item: &ItemId, pid: Pid) {
        self.trace(|| format!("n{node} runs {item}"));
        let part = self.copies.parts.get(&node);
        let is_rival = |copy: &&usize| {
            let other = self.copies.all[**copy].node;
            self.copies.parts.get(&other) == part && self.network.side(node, other).is_up
        };
        let running = self.copies.running.get(item).into_iter().flatten();
        let mut copy = Copy {
            item: Arc::clone(item),
            node,
            started: self.now,
            part_size: self.copies.part_size(node),
            rivals: running.filter(is_rival).copied().collect(),
        };
        if let Some((since, last)) = self.waiting.remove(item) {
            self.waits.push(self.now - since);
            let last = &self.copies.all[last];
            (copy.started, copy.part_size) = (last.started, last.part_size);
            copy.rivals.clone_from(&last.rivals);
        }
        let copy = self.copies.start(copy, self.now);
        let server = self.nodes[node].servers.get_mut(item);
        let server = server.filter(|server| server.pid == pid);
        let server = server.expect("a server is only replaced after it has ended");
        server.copy = Some(copy);
        let is_ending = server.is_ending;
        if is_ending || self.nodes[node].crashes > 0 {
            self.nodes[node].crashes = self.nodes[node].crashes.saturating_sub(1);
            self.end_server(node, item);
        }
    }

    pub(crate) fn end_server(&mut self, node: usize, item: &ItemId) {
        let Some(server) = self.nodes[node].servers.get_mut(item) else {
            return;
        };
        server.is_ending = true;
        let pid = server.pid;
        if server.copy.is_some() {
            let item = Arc::clone(item);
            self.within(SERVER_END, Event::ServerEnded { node, item, pid });
        }
    }

    pub(crate) fn server_ended(&mut self, node: usize, item: ItemId, pid: Pid) {
        let servers = &mut self.nodes[node].servers;
        let Some(server) = servers.get(&item).copied().filter(|it| it.pid == pid) else {
            return;
        };
        servers.remove(&item);
        if let Some(copy) = server.copy {
            self.copies.end(copy, self.now);
        }
        self.input(node, RegistryInput::ProcessEnded { pid });
        let is_restarted = true;
        if self.defect != Defect::IgnoredEnd {
            self.place(node, Input::ServerEnded { item, is_restarted });
        }
        self.perform(node);
    }

    // ---- other hosts ----

    fn host_joined(&mut self, node: usize, host: Pid) {
        let other = host.creation();
        let index = self.creations[&other];
        if index == node || !self.network.side(node, index).is_up {
            return;
        }
        self.nodes[node].hosts.insert(other, host);
        let seed = Seed::of_node(&self.nodes[index].peer.id);
        self.place(node, Input::HostUp { node: other, seed });
        let items = HostMessage::Items(self.items.clone());
        self.send(node, other, Content::Host(items));
    }

    pub(crate) fn host_message(&mut self, node: usize, from: Creation, message: HostMessage) {
        let input = match message {
            HostMessage::Items(items) => Input::HostItems {
                node: from,
                items: items.into_iter().collect(),
            },
            HostMessage::Offer {
                item,
                attempt,
                history,
            } => {
                let offer = Offer {
                    from,
                    attempt,
                    history,
                    state_size: 0,
                    is_forced: false,
                };
                Input::Offered { item, offer }
            }
            HostMessage::Refused { item, attempt } => Input::OfferRefused { item, attempt },
            HostMessage::Pull(items) => Input::Pulled {
                items,
                by: from,
                pinned: BTreeSet::new(),
            },
        };
        self.place(node, input);
    }

    fn handle_posted(&mut self, node: usize, posted: Posted) {
        match posted {
            Posted::Group(GroupEvent::Joined { pid, .. }) => self.host_joined(node, pid),
            Posted::Group(GroupEvent::Left { pid, .. }) => {
                let other = pid.creation();
                if self.nodes[node].hosts.remove(&other).is_some() {
                    self.place(node, Input::HostGone { node: other });
                }
            }
            Posted::Item(event) => self.item_event(node, event),
        }
    }

    fn item_event(&mut self, node: usize, event: ItemEvent) {
        let input = match event {
            ItemEvent::Changed { item, holder } => {
                let placement = self.nodes[node].placement.as_ref();
                let before = placement.and_then(|placement| placement.holder(&item));
                let is_down = |holder: Creation| {
                    let holder = self.creations[&holder];
                    holder != node && !self.network.side(node, holder).is_up
                };
                let was_lost = before.is_some_and(|before| is_down(before.node));
                Input::HolderChanged {
                    item,
                    holder,
                    was_lost,
                }
            }
            ItemEvent::Lost {
                item,
                winner,
                was_handed_over,
            } => {
                if !was_handed_over {
                    self.conflict(node, &item, self.creations[&winner.creation()]);
                }
                if self.defect == Defect::IgnoredLoss {
                    return;
                }
                Input::Lost { item, winner }
            }
            _ => return,
        };
        self.place(node, input);
    }

    /// Records that the copy on `node` ends, because the copy on `winner` now has the item.
    fn conflict(&mut self, node: usize, item: &ItemId, winner: usize) {
        self.trace(|| format!("n{node} loses {item} to n{winner}"));
        let copy_on = |node: usize| self.nodes[node].servers.get(item)?.copy;
        if let (Some(loser), Some(winner)) = (copy_on(node), copy_on(winner)) {
            let at = self.now;
            self.conflicts.push(Conflict { at, loser, winner });
        }
    }
}
