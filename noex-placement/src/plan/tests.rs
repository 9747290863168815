//! Tests that pass inputs to the placement of one host, and check its outputs.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};
use noex_registry::{ClaimHistory, ItemHolder};

use super::host_order::Seed;
use super::{Input, ItemId, Offer, Output, OwnOffer, Placement, Settings};

/// The number of the host under test. The other hosts are numbered 2, 3 and so on.
const ME: u64 = 1;

const SETTINGS: Settings = Settings {
    notice: None,
    load_min: 0,
    has_slots: false,
    min_hosts: 1,
    rebalances: false,
    batch_size: usize::MAX,
};

/// The `Placement` under test, and its virtual clock.
struct Rig {
    placement: Placement,
    now: Instant,
}

fn node(host: u64) -> Creation {
    Creation::from_bits(host)
}

fn seed(host: u64) -> Seed {
    Seed::of_item(&format!("host {host}"))
}

/// Returns the numbers of the hosts, in the order in which they can claim this item.
fn order(item: &str, hosts: u64) -> Vec<u64> {
    let mut order: Vec<u64> = (ME..=hosts).collect();
    order.sort_by_key(|host| std::cmp::Reverse(Seed::of_item(item).weight(seed(*host))));
    order
}

/// Returns `count` items for which this host is at index `place` in the order of hosts.
fn items(count: usize, place: usize, hosts: u64) -> Vec<ItemId> {
    let items = (0..).map(|number| format!("item-{number}"));
    let items = items.filter(|item| order(item, hosts)[place] == ME);
    items.take(count).map(ItemId::from).collect()
}

fn holder(host: u64) -> ItemHolder {
    ItemHolder::new(node(host), false)
}

fn history() -> ClaimHistory {
    let stamp = (0_u64, 0_u32);
    let first = node(ME);
    let handovers = 0_u32;
    let bytes = rmp_serde::to_vec(&(stamp, first, handovers)).unwrap();
    rmp_serde::from_slice(&bytes).unwrap()
}

impl Rig {
    fn new(hosts: u64, items: &[ItemId], settings: Settings) -> Self {
        let mut rig = Self::just_started(hosts, items, settings);
        assert_eq!(rig.next(), (0, "catch up".to_owned()));
        assert_eq!(rig.put(Input::CaughtUp), "");
        rig
    }

    fn just_started(hosts: u64, items: &[ItemId], settings: Settings) -> Self {
        let now = tokio::time::Instant::now().into_std();
        let placement = Placement::new(node(ME), seed(ME), items.iter().cloned(), settings, now);
        let mut rig = Self { placement, now };
        for host in 2..=hosts {
            rig.host_up(host);
        }
        rig
    }

    /// Returns a host that runs these items.
    fn running(hosts: u64, items: &[ItemId]) -> Self {
        let mut rig = Self::new(hosts, items, SETTINGS);
        for item in items {
            rig.run(item);
        }
        rig
    }

    fn run(&mut self, item: &ItemId) {
        self.set_holder(item, ME);
        assert_eq!(self.claimed(item, true), format!("start {item}"));
    }

    fn put(&mut self, input: Input) -> String {
        self.placement.handle_input(input, self.now);
        self.outputs()
    }

    fn outputs(&mut self) -> String {
        let outputs = std::iter::from_fn(|| self.placement.poll_output());
        outputs.map(text).collect::<Vec<_>>().join(", ")
    }

    /// Advances the clock until a time-out causes outputs. Returns the elapsed milliseconds, and
    /// the outputs.
    fn next(&mut self) -> (u128, String) {
        let began = self.now;
        loop {
            let at = self
                .placement
                .poll_timeout()
                .expect("it waits for a time-out");
            self.now = self.now.max(at);
            self.placement.handle_timeout(self.now);
            let outputs = self.outputs();
            if !outputs.is_empty() {
                return ((self.now - began).as_millis(), outputs);
            }
        }
    }

