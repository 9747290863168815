//! `Explore::previous`: what fails a run of two versions, and what the search says about it.

use std::process::Command;

use noex::prelude::*;
use noex::testing::{Explore, Fault, explore, on_host, quiet};

use self::new::{Basket, BasketClient as _, Card, CardClient as _, Stamp, StampClient as _};
use crate::explore::world::{World, assert_has, failure_of};

mod old {
    use std::time::Duration;

    use noex::job::{Failure, Job};
    use noex::prelude::*;

    use crate::explore::world::World;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Card {
        points: u32,
    }

    #[noex::server(entity, durable, protocol = "card")]
    impl Card {
        fn init(_number: u64, _world: World) -> Self {
            Self::default()
        }

        #[call]
        pub(super) fn earn(&mut self) -> u32 {
            self.points += 1;
            self.points
        }

        #[call]
        pub(super) fn renew(&self, cx: &mut Context<Self>) {
            cx.job().bill();
        }

        #[job(timeout = Duration::from_secs(30))]
        async fn bill(job: Job<Self>) -> Result<(), Failure> {
            let world = job.shared();
            job.step("charge", |id| world.post("charge", id)).await?;
            job.step("mail", |id| world.post("mail", id)).await
        }
    }

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Basket {
        items: u32,
    }

    #[noex::server(entity, movable, protocol = "basket")]
    impl Basket {
        fn init(_number: u64) -> Self {
            Self::default()
        }

        #[call]
        pub(super) fn fill(&mut self) {
            self.items += 1;
        }
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Stamp {}

    #[noex::server(entity, durable, protocol = "stamp")]
    impl Stamp {
        fn init(_number: u64) -> Self {
            Self {}
        }

        #[call]
        pub(super) fn look(&self) {}
    }

    pub(super) async fn host(world: World) {
        Card::host(world).await.unwrap();
        Basket::host(()).await.unwrap();
        Stamp::host(()).await.unwrap();
    }
}

mod new {
    use std::time::Duration;

    use noex::job::{Failure, Job};
    use noex::prelude::*;

    use crate::explore::world::World;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Card {
        points: u32,
        #[serde(default)]
        bonus: u32,
    }

    #[noex::server(entity, durable, protocol = "card")]
    impl Card {
        fn init(_number: u64, _world: World) -> Self {
            Self::default()
        }

        #[call]
        pub(super) fn earn(&mut self, extra: Option<u32>) -> u32 {
            self.points += 1 + extra.unwrap_or(0);
            self.bonus += 1;
            self.points
        }

        #[call]
        pub(super) fn bonus(&self) -> u32 {
            self.bonus
        }

        #[cast]
        pub(super) fn expire(&mut self) {
            self.points = 0;
        }

        #[call]
        pub(super) fn renew(&self, cx: &mut Context<Self>) {
            cx.job().bill();
        }

        #[job(timeout = Duration::from_secs(30))]
        async fn bill(job: Job<Self>) -> Result<(), Failure> {
            let world = job.shared();
            job.step("pay", |id| world.post("charge", id)).await?;
            job.step("mail", |id| world.post("mail", id)).await
        }
    }

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Basket {
        items: u32,
        note: Option<String>,
    }

    #[noex::server(entity, movable, protocol = "basket")]
    impl Basket {
        fn init(_number: u64) -> Self {
            Self::default()
        }

        #[call]
        pub(super) fn fill(&mut self) {
            self.items += 1;
            self.note = Some("a gift".into());
        }
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Stamp {}

    #[noex::server(entity, durable, protocol = "stamp", format = 1)]
    impl Stamp {
        fn init(_number: u64) -> Self {
            Self {}
        }

        #[call]
        pub(super) fn look(&self) {}
    }

