//! Which jobs have the same step ids when the store goes back in time, and which never do.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashSet};
use std::panic::resume_unwind;
use std::time::UNIX_EPOCH;

use noex::job::{Every, Failure, Job, JobError, JobId, StepId};
use noex::prelude::*;
use noex::store::MessageFilter;
use noex::testing::{TestCluster, cluster, delivered};
use tokio::time::{Instant, sleep};

use crate::lab::{millis, secs, store_of};

// All nodes of a test run on one thread.
thread_local! {
    /// The amounts that the next bill charges. If there are none, its handler panics.
    static AMOUNTS: RefCell<Vec<u64>> = RefCell::new(vec![5]);
    static CHARGES: RefCell<Vec<(u64, StepId)>> = RefCell::default();
}

/// What leads to a bill.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Cause {
    Timer,
    Series,
    Message,
    /// A timer, messages, jobs, their results, and timers for a fixed time.
    Chain,
    PastTimer,
    PastSeries,
    PastAlarm,
}

#[derive(Serialize, Deserialize)]
struct Plan;

#[noex::server(entity, durable, protocol = "plan")]
impl Plan {
    fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn prepare(&self, cause: Cause, cx: &mut Context<Self>) {
        let every = Every::period(secs(60)).unwrap();
        match cause {
            Cause::Timer => cx.schedule("bill", secs(60)).bill(),
            Cause::Series => cx.repeat("bill", every).bill(),
            Cause::Message => cx.deliver(Self::of(1)).bill(),
            Cause::Chain => cx.schedule("bill", secs(60)).fan_out(),
            Cause::PastTimer => cx.schedule("bill", UNIX_EPOCH).bill(),
            Cause::PastSeries => {
                cx.schedule("bill", UNIX_EPOCH).bill();
                cx.repeat("bill", every).bill();
            }
            Cause::PastAlarm => cx.alarm_at(UNIX_EPOCH + secs(1)),
        }
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[info]
    fn ring(&self, _alarm: Alarm, cx: &mut Context<Self>) {
        self.bill(cx);
    }

    #[cast]
    fn fan_out(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(1)).check();
        cx.deliver(Self::of(1)).if_exists().check();
        cx.deliver(Self::of(2)).if_exists().check();
    }

    #[cast]
    fn check(&self, cx: &mut Context<Self>) {
        cx.job().look_up((0..20).collect());
    }

    #[job(then = checked, timeout = secs(30))]
    async fn look_up(items: HashSet<u8>, job: Job<Self>) -> Result<usize, Failure> {
        let count = async |_id| Ok::<_, Failure>(items.len());
        job.step("count", count).await
    }

    #[cast]
    fn checked(&self, id: JobId, _result: Result<usize, JobError>, cx: &mut Context<Self>) {
        cx.schedule(id.to_string(), UNIX_EPOCH).bill();
    }

    #[cast]
    fn bill(&self, cx: &mut Context<Self>) {
        let amounts = AMOUNTS.with_borrow(Clone::clone);
        if amounts.is_empty() {
            resume_unwind(Box::new("on purpose"));
        }
        for cents in amounts {
            cx.job().charge(cents);
        }
    }

    #[job(timeout = secs(30), limit = 1)]
    async fn charge(cents: u64, job: Job<Self>) -> Result<(), Failure> {
        let charge = async |id| {
            CHARGES.with_borrow_mut(|charges| charges.push((cents, id)));
            Ok::<_, Failure>(())
        };
        job.step("charge", charge).await
    }
}

async fn office() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    add_host(&net).await;
    net
}

async fn add_host(net: &TestCluster) {
    net.start("b").await;
    net.open_store("b").await.unwrap();
    net.run_on("b", Plan::host(())).await.unwrap();
    net.settle().await;
}

async fn prepare(net: &TestCluster, key: u64, cause: Cause) {
    net.run_on("a", Plan::of(key).prepare(cause)).await.unwrap();
}

/// Waits for all jobs, and takes their charges.
async fn charges(net: &TestCluster) -> BTreeSet<(u64, StepId)> {
    net.run_on("a", delivered()).await;
    CHARGES.take().into_iter().collect()
}

/// Returns the charges of a bill with the amounts `before` a restore, and with those `after` it.
async fn restored(cause: Cause, before: &[u64], after: &[u64]) -> [BTreeSet<(u64, StepId)>; 2] {
    let net = office().await;
    let store = store_of(&net);
    let all = MessageFilter::new("plan");

    // The backup has the row, which is due and parked. A message has failed, too.
    AMOUNTS.set(Vec::new());
    prepare(&net, 0, cause).await;
    assert_eq!(store.park_messages(&all).await, Ok(1));
    sleep(secs(60)).await;
    let backup = Instant::now();
    sleep(millis(10)).await;

    AMOUNTS.set(before.into());
    assert_eq!(store.retry_messages(&all).await, Ok(1));
    let first = charges(&net).await;

    net.kill("b");
    net.fail_over_store(backup.elapsed());
    add_host(&net).await;
    AMOUNTS.set(after.into());
    assert_eq!(store.retry_messages(&all).await, Ok(1));
    [first, charges(&net).await]
}

#[tokio::test(start_paused = true)]
async fn jobs_from_the_same_stored_row_have_the_same_step_ids_after_a_restore() {
    for (cause, count) in [
        (Cause::Timer, 3),
        (Cause::Series, 3),
        (Cause::Message, 3),
        (Cause::Chain, 6),
    ] {
        let [first, second] = restored(cause, &[5, 5, 7], &[7, 5, 5]).await;
        assert_eq!(first.len(), count, "{cause:?}");
        assert_eq!(first, second, "{cause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_job_with_other_arguments_has_other_step_ids_after_a_restore() {
    let [first, second] = restored(Cause::Timer, &[5, 7], &[6, 7]).await;
    assert_ne!(first.first().unwrap().1, second.first().unwrap().1);
    assert_eq!(first.last(), second.last());
}

#[tokio::test(start_paused = true)]
async fn equal_timers_messages_and_alarms_never_share_step_ids() {
    let net = office().await;
    for cause in [
        Cause::PastTimer,
        Cause::PastSeries,
        Cause::PastAlarm,
        Cause::Message,
    ] {
        for _life in 0..2 {
            for _bill in 0..2 {
                prepare(&net, 0, cause).await;
                sleep(secs(2)).await;
            }
            net.run_on("a", Plan::of(0).delete()).await.unwrap();
        }
        assert_eq!(charges(&net).await.len(), 4, "{cause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_run_of_each_owner_has_its_own_step_ids() {
    let net = office().await;
    tokio::join!(
        prepare(&net, 0, Cause::Series),
        prepare(&net, 1, Cause::Series)
    );
    sleep(secs(190)).await;
    assert_eq!(charges(&net).await.len(), 6);
}

#[tokio::test(start_paused = true)]
async fn jobs_from_a_message_wait_for_their_limit_in_the_order_of_their_starts() {
    let net = office().await;
    let amounts = Vec::from_iter(0..300);
    AMOUNTS.set(amounts.clone());
    prepare(&net, 0, Cause::Message).await;
    net.run_on("a", delivered()).await;
    let charged = CHARGES.take().into_iter().map(|(cents, _)| cents);
    assert_eq!(Vec::from_iter(charged), amounts);
}