    fn host_up(&mut self, host: u64) {
        let node = node(host);
        let seed = seed(host);
        assert_eq!(self.put(Input::HostUp { node, seed }), "");
    }

    fn host_gone(&mut self, host: u64) -> String {
        let node = node(host);
        let was_lost = true;
        self.put(Input::HostGone { node, was_lost })
    }

    fn heard(&mut self, host: u64) -> String {
        self.put(Input::Heard { node: node(host) })
    }

    fn pulled(&mut self, items: &[ItemId], busy: &[ItemId]) -> String {
        self.put(Input::Pulled {
            items: items.to_vec(),
            by: node(2),
            pinned: SortedSet::new(),
            busy: busy.iter().cloned().collect(),
        })
    }

    fn set_holder(&mut self, item: &ItemId, host: u64) {
        let item = item.clone();
        let holder = Some(holder(host));
        let was_lost = false;
        let changed = Input::HolderChanged {
            item,
            holder,
            was_lost,
        };
        assert_eq!(self.put(changed), "");
    }

    fn claimed(&mut self, item: &ItemId, is_claimed: bool) -> String {
        let item = item.clone();
        self.put(Input::Claimed { item, is_claimed })
    }

    fn ended(&mut self, item: &ItemId) -> String {
        let item = item.clone();
        let is_restarted = true;
        self.put(Input::ServerEnded { item, is_restarted })
    }

    fn refused(&mut self, item: &ItemId, attempt: u32) {
        let item = item.clone();
        assert_eq!(self.put(Input::OfferRefused { item, attempt }), "");
    }

    fn lost(&mut self, item: &ItemId) -> String {
        self.put(Input::Lost {
            item: item.clone(),
            winner: Pid::new(node(2), 1),
        })
    }

    fn offered(&mut self, item: &ItemId) -> String {
        let offer = Offer {
            from: node(2),
            attempt: 1,
            history: history(),
            state_size: 0,
            is_forced: false,
            is_needed: false,
        };
        let item = item.clone();
        self.put(Input::Offered { item, offer })
    }
}

fn text(output: Output) -> String {
    match output {
        Output::CatchUp => "catch up".to_owned(),
        Output::Claim(item) => format!("claim {item}"),
        Output::TakeOver { item, .. } => format!("take over {item}"),
        Output::Refuse { item, .. } => format!("refuse {item}"),
        Output::Start(item) => format!("start {item}"),
        Output::Finish(item) => format!("finish {item}"),
        Output::StopInOrder(item) => format!("stop {item}"),
        Output::Probe(host) => format!("probe {}", host.bits()),
        Output::Evict { item, .. } => format!("evict {item}"),
        Output::Vacate { item, .. } => format!("vacate {item}"),
        Output::FinishSteps(item) => format!("finish steps {item}"),
        Output::AnnounceHandover(items) => format!("announce {}", items.join(" ")),
        Output::Offer(OwnOffer {
            item,
            to,
            attempt,
            is_forced,
            ..
        }) => {
            let forced = if is_forced { "forced " } else { "" };
            format!("{forced}offer {attempt} of {item} to {}", to.bits())
        }
        Output::TakeBack { item, attempts } => format!("take back {item} after {attempts}"),
        Output::Release { item, .. } => format!("release {item}"),
        Output::Pull { items, from } => format!("pull {} of {}", items.len(), from.bits()),
        Output::HandedOver => "handed over".to_owned(),
    }
}

#[test]
fn the_first_host_claims_a_free_item_and_each_further_one_10_s_later() {
    for (place, at) in [(0, 500), (1, 10_500), (2, 20_500)] {
        let item = &items(1, place, 3)[0];
        let mut rig = Rig::new(3, std::slice::from_ref(item), SETTINGS);
        assert_eq!(rig.next(), (at, format!("claim {item}")));
    }
}

