//! Tests of the registry's protocol, with a single machine and with three machines on an unreliable
//! network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};
use noex_testkit::quick_or_thorough;

use super::claim::{Claim, Clock, Stamp};
use super::entries::entry::{Entry, Key};
use super::names::rank::RANK_MAX;
use super::sync::message::{
    Change, Confirm, Delta, Fetch, Message, State, Summary, Unregister, Versions,
};
use super::sync::message_budget::MessageBudget;
use super::sync::versions::sum_of;
use super::{
    GroupEvent, HandedOver, Input, Interest, ItemEvent, ItemHolder, Machine, Now, Output,
    PART_SIZE, is_valid_name,
};

const WALL: Duration = Duration::from_secs(1_000_000);

/// A message size limit that is so large that only the number of entries limits a message.
const MESSAGE_SIZE_MAX: usize = 16 << 20;

/// The serial number in the pid of each node's host, the process that owns the node's items.
const HOST: u64 = 1_000;

/// The number of the node that is the only neighbour of the machine under test. It never sends
/// anything.
const LISTENER: u64 = 99;

fn creation(node: u64) -> Creation {
    Creation::from_bits(node)
}

fn pid(node: u64, serial: u64) -> Pid {
    Pid::new(creation(node), serial)
}

fn stamp(seconds: u64) -> Stamp {
    Clock::default().tick(Duration::from_secs(seconds))
}

fn claim(node: u64, serial: u64, seconds: u64) -> Claim {
    Claim::new(pid(node, serial), stamp(seconds))
}

/// A machine, its clock, and the results of its outputs.
struct Node {
    machine: Machine,
    me: Creation,
    now: Now,
    /// The deltas of other nodes that the machine has forwarded to `LISTENER`.
    passed_on: Vec<Message>,
    holders: BTreeMap<Arc<str>, Pid>,
    groups: BTreeMap<Arc<str>, BTreeSet<Pid>>,
}

impl Node {
    fn new(node: u64) -> Self {
        let now = Now {
            #[expect(
                clippy::disallowed_methods,
                reason = "an arbitrary origin of test time"
            )]
            at: Instant::now(),
            wall: WALL,
        };
        let mut made = Self {
            machine: Machine::new(creation(node), now),
            me: creation(node),
            now,
            passed_on: Vec::new(),
            holders: BTreeMap::new(),
            groups: BTreeMap::new(),
        };
        made.neighbours(&[LISTENER]);
        made
    }

    fn with_peers(node: u64, peers: &[u64]) -> Self {
        let mut made = Self::new(node);
        for peer in peers {
            made.up(*peer);
        }
        // Advance the clock until the first comparison of versions is done, and the machine no
        // longer waits for the entries of the peers.
        made.advance(Duration::from_millis(500));
        made.now.wall = WALL;
        made
    }

    fn input(&mut self, input: Input) -> Vec<Output> {
        self.machine.handle_input(input, self.now);
        self.outputs()
    }

    fn advance(&mut self, time: Duration) -> Vec<Output> {
        self.now.at += time;
        self.now.wall += time;
        self.machine.handle_timeout(self.now);
        self.outputs()
    }

    fn outputs(&mut self) -> Vec<Output> {
        let mut outputs = Vec::new();
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Publish {
                    name,
                    holder: Some(holder),
                    ..
                } => drop(self.holders.insert(name, holder)),
                Output::Publish {
                    name, holder: None, ..
                } => drop(self.holders.remove(&name)),
                Output::PublishGroup(event) => self.publish_group(event),
                Output::Flood {
                    message: Message::Delta(delta),
                    to,
                } if delta.origin != self.me && to == [creation(LISTENER)] => {
                    self.passed_on.push(Message::Delta(delta));
                }
                output => outputs.push(output),
            }
        }
        outputs
    }

    /// Applies a change of a group, and checks that only non-members join and only members leave.
    fn publish_group(&mut self, event: GroupEvent) {
        match event {
            GroupEvent::Joined { group, pid } => {
                assert!(self.groups.entry(group).or_default().insert(pid));
            }
            GroupEvent::Left { group, pid } => {
                let members = self.groups.get_mut(&group).unwrap();
                assert!(members.remove(&pid));
                if members.is_empty() {
                    self.groups.remove(&group);
                }
            }
        }
    }

    fn join(&mut self, group: &str, pid: Pid) -> Vec<Output> {
        let group = group.into();
        self.input(Input::Join { group, pid })
    }

    fn leave(&mut self, group: &str, pid: Pid) -> Vec<Output> {
        let group = group.into();
        self.input(Input::Leave { group, pid })
    }

    fn watch(&mut self, group: &str, watcher: Pid) -> Vec<Output> {
        let group = group.into();
        self.input(Input::WatchGroup { group, watcher })
    }

    fn members(&self, group: &str) -> Vec<Pid> {
        let members = self.groups.get(group);
        members.into_iter().flatten().copied().collect()
    }

    fn register(&mut self, name: &str, pid: Pid) -> Vec<Output> {
        self.input(Input::Register {
            name: name.into(),
            pid,
        })
    }

    /// Passes a message to the machine. A delta or a state is delivered as if it came from the node
    /// that owns its entries.
    fn message(&mut self, message: Message) -> Vec<Output> {
        let from = match &message {
            Message::Delta(Delta { origin, .. }) | Message::State(State { origin, .. }) => *origin,
            Message::Fetch(_)
            | Message::Summary(_)
            | Message::Versions(_)
            | Message::Confirm(_)
            | Message::Answer(_)
            | Message::SlotDelta(..)
            | Message::SlotState(..)
            | Message::Confirmed(_) => creation(2),
            Message::Unregister(_) => creation(LISTENER),
        };
        self.input(Input::Message { from, message })
    }

    fn message_from(&mut self, from: u64, message: Message) -> Vec<Output> {
        let from = creation(from);
        self.input(Input::Message { from, message })
    }

    fn neighbours(&mut self, nodes: &[u64]) -> Vec<Output> {
        let nodes = nodes.iter().copied().map(creation).collect();
        self.input(Input::Neighbours {
            nodes,
            message_size_max: MESSAGE_SIZE_MAX,
            silence_max: Duration::from_secs(5),
        })
    }

    fn up(&mut self, node: u64) -> Vec<Output> {
        let node = creation(node);
        self.input(Input::NodeUp { node })
    }

    fn holder(&self, name: &str) -> Option<Pid> {
        let published = self.holders.get(name).copied();
        assert_eq!(published, self.machine.holder(name));
        published
    }
}

fn claimed(node: u64, before: u64, claims: &[(&str, Claim)]) -> Message {
    let changes = entries(claims).into_iter().map(Change::Held);
    delta(node, before, changes.collect())
}

fn entries(claims: &[(&str, Claim)]) -> Vec<Entry> {
    let entries = claims.iter().map(|(name, claim)| Entry::Claim {
        name: (*name).into(),
        claim: *claim,
    });
    entries.collect()
}

fn member(group: &str, pid: Pid) -> Entry {
    let group = group.into();
    let value = None;
    Entry::Member { group, pid, value }
}

fn joined(node: u64, before: u64, group: &str, pid: Pid) -> Message {
    delta(node, before, vec![Change::Held(member(group, pid))])
}

fn left(node: u64, before: u64, group: &str, pid: Pid) -> Message {
    let key = member(group, pid).key();
    delta(node, before, vec![Change::Released(key)])
}

fn released(node: u64, before: u64, name: &str) -> Message {
    delta(node, before, vec![Change::Released(Key::Name(name.into()))])
}

fn delta(node: u64, before: u64, changes: Vec<Change>) -> Message {
    Message::Delta(Delta {
        origin: creation(node),
        before,
        after: before + 1,
        changes,
    })
}

fn state(node: u64, version: u64, claims: &[(&str, Claim)]) -> Message {
    Message::State(State {
        origin: creation(node),
        version,
        after: None,
        entries: entries(claims),
        has_more: false,
    })
}

/// Returns the output that asks the node `to` for the entries of `origin`.
fn fetch(origin: u64, to: u64) -> Output {
    send(
        to,
        Message::Fetch(Fetch {
            origin: creation(origin),
            after: None,
        }),
    )
}

fn known(versions: &[(u64, u64)]) -> Vec<(Creation, u64)> {
    let versions = versions.iter();
    versions
        .map(|(node, version)| (creation(*node), *version))
        .collect()
}

fn versions(versions: &[(u64, u64)], is_all: bool) -> Message {
    Message::Versions(Versions {
        versions: known(versions),
        is_all,
        pauses: is_all.then_some(0),
        is_running: true,
    })
}

fn summary(versions: &[(u64, u64)]) -> Message {
    let sum = sum_of(known(versions).into_iter());
    let is_starting = false;
    Message::Summary(Summary {
        sum,
        is_starting,
        pauses: 0,
    })
}

fn send(to: u64, message: Message) -> Output {
    let to = creation(to);
    Output::Send { to, message }
}

fn flood(message: Message) -> Output {
    let to = vec![creation(LISTENER)];
    Output::Flood { to, message }
}

fn evicted(outputs: &[Output]) -> Vec<Pid> {
    let evicted = outputs.iter().filter_map(|output| match output {
        Output::Evict { pid, .. } => Some(*pid),
        _ => None,
    });
    evicted.collect()
}

