//! Tests of tentative claims, with machines that exchange messages in a chosen order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use noex_core::{Creation, Pid};

use crate::proto::sync::message::Confirm;
use crate::proto::{
    ClaimHistory, HandedOver, Input, ItemEvent, Machine, Message, Now, Output, Prospect,
};

const ITEM: &str = "entity:cart/7";

/// Machines that are all neighbours, and the messages on the way between each two of them.
struct Net {
    machines: BTreeMap<u64, Machine>,
    links: BTreeMap<(u64, u64), VecDeque<Message>>,
    now: Now,
    /// The events of the hosts, as "granted 1" or "lost 2".
    events: Vec<String>,
    /// The claims that were handed over. A host gives each claim to one node only.
    given: BTreeSet<ClaimHistory>,
}

const fn node(number: u64) -> Creation {
    Creation::from_bits(number)
}

fn host(number: u64) -> Pid {
    Pid::new(node(number), 1)
}

impl Net {
    fn new(size: u64) -> Self {
        let at = tokio::time::Instant::now().into_std();
        let wall = Duration::from_secs(1_000);
        let mut net = Self {
            machines: BTreeMap::new(),
            links: BTreeMap::new(),
            now: Now { at, wall },
            events: Vec::new(),
            given: BTreeSet::new(),
        };
        for number in 1..=size {
            net.join(number);
        }
        net.deliver(|_, _| true);
        net.now.at += Duration::from_secs(1);
        net
    }

    fn join(&mut self, new: u64) {
        self.machines.insert(new, Machine::new(node(new), self.now));
        let all: Vec<u64> = self.machines.keys().copied().collect();
        for &other in all.iter().filter(|number| **number != new) {
            for (here, there) in [(new, other), (other, new)] {
                self.input(here, Input::NodeUp { node: node(there) });
            }
        }
        for &here in &all {
            let others = all.iter().filter(|number| **number != here);
            let neighbours = Input::Neighbours {
                nodes: others.copied().map(node).collect(),
                message_size_max: 1 << 20,
                silence_max: Duration::from_secs(5),
            };
            self.input(here, neighbours);
        }
    }

    fn input(&mut self, at: u64, input: Input) {
        let machine = self.machines.get_mut(&at).unwrap();
        machine.handle_input(input, self.now);
        self.send_outputs(at);
    }

    /// Lets a machine send the changes that it has collected.
    fn end_collecting(&mut self, at: u64) {
        self.machines.get_mut(&at).unwrap().send_changes();
        self.send_outputs(at);
    }

    fn send_outputs(&mut self, at: u64) {
        let machine = self.machines.get_mut(&at).unwrap();
        while let Some(output) = machine.poll_output() {
            let (to, message) = match output {
                Output::Flood { to, message } => (to, message),
                Output::Send { to, message } => (vec![to], message),
                Output::NotifyHost { event, .. } => {
                    self.events.extend(match event {
                        ItemEvent::Granted { .. } => Some(format!("granted {at}")),
                        ItemEvent::CaughtUp => Some(format!("caught up {at}")),
                        ItemEvent::Lost {
                            was_handed_over: false,
                            ..
                        } => Some(format!("lost {at}")),
                        _ => None,
                    });
                    continue;
                }
                _ => continue,
            };
            for to in to {
                let link = self.links.entry((at, to.bits())).or_default();
                link.push_back(message.clone());
            }
        }
    }

    /// Returns the links that have messages for running machines.
    fn busy_links(&self) -> Vec<(u64, u64)> {
        let busy = self.links.iter().filter(|(_, queue)| !queue.is_empty());
        let busy = busy.map(|(link, _)| *link);
        busy.filter(|(_, to)| self.machines.contains_key(to))
            .collect()
    }

    fn deliver_one(&mut self, link @ (from, to): (u64, u64)) {
        let message = self.links.get_mut(&link).unwrap().pop_front().unwrap();
        let from = node(from);
        self.input(to, Input::Message { from, message });
    }

