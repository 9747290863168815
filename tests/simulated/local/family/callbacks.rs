//! An owned child calls its parent, which is waiting for that child to stop.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::eventually;
use tokio::time::{Instant, sleep};

use super::member::{Event, Journal, MILLISECOND, SECOND};

/// How the child addresses its parent.
#[derive(Clone)]
enum Way {
    Reference(ServerRef<Parent>),
    Name,
    Global,
    Key,
}

struct Child {
    way: Way,
    journal: Journal,
}

#[noex::server]
impl Child {
    fn init(way: Way, journal: Journal) -> Self {
        Self { way, journal }
    }

    #[cast]
    async fn report(&self) {
        let failed = match &self.way {
            Way::Reference(parent) => parent.listen().await,
            Way::Name => Parent::at("parent").listen().await,
            Way::Global => Parent::at(Global("root/parent")).listen().await,
            Way::Key => Room::of(1_u32).listen().await,
        };
        assert!(failed.is_err());
        self.journal.write("child", Event::Worked);
    }

    #[terminate]
    fn finish(&self) {
        self.journal.write("child", Event::Terminated);
    }
}

/// Never answers its child.
struct Parent(Vec<ReplyTo<()>>);

#[noex::server]
impl Parent {
    async fn init(
        way: Option<Way>,
        journal: Journal,
        cx: &mut Context<Self>,
    ) -> Result<Self, StartError> {
        let way = way.unwrap_or_else(|| Way::Reference(cx.this()));
        let child = Child::start((way, journal)).name("child");
        child.owned_by(cx.pid()).await?;
        Ok(Self(Vec::new()))
    }

    #[call]
    fn listen(&mut self, reply: ReplyTo<()>) {
        self.0.push(reply);
    }

    #[cast]
    async fn fail_after(&self, time: Duration) -> Flow {
        sleep(time).await;
        Flow::Stop(ExitReason::error("no disk"))
    }
}

const REPORTS: usize = 20;

/// Gives the child work, lets `fail` end its parent, and checks that the child stops gracefully.
async fn check(node: &Node, journal: &Journal, fail: impl FnOnce()) {
    let child = node.local().whereis("child").unwrap();
    for _ in 0..REPORTS {
        Child::at(child).report().unwrap();
    }
    let began = Instant::now();
    fail();
    node.local().ended(child).await;

    assert!(began.elapsed() < SECOND, "{:?}", began.elapsed());
    assert_eq!(journal.count("child", Event::Worked), REPORTS);
    assert_eq!(journal.count("child", Event::Terminated), 1);
    assert_eq!(node.local().event_count(EventKind::Deadlock), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_calls_of_an_owned_child_to_its_exiting_parent_fail() {
    // The first call is either in the mailbox of the parent, or its reply handle is in the state.
    for is_open in [false, true] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        let parent = Parent::start((None, journal.clone())).await.unwrap();
        if is_open {
            Child::at("child").report().unwrap();
            sleep(SECOND).await;
            parent.stop().await.unwrap();
            assert_eq!(journal.count("child", Event::Terminated), 1);
        } else {
            check(&node, &journal, || parent.fail_after(MILLISECOND).unwrap()).await;
        }
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_calls_of_many_children_do_not_add_up() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let own = journal.clone();
    let start = move || Parent::start((None, own.clone())).name("parent");
    let supervisor = Supervisor::builder().child(ChildSpec::new("parent", start));
    supervisor.start().await.unwrap();

    let parent = node.local().whereis("parent").unwrap();
    Parent::at(parent).fail_after(SECOND).unwrap();
    for _ in 0..100 {
        let child = Child::start((Way::Name, journal.clone())).owned_by(parent);
        child.await.unwrap().report().unwrap();
    }
    let began = Instant::now();
    node.local().ended(parent).await;
    assert!(began.elapsed() < SECOND * 2, "{:?}", began.elapsed());
    assert_eq!(journal.count("child", Event::Terminated), 101);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn calls_do_not_wait_in_the_kept_mailbox_of_the_parent() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let own = journal.clone();
    let start = move || Parent::start((Some(Way::Name), own.clone())).name("parent");
    let supervisor = Supervisor::builder().child(ChildSpec::new("parent", start));
    supervisor.start().await.unwrap();

    let fail = || Parent::at("parent").fail_after(MILLISECOND).unwrap();
    check(&node, &journal, fail).await;
}

#[tokio::test(start_paused = true)]
async fn calls_do_not_wait_for_the_next_holder_of_the_name_of_a_distributed_parent() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let own = journal.clone();
    let start = move || Parent::start((Some(Way::Global), own.clone()));
    let supervisor = DistributedSupervisor::builder("root").child(ChildSpec::new("parent", start));
    supervisor.start().await.unwrap();
    eventually("it runs", async || node.local().whereis("child").is_some()).await;

    let parent = Parent::at(Global("root/parent"));
    check(&node, &journal, || parent.fail_after(MILLISECOND).unwrap()).await;
}

struct Room;

static ROOM_STARTS: AtomicU32 = AtomicU32::new(0);

#[noex::server(entity)]
impl Room {
    async fn init(
        _number: u32,
        journal: Journal,
        cx: &mut Context<Self>,
    ) -> Result<Self, StartError> {
        ROOM_STARTS.fetch_add(1, SeqCst);
        let child = Child::start((Way::Key, journal)).name("child");
        child.owned_by(cx.pid()).await?;
        Ok(Self)
    }

    #[call]
    fn listen(&self) {}

    #[cast]
    async fn fail_after(&self, time: Duration) -> Flow {
        sleep(time).await;
        Flow::Stop(ExitReason::error("no disk"))
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_process_of_an_entity_starts_after_the_children_of_the_previous_one() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    Room::host(journal.clone()).await.unwrap();
    let room = Room::of(1_u32);
    room.listen().await.unwrap();

    check(&node, &journal, || room.fail_after(MILLISECOND).unwrap()).await;
    room.listen().await.unwrap();
    assert_eq!(
        ROOM_STARTS.load(SeqCst),
        2,
        "the name of the child was free"
    );
}
