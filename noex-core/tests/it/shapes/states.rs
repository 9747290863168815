//! Which changes of a state are refused, and which fields an older program keeps.

use std::collections::HashMap;

use noex_core::Wire;
use noex_core::codec::shape::Step::{Index, Name};
use noex_core::codec::shape::{LaterFields, Probe, Shape, Shapes, Verdict, compare};
use serde::{Deserialize, Serialize};

fn state<S: Wire>() -> Shapes {
    removing::<S>(&[])
}

fn removing<S: Wire>(paths: &[&str]) -> Shapes {
    Shapes {
        key: Shape::Unknown,
        format: 0,
        state: Probe::of::<S>().state(),
        old: Vec::new(),
        removed: paths.iter().map(|path| (*path).into()).collect(),
    }
}

fn migrating<Old: Wire, S: Wire>() -> Shapes {
    Shapes {
        format: 1,
        old: vec![(0, Probe::of::<Old>().state())],
        ..state::<S>()
    }
}

#[track_caller]
fn assert_new(program: &Shapes, recorded: &[Shapes]) {
    assert_eq!(compare(program, recorded), Verdict::New);
}

#[track_caller]
fn assert_refused(program: &Shapes, recorded: &[Shapes], cause: &str) {
    let verdict = compare(program, recorded);
    let names_cause = matches!(&verdict, Verdict::Refused(text) if text.contains(cause));
    assert!(names_cause, "{verdict:?}");
}

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Serialize, Deserialize)] $item)* };
}

types! {
    struct Bare { id: u64 }
    struct Nick<T = String> { id: u64, nick: T }
    struct Named<T = String> { id: u64, name: Option<T> }
    struct Both { id: u64, nick: String, name: String }
    struct Aliased { id: u64, #[serde(alias = "nick")] name: String }
    struct Mailed { id: u64, name: String, mail: String }
    struct Flat { #[serde(flatten)] inner: Named }
    struct Team<T> { members: HashMap<String, Vec<Role<T>>>, parts: Vec<Self> }
    enum Role<T> { Guest, Member(T) }
    #[serde(tag = "kind")]
    enum Tagged { One }
}

#[test]
fn contract_c102_a_lost_field_and_a_gained_one_that_could_hold_it_are_refused() {
    let recorded = [state::<Nick>()];
    let renamed = state::<Named>();
    assert_refused(&renamed, &recorded, "lost `nick` and gained `name`");
    assert_refused(&renamed, &recorded, "#[serde(rename = \"nick\")]");
    assert_refused(&renamed, &recorded, "`removed = [\"nick\"]`");
    assert_new(&removing::<Named>(&["nick"]), &recorded);

    let recorded = [state::<Team<Nick>>()];
    let path = "members.Member.nick";
    assert_refused(&state::<Team<Named>>(), &recorded, path);
    assert_refused(&removing::<Team<Named>>(&["nick"]), &recorded, path);
    assert_new(&removing::<Team<Named>>(&[path]), &recorded);

    assert_refused(&state::<Named<f64>>(), &[state::<Nick<u8>>()], "nick");
    assert_refused(&state::<Named<Both>>(), &[state::<Nick<Bare>>()], "nick");
}

#[test]
fn contract_c102_any_other_change_of_a_state_is_allowed() {
    let recorded = [state::<Nick>()];
    assert_new(&state::<Bare>(), &recorded);
    assert_new(&state::<Both>(), &recorded);
    assert_new(&state::<Aliased>(), &recorded);
    assert_new(&state::<Nick<u64>>(), &recorded);
    assert_new(&state::<Named<bool>>(), &recorded);
    assert_new(&state::<Named<Vec<String>>>(), &recorded);
    assert_new(&migrating::<Nick, Named>(), &recorded);
    // An alias is no field that could get lost.
    assert_new(&state::<Mailed>(), &[state::<Aliased>()]);
}

#[test]
fn an_unknown_part_is_no_change() {
    assert_new(&state::<Flat>(), &[state::<Nick>()]);
    assert_new(&state::<Nick>(), &[state::<Flat>()]);
    assert_new(&state::<Named<Tagged>>(), &[state::<Nick<Tagged>>()]);
}

#[test]
fn the_type_that_a_migration_reads_is_compared_with_its_format() {
    let program = migrating::<Named, Bare>();
    assert_refused(&program, &[state::<Nick>()], "#[migrate(from = 0)]");
}

#[test]
fn a_field_that_an_earlier_release_has_removed_refuses_nothing() {
    assert_new(&state::<Named>(), &[state::<Nick>(), state::<Bare>()]);
    assert_new(&state::<Named>(), &[state::<Nick>(), state::<Both>()]);
}

#[test]
fn contract_c102_an_abandoned_canary_hides_no_rename() {
    let mut recorded = vec![state::<Nick>(), state::<Bare>()];
    assert_eq!(compare(&state::<Nick>(), &recorded), Verdict::New);
    recorded.push(state::<Nick>());
    assert_eq!(compare(&state::<Nick>(), &recorded), Verdict::Recorded);
    assert_refused(&state::<Named>(), &recorded, "lost `nick`");

    // The canary was not abandoned after all.
    assert_new(&state::<Bare>(), &recorded);
    recorded.push(state::<Bare>());
    assert_new(&state::<Named>(), &recorded);
}

#[test]
fn later_fields_are_found_at_any_depth_of_a_recursive_type() {
    let recorded = [state::<Team<Bare>>(), state::<Team<Nick>>()];
    let later = LaterFields::of(&recorded[0], &recorded);
    let member = [Name("members"), Name("ann"), Index(0), Name("Member")];
    let part = [Name("parts"), Index(3)];
    assert!(later.contains(0, &[&member[..], &[Name("nick")]].concat()));
    assert!(later.contains(0, &[&part[..], &part, &member, &[Name("nick")]].concat()));
    assert!(!later.contains(1, &[&member[..], &[Name("nick")]].concat()));
    assert!(!later.contains(0, &[&member[..], &[Name("name")]].concat()));
    assert!(!later.contains(0, &[Name("members"), Name("nick")]));
    assert!(LaterFields::of(&recorded[1], &recorded).is_empty());
}

#[test]
fn neither_a_removed_field_nor_another_name_of_an_own_one_is_later() {
    let recorded = [
        state::<Bare>(),
        state::<Nick>(),
        removing::<Bare>(&["nick"]),
    ];
    assert!(LaterFields::of(&recorded[0], &recorded).is_empty());

    let recorded = [state::<Nick>(), state::<Aliased>(), state::<Named>()];
    assert!(LaterFields::of(&recorded[0], &recorded).is_empty());
}

#[test]
fn a_field_that_the_state_has_is_not_removed() {
    let program = removing::<Nick<Flat>>(&["id", "name", "nick.zip"]);
    assert!(!program.removes(&[Name("id")]));
    assert!(program.removes(&[Name("name")]));
    assert!(program.removes(&[Name("nick"), Name("zip")]));
    assert!(!program.removes(&[Name("nick"), Name("name")]));
}

#[test]
fn contract_c102_an_alias_for_a_stored_name_cannot_be_dropped_silently() {
    let mut recorded = vec![state::<Nick>(), state::<Aliased>()];
    assert_refused(&state::<Named>(), &recorded, "Keep the #[serde(alias)]");
    assert_refused(&state::<Mailed>(), &recorded, "`nick`");
    assert_new(&state::<Bare>(), &recorded);
    assert_new(&removing::<Named>(&["nick"]), &recorded);

    recorded.push(removing::<Named>(&["nick"]));
    assert_new(&state::<Mailed>(), &recorded);
}