#[test]
fn a_new_host_claims_nothing_until_it_has_caught_up_however_long_that_takes() {
    let all = [items(1, 0, 2).remove(0), items(1, 1, 2).remove(0)];
    let mut rig = Rig::just_started(1, &all, SETTINGS);
    assert_eq!(rig.next(), (0, "catch up".to_owned()));
    rig.now += Duration::from_mins(1);
    rig.host_up(2);
    rig.placement.handle_timeout(rig.now);
    assert_eq!(rig.outputs(), "");
    rig.now += Duration::from_mins(1);
    rig.put(Input::CaughtUp);
    assert_eq!(rig.next(), (0, format!("claim {}", all[0])));
}

#[test]
fn a_host_that_has_its_share_claims_after_the_others() {
    let items = items(4, 0, 2);
    let mut rig = Rig::new(2, &items, SETTINGS);
    rig.run(&items[0]);
    rig.run(&items[1]);
    rig.set_holder(&items[2], 2);
    assert_eq!(rig.next(), (10_150, format!("claim {}", items[3])));
}

#[test]
fn a_host_does_not_wait_for_those_that_can_not_run_the_item() {
    let items = items(2, 1, 2);
    let mut rig = Rig::new(2, &items, SETTINGS);
    let theirs = SortedSet::from([items[1].clone()]);
    rig.put(Input::HostItems {
        node: node(2),
        items: theirs,
    });
    assert_eq!(rig.next(), (500, format!("claim {}", items[0])));
    rig.claimed(&items[0], true);
    assert_eq!(rig.next(), (1_000, format!("claim {}", items[1])));
}

#[test]
fn an_item_of_a_lost_host_is_free_at_once_and_a_released_one_after_200_ms() {
    for (was_lost, is_draining, after) in [(true, false, 0), (false, false, 200), (true, true, 200)]
    {
        let item = &items(1, 0, 2)[0];
        let mut rig = Rig::new(2, std::slice::from_ref(item), SETTINGS);
        rig.now += Duration::from_secs(10);
        for holder in [Some(ItemHolder::new(node(2), is_draining)), None] {
            let item = item.clone();
            rig.put(Input::HolderChanged {
                item,
                holder,
                was_lost,
            });
        }
        assert_eq!(rig.next(), (after, format!("claim {item}")));
    }
}

#[test]
fn a_refused_claim_is_tried_again() {
    let item = &items(1, 0, 1)[0];
    let mut rig = Rig::new(1, std::slice::from_ref(item), SETTINGS);
    rig.next();
    assert_eq!(rig.claimed(item, false), "");
    assert_eq!(rig.next(), (100, format!("claim {item}")));
}

#[test]
fn the_first_item_waits_for_enough_hosts_or_30_s() {
    let settings = Settings {
        min_hosts: 3,
        ..SETTINGS
    };
    let items = items(2, 0, 3);
    let claims = format!("claim {}", items[0]);
    let mut rig = Rig::new(2, &items, settings);
    assert_eq!(rig.next(), (30_000, claims.clone()));

    let mut rig = Rig::new(2, &items, settings);
    rig.now += Duration::from_secs(5);
    rig.host_up(3);
    assert_eq!(rig.next(), (0, claims));

    // Another host already runs an item, so this host does not wait for more hosts.
    let mut rig = Rig::new(2, &items, settings);
    rig.set_holder(&items[0], 2);
    assert_eq!(rig.next(), (150, format!("claim {}", items[1])));
}

#[test]
fn the_delay_of_a_restart_doubles_until_the_server_runs_for_5_s_or_makes_progress() {
    let item = &items(1, 0, 1)[0];
    let mut rig = Rig::running(1, std::slice::from_ref(item));
    for after in [
        100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 30_000, 30_000,
    ] {
        assert_eq!(rig.ended(item), "");
        assert_eq!(rig.next(), (after, format!("start {item}")));
    }
    rig.now += Duration::from_secs(5);
    rig.ended(item);
    assert_eq!(rig.next(), (100, format!("start {item}")));
    rig.put(Input::Progressed { item: item.clone() });
    rig.ended(item);
    assert_eq!(rig.next(), (100, format!("start {item}")));
}

