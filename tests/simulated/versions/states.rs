//! The rows of `docs/guide/new-version.md` that change the fields of a state.
//!
//! A search demands a way back. So a right release with a higher format has a downgrade, and its
//! scenario only stores values that fit the old format. The release after it stores the others.

use noex::prelude::*;
use noex::testing::quiet;

use crate::first::{self, deposits, large_deposits};
use crate::release::Release;

#[test]
fn contract_c91_a_field_is_renamed_in_rust() {
    Release::new(first::host, renamed::host, deposits).assert_fails("rename a field");
    Release::new(first::host, renamed_in_rust::host, deposits).assert_passes();
}

mod renamed {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        credit: u32,
    }

    wallet!(credit);
}

mod renamed_in_rust {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        #[serde(rename = "euros")]
        credit: u32,
    }

    wallet!(credit);
}

#[test]
fn contract_c91_the_stored_name_of_a_field_changes() {
    Release::new(first::host, only_an_alias::host, deposits).assert_fails("rename a field");
    Release::new(first::host, renamed_by_migration::host, deposits).assert_passes();
}

mod only_an_alias {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        #[serde(alias = "euros")]
        credit: u32,
    }

    wallet!(credit);
}

mod renamed_by_migration {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        credit: u32,
    }

    wallet! {
        credit, format = 1;

        #[migrate(from = 0)]
        fn upgrade(old: first::Wallet) -> Self {
            Self { credit: old.euros }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> first::Wallet {
            first::Wallet { euros: self.credit }
        }
    }
}

#[test]
fn contract_c91_a_field_is_added() {
    Release::new(first::host, required_points::host, deposits).assert_fails("add a field:");
    Release::new(first::host, optional_points::host, deposits).assert_passes();
}

#[test]
fn contract_c91_a_field_is_removed() {
    Release::new(required_points::host, first::host, deposits).assert_fails("remove a field");
    Release::new(optional_points::host, first::host, deposits).assert_passes();
}

#[test]
#[ignore = "takes long: the state must move there and back, with each of the seeds"]
fn contract_c91_a_field_that_must_not_get_lost_is_added() {
    Release::new(first::host, optional_points::host, optional_points::grant).assert_passes();
    Release::new(first::host, hidden_points::host, optional_points::grant)
        .assert_fails("must not get lost");
    Release::new(first::host, points_in_format_1::host, deposits).assert_passes();
    Release::after(points_in_format_1::host, optional_points::grant).assert_passes();
}

mod required_points {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        points: u32,
    }

    wallet!(euros);
}

mod optional_points {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        #[serde(default)]
        points: u32,
    }

    wallet! {
        balance = |wallet| wallet.euros;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.euros += euros;
        }

        #[call]
        fn grant(&mut self, points: u32) {
            self.points += points;
        }

        #[call]
        fn points(&self) -> u32 {
            self.points
        }
    }

    /// The first version refuses the calls about points.
    pub(super) async fn grant((): ()) {
        let wallet = Wallet::of(1);
        let granted = wallet.grant(5).once().await;
        for _ in 0..2 {
            wallet.deposit(20).once().await.unwrap();
            quiet().await;
        }
        if granted.is_ok()
            && let Ok(points) = wallet.points().await
        {
            assert_eq!(points, 5);
        }
    }
}

/// With `flatten`, the state has no known shape, so the first version does not keep its fields.
mod hidden_points {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Points {
        #[serde(default)]
        points: u32,
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        #[serde(flatten)]
        rest: Points,
    }

    wallet! {
        balance = |wallet| wallet.euros;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.euros += euros;
        }

        #[call]
        fn grant(&mut self, points: u32) {
            self.rest.points += points;
        }

        #[call]
        fn points(&self) -> u32 {
            self.rest.points
        }
    }
}

mod points_in_format_1 {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        #[serde(default)]
        points: u32,
    }

    wallet! {
        euros, format = 1;

        #[call]
        fn grant(&mut self, points: u32) {
            self.points += points;
        }

        #[call]
        fn points(&self) -> u32 {
            self.points
        }

        #[migrate(from = 0)]
        fn upgrade(old: first::Wallet) -> Self {
            Self { euros: old.euros, points: 0 }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> first::Wallet {
            first::Wallet { euros: self.euros }
        }
    }
}

#[test]
fn contract_c91_a_variant_is_added() {
    Release::new(free::host, gold::host, large_deposits).assert_fails("add a variant");
    Release::new(free::host, gold_in_format_1::host, deposits).assert_passes();
    Release::after(gold_in_format_1::host, large_deposits).assert_passes();
}

