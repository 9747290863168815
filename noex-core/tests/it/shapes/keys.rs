//! Which changes of a key type are refused.

use noex_core::Wire;
use noex_core::codec::shape::{Probe, Shape, Shapes, Verdict, compare};
use serde::{Deserialize, Serialize};

use super::probing::Picky;

fn with_key<K: Wire>() -> Shapes {
    Shapes {
        key: Probe::of::<K>().key(),
        format: 0,
        state: Shape::Unknown,
        old: Vec::new(),
        removed: Vec::new(),
    }
}

#[track_caller]
fn assert_allowed<Old: Wire, New: Wire>() {
    let verdict = compare(&with_key::<New>(), &[with_key::<Old>()]);
    assert!(!matches!(verdict, Verdict::Refused(_)), "{verdict:?}");
}

#[track_caller]
fn assert_refused<Old: Wire, New: Wire>(cause: &str) {
    let verdict = compare(&with_key::<New>(), &[with_key::<Old>()]);
    let names_cause = matches!(&verdict, Verdict::Refused(text) if text.contains(cause));
    assert!(names_cause, "{verdict:?}");
}

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Serialize, Deserialize)] $item)* };
}

types! {
    struct Account<T = u32> { tenant: T, user: T }
    struct Swapped<T = u32> { user: T, tenant: T }
    struct Renamed { company: u64, #[serde(alias = "a")] person: u64 }
    struct Shorter { tenant: u32 }
    struct Longer { tenant: u32, user: u32, region: Option<String> }
    struct Optional {
        tenant: u32,
        user: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        region: Option<String>,
    }
    struct Skipping { #[serde(skip)] cache: u8, tenant: u32, user: u32 }
    struct Flat { #[serde(flatten)] account: Swapped }
    struct Newtype(u64);
    struct Pair(u32, u32, #[serde(default, skip_serializing_if = "Option::is_none")] Option<u8>);

    enum Owner<T = Account> { Nobody, User(T), Team(u32) }
    enum Reordered { Team(u32), Robot(u32), User(Account), Nobody }
    enum Fewer { User(Account) }
    enum Grouped { Nobody, User(Account), Group(u32) }
    enum Aliased { Nobody, User(Account), #[serde(alias = "Team")] Group(u32) }
    enum Spare { Nobody, User(Account), #[serde(alias = "Crew")] Team(u32) }
}

#[test]
fn contract_c102_a_key_with_other_bytes_is_refused() {
    assert_refused::<Account, Swapped>("`tenant` has moved from position 1 to 2");
    assert_refused::<Account<Picky>, Swapped<Picky>>("`tenant` has moved");
    assert_refused::<Owner, Owner<Swapped>>("`User.tenant` has moved");
    assert_refused::<u64, String>("it has another type");
    assert_refused::<String, Fewer>("it has another type");
    assert_refused::<u64, u128>("it has another type");
    assert_refused::<u32, Shorter>("it has another type");
    assert_refused::<Account, Account<String>>("`tenant` has another type");
    assert_refused::<Account, Shorter>("`user` is removed");
    assert_refused::<Account, Longer>("`region` is new");
    assert_refused::<Optional, Longer>("`region` is always written");
    assert_refused::<Owner, Owner<Longer>>("`User.region` is new");
    assert_refused::<(u32, u32), (u32, u32, Option<u8>)>("`2` is new");
    assert_refused::<Owner, Grouped>("#[serde(rename = \"Team\")]");
    assert_refused::<Owner, Aliased>("`Team` is gone, and `Group` is new");
}

#[test]
fn contract_c102_a_key_that_keeps_its_bytes_is_allowed() {
    assert_allowed::<u32, i64>();
    assert_allowed::<u32, Option<Newtype>>();
    assert_allowed::<Account, Renamed>();
    assert_allowed::<Account, (u64, u64)>();
    assert_allowed::<Account, Skipping>();
    assert_allowed::<Account, Optional>();
    assert_allowed::<Optional, Account>();
    assert_allowed::<Owner, Owner<Optional>>();
    assert_allowed::<(u32, u32), Pair>();
    assert_allowed::<Owner, Reordered>();
    assert_allowed::<Owner, Fewer>();
    assert_allowed::<Spare, Reordered>();
    assert_allowed::<String, Picky>();
    assert_allowed::<String, Owner>();
}

#[test]
fn an_unknown_key_is_no_change_and_hides_no_later_one() {
    assert_allowed::<Account, Flat>();
    assert_allowed::<Flat, String>();
    let recorded = [with_key::<Account>(), with_key::<Flat>()];
    let verdict = compare(&with_key::<Swapped>(), &recorded);
    assert!(matches!(verdict, Verdict::Refused(_)), "{verdict:?}");
}

#[test]
fn an_accepted_key_replaces_the_earlier_ones_until_a_rollback() {
    let mut recorded = vec![with_key::<String>(), with_key::<Account>()];
    assert_eq!(compare(&with_key::<Optional>(), &recorded), Verdict::New);

    assert_eq!(compare(&with_key::<String>(), &recorded), Verdict::New);
    recorded.push(with_key::<String>());
    assert_eq!(compare(&with_key::<Owner>(), &recorded), Verdict::New);
    assert_ne!(compare(&with_key::<Optional>(), &recorded), Verdict::New);
}