#[test]
fn a_server_that_is_not_restarted_keeps_its_item() {
    let item = &items(1, 0, 1)[0];
    let mut rig = Rig::running(1, std::slice::from_ref(item));
    rig.now += Duration::from_secs(1);
    rig.placement.handle_timeout(rig.now);
    let id = item.clone();
    let is_restarted = false;
    let ended = Input::ServerEnded {
        item: id,
        is_restarted,
    };
    assert_eq!(rig.put(ended), format!("finish {item}"));
    assert_eq!(rig.placement.poll_timeout(), None);
}

/// Returns a host that has stopped a server and offered its item to another host, together with the
/// item and the number of that host.
fn offering(hosts: u64) -> (Rig, ItemId, u64) {
    let item = items(1, 0, hosts).remove(0);
    let to = order(&item, hosts)[1];
    let mut rig = Rig::running(hosts, std::slice::from_ref(&item));
    assert_eq!(
        rig.put(Input::Stop),
        format!("probe 2, probe 3, announce {item}")
    );
    assert_eq!(rig.heard(2) + &rig.heard(3), "");
    let announced = vec![item.clone()];
    let announced = Input::HandoverAnnounced { items: announced };
    assert_eq!(rig.put(announced), format!("stop {item}"));
    assert_eq!(rig.ended(&item), format!("offer 1 of {item} to {to}"));
    (rig, item, to)
}

#[test]
fn a_host_that_awaits_its_turn_keeps_its_items_until_then() {
    let item = items(1, 0, 3).remove(0);
    let mut rig = Rig::running(3, std::slice::from_ref(&item));
    assert_eq!(rig.put(Input::AwaitTurn), "probe 2, probe 3");
    assert_eq!(rig.heard(2) + &rig.heard(3), "");
    assert_eq!(rig.put(Input::Stop), format!("announce {item}"));
}

#[test]
fn a_stopping_host_hands_over_its_items() {
    let (mut rig, item, _) = offering(3);
    assert_eq!(rig.lost(&item), "handed over");
    assert_eq!(rig.offered(&item), format!("refuse {item}"));
}

#[test]
fn an_item_is_offered_to_the_next_host_only_after_a_refusal() {
    let (mut rig, item, to) = offering(3);
    let other = if to == 2 { 3 } else { 2 };
    assert_eq!(rig.placement.poll_timeout(), None);
    rig.refused(&item, 1);
    assert_eq!(rig.next(), (100, format!("offer 2 of {item} to {other}")));
    // A late refusal of the first offer has no effect.
    rig.refused(&item, 1);
    assert_eq!(rig.placement.poll_timeout(), None);
    // A host that has left the group may still have taken the item.
    assert_eq!(rig.host_gone(to) + &rig.host_gone(other), "");
    rig.refused(&item, 2);
    assert_eq!(rig.next(), (100, format!("release {item}, handed over")));
}

#[test]
fn a_stopping_host_gives_nothing_to_a_host_that_does_not_answer() {
    let item = &items(1, 0, 3)[0];
    let mut rig = Rig::running(3, std::slice::from_ref(item));
    rig.put(Input::Stop);
    let items = vec![item.clone()];
    rig.put(Input::HandoverAnnounced { items });
    assert_eq!(rig.ended(item), "");
    assert_eq!(rig.next().0, 900);
    assert_eq!(rig.heard(3), "");
    assert_eq!(rig.next(), (100, format!("offer 11 of {item} to 3")));
}

#[test]
fn a_stopping_host_keeps_its_items_if_there_is_no_other_host() {
    let item = &items(1, 0, 1)[0];
    let mut rig = Rig::running(1, std::slice::from_ref(item));
    assert_eq!(rig.put(Input::Stop), "handed over");
}

#[test]
fn a_stopping_host_claims_nothing() {
    let items = items(1, 0, 1);
    let mut rig = Rig::new(1, &items, SETTINGS);
    assert_eq!(rig.put(Input::Stop), "handed over");
    assert_eq!(rig.placement.poll_timeout(), None);
}

