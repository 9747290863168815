//! The warnings and the advice for a changed state: a program that follows them is right.

use noex::prelude::*;
use noex::testing::{Explore, Fault, explore, quiet};

use crate::explore::world::{assert_has, failure_of};

/// Declares a version of the purse that keeps its money in `$money`.
macro_rules! purse {
    ($version:ident, $money:ident, { $($fields:tt)* } $(, format = $format:tt)?; $($methods:tt)*) => {
        mod $version {
            use super::*;

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct Purse { $($fields)* }

            #[noex::server(entity, durable, protocol = "purse" $(, format = $format)?)]
            impl Purse {
                fn init(_owner: u64) -> Self {
                    Self::default()
                }

                #[call]
                pub(super) fn deposit(&mut self, euros: u32) -> u32 {
                    self.$money += euros;
                    self.$money
                }

                $($methods)*
            }

            pub(super) async fn host((): ()) {
                Purse::host(()).await.unwrap();
            }
        }
    };
}

/// With `flatten`, it hides the fields of a state from the comparison of shapes.
#[derive(Default, Serialize, Deserialize)]
struct Rest {
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

purse!(first, euros, { #[serde(default)] pub(super) euros: u32 };);
purse!(refused, credit, { #[serde(default)] credit: u32 };);
purse!(renamed, credit, { credit: u32, #[serde(flatten)] rest: Rest };);
purse!(renamed_with_default, credit, { #[serde(default)] credit: u32, #[serde(flatten)] rest: Rest };);
purse!(renamed_in_rust, credit, { #[serde(rename = "euros")] credit: u32 };);
purse!(with_points, euros, { euros: u32, #[serde(default)] points: u32 };);
purse!(with_hidden_points, euros, { euros: u32, #[serde(default)] points: u32, #[serde(flatten)] rest: Rest };);
purse! {
    points_in_format_1, euros, { euros: u32, #[serde(default)] points: u32 }, format = 1;

    #[call]
    pub(super) fn grant(&mut self) -> u32 {
        self.points += 1;
        self.points
    }

    #[migrate(from = 0)]
    fn upgrade(old: first::Purse) -> Self {
        Self { euros: old.euros, points: 0 }
    }

    #[migrate(to = 0)]
    fn downgrade(&self) -> first::Purse {
        first::Purse { euros: self.euros }
    }
}

/// Returns the last balance.
async fn deposit_twice() -> u32 {
    use first::PurseClient as _;
    first::Purse::of(1).deposit(20).once().await.unwrap();
    let balance = first::Purse::of(1).deposit(20).once().await.unwrap();
    quiet().await;
    balance
}

async fn without_a_check((): ()) {
    deposit_twice().await;
}

async fn keeps_money((): ()) {
    assert_eq!(deposit_twice().await, 40);
}

async fn keeps_points((): ()) {
    use points_in_format_1::{Purse, PurseClient as _};
    for points in 1..=2 {
        assert_eq!(Purse::of(1).grant().once().await, Ok(points));
    }
    quiet().await;
}

fn release(
    previous: impl AsyncFn(()) + Sync + 'static,
    next: impl AsyncFn(()) + Sync + 'static,
    scenario: impl AsyncFn(()) + Sync + 'static,
) -> Explore<'static> {
    let search = explore(|| (), next, scenario).previous(previous);
    // These runs try each single fault. Only a few of them bring a state to the other version.
    search.faults([Fault::Deploy]).runs(40).deny_warnings()
}

#[test]
fn contract_c102_a_search_fails_if_the_new_version_would_not_start() {
    let search = explore(|| (), refused::host, without_a_check).previous(first::host);
    let parts = [
        "would misread the stored states of `purse`",
        r#"#[serde(rename = "euros")]"#,
        "new-version.md: rename a field",
    ];
    assert_has(&failure_of(search.runs(2)).unwrap(), &parts);
}

#[test]
fn contract_c91_a_renamed_field_with_a_default_fails_a_search_that_denies_warnings() {
    let wrong = release(first::host, renamed_with_default::host, without_a_check);
    let parts = [
        "new version drops `euros` of purse, and the old version drops `credit`",
        "renamed?",
        r#"`#[serde(rename = "euros")]`"#,
    ];
    assert_has(&failure_of(wrong).unwrap(), &parts);

    let advised = release(first::host, renamed_in_rust::host, keeps_money);
    assert_eq!(failure_of(advised), None);
}

#[test]
fn a_missing_field_gets_the_advice_for_a_renamed_one_first() {
    let report = failure_of(release(first::host, renamed::host, without_a_check)).unwrap();
    let parts = [
        "missing field `credit`; if it was renamed, keep its old name with #[serde(rename)]",
        "a default would replace its value. The guide says:\n- new-version.md: rename a field",
    ];
    assert_has(&report, &parts);
}

#[test]
fn contract_c91_the_advice_for_a_dropped_field_leads_to_releases_that_pass() {
    let wrong = release(first::host, with_hidden_points::host, keeps_money);
    let report = failure_of(wrong).unwrap();
    let advice = "raise `format`, add both `#[migrate(from)]` and `#[migrate(to)]`, and leave the \
                  field at its default until the next release";
    assert_has(&report, &["old version drops `points` of purse", advice]);
    assert!(!report.contains("renamed?"), "{report}");

    let advised = points_in_format_1::host;
    assert_eq!(failure_of(release(first::host, advised, keeps_money)), None);
    assert_eq!(failure_of(release(advised, advised, keeps_points)), None);
}

#[test]
fn a_field_that_the_old_version_keeps_gets_no_warning() {
    let added = release(first::host, with_points::host, keeps_money);
    assert_eq!(failure_of(added), None);
}

#[test]
fn a_value_that_does_not_fit_the_downgrade_gets_the_advice_to_wait() {
    use points_in_format_1::{Purse, PurseClient as _};
    let too_early = release(first::host, points_in_format_1::host, async |()| {
        let _may_be_unknown = Purse::of(1).grant().once().await;
        Purse::of(1).deposit(20).once().await.unwrap();
        quiet().await;
    });
    let parts = ["has format 1", "Store other values one release later"];
    assert_has(&failure_of(too_early).unwrap(), &parts);
}

#[test]
fn a_warning_names_the_option_that_allows_it() {
    let removal = || release(with_points::host, first::host, keeps_money);
    let option = r#"`.allow_warning("new drops purse.points")`"#;
    let other_version = removal().allow_warning("old drops purse.points");
    assert_has(&failure_of(other_version).unwrap(), &[option]);

    let allowed = removal().allow_warning("new drops purse.points");
    assert_eq!(failure_of(allowed), None);
}