    /// Delivers messages on the open links until there are no more.
    fn deliver(&mut self, is_open: impl Fn(u64, u64) -> bool) {
        loop {
            for at in self.machines.keys().copied().collect::<Vec<_>>() {
                self.end_collecting(at);
            }
            let mut links = self.busy_links().into_iter();
            match links.find(|&(from, to)| is_open(from, to)) {
                Some(link) => self.deliver_one(link),
                None => return,
            }
        }
    }

    fn ask(&mut self, at: u64) {
        let items = vec![ITEM.into()];
        let host = host(at);
        self.input(at, Input::AskForItems { items, host });
    }

    fn claim_without_asking(&mut self, at: u64) {
        let input = Input::ClaimItem {
            item: ITEM.into(),
            host: host(at),
            handed_over: None,
        };
        self.input(at, input);
    }

    fn hand_over(&mut self, from: u64, to: u64) {
        let own = self.machines[&from].local_claim(ITEM);
        let Some(own) = own.filter(|history| !self.given.contains(history)) else {
            return;
        };
        let from = node(from);
        let history = own.handed_over(1);
        let input = Input::ClaimItem {
            item: ITEM.into(),
            host: host(to),
            handed_over: Some(HandedOver { from, history }),
        };
        self.input(to, input);
        if self.machines[&to].local_claim(ITEM) == Some(history) {
            self.given.insert(own);
        }
    }

    fn holders(&self) -> BTreeSet<Option<Pid>> {
        self.machines
            .values()
            .map(|machine| machine.holder(ITEM))
            .collect()
    }
}

#[test]
fn contract_c67_one_claim_is_granted_in_any_order_of_messages_claims_and_handovers() {
    for seed in 1..=100_u64 {
        let mut net = Net::new(4);
        let mut bits = seed;
        let mut below = |limit: u64| {
            bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (bits >> 33) % limit
        };
        for number in 1..=4 {
            let rank = u32::try_from(below(3)).unwrap();
            net.input(number, Input::SetRank { rank });
        }
        net.ask(1);
        for _ in 0..200 {
            net.now.wall = Duration::from_secs(below(2_000));
            let links = net.busy_links();
            match below(9) {
                0 => net.ask(1 + below(4)),
                1 | 2 => net.hand_over(1 + below(4), 1 + below(4)),
                3 => net.end_collecting(1 + below(4)),
                _ if links.is_empty() => {}
                _ => net.deliver_one(links[usize::try_from(below(99)).unwrap() % links.len()]),
            }
        }
        net.deliver(|_, _| true);
        assert_eq!(net.events.len(), 1, "seed {seed}: {:?}", net.events);
        assert_eq!(net.holders().len(), 1, "seed {seed}");
    }
}

#[test]
fn a_tentative_claim_loses_against_one_in_use_despite_its_rank_and_its_clock() {
    let mut net = Net::new(2);
    net.input(1, Input::SetRank { rank: 0 });
    net.claim_without_asking(1);
    net.now.wall = Duration::ZERO;
    net.ask(2);
    net.deliver(|from, _| from == 2);
    net.deliver(|_, _| true);
    assert_eq!(net.events, [""; 0]);
    assert_eq!(net.holders(), [Some(host(1))].into());
}

#[test]
fn a_member_does_not_answer_while_it_shows_the_last_holder() {
    let mut net = Net::new(3);
    net.claim_without_asking(3);
    net.deliver(|_, _| true);
    net.machines.remove(&3);
    net.input(1, Input::NodeDown { node: node(3) });
    net.ask(1);
    net.deliver(|_, _| true);
    assert_eq!(net.events, [""; 0]);
    net.input(2, Input::NodeDown { node: node(3) });
    net.deliver(|_, _| true);
    assert_eq!(net.events, ["granted 1"]);
}

