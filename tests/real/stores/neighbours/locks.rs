//! Another client locks rows or tables of the store.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_core::{EventKind, task};
use noex_testkit::{PgBouncer, PostgresServer, connect};
use test_stores::wait::{TIMEOUT, eventually};
use tokio::time::sleep;
use tokio_postgres::Client;

use crate::stores::bank::Bank;

/// The name of the other client. It would forge a field if it were not quoted.
const APPLICATION: &str = "report\" event=forged";

/// Has each kind of auxiliary row.
#[derive(Serialize, Deserialize)]
struct Diary {
    key: u8,
    pages: Vec<u32>,
}

#[noex::server(entity, durable, protocol = "diary", log = u32)]
impl Diary {
    const fn init(key: u8) -> Self {
        let pages = Vec::new();
        Self { key, pages }
    }

    #[call]
    fn write(&mut self, page: u32, cx: &mut Context<Self>) {
        self.pages.push(page);
        let number = cx.append(page);
        cx.trim_log(number);
        cx.schedule("later", Duration::from_hours(1)).scribble(0);
    }

    #[cast]
    fn scribble(&mut self, page: u32) {
        self.pages.push(page);
    }

    #[call]
    fn pages(&self) -> Vec<u32> {
        self.pages.clone()
    }

    #[view]
    fn title(&self) -> String {
        format!("{}/{}", self.key, self.pages.last().unwrap_or(&0))
    }
}

/// Has no auxiliary rows.
#[derive(Serialize, Deserialize)]
struct Tally(u32);

#[noex::server(entity, durable, protocol = "tally")]
impl Tally {
    const fn init(_key: u8) -> Self {
        Self(0)
    }

    #[call]
    const fn add(&mut self) {
        self.0 += 1;
    }

    #[cast]
    const fn bump(&mut self) {
        self.0 += 1;
    }
}

/// The diaries that a lock concerns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Concerned {
    First,
    All,
}