#[test]
fn an_offered_item_is_taken_over_unless_it_runs_here() {
    let item = &items(1, 0, 2)[0];
    let mut rig = Rig::new(2, std::slice::from_ref(item), SETTINGS);
    rig.set_holder(item, 2);
    assert_eq!(rig.offered(item), format!("take over {item}"));
    assert_eq!(rig.claimed(item, true), format!("start {item}"));
    assert_eq!(rig.offered(item), format!("refuse {item}"));
}

#[test]
fn a_server_is_evicted_if_another_node_wins_its_item() {
    let item = &items(1, 0, 2)[0];
    let mut rig = Rig::running(2, std::slice::from_ref(item));
    assert_eq!(rig.lost(item), format!("evict {item}"));
    // If the server has already ended, there is nothing to stop.
    let mut rig = Rig::running(2, std::slice::from_ref(item));
    rig.ended(item);
    assert_eq!(rig.lost(item), "");
}

#[test]
fn a_host_with_too_few_items_asks_for_some_after_10_s_even_if_hosts_have_changed() {
    let items = items(4, 0, 2);
    let settings = Settings {
        rebalances: true,
        ..SETTINGS
    };
    let mut rig = Rig::new(1, &items, settings);
    rig.now += Duration::from_secs(9);
    rig.host_up(2);
    for item in &items {
        rig.set_holder(item, 2);
    }
    assert_eq!(rig.next(), (1_000, "pull 2 of 2".to_owned()));
    // The items were not handed over in time, so the host asks again.
    assert_eq!(rig.next(), (3_000, "pull 2 of 2".to_owned()));
}

#[test]
fn a_host_gives_away_only_what_exceeds_its_share_and_takes_it_back_if_it_is_refused() {
    let items = items(4, 0, 2);
    let mut rig = Rig::running(2, &items);
    let announced = format!("announce {} {}", items[0], items[1]);
    assert_eq!(rig.pulled(&items, &[]), announced);
    assert_eq!(rig.pulled(&items, &[]), "");
    let item = &items[0];
    let announced = vec![item.clone()];
    rig.put(Input::HandoverAnnounced { items: announced });
    assert_eq!(rig.ended(item), format!("offer 1 of {item} to 2"));
    rig.refused(item, 1);
    assert_eq!(rig.next(), (100, format!("take back {item} after 1")));
    assert_eq!(rig.claimed(item, true), format!("start {item}"));
}

#[test]
fn a_host_that_has_crashed_gets_items_after_30_s_and_busy_ones_last() {
    let items = items(2, 0, 2);
    let mut rig = Rig::running(2, &items);
    rig.host_gone(2);
    rig.host_up(2);
    rig.now += Duration::from_secs(29);
    assert_eq!(rig.pulled(&items, &[]), "");
    rig.now += Duration::from_secs(1);
    assert_eq!(
        rig.pulled(&items, &items[..1]),
        format!("announce {}", items[1])
    );
}

#[test]
fn an_item_that_finished_on_the_losing_side_of_a_partition_is_started_again() {
    let item = &items(1, 0, 3)[0];
    let mut rig = Rig::new(3, std::slice::from_ref(item), SETTINGS);
    let mut loser = holder(2);
    loser.is_finished = true;
    rig.put(Input::HolderChanged {
        item: item.clone(),
        holder: Some(loser),
        was_lost: false,
    });
    rig.set_holder(item, 3);
    assert_eq!(rig.claimed(item, true), format!("start {item}"));
}

#[test]
fn an_item_that_is_moving_when_its_host_stops_does_not_keep_the_others() {
    let all = items(2, 0, 2);
    let mut rig = Rig::running(2, &all);
    let item = all[0].clone();
    let to = node(2);
    let moving = rig.put(Input::Unloadable { item, to });
    assert_eq!(moving, format!("announce {}", all[0]));
    assert_eq!(rig.put(Input::Stop), "probe 2");
    assert_eq!(rig.next(), (125, format!("announce {}", all[1])));
}