#[test]
fn a_member_that_joins_during_a_round_is_asked_too() {
    let mut net = Net::new(2);
    net.ask(1);
    net.join(3);
    net.deliver(|from, _| from != 3);
    assert_eq!(net.events, [""; 0]);
    net.deliver(|_, _| true);
    assert_eq!(net.events, ["granted 1"]);
}

#[test]
fn a_round_is_repeated_if_a_member_goes_without_an_answer() {
    let mut net = Net::new(3);
    net.ask(1);
    net.machines.remove(&3);
    net.deliver(|_, _| true);
    net.input(1, Input::NodeDown { node: node(3) });
    assert_eq!(net.events, [""; 0]);
    net.deliver(|_, _| true);
    assert_eq!(net.events, ["granted 1"]);
}

#[test]
fn a_host_that_has_caught_up_knows_the_claims_that_a_member_was_collecting() {
    let mut net = Net::new(3);
    net.claim_without_asking(2);
    net.input(1, Input::CatchUp { host: host(1) });
    net.machines.remove(&3);
    net.input(1, Input::NodeDown { node: node(3) });
    while net.events.is_empty() {
        net.deliver_one(net.busy_links()[0]);
    }
    assert_eq!(net.events, ["caught up 1"]);
    assert_eq!(net.machines[&1].holder(ITEM), Some(host(2)));
}

#[test]
fn changes_of_slots_share_a_delta_and_a_request_to_confirm_it() {
    let mut net = Net::new(3);
    for (request, item) in (0..).zip([ITEM, "entity:room/1"]) {
        let items = vec![Arc::<str>::from(item)];
        let claim = Input::ClaimItem {
            item: item.into(),
            host: host(1),
            handed_over: None,
        };
        net.input(1, claim);
        let announce = Input::AnnounceHandover {
            items,
            asked: [node(2)].into(),
            request,
        };
        net.input(1, announce);
    }
    assert_eq!(net.busy_links(), []);
    net.now.at += Duration::from_millis(2);
    net.machines.get_mut(&1).unwrap().handle_timeout(net.now);
    net.send_outputs(1);
    let sent = net.links[&(1, 2)]
        .iter()
        .filter_map(|message| match message {
            Message::SlotDelta(_, records) => Some(format!("{} records", records.len())),
            Message::Confirm(_) => Some("confirm".to_owned()),
            _ => None,
        });
    assert_eq!(sent.collect::<Vec<_>>(), ["2 records", "confirm"]);
}

#[test]
fn a_plain_confirmation_is_no_answer() {
    let mut net = Net::new(2);
    let confirmed = |from| Input::Message {
        from: node(from),
        message: Message::Confirmed(Confirm::new(1)),
    };
    net.ask(1);
    net.input(1, confirmed(2));
    assert_eq!(net.events, [""; 0]);
    net.deliver(|_, _| true);
    assert_eq!(net.events, ["granted 1"]);
}

#[test]
fn a_reserved_name_can_only_be_registered_on_its_node_until_it_is_cancelled() {
    let mut net = Net::new(2);
    let name = Arc::<str>::from(ITEM);
    let register = |at| Input::Register {
        name: ITEM.into(),
        pid: host(at),
    };
    net.input(1, Input::Reserve { name: name.clone() });
    let own = net.machines[&1].reservation(ITEM);
    assert_eq!(net.machines[&1].prospect(ITEM, own), Prospect::Undecided);
    net.deliver(|_, _| true);
    assert_eq!(net.machines[&1].prospect(ITEM, own), Prospect::Granted);
    net.input(2, register(2));
    assert_eq!(net.holders(), [None].into());
    let history = own.unwrap();
    net.input(1, Input::CancelReservation { name, history });
    net.deliver(|_, _| true);
    net.input(2, register(2));
    net.deliver(|_, _| true);
    assert_eq!(net.holders(), [Some(host(2))].into());
}