/// A node in this process, on which the diary 1 has these pages.
struct Scene<'a> {
    server: &'a PostgresServer,
    node: Node,
    pages: Vec<u32>,
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_a_lock_delays_only_the_keys_that_it_concerns() {
    let server = PostgresServer::new().await;
    suffer_all_locks(&server, &server.url()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c79_behind_a_pooler_a_lock_delays_only_the_keys_that_it_concerns() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::start(&server, 4).await;
    suffer_all_locks(&server, &pooler.url()).await;
}

async fn suffer_all_locks(server: &PostgresServer, url: &str) {
    let mut scene = Scene::start(server, url).await;
    let local = scene.node.local().clone();
    task::within(&local, async {
        for table in ["state", "view", "message", "trim"] {
            let rows = format!("noex_{table} WHERE kind = 'diary' AND key = '\\x01'");
            let lock = format!("SELECT FROM {rows} FOR SHARE");
            scene.suffer(&lock, Concerned::First, false).await;
        }
        for lock in [
            "CREATE INDEX ON noex_view (digest)",
            "LOCK noex_receipt",
            "LOCK noex_message",
            "ALTER TABLE noex_log ADD remark text",
        ] {
            scene.suffer(lock, Concerned::All, false).await;
        }
        let next = scene.pages.len() + 1;
        let rival = format!("INSERT INTO noex_view VALUES ('rival', '', 0, '\"1/{next}\"')");
        scene.suffer(&rival, Concerned::First, false).await;
        let lock = "SELECT FROM noex_state WHERE kind = 'diary' AND key = '\\x01' FOR UPDATE";
        scene.suffer(lock, Concerned::First, true).await;
    })
    .await;
    assert_eq!(scene.logged(EventKind::LeaseLost), [""; 0]);
    assert_eq!(scene.logged(EventKind::StoreUnavailable), [""; 0]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_reads_of_a_locked_table_wait_and_delay_no_others() {
    let server = PostgresServer::new().await;
    let scene = Scene::start(&server, &server.url()).await;
    let store = noex::store::Store::of(&scene.node).unwrap();
    let (other, pid) = begin(&server, "LOCK noex_log, noex_view").await;
    task::within(scene.node.local(), async {
        // Each start reads the end of its log.
        let starts = join_all((10..110).map(async |key| {
            let pages = Diary::of(key).pages().timeout(TIMEOUT).await;
            assert_eq!(pages.unwrap(), [0; 0]);
        }));
        let views = join_all((0..100).map(|_| store.view::<Diary>(1_u8)));
        let meanwhile = async {
            for key in 10..30 {
                Tally::of(key).add().await.unwrap();
            }
            scene.wait_until_named(pid).await;
            other.batch_execute("ROLLBACK").await.unwrap();
        };
        let (_, views, ()) = tokio::join!(starts, views, meanwhile);
        for view in views {
            assert_eq!(view.unwrap().unwrap(), "1/1");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_a_node_keeps_its_lease_while_its_state_claim_or_lease_is_locked() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    let lease = server.psql("SELECT id FROM noex_lease");
    bank.start("b", &server.url()).await;
    assert_eq!(bank.add("b", 0).await, "100 on a");

    let (states, pid) = begin(&server, "SELECT FROM noex_state FOR UPDATE").await;
    let waiting = bank.order("b", [1, 1, 0]);
    let name = format!("blocker_pid={pid} user=\"admin\" application={APPLICATION:?}");
    bank.logs("a", &name).await;
    for key in 2..10 {
        let order = bank.order("a", [key, 5, 0]);
        assert!(bank.answer(order).await.starts_with("5 on"));
    }

    let lease = lease.trim();
    let lock = format!("SELECT FROM noex_lease WHERE id = {lease} FOR UPDATE");
    let (own, pid) = begin(&server, &lock).await;
    bank.logs("a", &format!("blocker_pid={pid}")).await;
    // Let the lock last until the lease has expired for the other node too.
    sleep(Duration::from_secs(1)).await;
    drop((own, states));
    assert_eq!(bank.answer(waiting).await, "101 on a");
    assert!(!(bank.log("a") + &bank.log("b")).contains("lease_lost"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_the_casts_that_are_lost_with_a_lease_are_counted() {
    let server = PostgresServer::new().await;
    let scene = Scene::start(&server, &server.url()).await;
    task::within(scene.node.local(), async {
        for key in 1..=3 {
            Tally::of(key).bump().unwrap();
            Tally::of(key).add().await.unwrap();
        }
        let lock = "SELECT FROM noex_state WHERE kind = 'tally' AND key < '\\x03' FOR UPDATE";
        let (_other, _) = begin(&server, lock).await;
        for _ in 0..7 {
            for key in 1..=3 {
                Tally::of(key).bump().unwrap();
            }
            Tally::of(3).add().await.unwrap();
        }
        server.execute("DELETE FROM noex_lease").await;
        eventually("the loss is logged", async || {
            !scene.logged(EventKind::CastDropped).is_empty()
        })
        .await;
    })
    .await;
    let lines = scene.logged(EventKind::CastDropped);
    assert!(
        matches!(&lines[..], [line] if line.ends_with("kind=tally casts=14")),
        "{lines:?}"
    );
}

/// Begins a transaction of another client. Returns this client and its pid.
async fn begin(server: &PostgresServer, statement: &str) -> (Client, i32) {
    let client = connect(&server.url()).await;
    let name = format!("SET application_name = '{APPLICATION}'");
    client.batch_execute(&name).await.unwrap();
    let pid = client.query_one("SELECT pg_backend_pid()", &[]).await;
    let begin = format!("BEGIN; {statement}");
    client.batch_execute(&begin).await.unwrap();
    (client, pid.unwrap().get(0))
}

impl<'a> Scene<'a> {
    async fn start(server: &'a PostgresServer, url: &str) -> Self {
        let node = Node::start_local().await;
        node.local().keep_events();
        node.open_store(url).await.unwrap();
        let unique = "CREATE UNIQUE INDEX ON noex_view ((view #>> '{}'))";
        server.execute(unique).await;
        task::within(node.local(), async {
            Diary::host(()).await.unwrap();
            Tally::host(()).await.unwrap();
            for key in 1..=4 {
                Diary::of(key).write(1).await.unwrap();
            }
        })
        .await;
        Self {
            server,
            node,
            pages: vec![1],
        }
    }

    /// Changes all diaries and some tallies while another client holds the locks of `statement`.
    async fn suffer(&mut self, statement: &str, concerned: Concerned, is_long: bool) {
        println!("{statement}");
        let (other, pid) = begin(self.server, statement).await;
        let page = self.pages.len() as u32 + 1;
        self.pages.extend([page, page + 1, page + 2]);
        let write = async |key| {
            let id = page.to_string();
            let written = Diary::of(key).write(page).id(&id).timeout(TIMEOUT).await;
            written.unwrap();
        };
        // The runtime has one thread, so commits that wait share batches with others.
        let others = async {
            let tallies = (1..=4).map(async |key| {
                for _ in 0..3 {
                    Tally::of(key).add().await.unwrap();
                }
            });
            let diaries = (2..=4).filter(|_| concerned == Concerned::First);
            tokio::join!(join_all(tallies), join_all(diaries.map(write)));
            if is_long {
                self.wait_until_named(pid).await;
            }
        };
        let waiting = async {
            let diaries = (2..=4).filter(|_| concerned == Concerned::All);
            tokio::join!(write(1), join_all(diaries.map(write)));
        };
        let mut waiting = Box::pin(waiting);
        tokio::select! {
            biased;
            () = &mut waiting => panic!("the lock has delayed nothing"),
            () = others => {}
        }
        Diary::of(1).scribble(page + 1).unwrap();
        Diary::of(1).scribble(page + 2).unwrap();
        other.batch_execute("ROLLBACK").await.unwrap();
        waiting.await;
        assert_eq!(Diary::of(1).pages().await.unwrap(), self.pages);
    }

    async fn wait_until_named(&self, pid: i32) {
        let name = format!("blocker_pid={pid} user=admin application={APPLICATION}");
        eventually("the log names the client", async || {
            let events = self.node.local().events();
            let mut lines = events.iter().map(|event| &event.text);
            lines.any(|line| line.contains(&name))
        })
        .await;
    }

    fn logged(&self, kind: EventKind) -> Vec<String> {
        let mut events = self.node.local().events();
        events.retain(|event| event.kind == kind);
        events.into_iter().map(|event| event.text).collect()
    }
}