#[test]
fn contract_c91_a_variant_is_removed() {
    Release::new(gold::host, free::host, large_deposits).assert_fails("remove a variant");
    Release::new(gold::host, free_by_migration::host, large_deposits).assert_passes();
}

mod free {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Wallet {
        pub(super) euros: u32,
        pub(super) plan: Plan,
    }

    #[derive(Default, Serialize, Deserialize)]
    pub(super) enum Plan {
        #[default]
        Free,
    }

    wallet!(euros);
}

mod gold {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Wallet {
        pub(super) euros: u32,
        pub(super) plan: Plan,
    }

    #[derive(Default, Serialize, Deserialize)]
    pub(super) enum Plan {
        #[default]
        Free,
        Gold,
    }

    wallet! {
        balance = |wallet| wallet.euros;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.euros += euros;
            if self.euros > 100 {
                self.plan = Plan::Gold;
            }
        }
    }
}

mod gold_in_format_1 {
    use super::*;

    use gold::Plan;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        plan: Plan,
    }

    wallet! {
        balance = |wallet| wallet.euros, format = 1;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.euros += euros;
            if self.euros > 100 {
                self.plan = Plan::Gold;
            }
        }

        #[migrate(from = 0)]
        fn upgrade(old: free::Wallet) -> Self {
            Self { euros: old.euros, plan: Plan::Free }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> free::Wallet {
            free::Wallet { euros: self.euros, plan: free::Plan::Free }
        }
    }
}

mod free_by_migration {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
        plan: free::Plan,
    }

    wallet! {
        euros, format = 1;

        #[migrate(from = 0)]
        fn upgrade(old: gold::Wallet) -> Self {
            Self { euros: old.euros, plan: free::Plan::Free }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> gold::Wallet {
            gold::Wallet { euros: self.euros, plan: gold::Plan::Free }
        }
    }
}

#[test]
fn contract_c91_a_number_is_widened() {
    Release::new(one_byte::host, first::host, one_byte::large_deposit)
        .assert_fails("widen a number");
    Release::new(one_byte::host, wide_in_format_1::host, deposits).assert_passes();
    Release::after(wide_in_format_1::host, one_byte::large_deposit).assert_passes();
}

mod one_byte {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Wallet {
        pub(super) euros: u8,
    }

    wallet! {
        balance = |wallet| wallet.euros.into();

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.euros = self.euros.saturating_add(euros.try_into().unwrap_or(u8::MAX));
        }
    }

    pub(super) async fn large_deposit((): ()) {
        Wallet::of(1).deposit(300).once().await.unwrap();
        Wallet::of(1).deposit(1).once().await.unwrap();
        quiet().await;
        assert!(Wallet::of(1).balance().await.unwrap() >= 255);
    }
}

mod wide_in_format_1 {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        euros: u32,
    }

    wallet! {
        euros, format = 1;

        #[migrate(from = 0)]
        fn upgrade(old: one_byte::Wallet) -> Self {
            Self { euros: old.euros.into() }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> one_byte::Wallet {
            one_byte::Wallet { euros: self.euros as u8 }
        }
    }
}

#[test]
fn contract_c91_the_meaning_of_a_field_changes() {
    Release::new(first::host, cents::host, deposits).assert_fails("the meaning of a field");
    Release::new(first::host, cents_by_migration::host, deposits).assert_passes();
}

#[test]
fn contract_c91_a_release_has_no_way_back() {
    Release::new(first::host, cents_without_downgrade::host, deposits).assert_fails("a downgrade");
    Release::new(
        first::host,
        points_in_format_1::host,
        optional_points::grant,
    )
    .assert_fails("a downgrade");
}

mod cents {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        #[serde(rename = "euros")]
        cents: u32,
    }

    wallet! {
        balance = |wallet| wallet.cents / 100;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.cents += euros * 100;
        }
    }
}

mod cents_without_downgrade {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        cents: u32,
    }

    wallet! {
        balance = |wallet| wallet.cents / 100, format = 1;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.cents += euros * 100;
        }

        #[migrate(from = 0)]
        fn upgrade(old: first::Wallet) -> Self {
            Self { cents: old.euros * 100 }
        }
    }
}

mod cents_by_migration {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Wallet {
        cents: u32,
    }

    wallet! {
        balance = |wallet| wallet.cents / 100, format = 1;

        #[call]
        fn deposit(&mut self, euros: u32) {
            self.cents += euros * 100;
        }

        #[migrate(from = 0)]
        fn upgrade(old: first::Wallet) -> Self {
            Self { cents: old.euros * 100 }
        }

        #[migrate(to = 0)]
        fn downgrade(&self) -> first::Wallet {
            first::Wallet { euros: self.cents / 100 }
        }
    }
}