fn floods(outputs: &[Output]) -> Vec<Message> {
    let floods = outputs.iter().filter_map(|output| match output {
        Output::Flood { message, .. } => Some(message.clone()),
        _ => None,
    });
    floods.collect()
}

// ---- claims ----

#[test]
fn a_name_has_1_to_255_bytes() {
    assert!(!is_valid_name(""));
    assert!(is_valid_name("a") && is_valid_name(&"a".repeat(255)));
    assert!(!is_valid_name(&"a".repeat(256)));
}

#[test]
fn the_clock_is_never_behind_what_it_has_seen() {
    let mut clock = Clock::default();
    let first = clock.tick(WALL);
    assert!(clock.tick(WALL) > first);
    assert!(
        clock.tick(Duration::ZERO) > first,
        "the wall clock jumped back"
    );
    let seen = stamp(WALL.as_secs() + 3_600);
    clock.update(seen);
    assert!(clock.tick(WALL) > seen);
}

/// Returns the winning claim, assuming that all nodes have the same rank.
fn winner(claims: &[Claim]) -> Option<&Claim> {
    super::claim::winner(claims, |_| RANK_MAX)
}

/// Returns a claim by the host on `node`, with the history of `claim` plus `times` handovers.
fn handed_over(claim: Claim, node: u64, times: u32) -> Claim {
    Claim::of_host(pid(node, HOST), claim.history.handed_over(times))
}

/// Returns all permutations of `claims`.
fn permutations(claims: &[Claim]) -> Vec<Vec<Claim>> {
    if claims.is_empty() {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for (place, first) in claims.iter().enumerate() {
        let mut rest = claims.to_vec();
        rest.remove(place);
        for mut order in permutations(&rest) {
            order.push(*first);
            all.push(order);
        }
    }
    all
}

#[test]
fn the_winner_does_not_depend_on_the_order_of_claims() {
    let old = claim(1, 1, 5);
    let pool = [
        old,
        old.draining(true),
        handed_over(old, 2, 1),
        handed_over(old, 3, 1),
        handed_over(old, 4, 2),
        claim(5, 1, 5),
        claim(6, 1, 4).draining(true),
    ];
    for chosen in 1_u32..1 << pool.len() {
        let claims: Vec<Claim> = (0..pool.len())
            .filter(|place| chosen & (1 << place) != 0)
            .map(|place| pool[place])
            .collect();
        let won: BTreeSet<Pid> = permutations(&claims)
            .iter()
            .map(|order| winner(order).unwrap().pid)
            .collect();
        assert_eq!(won.len(), 1, "{claims:?}");
    }
}

#[test]
fn the_oldest_claim_wins_then_the_lower_creation() {
    assert_eq!(winner(&[]), None);
    let older = claim(2, 1, 4);
    assert_eq!(winner(&[claim(1, 1, 5), older]), Some(&older));
    let lower = claim(1, 9, 5);
    assert_eq!(winner(&[claim(2, 1, 5), lower]), Some(&lower));
}

#[test]
fn a_claim_wins_over_the_claims_that_were_handed_over_to_it() {
    let old = claim(1, 1, 5);
    let next = handed_over(old, 2, 1);
    let third = claim(3, 1, 6);
    assert_eq!(winner(&[old, third, next]), Some(&next));
    let last = handed_over(old, 3, 2);
    assert_eq!(winner(&[last, next, old]), Some(&last));
}

#[test]
fn the_claim_of_the_node_with_the_higher_rank_wins_even_if_it_is_younger() {
    let rank = |node: Creation| if node == creation(1) { 2 } else { 3 };
    let claims = [claim(1, 1, 5), claim(2, 1, 6), claim(3, 1, 7)];
    let winner = |claims| super::claim::winner(claims, rank).unwrap().pid;
    assert_eq!(winner(&claims), pid(2, 1));
    // After a handover, the new claim wins over the earlier one, whatever the ranks of their nodes
    // are.
    let next = handed_over(claims[1], 1, 1);
    assert_eq!(winner(&[claims[1], next]), next.pid);
}

// ---- one machine ----

#[test]
fn a_registration_is_watched_and_flooded() {
    let mut node = Node::new(1);
    let outputs = node.register("a", pid(1, 1));
    let since = Clock::default().tick(WALL);
    let claim = Claim::new(pid(1, 1), since);
    let expected = claimed(1, 0, &[("a", claim)]);
    assert_eq!(outputs, [Output::Watch { pid: pid(1, 1) }, flood(expected)]);
    assert_eq!(node.holder("a"), Some(pid(1, 1)));
}

#[test]
fn a_name_that_is_taken_is_refused_but_to_its_holder() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 1));
    assert_eq!(node.register("a", pid(1, 1)), []);
    let holder = pid(1, 1);
    assert_eq!(node.register("a", pid(1, 2)), [Output::Refused { holder }]);
    assert_eq!(node.register("a", pid(1, 2)), [Output::Refused { holder }]);
}

#[test]
fn the_end_of_a_process_releases_its_names_in_one_delta() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 1));
    node.register("b", pid(1, 1));
    let outputs = node.input(Input::ProcessEnded { pid: pid(1, 1) });
    let changes = ["a", "b"].map(|name| Change::Released(Key::Name(name.into())));
    assert_eq!(
        outputs,
        [
            Output::Unwatch { pid: pid(1, 1) },
            flood(delta(1, 2, changes.into()))
        ]
    );
    assert!(node.holders.is_empty());
    assert_eq!(node.input(Input::ProcessEnded { pid: pid(1, 1) }), []);
}

#[test]
fn a_name_of_this_node_is_unregistered_here() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 1));
    let outputs = node.input(Input::Unregister { name: "a".into() });
    assert_eq!(floods(&outputs), [released(1, 1, "a")]);
    assert_eq!(node.holder("a"), None);
}

#[test]
fn a_name_of_another_node_is_unregistered_there() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(claimed(2, 0, &[("a", claim(2, 1, 5))]));
    let name = Arc::from("a");
    let pid = pid(2, 1);
    let message = Message::Unregister(Unregister { name, pid });
    let outputs = node.input(Input::Unregister { name: "a".into() });
    let to = creation(2);
    assert_eq!(outputs, [Output::Send { to, message }]);
}

#[test]
fn an_unregistration_that_came_late_spares_the_next_holder() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 2));
    let name = Arc::from("a");
    let pid_before = pid(1, 1);
    let late = Unregister {
        name,
        pid: pid_before,
    };
    assert_eq!(node.message(Message::Unregister(late)), []);
    assert_eq!(node.holder("a"), Some(pid(1, 2)));
}

#[test]
fn a_node_that_goes_takes_its_names_along() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(claimed(
        2,
        0,
        &[("a", claim(2, 1, 5)), ("b", claim(2, 2, 5))],
    ));
    assert_eq!(node.holder("b"), Some(pid(2, 2)));
    let gone = creation(2);
    assert_eq!(node.input(Input::NodeDown { node: gone }), []);
    assert!(node.holders.is_empty());
    // This message was already on its way when the node went down.
    node.message(claimed(2, 1, &[("c", claim(2, 3, 5))]));
    assert!(node.holders.is_empty());
}

#[test]
fn the_owner_of_a_younger_claim_drops_it_and_ends_its_process() {
    let mut node = Node::with_peers(1, &[2]);
    node.register("a", pid(1, 1));
    let outputs = node.message(claimed(2, 0, &[("a", claim(2, 1, 5))]));
    assert!(outputs.contains(&Output::Evict {
        name: "a".into(),
        pid: pid(1, 1),
        winner: pid(2, 1),
    }));
    assert_eq!(floods(&outputs), [released(1, 1, "a")]);
    assert_eq!(node.holder("a"), Some(pid(2, 1)));
}

#[test]
fn the_owner_of_the_oldest_claim_keeps_it() {
    let mut node = Node::with_peers(1, &[2]);
    node.register("a", pid(1, 1));
    let younger = claim(2, 1, WALL.as_secs() + 1);
    assert_eq!(node.message(claimed(2, 0, &[("a", younger)])), []);
    assert_eq!(node.holder("a"), Some(pid(1, 1)));
}

#[test]
fn a_claim_that_is_not_its_senders_to_make_is_ignored() {
    let mut node = Node::with_peers(1, &[2]);
    let long = "x".repeat(256);
    let history = claim(2, 1, 5).history;
    let claims = [
        ("a", claim(3, 1, 5)),
        ("b", claim(1, 1, 5)),
        ("", claim(2, 1, 5)),
        (&long, claim(2, 1, 5)),
        (
            "c",
            Claim::of_host(pid(2, HOST), history).with_pid(pid(1, 1)),
        ),
    ];
    assert_eq!(node.message(claimed(2, 0, &claims)), []);
    let own = [("a", claim(1, 1, 5))];
    assert_eq!(node.message(claimed(1, 0, &own)), []);
    assert!(node.holders.is_empty());
}

// ---- groups ----

#[test]
fn a_join_is_watched_flooded_and_published() {
    let mut node = Node::new(1);
    let outputs = node.join("g", pid(1, 1));
    let watch = Output::Watch { pid: pid(1, 1) };
    let expected = flood(joined(1, 0, "g", pid(1, 1)));
    assert_eq!(outputs, [watch, expected]);
    assert_eq!(node.members("g"), [pid(1, 1)]);
}

