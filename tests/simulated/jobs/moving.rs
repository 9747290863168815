//! Long steps while nodes join and stop, and limits for each node.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hint::spin_loop;
use std::sync::Arc;
use std::time::Duration;

use noex::gen_server::Dest;
use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::testing::cluster;
use noex_core::EventKind;
use noex_core::event::Event;
use noex_placement::entity::PlacedSlots;
use tokio::time::{Instant, sleep};

use crate::lab::Function::{Hasty, Limited, Plain};
use crate::lab::{
    Act, LIMIT, LIMIT_PER_NODE, Script, TIMEOUT, add_host, attempts, effects, events,
    final_results, laboratory, lines, millis, run_name, secs, slow_step, step, store_of, submit,
    submit_all, until, world,
};

fn steps(count: usize, time: Duration) -> Script {
    Vec::from_iter((0..count).map(|number| slow_step(&number.to_string(), time)))
}

/// Returns the number of attempts of the hasty function on each node that has some.
fn hasty_by_node() -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for place in world(|world| world.places.clone()) {
        *counts.entry(place.node).or_default() += usize::from(place.function == Hasty);
    }
    counts.into_values().collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_node_that_joins_restarts_no_step() {
    let net = laboratory(0, &["b"]).await;
    let mut ids = submit_all(&net, Plain, vec![steps(6, secs(25)); 16]).await;
    ids.extend(submit_all(&net, Limited, vec![steps(6, secs(25)); LIMIT]).await);
    add_host(&net, "c").await;

    assert_eq!(final_results(&net).await.len(), ids.len());
    assert!(ids.iter().all(|id| attempts(*id).len() == 1));
    assert!(
        events(&net, "c", EventKind::ChildMoved) >= 20,
        "idle queues move instead"
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_limit_for_each_node_holds_and_each_node_that_joins_works() {
    let net = laboratory(0, &["b"]).await;
    let began = Instant::now();
    submit_all(&net, Hasty, vec![steps(1, secs(2)); 100]).await;
    sleep(secs(1)).await;
    assert_eq!(hasty_by_node(), [LIMIT_PER_NODE]);

    // All queues are busy, and still reach the new nodes.
    add_host(&net, "c").await;
    add_host(&net, "d").await;
    until(|| hasty_by_node() == [LIMIT_PER_NODE; 3]).await;
    assert!(began.elapsed() < secs(25), "{:?}", began.elapsed());

    assert_eq!(final_results(&net).await.len(), 100);
    assert_eq!(
        world(|world| (world.per_node_max, world.cut.len())),
        (LIMIT_PER_NODE, 0)
    );
}

#[tokio::test(start_paused = true)]
async fn the_queues_of_a_node_get_its_places_in_turn() {
    let net = laboratory(0, &["b"]).await;
    let ids = submit_all(&net, Hasty, vec![steps(1, secs(1)); 80]).await;
    until(|| world(|world| world.attempts.len()) >= 20).await;
    let begun = ids.iter().filter(|id| !attempts(**id).is_empty());
    assert_eq!(BTreeSet::from_iter(begun.map(|id| id.queue())).len(), 8);
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_stop_with_more_time_lets_each_step_finish() {
    let net = laboratory(0, &["b"]).await;
    let both = vec![Act::Both("left".into(), "right".into()), step("after")];
    let mut ids = submit_all(&net, Plain, vec![steps(3, secs(20)); 6]).await;
    ids.push(submit(&net, Plain, both).await);
    sleep(millis(500)).await;
    add_host(&net, "c").await;

    let node = net.node("b");
    let began = Instant::now();
    let idle_queue = async {
        // An empty queue has moved at once.
        let id = submit(&net, Limited, steps(1, secs(5))).await;
        until(|| attempts(id).len() == 1).await;
        assert!(began.elapsed() < secs(2));
        assert_eq!(
            world(|world| world.places[0].node.clone()),
            run_name(&net.node("c"))
        );
    };
    tokio::join!(node.finish_steps(secs(600)), idle_queue);
    assert!(began.elapsed() < secs(20), "{:?}", began.elapsed());
    assert_eq!(events(&net, "b", EventKind::UncleanStop), 0);
    net.stop("b").await;

    assert_eq!(final_results(&net).await.len(), ids.len() + 1);
    assert_eq!(world(|world| world.cut.len()), 0);
    assert_eq!(effects(ids[0]), ["0", "1", "2"]);
    assert_eq!(effects(ids[6]), ["left", "right", "after"]);
}

#[tokio::test(start_paused = true)]
async fn the_last_host_begins_no_job_while_it_waits_and_stops_when_its_time_is_over() {
    let net = laboratory(0, &["b"]).await;
    let slow = submit(&net, Plain, steps(1, secs(25))).await;
    sleep(secs(1)).await;

    let node = net.node("b");
    let (later, ()) = tokio::join!(
        submit(&net, Limited, Vec::new()),
        node.finish_steps(secs(10))
    );
    assert_eq!(attempts(later), []);
    assert_eq!(events(&net, "b", EventKind::UncleanStop), 1);
    net.stop("b").await;

    add_host(&net, "b").await;
    assert_eq!(final_results(&net).await.len(), 2);
    assert_eq!(effects(slow), ["0", "0"]);
}

thread_local! {
    static RENDERERS: RefCell<BTreeSet<String>> = RefCell::default();
}

#[derive(Serialize, Deserialize)]
struct Farm;

#[noex::server(entity, durable, protocol = "farm")]
impl Farm {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn submit(&self, cx: &mut Context<Self>) {
        for number in 0..800 {
            cx.job().render(40 + number % 17);
        }
    }

    #[job(timeout = secs(60), limit_per_node = 32)]
    async fn render(seconds: u64, job: Job<Self>) -> Result<(), Failure> {
        assert_eq!(job.attempt(), 1);
        let node = run_name(&Node::current().unwrap());
        RENDERERS.with_borrow_mut(|nodes| nodes.insert(node));
        sleep(secs(seconds)).await;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: many nodes"]
async fn with_a_limit_for_each_node_eight_hosts_get_work_although_no_queue_is_ever_empty() {
    let net = laboratory(0, &[]).await;
    for number in 0..9 {
        let name = format!("n{number}");
        let node = net.start(&name).await;
        node.local().extend(Arc::new(PlacedSlots(
            [Farm::of(0).as_entity().unwrap().slot].into(),
        )));
        net.open_store(&name).await.unwrap();
        net.run_on(&name, Farm::host(())).await.unwrap();
        if number == 0 {
            net.run_on("a", Farm::of(0).submit()).await.unwrap();
        }
    }
    sleep(secs(80)).await;
    assert_eq!(RENDERERS.take().len(), 8);
    assert_eq!(store_of(&net).backlog().await.unwrap()[0].retried, 0);
}

#[derive(Serialize, Deserialize)]
struct Video;

#[noex::server(entity, durable, protocol = "video")]
impl Video {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn upload(&self, cx: &mut Context<Self>) {
        cx.job().encode();
    }

    /// Blocks the only thread of the test until that is reported.
    #[job(timeout = TIMEOUT)]
    async fn encode(job: Job<Self>) -> Result<(), Failure> {
        let block = async |_id| {
            let node = Node::current().unwrap();
            let is_report = |event: &Event| event.kind == EventKind::JobBlocks;
            while !node.local().events().iter().any(is_report) {
                spin_loop();
            }
            Ok::<_, Failure>(())
        };
        job.step("transcode", block).await
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_blocks_its_thread_is_named_while_it_does() {
    let net = cluster(1).await;
    net.node("a").local().keep_events();
    net.open_store("a").await.unwrap();
    net.run_on("a", Video::host(())).await.unwrap();
    net.run_on("a", Video::of(7).upload()).await.unwrap();

    until(|| events(&net, "a", EventKind::JobBlocks) == 1).await;
    let line = &lines(&net, "a", EventKind::JobBlocks)[0];
    for part in ["video.encode", "video 7", "transcode", "spawn_blocking"] {
        assert!(line.contains(part), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_free_places_under_a_limit_are_used_while_a_stop_lets_one_step_finish() {
    let net = laboratory(0, &["b"]).await;
    let slow = submit(&net, Limited, steps(1, secs(25))).await;
    add_host(&net, "c").await;

    let node = net.node("b");
    let (later, ()) = tokio::join!(
        submit(&net, Limited, Vec::new()),
        node.finish_steps(secs(600))
    );
    assert_eq!(final_results(&net).await.len(), 2);
    assert_eq!(effects(slow), ["0"]);
    assert!(attempts(later)[0] < attempts(slow)[0] + secs(2));
}
