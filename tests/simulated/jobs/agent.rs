//! An entity with long steps under all options, and a record of where they have run.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use noex::gen_server::Dest;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use noex::testing::{TestCluster, cluster_with_seed, delivered};
use noex::{Bytes, Share};
use noex_placement::entity::PlacedSlots;
use noex_placement::holdings;
use noex_testkit::extra_connections;
use tokio::time::{Instant, sleep};

use crate::lab::{run_name, secs, until_empty};

pub(crate) const TIMEOUT: Duration = secs(40);
pub(crate) const KEY_LIMIT: usize = 3;
pub(crate) const LIMIT_PER_NODE: usize = 2;
pub(crate) const PACED_LIMIT: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Function {
    /// It has a limit for each tenant, and is abortable.
    Answer,
    Solo,
    Plain,
    Local,
    /// It has a rate of 5/s.
    Paced,
    /// It has a rate of 1/s for each tenant.
    Metered,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Part {
    Step(Duration),
    /// This many short steps.
    Many(usize),
    /// A step that takes this time, and has a value of this size.
    Large(Duration, usize),
    /// A step with this many steps of a second in it.
    Nested(usize),
    /// In the first attempt, the step fails, panics or hangs after its time.
    Fail(Duration),
    Panic(Duration),
    Hang,
}

/// One attempt.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(crate) function: Function,
    pub(crate) tenant: u32,
    pub(crate) job: JobId,
    pub(crate) attempt: u32,
    pub(crate) node: String,
    /// The process of the function's queue, if the function has a rate.
    pub(crate) queue: Option<Pid>,
    pub(crate) began: Instant,
    pub(crate) ended: Option<Instant>,
    store: Store,
}

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) runs: Vec<Run>,
    /// How often the work of each step has begun.
    pub(crate) calls: BTreeMap<(JobId, String), usize>,
    /// The steps that have returned their values.
    returned: BTreeSet<(JobId, String)>,
    /// The steps that have failed, panicked or hung on purpose.
    pub(crate) failed: BTreeSet<(JobId, String)>,
    /// The broken promises.
    faults: Vec<String>,
    /// The runs of nodes that were killed or frozen. Their attempts count for no limit.
    pub(crate) excused: Vec<String>,
}

thread_local! {
    static RECORD: RefCell<Record> = RefCell::default();
}

pub(crate) fn record<T>(work: impl FnOnce(&mut Record) -> T) -> T {
    RECORD.with_borrow_mut(work)
}

pub(crate) type Outcome = Result<usize, JobError>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Agent(Vec<(JobId, Outcome)>);

#[noex::server(entity, durable, protocol = "agent")]
impl Agent {
    const fn init(_key: u64) -> Self {
        Self(Vec::new())
    }

    #[call]
    fn ask(
        &self,
        function: Function,
        tenant: u32,
        parts: Vec<Part>,
        cx: &mut Context<Self>,
    ) -> JobId {
        match function {
            Function::Answer => cx.job().answer(tenant, parts),
            Function::Solo => cx.job().solo(parts),
            Function::Plain => cx.job().plain(parts),
            Function::Local => cx.job().local(parts),
            Function::Paced => cx.job().paced(parts),
            Function::Metered => cx.job().metered(tenant, parts),
        }
    }

    #[call]
    fn cancel(&self, id: JobId, cx: &mut Context<Self>) {
        cx.cancel_job(id);
    }

    #[call]
    fn results(&self) -> Vec<(JobId, Outcome)> {
        self.0.clone()
    }