#[test]
fn a_process_that_joined_twice_is_one_member_and_must_leave_twice() {
    let mut node = Node::new(1);
    node.join("g", pid(1, 1));
    assert_eq!(node.join("g", pid(1, 1)), []);
    assert_eq!(node.leave("g", pid(1, 1)), []);
    assert_eq!(node.members("g"), [pid(1, 1)]);
    let outputs = node.leave("g", pid(1, 1));
    let expected = flood(left(1, 1, "g", pid(1, 1)));
    assert_eq!(outputs, [Output::Unwatch { pid: pid(1, 1) }, expected]);
    assert_eq!(node.members("g"), []);
    assert_eq!(node.leave("g", pid(1, 1)), [], "there is no join left");
}

#[test]
fn a_process_is_in_many_groups_and_a_group_has_many_processes() {
    let mut node = Node::with_peers(1, &[2]);
    for (group, serial) in [("g", 1), ("g", 2), ("h", 1)] {
        node.join(group, pid(1, serial));
    }
    node.message(joined(2, 0, "g", pid(2, 1)));
    assert_eq!(node.members("g"), [pid(1, 1), pid(1, 2), pid(2, 1)]);
    assert_eq!(node.members("h"), [pid(1, 1)]);
}

#[test]
fn a_group_and_a_name_of_the_same_text_are_two_things() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 1));
    assert_eq!(node.join("a", pid(1, 2)).len(), 2);
    node.input(Input::Unregister { name: "a".into() });
    assert_eq!(node.holder("a"), None);
    assert_eq!(node.members("a"), [pid(1, 2)]);
}

#[test]
fn the_end_of_a_process_takes_it_out_of_all_groups_in_one_delta() {
    let mut node = Node::new(1);
    node.register("a", pid(1, 1));
    for group in ["g", "g", "h"] {
        node.join(group, pid(1, 1));
    }
    let outputs = node.input(Input::ProcessEnded { pid: pid(1, 1) });
    let changes = [
        Key::Name("a".into()),
        member("g", pid(1, 1)).key(),
        member("h", pid(1, 1)).key(),
    ];
    let expected = delta(1, 3, changes.map(Change::Released).into());
    assert_eq!(
        outputs,
        [Output::Unwatch { pid: pid(1, 1) }, flood(expected)]
    );
    assert!(node.groups.is_empty());
}

#[test]
fn a_node_that_goes_takes_its_members_along() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.message(joined(2, 0, "g", pid(2, 1)));
    node.message(joined(3, 0, "g", pid(3, 1)));
    node.input(Input::NodeDown { node: creation(2) });
    assert_eq!(node.members("g"), [pid(3, 1)]);
}

#[test]
fn a_member_that_is_not_its_senders_to_enter_or_to_remove_is_ignored() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.join("g", pid(1, 1));
    node.message(joined(3, 0, "g", pid(3, 1)));
    let long = "x".repeat(256);
    for (before, entry) in [
        member("g", pid(3, 9)),
        member("g", pid(1, 9)),
        member("", pid(2, 1)),
        member(&long, pid(2, 1)),
    ]
    .into_iter()
    .enumerate()
    {
        let before = u64::try_from(before).unwrap();
        node.message(delta(2, before, vec![Change::Held(entry)]));
    }
    node.message(left(2, 4, "g", pid(3, 1)));
    node.message(left(2, 5, "g", pid(1, 1)));
    assert_eq!(node.members("g"), [pid(1, 1), pid(3, 1)]);
    assert_eq!(node.groups.len(), 1);
}

#[test]
fn a_full_state_takes_members_out_that_it_does_not_have() {
    let mut node = Node::with_peers(1, &[2]);
    for before in 0..3 {
        node.message(joined(2, before, "g", pid(2, before)));
    }
    let mut state = state(2, 9, &[("a", claim(2, 1, 5))]);
    if let Message::State(state) = &mut state {
        state.entries.push(member("g", pid(2, 1)));
        state.entries.push(member("h", pid(2, 2)));
    }
    node.message(state);
    assert_eq!(node.members("g"), [pid(2, 1)]);
    assert_eq!(node.members("h"), [pid(2, 2)]);
    assert_eq!(node.holder("a"), Some(pid(2, 1)));
}

#[test]
fn members_are_fetched_in_parts_like_names() {
    let mut owner = Node::with_peers(1, &[2]);
    let count = u64::try_from(PART_SIZE).unwrap();
    owner.register("a", pid(1, 0));
    for serial in 0..count {
        owner.join("g", pid(1, serial));
    }
    let mut learner = Node::with_peers(2, &[1]);
    let newest = versions(&[(1, u64::MAX)], false);
    let mut fetches = sent(learner.message_from(1, newest), 1);
    let mut parts = 0;
    while let Some(fetch) = fetches.pop() {
        for part in sent(owner.message_from(2, fetch), 2) {
            parts += usize::from(matches!(part, Message::State(_)));
            fetches.extend(sent(learner.message(part), 1));
        }
    }
    assert_eq!(parts, 2);
    assert_eq!(learner.members("g").len(), PART_SIZE);
    assert_eq!(learner.holder("a"), Some(pid(1, 0)));
}

#[test]
fn a_node_withdraws_all_that_its_processes_own_in_deltas_which_fit() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(joined(2, 0, "g", pid(2, 1)));
    node.register("a", pid(1, 1));
    let count = u64::try_from(PART_SIZE).unwrap();
    for serial in 1..=count {
        node.join("g", pid(1, serial));
    }
    node.advance(Duration::from_millis(1));
    let floods = floods(&node.input(Input::ReleaseAll));
    let sizes = floods.iter().map(|message| match message {
        Message::Delta(delta) => delta.changes.len(),
        other => panic!("not a delta: {other:?}"),
    });
    assert_eq!(sizes.collect::<Vec<_>>(), [PART_SIZE, 1]);
    assert_eq!(node.members("g"), [pid(2, 1)]);
    assert_eq!(node.holder("a"), None);
    assert_eq!(node.machine.watched().count(), 0);
}

/// Returns the group events in `outputs` that are posted to the watcher `of`.
fn group_events(outputs: &[Output], of: Pid) -> Vec<GroupEvent> {
    let events = outputs.iter().filter_map(|output| match output {
        Output::NotifyWatcher { watcher, event } if *watcher == of => Some(event.clone()),
        _ => None,
    });
    events.collect()
}

fn joined_event(group: &str, pid: Pid) -> GroupEvent {
    let group = group.into();
    GroupEvent::Joined { group, pid }
}

fn left_event(group: &str, pid: Pid) -> GroupEvent {
    let group = group.into();
    GroupEvent::Left { group, pid }
}

#[test]
fn a_group_watcher_receives_each_change_once() {
    let mut node = Node::with_peers(1, &[2]);
    let watcher = pid(1, 9);
    assert_eq!(node.watch("g", watcher), [Output::Watch { pid: watcher }]);
    assert_eq!(node.watch("g", watcher), []);
    let outputs = node.join("g", pid(1, 1));
    assert_eq!(
        group_events(&outputs, watcher),
        [joined_event("g", pid(1, 1))]
    );
    assert_eq!(group_events(&node.join("g", pid(1, 1)), watcher), []);
    assert_eq!(group_events(&node.join("h", pid(1, 1)), watcher), []);
    let outputs = node.message(joined(2, 0, "g", pid(2, 1)));
    assert_eq!(
        group_events(&outputs, watcher),
        [joined_event("g", pid(2, 1))]
    );
    assert_eq!(node.message(joined(2, 0, "g", pid(2, 1))), []);
    let outputs = node.input(Input::NodeDown { node: creation(2) });
    assert_eq!(
        group_events(&outputs, watcher),
        [left_event("g", pid(2, 1))]
    );
    let outputs = node.input(Input::ProcessEnded { pid: pid(1, 1) });
    assert_eq!(
        group_events(&outputs, watcher),
        [left_event("g", pid(1, 1))]
    );
}

#[test]
fn a_former_group_watcher_receives_nothing() {
    let mut node = Node::new(1);
    let watcher = pid(1, 9);
    node.watch("g", watcher);
    node.watch("h", watcher);
    let unwatch = |group: &str, watcher| Input::UnwatchGroup {
        group: group.into(),
        watcher,
    };
    assert_eq!(node.input(unwatch("g", watcher)), []);
    assert_eq!(group_events(&node.join("g", pid(1, 1)), watcher), []);
    assert_eq!(
        node.input(unwatch("h", watcher)),
        [Output::Unwatch { pid: watcher }]
    );
    assert_eq!(node.input(unwatch("h", watcher)), []);
}

#[test]
fn a_watcher_that_ends_is_forgotten_and_is_not_told_of_itself() {
    let mut node = Node::new(1);
    let watcher = pid(1, 9);
    node.join("g", watcher);
    assert_eq!(node.watch("g", watcher), [], "it is already monitored");
    let outputs = node.input(Input::ProcessEnded { pid: watcher });
    assert_eq!(group_events(&outputs, watcher), []);
    let unwatched = outputs.contains(&Output::Unwatch { pid: watcher });
    assert!(unwatched, "{outputs:?}");
    assert_eq!(group_events(&node.join("g", pid(1, 1)), watcher), []);
}