    pub(super) async fn host(world: World) {
        Card::host(world).await.unwrap();
        Basket::host(()).await.unwrap();
        Stamp::host(()).await.unwrap();
    }
}

fn search(scenario: impl AsyncFn(World) + Sync + 'static) -> Explore<'static> {
    explore(World::default, new::host, scenario).previous(old::host)
}

fn report_of(scenario: impl AsyncFn(World) + Sync + 'static) -> String {
    let report = failure_of(search(scenario)).expect("the search has passed");
    println!("{report}");
    report
}

#[test]
fn contract_c91_a_cast_that_is_not_understood_fails_the_run_with_its_rule() {
    let report = report_of(async |_| Card::of(1).expire().unwrap());
    let parts = [
        "the old version can't decode a cast",
        " old  card 1",
        "changing-messages.md: add a handler",
    ];
    assert_has(&report, &parts);
}

#[test]
fn the_error_of_a_call_and_a_dropped_argument_are_left_to_the_scenario() {
    let tolerant = search(async |_| {
        let _may_be_unknown = Card::of(1).bonus().await;
        Card::of(1).earn(Some(2)).once().await.unwrap();
    });
    assert_eq!(failure_of(tolerant.runs(6)), None);

    let report = report_of(async |_| _ = Card::of(1).bonus().once().await.unwrap());
    assert_has(&report, &["can't decode a call", "add a handler"]);

    let report = report_of(async |_| assert_eq!(Card::of(1).earn(Some(2)).once().await, Ok(3)));
    assert_has(
        &report,
        &["drops the argument `extra`", "An old node runs the handler"],
    );
}

#[test]
fn a_release_without_a_way_back_fails_even_if_no_deployment_was_chosen() {
    let search = search(async |_| {
        Stamp::of(1).look().once().await.unwrap();
        // The second call must not overtake the stop of the host.
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        Stamp::of(1).look().once().await.unwrap();
    });
    let report = failure_of(search.faults([])).unwrap();
    assert_has(
        &report,
        &["stops for a deployment", "has format 1", "#[migrate(to)]"],
    );
}

#[test]
fn a_renamed_step_is_named_as_the_cause() {
    let search = search(async |world| {
        Card::of(1).renew().once().await.unwrap();
        quiet().await;
        assert_eq!(world.count("charge"), 1);
    });
    let report = failure_of(search.faults([Fault::Deploy]).runs(30)).unwrap();
    assert_has(
        &report,
        &[
            "step \"pay\"",
            "step \"charge\"",
            "could repeat its effect",
            "A step is stored under its name",
        ],
    );
}

#[tokio::test]
async fn a_field_that_the_old_version_drops_gets_a_warning() {
    let search = search(async |_| {
        for _ in 0..2 {
            Card::of(1).earn(None).once().await.unwrap();
            Basket::of(1).fill().await.unwrap();
        }
    });
    let explored = search.faults([Fault::Deploy]).runs(12).await.to_string();
    assert_has(&explored, &["12 runs", "drops `note` of basket"]);
    assert!(!explored.contains("drops `bonus` of card"), "{explored}");
}

#[test]
fn a_dropped_argument_fails_a_search_that_denies_warnings() {
    let search = search(async |_| _ = Card::of(1).earn(Some(2)).once().await.unwrap());
    let parts = [
        "The old version drops the argument `extra` of Earn",
        r#".allow_warning("old drops Earn(extra)")"#,
    ];
    assert_has(&failure_of(search.runs(2).deny_warnings()).unwrap(), &parts);
}

#[tokio::test]
async fn a_published_value_that_a_version_skips_gets_a_warning() {
    let old_host = async |world: World| {
        old::host(world).await;
        let mut prices = Group("prices").listen::<u8>().await.unwrap();
        noex::spawn(async move { while prices.recv().await.is_some() {} });
    };
    let search = search(async |_| {
        Group("prices").publish(&300_u32);
        Basket::of(1).fill().await.unwrap();
    });
    let explored = search.previous(old_host).runs(2).await.to_string();
    assert_has(&explored, &["A value of the group \"prices\" is skipped"]);
}

#[test]
fn contract_c91_a_search_in_which_nothing_crosses_is_blind() {
    let scenario = async |_| _ = Card::of(1).earn(None).once().await.unwrap();
    let unrelated = async |_: World| _ = old::Basket::host(()).await.unwrap();
    let report = failure_of(search(scenario).previous(unrelated).runs(2)).unwrap();
    assert_has(
        &report,
        &["was blind", "Nothing has crossed between the versions"],
    );
}

#[test]
fn a_request_runs_on_a_host_that_has_its_types() {
    let search = search(async |_| {
        for _ in 0..2 {
            on_host("fill", async { Basket::of(1).fill().await })
                .await
                .unwrap()
                .unwrap();
        }
    });
    assert_eq!(failure_of(search.faults([Fault::Deploy]).runs(8)), None);
}

#[test]
#[should_panic(expected = "the previous `host` takes a `u8`")]
fn a_previous_host_with_another_mock_is_refused() {
    drop(search(async |_| {}).previous(async |_: u8| {}));
}

#[test]
fn the_printed_value_repeats_the_order_of_the_versions() {
    let report = report_of(async |_| Card::of(1).expire().unwrap());
    let (_, value) = report.split_once("NOEX_EXPLORE=").unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["a_cast_that_is_not_understood_fails_the_run", "--nocapture"]);
    let output = child.env("NOEX_EXPLORE", value).output().unwrap();
    let (_, story) = report.split_once(" fails: ").unwrap();
    assert_has(
        &String::from_utf8(output.stdout).unwrap(),
        &["this run fails", story],
    );
}
