//! A story has the values that a reader needs, and only the hints that apply.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::registry::Missed;
use noex::testing::{Fault, explore, quiet};
use noex_testkit::quick_or_thorough;
use tokio::time::sleep;

use crate::explore::world::{assert_has, failure_of};

#[derive(Default, Serialize, Deserialize)]
struct Turnstile {
    stored: u32,
    #[serde(skip)]
    skipped: u32,
}

#[noex::server(entity, durable, protocol = "turnstile")]
impl Turnstile {
    fn init(_gate: u64) -> Self {
        Self::default()
    }

    #[call]
    fn pass(&mut self) -> Result<u32, String> {
        self.stored += 1;
        self.skipped += 1;
        Group("counts").publish(&self.stored);
        Ok(self.stored)
    }

    #[call]
    fn pass_later(&self, cx: &mut Context<Self>) {
        cx.cast_after(Duration::from_secs(2), TurnstileCast::Turn);
    }

    #[cast]
    fn turn(&mut self) {
        self.stored += 1;
    }

    #[call]
    fn break_down(&self, cx: &mut Context<Self>) {
        cx.job().repair(3, None, "arm".into());
        cx.job().inspect_gate();
    }

    #[job(timeout = Duration::from_secs(30))]
    async fn repair(
        hours: u32,
        note: Option<String>,
        part: String,
        job: Job<Self>,
    ) -> Result<(), Failure> {
        let order = async |_id| Ok::<_, Failure>(format!("{part}, {hours}, {note:?}"));
        job.step("order", order).await?;
        Ok(())
    }

    #[job(timeout = Duration::from_secs(30))]
    async fn inspect_gate(job: Job<Self>) -> Result<(), Failure> {
        job.step("look", async |_id| Ok::<_, Failure>(())).await
    }

    #[call]
    fn stored(&self) -> u32 {
        self.stored
    }

    #[call]
    fn skipped(&self) -> u32 {
        self.skipped
    }
}

struct Roster;

#[noex::server]
impl Roster {
    async fn init(cx: &mut Context<Self>) -> Self {
        cx.attach(Group("counts").listen::<u32>().await.unwrap());
        cx.attach(Group("hall").watch::<String>().unwrap());
        Self
    }

    #[info]
    fn counted(&self, _count: Result<u32, Missed>) {}

    #[info]
    fn changed(&self, _changes: Vec<(Pid, Option<String>)>) {}
}

/// Returns the report of a search, with single spaces between its words.
fn report_of(seed: u64, scenario: impl AsyncFn(()) + Sync) -> String {
    let host = async |()| {
        Turnstile::host(()).await.unwrap();
        Roster::start(()).await.unwrap();
    };
    let report = failure_of(
        explore(|| (), host, scenario)
            .faults([Fault::Crash])
            .seed(seed),
    )
    .unwrap();
    println!("{report}");
    Vec::from_iter(report.split_whitespace()).join(" ")
}

#[test]
fn a_story_shows_values_presence_replies_and_ids() {
    let report = report_of(1, async |()| {
        let mut counts = Group("counts").listen::<u32>().await.unwrap();
        let ann = Group("hall").enter(&"ann".to_owned()).await.unwrap();
        for _ in 0..2 {
            Turnstile::of(1)
                .pass()
                .id("ticket 7")
                .await
                .unwrap()
                .unwrap();
        }
        assert_eq!(counts.recv().await, Some(Ok(1)));
        ann.set(&"ann, seated".into()).unwrap();
        sleep(Duration::from_secs(1)).await;
        drop(ann);
        sleep(Duration::from_secs(1)).await;
        panic!("tell the story");
    });
    let parts = [
        r#"client enters "hall": "ann""#,
        r#"Roster sees in "hall": "ann""#,
        r#"pass, id "ticket 7"; publishes to "counts": 1; replies Ok(1)"#,
        r#"Roster gets from "counts": 1"#,
        r#"client gets from "counts": 1"#,
        r#"turnstile 1 runs no handler for a call: it already knows id "ticket 7""#,
        r#"client sets its value in "hall": "ann, seated""#,
        r#"client leaves "hall""#,
        r#"Roster sees a member leave "hall": "ann, seated""#,
    ];
    assert_has(&report, &parts);
    assert!(!report.contains("Roster info"), "{report}");
}

#[test]
fn a_story_shows_the_arguments_of_a_job() {
    let report = report_of(1, async |()| {
        Turnstile::of(1).break_down().once().await.unwrap();
        panic!("tell the story");
    });
    let line =
        r#"break_down; starts repair(hours: 3, note: None, part: "arm"); starts inspect_gate "#;
    assert_has(&report, &[line]);
}

#[test]
fn a_story_tells_request_ids_apart() {
    let report = report_of(1, async |()| {
        let gate = Turnstile::of(1);
        let random = "67e55044-10b1-426f-9247-bb680e5fe0c8";
        let long = "the ticket of the visitor with the name";
        gate.stored().id("checkout-order-17").await.unwrap();
        gate.stored().id(random).await.unwrap();
        gate.stored().id(&(random, "refund")).await.unwrap();
        gate.stored().id(&format!("{long} Ann")).await.unwrap();
        gate.stored().id(&format!("{long} Bob")).await.unwrap();
        for _ in 0..2 {
            gate.skipped().once().await.unwrap();
        }
        panic!("tell the story");
    });
    let parts = [
        r#"stored, id "checkout-order-17";"#,
        "stored, id #2;",
        r#"stored, id #3 ("…", "refund");"#,
        r#"stored, id #4 "the ticket of"#,
        r#"stored, id #5 "the ticket of"#,
        "skipped, once #1;",
        "skipped, once #2;",
    ];
    assert_has(&report, &parts);
}

#[test]
fn a_skipped_field_and_a_lost_timer_get_their_own_hints() {
    let report = report_of(1, async |()| {
        Turnstile::of(1).pass().once().await.unwrap().unwrap();
        quiet().await;
        assert_eq!(Turnstile::of(1).skipped().await, Ok(1));
    });
    assert_has(
        &report,
        &["replies 0 to `skipped` instead of 1", "`#[serde(skip)]`"],
    );

    let report = report_of(1, async |()| {
        Turnstile::of(1).pass_later().once().await.unwrap();
        sleep(Duration::from_secs(3)).await;
        quiet().await;
        assert_eq!(Turnstile::of(1).stored().await, Ok(1));
    });
    assert_has(&report, &["has not set its plain timer again"]);
    assert!(!report.contains("serde(skip)"), "{report}");
}

#[test]
fn a_repeated_call_and_a_lost_cast_get_no_hint_about_the_restart() {
    for seed in quick_or_thorough(1..2, 0..3) {
        let repeated = report_of(seed, async |()| {
            while Turnstile::of(1).pass().await.is_err() {}
            quiet().await;
            assert_eq!(Turnstile::of(1).stored().await, Ok(1));
        });
        let lost = report_of(seed, async |()| {
            Turnstile::of(1).stored().once().await.unwrap();
            Turnstile::of(1).turn().unwrap();
            quiet().await;
            assert_eq!(Turnstile::of(1).stored().await, Ok(1));
        });
        for report in [repeated, lost] {
            assert_has(&report, &["starts with its stored state"]);
            assert!(!report.contains("has restarted"), "{report}");
            assert!(!report.contains("replies Ok(())"), "{report}");
        }
    }
}