// ---- versions ----

/// Returns the messages in `outputs` that are sent to the node `to`.
fn sent(outputs: Vec<Output>, to: u64) -> Vec<Message> {
    let sent = outputs.into_iter().filter_map(|output| match output {
        Output::Send { to: other, message } if other == creation(to) => Some(message),
        _ => None,
    });
    sent.collect()
}

/// Creates two machines: an owner with `count` names, and a learner that does not know these names
/// yet. Also returns the learner's first fetch, which has not been delivered.
fn owner_and_learner(count: u64) -> (Node, Node, Vec<Message>) {
    let mut owner = Node::with_peers(1, &[2]);
    for serial in 1..=count {
        owner.register(&format!("{serial}"), pid(1, serial));
    }
    let mut learner = Node::with_peers(2, &[1]);
    let newest = versions(&[(1, u64::MAX)], false);
    let fetches = sent(learner.message_from(1, newest), 1);
    (owner, learner, fetches)
}

#[test]
fn many_claims_are_fetched_in_parts_which_fit_a_mailbox() {
    let count = 2 * u64::try_from(PART_SIZE).unwrap() + 1;
    let (mut owner, mut learner, mut fetches) = owner_and_learner(count);
    let mut parts = 0;
    while let Some(fetch) = fetches.pop() {
        for part in sent(owner.message_from(2, fetch), 2) {
            let Message::State(State { entries, .. }) = &part else {
                continue;
            };
            assert!(entries.len() <= PART_SIZE);
            parts += 1;
            fetches.extend(sent(learner.message(part), 1));
        }
    }
    assert_eq!(parts, 3);
    assert_eq!(learner.holder("1"), Some(pid(1, 1)));
    assert_eq!(learner.holder("9999"), None);
    assert_eq!(learner.holders.len(), usize::try_from(count).unwrap());
}

#[test]
fn what_changes_between_two_parts_is_not_lost() {
    let count = u64::try_from(PART_SIZE).unwrap() + 2;
    let (mut owner, mut learner, mut fetches) = owner_and_learner(count);
    let first = sent(owner.message_from(2, fetches.remove(0)), 2).remove(0);
    let fetch = sent(learner.message(first), 1).remove(0);
    // Unregister one name from the part that has arrived, and one from the part that is still
    // missing.
    for name in ["1", "999"] {
        let name = name.into();
        for message in floods(&owner.input(Input::Unregister { name })) {
            learner.message(message);
        }
    }
    assert_eq!(learner.holder("2"), None, "the state is incomplete");
    let second = sent(owner.message_from(2, fetch), 2).remove(0);
    learner.message(second);
    assert_eq!(learner.holder("1"), None);
    assert_eq!(learner.holder("999"), None);
    assert_eq!(learner.holder("2"), Some(pid(1, 2)));
}

#[test]
fn a_part_of_another_round_is_ignored() {
    let mut node = Node::with_peers(1, &[2]);
    let mut stray = state(2, 3, &[("b", claim(2, 1, 5))]);
    if let Message::State(part) = &mut stray {
        part.after = Some(Key::Name("a".into()));
    }
    node.message(stray);
    assert_eq!(node.holder("b"), None);
}

#[test]
fn an_unanswered_fetch_is_repeated_ever_more_rarely() {
    let mut node = Node::with_peers(1, &[2, 3]);
    let asked = node.message_from(3, versions(&[(2, 1)], false));
    assert_eq!(asked, [fetch(2, 3)]);
    let second = Duration::from_secs(1);
    let mut asked = Vec::new();
    for at in 1..=64 {
        for output in node.advance(second) {
            let mut asks = [2, LISTENER].into_iter();
            if let Some(whom) = asks.find(|to| output == fetch(2, *to)) {
                asked.push((at, whom));
            }
        }
    }
    let owner = 2;
    let other = LISTENER;
    let in_turn = [
        (1, owner),
        (3, other),
        (7, owner),
        (15, other),
        (31, owner),
        (63, other),
    ];
    assert_eq!(asked, in_turn);
    node.message(state(2, 1, &[]));
    let later = node.advance(second * 100);
    assert!(!later.contains(&fetch(2, owner)) && !later.contains(&fetch(2, other)));
}

#[test]
fn a_forged_delta_does_not_make_later_changes_count_as_old() {
    for after in [0, 2, u64::MAX] {
        let mut node = Node::with_peers(1, &[2]);
        let wrong = Message::Delta(Delta {
            origin: creation(2),
            before: 0,
            after,
            changes: vec![Change::Held(member("g", pid(2, 9)))],
        });
        assert_eq!(node.message_from(3, wrong), []);
        assert_eq!(node.members("g"), []);
        node.message(claimed(2, 0, &[("a", claim(2, 1, 1))]));
        assert_eq!(node.holder("a"), Some(pid(2, 1)));
        assert_eq!(node.passed_on.len(), 1, "only the owner's delta");
    }
}

#[test]
fn a_repeated_delta_changes_nothing() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(claimed(2, 0, &[("a", claim(2, 1, 5))]));
    node.message(released(2, 1, "a"));
    assert_eq!(node.message(claimed(2, 0, &[("a", claim(2, 1, 5))])), []);
    assert_eq!(node.holder("a"), None);
}

#[test]
fn deltas_that_overtake_each_other_are_applied_in_order() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(state(2, 0, &[]));
    node.message(released(2, 1, "a"));
    node.message(claimed(2, 2, &[("b", claim(2, 1, 5))]));
    assert!(node.holders.is_empty());
    node.message(claimed(2, 0, &[("a", claim(2, 1, 5))]));
    assert_eq!(node.holder("a"), None);
    assert_eq!(node.holder("b"), Some(pid(2, 1)));
    assert_eq!(node.advance(Duration::from_secs(1)), []);
}

#[test]
fn a_gap_that_stays_makes_the_full_state_fetched() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(state(2, 0, &[]));
    assert_eq!(node.message(claimed(2, 4, &[("e", claim(2, 5, 5))])), []);
    assert_eq!(node.advance(Duration::from_millis(199)), []);
    assert_eq!(node.advance(Duration::from_millis(1)), [fetch(2, LISTENER)]);
    node.message(state(2, 4, &[("a", claim(2, 1, 5))]));
    assert_eq!(node.holder("a"), Some(pid(2, 1)));
    assert_eq!(node.holder("e"), Some(pid(2, 5)));
}

#[test]
fn a_full_state_takes_the_place_of_what_was_known() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(state(2, 4, &[("a", claim(2, 1, 5)), ("b", claim(2, 2, 5))]));
    node.message(state(2, 3, &[]));
    assert_eq!(node.holder("a"), Some(pid(2, 1)));
    node.message(state(2, 6, &[("b", claim(2, 3, 6)), ("c", claim(2, 2, 5))]));
    assert_eq!(node.holder("a"), None);
    assert_eq!(node.holder("b"), Some(pid(2, 3)));
    assert_eq!(node.holder("c"), Some(pid(2, 2)));
}

#[test]
fn deltas_kept_for_a_gap_are_bounded() {
    let mut node = Node::with_peers(1, &[2]);
    for before in 1..1000 {
        let name = format!("name {before}");
        node.message(claimed(2, before, &[(&name, claim(2, before, 5))]));
    }
    node.message(claimed(2, 0, &[("first", claim(2, 1, 5))]));
    assert_eq!(node.holders.len(), 65);
}

#[test]
fn versions_are_compared_with_the_neighbours_in_turn_every_five_seconds() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.message(state(2, 3, &[]));
    node.advance(Duration::from_millis(20));
    node.neighbours(&[2, 3]);
    let interval = Duration::from_secs(5);
    let expected = summary(&[(2, 3)]);
    assert_eq!(node.advance(interval - Duration::from_millis(21)), []);
    assert_eq!(
        node.advance(Duration::from_millis(1)),
        [send(2, expected.clone())]
    );
    assert_eq!(node.advance(interval), [send(3, expected.clone())]);
    assert_eq!(node.advance(interval), [send(2, expected)]);
}

#[test]
fn versions_are_compared_with_a_new_neighbour_after_a_loss_and_when_a_node_came_up() {
    let mut node = Node::new(1);
    node.up(2);
    assert_eq!(node.advance(Duration::from_millis(99)), []);
    let expected = summary(&[]);
    assert_eq!(
        node.advance(Duration::from_millis(1)),
        [send(LISTENER, expected.clone())]
    );
    assert_eq!(node.neighbours(&[2, LISTENER]), [send(2, expected.clone())]);
    let down = Input::NodeDown { node: creation(2) };
    assert_eq!(node.input(down), []);
    assert_eq!(node.up(2), [send(2, expected.clone())]);
    let reconnected = |node| Input::Reconnected {
        node: creation(node),
    };
    assert_eq!(node.input(reconnected(2)), [send(2, expected)]);
    assert_eq!(node.input(reconnected(3)), []);
}

#[test]
fn equal_versions_are_not_answered() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.message(state(2, 3, &[]));
    node.register("a", pid(1, 1));
    assert_eq!(node.message(summary(&[(1, 1), (2, 3)])), []);
    let all = versions(&[(2, 3), (3, 0), (1, 1)], true);
    assert_eq!(node.message(summary(&[(2, 3)])), [send(2, all)]);
}