    #[job(then = finished, timeout = TIMEOUT, per(tenant, limit = KEY_LIMIT), abortable)]
    async fn answer(tenant: u32, parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Answer, tenant, parts, &job).await
    }

    #[job(then = finished, timeout = TIMEOUT, limit = 1)]
    async fn solo(parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Solo, 0, parts, &job).await
    }

    #[job(then = finished, timeout = TIMEOUT, attempts = 2, keep = secs(600))]
    async fn plain(parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Plain, 0, parts, &job).await
    }

    #[job(then = finished, timeout = TIMEOUT, limit_per_node = LIMIT_PER_NODE)]
    async fn local(parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Local, 0, parts, &job).await
    }

    #[job(then = finished, timeout = TIMEOUT, limit = PACED_LIMIT, rate = "5/s", give_up_after = secs(3_600))]
    async fn paced(parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Paced, 0, parts, &job).await
    }

    #[job(then = finished, timeout = TIMEOUT, per(tenant, limit = KEY_LIMIT, rate = "1/s"))]
    async fn metered(tenant: u32, parts: Vec<Part>, job: Job<Self>) -> Result<usize, Failure> {
        follow(Function::Metered, tenant, parts, &job).await
    }

    #[cast]
    fn finished(&mut self, id: JobId, result: Outcome) {
        self.0.push((id, result));
    }
}

/// Records when the attempt with this index ends.
struct Place(usize);

impl Place {
    fn take(run: Run) -> Self {
        record(|record| {
            // An attempt stands still while the lease of its node is overdue.
            let counts = |run: &Run| {
                !record.excused.contains(&run.node) && run.store.leases().overdue_lease().is_none()
            };
            let is_rival = |other: &&Run| {
                other.ended.is_none()
                    && (other.function, other.tenant) == (run.function, run.tenant)
                    && (run.function != Function::Local || other.node == run.node)
                    && counts(other)
            };
            let limit = match run.function {
                Function::Answer | Function::Metered => KEY_LIMIT,
                Function::Solo => 1,
                Function::Plain => usize::MAX,
                Function::Local => LIMIT_PER_NODE,
                Function::Paced => PACED_LIMIT,
            };
            if counts(&run) && record.runs.iter().filter(is_rival).count() >= limit {
                record.faults.push(format!("{run:?} is over its limit"));
            }
            record.runs.push(run);
            Self(record.runs.len() - 1)
        })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        // The runtime of a test may end after its thread's variables.
        let _has_ended = RECORD.try_with(|record| {
            if let Some(run) = record.borrow_mut().runs.get_mut(self.0) {
                run.ended = Some(Instant::now());
            }
        });
    }
}

fn queue_with_rate(function: Function) -> Option<Pid> {
    let name = match function {
        Function::Paced => "noex.job:agent/paced/0",
        Function::Metered => "noex.job:agent/metered/0",
        _ => return None,
    };
    Node::current().unwrap().registry().whereis(name)
}

/// Returns the size of the values of all steps.
async fn follow(
    function: Function,
    tenant: u32,
    parts: Vec<Part>,
    job: &Job<Agent>,
) -> Result<usize, Failure> {
    let _place = Place::take(Run {
        function,
        tenant,
        job: job.id(),
        attempt: job.attempt(),
        node: run_name(&Node::current().unwrap()),
        queue: queue_with_rate(function),
        began: Instant::now(),
        ended: None,
        store: Store::current().unwrap(),
    });

    let mut size = 0;
    for (index, part) in parts.into_iter().enumerate() {
        if let Part::Many(count) = part {
            for number in 0..count {
                size += step(job, format!("{index}.{number}"), async { Ok(1) }).await?;
            }
        } else {
            let work = Box::pin(work(job, index, part));
            size += step(job, index.to_string(), work).await?;
        }
    }
    Ok(size)
}

/// Returns the size of the value of the step.
async fn work(job: &Job<Agent>, index: usize, part: Part) -> Result<usize, Failure> {
    let is_first = job.attempt() == 1;
    let note_failure = || record(|record| record.failed.insert((job.id(), index.to_string())));
    match part {
        Part::Step(time) => sleep(time).await,
        Part::Large(time, size) => {
            sleep(time).await;
            return Ok(size);
        }
        Part::Nested(count) => {
            for number in 0..count {
                let second = async {
                    sleep(secs(1)).await;
                    Ok(1)
                };
                step(job, format!("{index}.{number}"), second).await?;
            }
        }
        Part::Fail(time) if is_first => {
            sleep(time).await;
            note_failure();
            return Err("the model is down".into());
        }
        Part::Panic(time) if is_first => {
            sleep(time).await;
            note_failure();
            resume_unwind(Box::new("on purpose"));
        }
        Part::Hang if is_first => {
            note_failure();
            pending::<()>().await;
        }
        Part::Many(_) | Part::Fail(_) | Part::Panic(_) | Part::Hang => {}
    }
    Ok(1)
}

