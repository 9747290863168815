//! Tests of the list, and of the backoff after a crash.

use std::time::Duration;

use noex_core::codec::{decode_value, encode_value};
use noex_registry::Probation;

use super::list::{Change, List, PAGES};
use super::page::{Entry, Page, Tag};
use super::suspicion::Suspicion;

const DAY: Duration = Duration::from_hours(24);
const NOW: Duration = DAY.saturating_mul(20_000);

fn entry(run: u64, count: u64, size: usize) -> Entry {
    let args = vec![7; size].into();
    Entry {
        tag: Tag { run, count },
        args,
    }
}

fn add(list: &mut List, id: &str, entry: Entry) -> usize {
    let change = Change::Add {
        id: id.into(),
        entry,
        host: None,
    };
    list.apply(&change, NOW);
    change.page()
}

fn remove(list: &mut List, id: &str) {
    end(list, id, false);
}

fn hide(list: &mut List, id: &str) {
    end(list, id, true);
}

fn end(list: &mut List, id: &str, hides: bool) {
    for tag in list.tags(id) {
        let change = Change::Remove {
            id: id.into(),
            tag,
            at: NOW,
            hides,
        };
        list.apply(&change, NOW);
    }
}

fn pages(list: &List) -> &[Page] {
    list.pages_from(0, usize::MAX)
}

fn merged(lists: &[&List]) -> List {
    let mut all = List::new();
    for list in lists {
        all.merge(pages(list), NOW);
    }
    all
}

#[test]
fn a_merge_keeps_the_starts_and_terminations_of_both_sides() {
    let mut left = List::new();
    add(&mut left, "a", entry(1, 1, 0));
    add(&mut left, "b", entry(1, 2, 0));
    let mut right = left.clone();
    remove(&mut left, "a");
    add(&mut left, "c", entry(1, 3, 0));
    remove(&mut right, "b");
    add(&mut right, "d", entry(2, 1, 0));

    let all = merged(&[&left, &right]);
    assert_eq!(
        ["a", "b", "c", "d"].map(|id| all.entries(id).len()),
        [0, 0, 1, 1]
    );
    for change in all.missing_in(pages(&right)) {
        right.apply(&change, NOW);
    }
    assert_eq!(right, all);
    assert_eq!(merged(&[&right, &left]), all);
}

#[test]
fn an_id_of_two_sides_outlives_the_termination_on_one() {
    let mut left = List::new();
    let mut right = List::new();
    add(&mut left, "a", entry(1, 1, 0));
    add(&mut right, "a", entry(2, 1, 0));
    let both = merged(&[&right, &left]);
    assert!(both.should_run("a", Tag { run: 1, count: 1 }));

    remove(&mut left, "a");
    assert_eq!(
        merged(&[&both, &left, &right]).entries("a"),
        [entry(2, 1, 0)]
    );
}

#[test]
fn a_merge_keeps_the_later_of_unseen_hidden_listed_and_removed() {
    let unseen = List::new();
    let mut listed = List::new();
    add(&mut listed, "a", entry(1, 1, 5));
    let mut hidden = listed.clone();
    hide(&mut hidden, "a");
    let mut removed = hidden.clone();
    remove(&mut removed, "a");
    assert_eq!(hidden.len(), 0);

    let state = |list: &List| (list.entries("a").to_vec(), list.tags("a"));
    let order = [&unseen, &hidden, &listed, &removed];
    for one in 0..4 {
        for other in 0..4 {
            for third in 0..4 {
                let all = merged(&[order[one], order[other], order[third]]);
                let latest = order[one.max(other).max(third)];
                assert_eq!(state(&all), state(latest), "{one}, {other}, {third}");
            }
        }
    }
}

#[test]
fn a_hidden_entry_is_forgotten_with_its_run() {
    let mut list = List::new();
    add(&mut list, "a", entry(1, 1, 0));
    hide(&mut list, "a");
    list.merge(pages(&List::new()), NOW + 29 * DAY);
    assert_eq!(list.all_hidden().len(), 1);
    list.merge(pages(&List::new()), NOW + 31 * DAY);
    assert_eq!(list, List::new());
}

#[test]
fn a_late_change_does_not_revive_a_child() {
    let mut list = List::new();
    add(&mut list, "a", entry(1, 1, 0));
    remove(&mut list, "a");
    add(&mut list, "a", entry(1, 1, 0));
    assert_eq!(list.len(), 0);
}

#[test]
fn terminated_children_leave_one_counter_for_thirty_days() {
    let mut list = List::new();
    for count in 1..=2_000 {
        add(&mut list, &count.to_string(), entry(1, count, 10));
        remove(&mut list, &count.to_string());
    }
    let size = |list: &List| pages(list).iter().map(Page::message_size).sum::<usize>();
    list.merge(pages(&List::new()), NOW + 29 * DAY);
    assert_eq!(size(&list), PAGES * 48);

    add(&mut list, "a", entry(2, 1, 0));
    list.merge(pages(&List::new()), NOW + 31 * DAY);
    assert_eq!(size(&list), "a".len() + 2 * 48);
}

#[test]
fn a_merge_beyond_the_limit_drops_nothing() {
    let mut left = List::new();
    let mut right = List::new();
    add(&mut left, "a", entry(1, 1, 3 << 20));
    add(&mut right, "b", entry(2, 1, 3 << 20));
    let mut all = merged(&[&left, &right]);
    assert_eq!(all.len(), 2);
    assert!(!all.has_room("c", &entry(1, 2, 0)));

    remove(&mut all, "a");
    assert!(all.has_room("c", &entry(1, 2, 0)));
}

#[test]
fn the_stored_format_stays_the_same() {
    let stored = b"\x82\xa8children\x81\xa1a\x91\x82\xa3tag\x82\xa3run\x05\xa5count\x01\
        \xa4args\xc4\x01\x07\xa4runs\x81\x05\x82\xa5count\x01\xaaremoved_at\x00";
    let mut list = List::new();
    assert_eq!(add(&mut list, "a", entry(5, 1, 1)), 32);
    assert_eq!(encode_value(list.page(32)).unwrap(), stored[..]);
    assert_eq!(decode_value::<Page>(stored).unwrap(), *list.page(32));
}

#[test]
fn only_a_crash_during_probation_doubles_the_delay() {
    for (probation, seconds) in [
        (Probation::Passed, None),
        (Probation::New, Some(15)),
        (Probation::Delayed(2), Some(30)),
        (Probation::Retried(2), Some(60)),
        (Probation::Retried(u8::MAX), Some(1_800)),
    ] {
        let mut suspicion = Suspicion::default();
        suspicion.holder_crashed(probation);
        let shortest = seconds.map(Duration::from_secs);
        assert_eq!(suspicion.delay(0), shortest);
        assert_eq!(suspicion.delay(500), shortest.map(|delay| delay * 3 / 2));
    }
}