/// Creates a starting node with the given neighbours, which are all up.
fn starting(neighbours: &[u64]) -> Node {
    let mut node = Node::new(1);
    node.input(Input::BeginInitialSync);
    for neighbour in neighbours {
        node.up(*neighbour);
    }
    node.neighbours(neighbours);
    node
}

/// Returns the `Versions` reply of a node that is still starting.
fn starting_versions(known_there: &[(u64, u64)]) -> Message {
    Message::Versions(Versions {
        versions: known(known_there),
        pauses: Some(0),
        is_all: true,
        is_running: false,
    })
}

fn is_synced(outputs: &[Output]) -> bool {
    outputs.contains(&Output::Synced)
}

#[test]
fn a_starting_node_waits_for_all_that_one_running_neighbour_knows() {
    let mut node = starting(&[2, 3]);
    assert!(!is_synced(&node.input(Input::Connected)));
    // Version 0 means that node 2 does not know the entries of node 5, so they are not awaited.
    let answer = versions(&[(2, 3), (4, 1), (5, 0)], true);
    assert!(!is_synced(&node.message_from(2, answer)));
    assert!(!is_synced(&node.message(state(2, 3, &[]))));
    node.up(4);
    assert!(is_synced(&node.message(state(4, 1, &[]))));
}

#[test]
fn while_no_neighbour_is_running_a_starting_node_waits_for_all_and_for_whom_they_know() {
    let mut node = starting(&[2, 3]);
    node.message_from(2, starting_versions(&[(1, 0), (2, 1)]));
    node.message(state(2, 1, &[]));
    node.message_from(3, starting_versions(&[(3, 1), (4, 0)]));
    node.message(state(3, 1, &[]));
    assert!(!is_synced(&node.input(Input::Connected)));
    node.up(4);
    assert!(is_synced(&node.message(state(4, 1, &[]))));
}

#[test]
fn a_starting_node_is_answered_even_if_it_knows_the_same() {
    let mut node = Node::with_peers(1, &[2]);
    let question = Message::Summary(Summary {
        sum: 0,
        is_starting: true,
        pauses: 0,
    });
    let known_here = [(2, 0), (1, 0)];
    let answer = versions(&known_here, true);
    assert_eq!(node.message(question.clone()), [send(2, answer)]);
    node.input(Input::BeginInitialSync);
    let answer = starting_versions(&[(2, 0), (1, 1)]);
    assert_eq!(node.message(question.clone()), [send(2, answer)]);
    node.input(Input::EndInitialSync);
    let answer = versions(&[(2, 0), (1, 1)], true);
    assert_eq!(node.message(question), [send(2, answer)]);
}

#[test]
fn newer_versions_are_fetched_and_older_ones_are_answered() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.register("a", pid(1, 1));
    node.message(state(2, 3, &[]));
    node.message(state(3, 3, &[]));
    let theirs = [(2, 2), (3, 4), (9, 1)];
    let news = versions(&[(2, 3), (1, 1)], false);
    let outputs = node.message(versions(&theirs, true));
    assert_eq!(outputs, [fetch(3, 2), send(2, news)]);
    // The same list causes no output when it is marked as partial: the fetch is already in
    // progress, and partial lists are not answered.
    assert_eq!(node.message(versions(&theirs, false)), []);
}

#[test]
fn any_node_that_knows_the_entries_answers_a_fetch() {
    let mut node = Node::with_peers(1, &[2]);
    let entries = state(2, 3, &[("a", claim(2, 1, 5))]);
    node.message(entries.clone());
    let ask = |origin| {
        let origin = creation(origin);
        let after = None;
        Message::Fetch(Fetch { origin, after })
    };
    assert_eq!(node.message_from(7, ask(2)), [send(7, entries)]);
    assert_eq!(node.message_from(7, ask(8)), [], "unknown entries");
}

#[test]
fn a_new_delta_is_forwarded_once_but_not_to_its_sender() {
    let mut node = Node::with_peers(1, &[2]);
    let first = released(2, 0, "a");
    let second = released(2, 1, "a");
    // The second delta arrives before the first, so it can't be applied yet.
    for part in [&second, &second, &first, &first] {
        node.message_from(7, part.clone());
    }
    assert_eq!(node.passed_on, [second, first]);
    assert_eq!(node.message_from(LISTENER, released(2, 2, "a")), []);
    assert_eq!(node.passed_on.len(), 2);
    node.message(released(8, 0, "a"));
    assert_eq!(node.passed_on.len(), 2, "the node is unknown");
}

#[test]
fn what_was_fetched_is_announced_to_the_others_together() {
    let mut node = Node::with_peers(1, &[2, 3, 4]);
    node.neighbours(&[2, 3]);
    node.message_from(2, state(4, 7, &[]));
    node.message_from(3, state(3, 1, &[]));
    assert_eq!(node.advance(Duration::from_millis(19)), []);
    let outputs = node.advance(Duration::from_millis(1));
    let to_2 = versions(&[(3, 1)], false);
    let to_3 = versions(&[(4, 7)], false);
    assert_eq!(outputs, [send(2, to_2), send(3, to_3)]);
    assert_eq!(node.advance(Duration::from_millis(20)), []);
}

#[test]
fn a_later_part_of_an_older_state_is_ignored() {
    let mut node = Node::with_peers(1, &[2]);
    let part = |version, after: Option<&str>, name| {
        Message::State(State {
            origin: creation(2),
            version,
            after: after.map(|after| Key::Name(after.into())),
            entries: entries(&[(name, claim(2, 1, 5))]),
            has_more: after.is_none(),
        })
    };
    node.message(part(5, None, "a"));
    node.message(part(4, Some("a"), "b"));
    assert_eq!(node.holder("a"), None, "the state is still incomplete");
    node.message(part(6, Some("a"), "c"));
    assert_eq!(node.holder("b"), None);
    assert_eq!(node.holder("c"), Some(pid(2, 1)));
}

#[test]
fn messages_survive_the_wire() {
    let messages = [
        claimed(
            2,
            4,
            &[("a", handed_over(claim(3, 1, 5), 2, 1).draining(true))],
        ),
        released(2, 5, "a"),
        joined(2, 6, "g", pid(2, 1)),
        left(2, 7, "g", pid(2, 1)),
        state(2, 4, &[("a", claim(2, 1, 5))]),
    ];
    for message in messages {
        let bytes = rmp_serde::to_vec_named(&message).unwrap();
        assert_eq!(rmp_serde::from_slice::<Message>(&bytes).unwrap(), message);
    }
}

// ---- streaks and values ----

fn ask_node_2(node: &mut Node, request: u64) -> Vec<Output> {
    let asked = [creation(2)].into();
    node.input(Input::AnnounceHandover {
        items: Vec::new(),
        asked,
        request,
    })
}

fn enter(node: &mut Node, serial: u64) -> Vec<Output> {
    node.input(Input::Enter {
        group: "g".into(),
        pid: Pid::new(node.me, serial),
        value: vec![0xff; 1_024].into(),
    })
}

fn own_state(node: &mut Node) -> Message {
    let origin = node.me;
    let after = None;
    match node.message(Message::Fetch(Fetch { origin, after })).pop() {
        Some(Output::Send { message, .. }) => message,
        other => panic!("{other:?}"),
    }
}

#[test]
fn contract_c87_a_streak_of_joins_and_questions_is_collected_and_a_lone_join_is_not() {
    let count = quick_or_thorough(1_000, 50_000);
    let mut node = Node::with_peers(1, &[2]);
    let mut outputs = Vec::new();
    for serial in 1..=count {
        outputs.extend(node.join("g", pid(1, serial)));
        outputs.extend(ask_node_2(&mut node, serial));
    }
    outputs.extend(node.advance(Duration::from_millis(1)));
    outputs.retain(|output| !matches!(output, Output::Watch { .. }));
    assert!(outputs.len() < 50, "{}", outputs.len());
    let version = node.machine.local_version();
    assert_eq!(node.message(confirmed(version)).len() as u64, count);
    assert_eq!(floods(&node.join("h", pid(1, 1))).len(), 1);
}

#[test]
fn a_caller_that_awaits_each_confirmation_waits_for_no_timer() {
    let mut node = Node::with_peers(1, &[2]);
    for request in 1..50 {
        node.join("g", pid(1, request));
        ask_node_2(&mut node, request);
        assert_eq!(
            node.message(confirmed(request)),
            [Output::Confirmed { request }]
        );
    }
}

#[test]
fn a_node_that_lags_is_asked_again_for_the_oldest_request_and_the_newest() {
    let mut node = Node::with_peers(1, &[2]);
    for request in 1..=3 {
        node.join("g", pid(1, request));
        ask_node_2(&mut node, request);
    }
    let questions = [1, 3].map(|version| send(2, Message::Confirm(Confirm::new(version))));
    assert_eq!(node.advance(Duration::from_secs(1)), questions);
}

#[test]
fn a_question_is_repeated_until_its_request_is_cancelled() {
    let mut node = Node::with_peers(1, &[2]);
    let question = ask_node_2(&mut node, 0);
    assert_eq!(node.advance(Duration::from_secs(1)), question);
    node.input(Input::CancelRequest { request: 0 });
    assert_eq!(node.advance(Duration::from_secs(1)), []);
    assert_eq!(node.message(confirmed(0)), []);
}