async fn step(
    job: &Job<Agent>,
    name: String,
    work: impl Future<Output = Result<usize, Failure>>,
) -> Result<usize, Failure> {
    let key = (job.id(), name.clone());
    let recorded = async {
        record(|record| {
            *record.calls.entry(key.clone()).or_default() += 1;
            if record.returned.contains(&key) {
                record.faults.push(format!("{key:?} has run again"));
            }
        });
        Ok::<_, Failure>(Bytes::from(vec![0; work.await?]))
    };
    let value = job.step(&name, |_id| recorded).await?;
    record(|record| record.returned.insert(key));
    Ok(value.len())
}

/// Starts the node "a", which only calls, and the host "b", which gets all queues.
pub(crate) async fn agency(seed: u64) -> TestCluster {
    drop(record(std::mem::take));
    let net = cluster_with_seed(1, seed).await;
    net.set_extra_store_connections(extra_connections(seed));
    net.open_store("a").await.unwrap();
    deploy(&net, "b").await;
    net.settle().await;
    net
}

pub(crate) async fn deploy(net: &TestCluster, name: &str) {
    let node = net.start(name).await;
    while net.open_store(name).await.is_err() {}
    let slot = Agent::of(0).as_entity().unwrap().slot;
    node.local().extend(Arc::new(PlacedSlots([slot].into())));
    net.run_on(name, Agent::host(())).await.unwrap();
}

pub(crate) async fn ask(
    net: &TestCluster,
    function: Function,
    tenant: u32,
    parts: Vec<Part>,
) -> JobId {
    let agent = Agent::of(0);
    let ask = agent.ask(function, tenant, parts).once().timeout(secs(120));
    net.run_on("a", ask).await.unwrap()
}

pub(crate) async fn cancel(net: &TestCluster, id: JobId) {
    let agent = Agent::of(0);
    let cancel = agent.cancel(id).once().timeout(secs(120));
    net.run_on("a", cancel).await.unwrap();
}

pub(crate) fn drain(net: &TestCluster, name: &str) {
    net.node(name).set_share(Share::percent(0.0));
}

/// Returns the numbers of the queues and of the residents of a node. `--wait` waits for both.
pub(crate) async fn remainder(net: &TestCluster, name: &str) -> (usize, usize) {
    let mut all = holdings(net.node(name).local()).await;
    all.retain(|holding| holding.name.starts_with("noex.job:"));
    let queues = all.iter().map(|holding| holding.held).sum();
    (queues, all.iter().map(|holding| holding.residents).sum())
}

pub(crate) fn all_of(function: &str) -> MessageFilter {
    MessageFilter::new(&format!("noex.job:agent.{function}"))
}

pub(crate) fn runs_of(job: JobId) -> Vec<Run> {
    let mut runs = record(|record| record.runs.clone());
    runs.retain(|run| run.job == job);
    runs
}

/// Returns the first letter of the node of each attempt.
pub(crate) fn nodes_of(job: JobId) -> String {
    runs_of(job).iter().map(|run| &run.node[..1]).collect()
}

/// Returns how often the work of the steps of a job has begun.
pub(crate) fn calls_of(job: JobId) -> usize {
    record(|record| {
        let own = record.calls.iter().filter(|((id, _), _)| *id == job);
        own.map(|(_, count)| count).sum()
    })
}

/// Waits until no job and no other row is left, checks the promises, and returns the results.
pub(crate) async fn finish(net: &TestCluster) -> BTreeMap<JobId, Outcome> {
    net.run_on("a", delivered()).await;
    for function in ["answer", "solo", "plain", "local", "paced", "metered"] {
        until_empty(net, &format!("noex.job:agent.{function}")).await;
    }
    assert_eq!(record(|record| record.faults.clone()), [""; 0]);

    let agent = Agent::of(0);
    let results = agent.results().once().timeout(secs(120));
    let mut by_job = BTreeMap::new();
    for (id, result) in net.run_on("a", results).await.unwrap() {
        assert!(by_job.insert(id, result).is_none(), "{id} has ended twice");
    }
    by_job
}