#[test]
fn contract_c87_a_collected_join_does_not_bring_back_a_process_that_was_seen_to_end() {
    for count in [20, 500] {
        let mut node = Node::with_peers(2, &[1]);
        node.machine.budget = MessageBudget::default();
        let mut outputs = Vec::new();
        for serial in 1..=count {
            outputs.extend(node.join("g", pid(2, serial)));
        }
        let ended = pid(2, count);
        outputs.extend(node.input(Input::ProcessEnded { pid: ended }));
        let version = node.machine.local_version();
        outputs.extend(node.advance(Duration::from_millis(1)));

        let mut other = Node::with_peers(1, &[2]);
        other.watch("g", pid(1, 1));
        other.input(Input::RemoteProcessEnded {
            pid: ended,
            version,
        });
        let events = floods(&outputs)
            .into_iter()
            .flat_map(|delta| other.message(delta));
        assert_eq!(events.count() as u64, count - 1);
    }
}

#[test]
fn deltas_and_states_with_values_fit_into_the_smallest_messages() {
    let mut node = Node::with_peers(1, &[2]);
    node.machine.budget = MessageBudget::of(64 << 10);
    let outputs = Vec::from_iter((1..200).flat_map(|serial| enter(&mut node, serial)));
    let mut messages = floods(&outputs);
    messages.push(own_state(&mut node));
    for message in messages {
        assert!(rmp_serde::to_vec_named(&message).unwrap().len() < 33 << 10);
    }
}

// ---- draining ----

fn drain(node: &mut Node, asked: &[u64]) -> Vec<Output> {
    let asked = asked.iter().copied().map(creation).collect();
    node.input(Input::Drain { asked, request: 0 })
}

fn awaited(name: &str, is_awaited: bool) -> Output {
    let name = name.into();
    Output::SetAwaited { name, is_awaited }
}

fn confirmed(version: u64) -> Message {
    Message::Confirmed(Confirm::new(version))
}

#[test]
fn a_draining_claim_owns_a_name_only_if_there_is_no_other() {
    let old = claim(1, 1, 1);
    assert_eq!(winner(&[old.draining(true)]), Some(&old.draining(true)));
    let claims = [old.draining(true), claim(2, 1, 3), claim(3, 1, 2)];
    for claims in permutations(&claims) {
        assert_eq!(winner(&claims), Some(&claim(3, 1, 2)));
    }
}

#[test]
fn a_node_that_drains_keeps_its_names_until_others_take_them_and_leaves_its_groups() {
    let mut node = Node::with_peers(1, &[2]);
    node.register("a", pid(1, 1));
    node.register("b", pid(1, 1));
    node.join("g", pid(1, 1));
    let outputs = drain(&mut node, &[]);
    assert!(outputs.contains(&Output::Confirmed { request: 0 }));
    assert_eq!(node.members("g"), []);
    assert_eq!(node.holder("a"), Some(pid(1, 1)));
    let Some(Message::Delta(delta)) = floods(&outputs).pop() else {
        panic!("no delta to the neighbour: {outputs:?}");
    };
    let draining = delta.changes.iter().filter(
        |change| matches!(change, Change::Held(Entry::Claim { claim, .. }) if claim.is_draining()),
    );
    assert_eq!(draining.count(), 2);
    // Another node takes one of the names. The process that owned it keeps running.
    let outputs = node.message(claimed(2, 0, &[("a", claim(2, 1, 2_000_000))]));
    assert_eq!(evicted(&outputs), []);
    assert_eq!(node.holder("a"), Some(pid(2, 1)));
    assert_eq!(node.holder("b"), Some(pid(1, 1)));
    // While the node drains, a restarted process gets its name back for local callers, but can join
    // no groups.
    node.input(Input::ProcessEnded { pid: pid(1, 1) });
    node.register("b", pid(1, 2));
    assert_eq!(node.holder("b"), Some(pid(1, 2)));
    node.join("g", pid(1, 2));
    assert_eq!(node.members("g"), []);
    let outputs = node.message(claimed(2, 1, &[("b", claim(2, 1, 2_000_000))]));
    assert_eq!(evicted(&outputs), []);
    assert_eq!(node.holder("b"), Some(pid(2, 1)));
    assert_eq!(
        node.register("b", pid(1, 3)),
        [Output::Refused { holder: pid(2, 1) }]
    );
}

#[test]
fn a_name_on_a_draining_node_has_no_holder_and_is_awaited_until_it_is_taken() {
    let mut node = Node::with_peers(1, &[2, 3]);
    let owned = claim(2, 1, 1);
    node.message(claimed(2, 0, &[("a", owned), ("b", owned)]));
    let outputs = node.message(claimed(2, 1, &[("a", owned.draining(true))]));
    assert_eq!(outputs, [awaited("a", true)]);
    assert_eq!(node.holders.get("a"), None);
    // A process of this node takes one name, and a process of a third node takes the other.
    let outputs = node.register("a", pid(1, 1));
    assert!(outputs.contains(&awaited("a", false)), "{outputs:?}");
    assert_eq!(node.holder("a"), Some(pid(1, 1)));
    node.message(claimed(2, 2, &[("b", owned.draining(true))]));
    let outputs = node.message(claimed(3, 0, &[("b", claim(3, 1, 9))]));
    assert_eq!(outputs, [awaited("b", false)]);
    assert_eq!(node.holder("b"), Some(pid(3, 1)));
}

#[test]
fn a_name_is_awaited_for_5_s_after_the_node_that_drained_is_gone() {
    for is_taken in [false, true] {
        let mut node = Node::with_peers(1, &[2, 3]);
        let owned = claim(2, 1, 1).draining(true);
        node.message(claimed(2, 0, &[("a", owned)]));
        // The name is awaited as long as the node is draining.
        node.advance(Duration::from_secs(60));
        let gone = creation(2);
        node.input(Input::NodeDown { node: gone });
        let outputs = node.advance(Duration::from_millis(4_999));
        assert!(!outputs.contains(&awaited("a", false)), "{outputs:?}");
        if is_taken {
            let outputs = node.message(claimed(3, 0, &[("a", claim(3, 1, 9))]));
            assert_eq!(outputs, [awaited("a", false)]);
        }
        let outputs = node.advance(Duration::from_millis(1));
        assert_eq!(outputs.contains(&awaited("a", false)), !is_taken);
    }
}

#[test]
fn a_name_that_was_owned_by_a_node_which_did_not_drain_is_not_awaited() {
    let mut node = Node::with_peers(1, &[2]);
    node.message(claimed(2, 0, &[("a", claim(2, 1, 1))]));
    let gone = creation(2);
    assert_eq!(node.input(Input::NodeDown { node: gone }), []);
}

#[test]
fn a_confirmation_counts_after_another_node_has_taken_over_the_name() {
    let mut node = Node::with_peers(1, &[2]);
    node.register("a", pid(1, 1));
    drain(&mut node, &[2]);
    node.message(claimed(2, 0, &[("a", claim(2, 1, 9))]));
    assert_eq!(
        node.message_from(2, confirmed(2)),
        [Output::Confirmed { request: 0 }]
    );
}

#[test]
fn a_node_has_drained_when_all_that_it_asked_have_confirmed_or_are_down() {
    let mut node = Node::with_peers(1, &[2, 3]);
    node.register("a", pid(1, 1));
    let outputs = drain(&mut node, &[2, 3]);
    let ask = |to| send(to, Message::Confirm(Confirm::new(2)));
    // The delta is sent before the requests, and to the same nodes.
    assert!(matches!(&outputs[0], Output::Flood { to, .. } if to.len() == 3));
    assert_eq!(outputs[1..], [ask(2), ask(3)]);
    // Ignored: a confirmation of an older version, and one from a node that was not asked.
    assert_eq!(node.message_from(2, confirmed(1)), []);
    assert_eq!(node.message_from(LISTENER, confirmed(2)), []);
    assert_eq!(node.message_from(2, confirmed(2)), []);
    let outputs = node.input(Input::NodeDown { node: creation(3) });
    assert_eq!(outputs, [Output::Confirmed { request: 0 }]);
    assert_eq!(node.message_from(2, confirmed(2)), []);
}

#[test]
fn a_confirmation_is_sent_when_the_version_is_known() {
    let mut node = Node::with_peers(1, &[2]);
    let ask = |version| Message::Confirm(Confirm::new(version));
    assert_eq!(node.message_from(2, ask(2)), []);
    assert_eq!(node.message(claimed(2, 0, &[("a", claim(2, 1, 1))])), []);
    let outputs = node.message(claimed(2, 1, &[("b", claim(2, 1, 1))]));
    assert_eq!(outputs, [send(2, confirmed(2))]);
    assert_eq!(node.message_from(2, ask(2)), [send(2, confirmed(2))]);
    // Receiving a full state also triggers a pending confirmation. A request from a node that is
    // not up is ignored.
    assert_eq!(node.message_from(2, ask(5)), []);
    let outputs = node.message(state(2, 5, &[]));
    assert!(outputs.contains(&send(2, confirmed(5))), "{outputs:?}");
    assert_eq!(node.message_from(3, ask(0)), []);
}

// ---- items ----

const ITEM: &str = "item";

fn claim_item(node: &mut Node) -> Vec<Output> {
    let host = Pid::new(node.me, HOST);
    let item = ITEM.into();
    let handed_over = None;
    node.input(Input::ClaimItem {
        item,
        host,
        handed_over,
    })
}

/// Starts a server for the item, and registers the additional name "alias" for it.
fn run_item(node: &mut Node, serial: u64) -> Pid {
    let item = ITEM.into();
    let pid = Pid::new(node.me, serial);
    node.input(Input::RunItem { item, pid });
    node.register("alias", pid);
    pid
}

/// Returns the item events in `outputs` that are posted to the node's host.
fn item_events(outputs: &[Output]) -> Vec<ItemEvent> {
    let events = outputs.iter().filter_map(|output| match output {
        Output::NotifyHost { event, .. } => Some(event.clone()),
        _ => None,
    });
    events.collect()
}

fn changed(item: &str, holder: Option<(u64, bool)>) -> ItemEvent {
    let holder = holder.map(|(node, is_draining)| ItemHolder::new(creation(node), is_draining));
    let item = item.into();
    ItemEvent::Changed { item, holder }
}

#[test]
fn the_names_of_an_item_stay_while_its_process_is_restarted() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    assert_eq!(node.holders.get(ITEM), None, "no process runs yet");
    let first = run_item(&mut node, 1);
    assert_eq!(node.holder(ITEM), Some(first));
    assert_eq!(node.holder("alias"), Some(first));
    node.input(Input::ProcessEnded { pid: first });
    assert_eq!(
        (node.holders.get(ITEM), node.holders.get("alias")),
        (None, None)
    );
    // The names stay reserved for the item, and callers wait for its next server.
    let refused = node.register("alias", pid(1, 5));
    assert!(matches!(refused[..], [Output::Refused { .. }]));
    let second = run_item(&mut node, 2);
    assert_eq!(node.holder("alias"), Some(second));
    // When the host ends, the names of its items are released.
    node.input(Input::ProcessEnded { pid: pid(1, HOST) });
    assert_eq!(
        (node.machine.holder(ITEM), node.machine.holder("alias")),
        (None, None)
    );
}

#[test]
fn a_free_item_is_claimed_once() {
    let mut node = Node::with_peers(1, &[2]);
    node.input(Input::WatchItems {
        host: pid(1, HOST),
        interest: Interest::AllItems,
    });
    let theirs = Claim::of_host(pid(2, HOST), claim(2, 1, 5).history).with_pid(pid(2, 1));
    let outputs = node.message(claimed(2, 0, &[(ITEM, theirs)]));
    assert_eq!(item_events(&outputs), [changed(ITEM, Some((2, false)))]);
    claim_item(&mut node);
    assert_eq!(node.machine.local_claim(ITEM), None);
    // Callers wait for the next holder after the node is lost.
    let outputs = node.input(Input::NodeDown { node: creation(2) });
    assert!(outputs.contains(&awaited(ITEM, true)));
    assert_eq!(item_events(&outputs), [changed(ITEM, None)]);
    claim_item(&mut node);
    assert!(node.machine.local_claim(ITEM).is_some());
}

#[test]
fn an_item_is_handed_over_with_the_names_of_its_process() {
    let mut old = Node::with_peers(1, &[2]);
    let mut new = Node::with_peers(2, &[1]);
    old.input(Input::WatchItems {
        host: pid(1, HOST),
        interest: Interest::AllItems,
    });
    claim_item(&mut old);
    let process = run_item(&mut old, 1);
    let history = old.machine.local_claim(ITEM).unwrap().handed_over(1);
    let outputs = old.input(Input::AnnounceHandover {
        items: vec![ITEM.into()],
        asked: [creation(2)].into(),
        request: 7,
    });
    assert_eq!(
        (old.holders.get(ITEM), old.holders.get("alias")),
        (None, None)
    );
    assert!(!outputs.contains(&Output::Confirmed { request: 7 }));
    // Send all entries of the old node to the new node as a full state.
    let version = old.machine.local_version();
    let state = |node: &mut Node| {
        let origin = node.me;
        let after = None;
        let fetch = Message::Fetch(Fetch { origin, after });
        let outputs = node.message_from(LISTENER, fetch);
        match &outputs[..] {
            [Output::Send { message, .. }] => message.clone(),
            other => panic!("{other:?}"),
        }
    };
    let known = state(&mut old);
    new.message(known);
    let take_over = |from| Input::ClaimItem {
        item: ITEM.into(),
        host: pid(2, HOST),
        handed_over: Some(HandedOver {
            from: creation(from),
            history,
        }),
    };
    new.input(take_over(3));
    assert_eq!(
        new.machine.local_claim(ITEM),
        None,
        "node 3 does not own the item"
    );
    new.input(take_over(1));
    assert_eq!(new.machine.local_claim(ITEM), Some(history));
    old.input(Input::ProcessEnded { pid: process });
    let successor = run_item(&mut new, 1);
    assert_eq!(
        new.holders.get("alias"),
        None,
        "node 1 can still take it back"
    );
    let known = state(&mut new);
    let outputs = old.message(known);
    let lost = ItemEvent::Lost {
        item: ITEM.into(),
        winner: successor,
        was_handed_over: true,
    };
    assert!(item_events(&outputs).contains(&lost), "{outputs:?}");
    assert_eq!(evicted(&outputs), []);
    assert_eq!(old.holder("alias"), Some(successor));
    new.message(state(&mut old));
    assert_eq!(new.holder("alias"), Some(successor));
    assert_eq!(
        old.message_from(2, confirmed(version)),
        [Output::Confirmed { request: 7 }]
    );
}

#[test]
fn the_host_of_the_lower_rank_loses_its_item() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    run_item(&mut node, 1);
    node.input(Input::SetRank { rank: 1 });
    let theirs = Claim::of_host(pid(2, HOST), claim(2, 1, 2_000_000).history);
    let outputs = node.message(claimed(2, 0, &[(ITEM, theirs)]));
    let lost = ItemEvent::Lost {
        item: ITEM.into(),
        winner: pid(2, HOST),
        was_handed_over: false,
    };
    assert_eq!(item_events(&outputs), [lost]);
    assert_eq!(node.machine.holder("alias"), None);
}

#[test]
fn a_node_that_was_paused_claims_nothing_before_it_has_compared_its_names() {
    let mut node = Node::with_peers(1, &[2]);
    node.neighbours(&[2]);
    node.input(Input::Paused);
    claim_item(&mut node);
    assert_eq!(node.machine.local_claim(ITEM), None);
    node.message_from(2, versions(&[(2, 0)], true));
    claim_item(&mut node);
    assert!(node.machine.local_claim(ITEM).is_some());
}

#[test]
fn items_that_a_stopping_node_keeps_can_be_called_there() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    let process = run_item(&mut node, 1);
    drain(&mut node, &[]);
    assert_eq!(node.holder(ITEM), Some(process));
    assert_eq!(node.holder("alias"), Some(process));
}

#[test]
fn only_its_host_releases_an_item() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    let pid = run_item(&mut node, 1);
    let name: Arc<str> = ITEM.into();
    node.input(Input::Unregister { name: name.clone() });
    node.message(Message::Unregister(Unregister { name, pid }));
    assert_eq!(node.holder(ITEM), Some(pid));
}

#[test]
fn a_former_name_of_an_item_s_process_stays_with_its_next_holder() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    run_item(&mut node, 1);
    let name = "alias".into();
    node.input(Input::Unregister { name });
    node.register("alias", pid(1, 9));
    let item = ITEM.into();
    node.input(Input::ReleaseItem { item });
    assert_eq!(node.holder("alias"), Some(pid(1, 9)));
}

#[test]
fn the_process_of_an_item_is_watched_until_it_ends_or_the_item_is_released() {
    let mut node = Node::with_peers(1, &[2]);
    claim_item(&mut node);
    let process = run_item(&mut node, 1);
    let unwatched = Output::Unwatch { pid: process };
    node.join("g", process);
    assert!(!node.leave("g", process).contains(&unwatched));
    let item = ITEM.into();
    let outputs = node.input(Input::ReleaseItem { item });
    assert!(outputs.contains(&unwatched), "{outputs:?}");
}

#[test]
fn items_are_not_claimed_while_the_entries_of_a_new_node_arrive() {
    let mut node = Node::with_peers(1, &[]);
    node.up(2);
    claim_item(&mut node);
    assert_eq!(node.machine.local_claim(ITEM), None);
    node.message(claimed(2, 0, &[("other", claim(2, 1, 5))]));
    claim_item(&mut node);
    assert!(node.machine.local_claim(ITEM).is_some());
}

#[test]
fn items_are_claimed_if_the_entries_of_a_new_node_do_not_arrive() {
    let mut node = Node::with_peers(1, &[]);
    node.up(2);
    node.advance(Duration::from_millis(500));
    claim_item(&mut node);
    assert!(node.machine.local_claim(ITEM).is_some());
}

// ---- three machines ----

/// A small random number generator. The same seed always produces the same sequence.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let high = usize::try_from(self.0 >> 33).unwrap();
        high % bound
    }
}

/// Three machines on a network that delays, reorders, duplicates and loses messages.
struct Simulation {
    random: Random,
    nodes: BTreeMap<u64, Node>,
    alive: BTreeSet<Pid>,
    /// For each group and process, the number of joins minus the number of leaves.
    joins: BTreeMap<(Arc<str>, Pid), usize>,
    in_flight: Vec<(u64, u64, Message)>,
    /// The node that is cut off by a network partition.
    split: Option<u64>,
    serial: u64,
    is_lossy: bool,
}

const NODES: [u64; 3] = [1, 2, 3];

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut simulation = Self {
            random: Random(seed),
            nodes: NODES.map(|node| (node, Node::new(node))).into(),
            alive: BTreeSet::new(),
            joins: BTreeMap::new(),
            in_flight: Vec::new(),
            split: None,
            serial: 0,
            is_lossy: true,
        };
        for (a, b) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
            simulation.input(a, Input::NodeUp { node: creation(b) });
        }
        for at in NODES {
            simulation.update_neighbours(at);
        }
        simulation
    }

    /// Makes all nodes on the same side of the partition neighbours of the node `at`.
    fn update_neighbours(&mut self, at: u64) {
        let is_cut = |other: &u64| self.split.is_some_and(|cut| cut == at || cut == *other);
        let others = NODES.into_iter().filter(|other| *other != at);
        let nodes = others.filter(|other| !is_cut(other)).map(creation);
        let nodes = nodes.collect();
        self.input(
            at,
            Input::Neighbours {
                nodes,
                message_size_max: MESSAGE_SIZE_MAX,
                silence_max: Duration::from_secs(5),
            },
        );
    }

    fn input(&mut self, at: u64, input: Input) {
        let outputs = self.nodes.get_mut(&at).unwrap().input(input);
        self.perform(at, outputs);
    }

    fn perform(&mut self, at: u64, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Flood { to, message } => {
                    for to in to {
                        self.send(at, to.bits(), message.clone());
                    }
                }
                Output::Send { to, message } => self.send(at, to.bits(), message),
                Output::Evict { pid, .. } | Output::EvictServer { pid, .. } => {
                    self.alive.remove(&pid);
                }
                Output::Publish { .. }
                | Output::SetAwaited { .. }
                | Output::Confirmed { .. }
                | Output::NotifyHost { .. }
                | Output::Synced
                | Output::CheckReachable { .. }
                | Output::RoundEnded
                | Output::PublishGroup(_)
                | Output::PublishValue { .. }
                | Output::NotifyWatcher { .. }
                | Output::Refused { .. }
                | Output::Watch { .. }
                | Output::Unwatch { .. } => {}
            }
        }
    }

    fn send(&mut self, from: u64, to: u64, message: Message) {
        let is_cut = self.split.is_some_and(|cut| cut == from || cut == to);
        let is_lost = self.is_lossy && self.random.below(5) == 0;
        if to == LISTENER || is_cut || is_lost {
            return;
        }
        if self.is_lossy && self.random.below(10) == 0 {
            self.in_flight.push((from, to, message.clone()));
        }
        self.in_flight.push((from, to, message));
    }

    fn step(&mut self) {
        let at = NODES[self.random.below(3)];
        let names = ["a", "b", "c"];
        let name = names[self.random.below(3)];
        match self.random.below(16) {
            0..=2 => self.register(at, name),
            12 | 13 => {
                self.serial += 1;
                self.alive.insert(pid(at, self.serial));
                self.join(at, name, pid(at, self.serial));
            }
            // A process that already has an entry joins or leaves a group.
            14 => {
                if let Some(pid) = self.any_process(at) {
                    self.join(at, name, pid);
                }
            }
            15 => {
                if let Some(pid) = self.any_process(at) {
                    self.leave(at, name, pid);
                }
            }
            4 => {
                if let Some(pid) = self.any_process(at) {
                    self.end(at, pid);
                }
            }
            5 => self.input(at, Input::Unregister { name: name.into() }),
            6 if self.random.below(8) == 0 => self.toggle_split(at),
            7 => self.advance(Duration::from_millis(300)),
            _ => self.deliver(),
        }
    }

    fn register(&mut self, at: u64, name: &str) {
        self.serial += 1;
        let pid = pid(at, self.serial);
        let node = self.nodes.get_mut(&at).unwrap();
        let outputs = node.register(name, pid);
        if !matches!(&outputs[..], [Output::Refused { .. }]) {
            self.alive.insert(pid);
        }
        self.perform(at, outputs);
    }

    /// Picks a process of the node `at` that has a name or is in a group.
    fn any_process(&mut self, at: u64) -> Option<Pid> {
        let pids: Vec<Pid> = self.nodes[&at].machine.watched().collect();
        let chosen = self.random.below(pids.len().max(1));
        pids.get(chosen).copied()
    }

    fn join(&mut self, at: u64, group: &str, pid: Pid) {
        *self.joins.entry((group.into(), pid)).or_default() += 1;
        let outputs = self.nodes.get_mut(&at).unwrap().join(group, pid);
        self.perform(at, outputs);
    }

    fn leave(&mut self, at: u64, group: &str, pid: Pid) {
        let joins = self.joins.entry((group.into(), pid)).or_default();
        *joins = joins.saturating_sub(1);
        let outputs = self.nodes.get_mut(&at).unwrap().leave(group, pid);
        self.perform(at, outputs);
    }

    fn end(&mut self, at: u64, pid: Pid) {
        self.alive.remove(&pid);
        self.input(at, Input::ProcessEnded { pid });
    }

    /// Returns the expected members of all groups, based on the recorded joins and leaves.
    fn expected_groups(&self) -> BTreeMap<Arc<str>, BTreeSet<Pid>> {
        let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
        for ((group, pid), joins) in &self.joins {
            if *joins > 0 && self.alive.contains(pid) {
                groups.entry(Arc::clone(group)).or_default().insert(*pid);
            }
        }
        groups
    }

    fn toggle_split(&mut self, at: u64) {
        let cut = self.split.take();
        if cut.is_none() {
            self.split = Some(at);
        }
        let cut = cut.unwrap_or(at);
        for other in NODES.into_iter().filter(|other| *other != cut) {
            for (a, b) in [(cut, other), (other, cut)] {
                let node = creation(b);
                let input = match self.split {
                    Some(_) => Input::NodeDown { node },
                    None => Input::NodeUp { node },
                };
                self.input(a, input);
            }
        }
        for at in NODES {
            self.update_neighbours(at);
        }
    }

    fn deliver(&mut self) {
        if !self.in_flight.is_empty() {
            let place = self.random.below(self.in_flight.len());
            let (from, to, message) = self.in_flight.swap_remove(place);
            let from = creation(from);
            self.input(to, Input::Message { from, message });
        }
    }

    fn advance(&mut self, time: Duration) {
        for at in NODES {
            let outputs = self.nodes.get_mut(&at).unwrap().advance(time);
            self.perform(at, outputs);
        }
    }

    /// Repairs the network, reports the exits of all dead processes, and lets time pass.
    fn publish(&mut self) {
        self.is_lossy = false;
        if let Some(cut) = self.split {
            self.toggle_split(cut);
        }
        for _ in 0..100 {
            while !self.in_flight.is_empty() {
                self.deliver();
            }
            for at in NODES {
                let mut dead: Vec<Pid> = self.nodes[&at].machine.watched().collect();
                dead.retain(|pid| !self.alive.contains(pid));
                for pid in dead {
                    self.end(at, pid);
                }
            }
            self.advance(Duration::from_secs(1));
        }
    }
}

#[test]
fn three_nodes_on_a_bad_network_end_with_one_holder_for_each_name_and_the_same_groups() {
    let mut names = 0;
    let mut places = 0;
    let seeds = quick_or_thorough(50, 300);
    for seed in 0..seeds as u64 {
        let mut simulation = Simulation::new(seed);
        for _ in 0..400 {
            simulation.step();
        }
        simulation.publish();
        let first = &simulation.nodes[&1].holders;
        let groups = simulation.expected_groups();
        for node in simulation.nodes.values() {
            assert_eq!(&node.holders, first, "seed {seed}");
            assert_eq!(node.groups, groups, "seed {seed}");
        }
        let mut owned = BTreeSet::new();
        for (at, node) in &simulation.nodes {
            for pid in node.machine.watched() {
                assert_eq!(pid.creation(), creation(*at), "seed {seed}");
                owned.insert(pid);
            }
        }
        // Only current holders and group members still have entries: all losing claims are gone.
        let holders: BTreeSet<Pid> = first.values().copied().collect();
        let members: BTreeSet<Pid> = groups.values().flatten().copied().collect();
        assert_eq!(owned, &holders | &members, "seed {seed}");
        assert!(holders.is_subset(&simulation.alive), "seed {seed}");
        names += holders.len();
        places += members.len();
    }
    assert!(names > seeds, "too few names at the end: {names}");
    assert!(places > seeds, "too few group members at the end: {places}");
}

#[test]
fn an_answer_from_before_a_long_pause_does_not_end_the_comparison() {
    let mut node = Node::with_peers(1, &[2]);
    node.machine.discard_answers();
    node.input(Input::Paused);
    for (pauses, is_syncing) in [(0, true), (1, false)] {
        node.message(Message::Versions(Versions {
            versions: Vec::new(),
            is_all: true,
            is_running: true,
            pauses: Some(pauses),
        }));
        assert_eq!(node.machine.is_syncing_after_pause(), is_syncing);
    }
}
