//! Messages in the user's own transactions.

use noex::prelude::*;
use noex::store::{MessageFilter, StoreError};
use noex_testkit::{PgBouncer, PostgresServer};
use test_stores::inbox::{Inbox, Journal};
use test_stores::wait::eventually;

use super::session::{Session, ask};
use super::site::Site;

const HOSTILE: &str = "'); DROP TABLE noex_state; -- $1 \\x00 \0 \" ü";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_message_is_handled_once_however_late_it_commits() {
    let mut site = Site::start().await;
    let url = site.server.url();
    let late = Session::tokio_postgres(&url).await;
    let later = Session::tokio_postgres(&url).await;
    late.begin(&site.prepare("ann", "late")).await;
    later.begin(&site.prepare("ann", "after the crash")).await;

    // A lane with this many messages would get a cursor.
    let mut expected = Vec::from_iter((0..600).map(|number| number.to_string()));
    let other = Session::tokio_postgres(&url).await;
    other.run("BEGIN").await;
    for text in &expected {
        let message = site.prepare("ann", text);
        other.execute(message.sql(), message.bytes()).await.unwrap();
    }
    other.run("COMMIT").await;
    site.handled().await;
    late.run("COMMIT").await;
    site.handled().await;
    expected.push("late".into());
    assert_eq!(site.texts("ann").await, expected);

    // The next host starts, and takes over, while a transaction is open.
    other.commit(&site.prepare("ann", "at the crash")).await;
    site.crash();
    site.handled().await;
    later.run("COMMIT").await;
    site.handled().await;
    expected.extend(["at the crash".into(), "after the crash".into()]);
    assert_eq!(site.texts("ann").await, expected);
}

#[tokio::test]
#[ignore = "needs PostgreSQL, PgBouncer, and a build of tests/programs/sqlx"]
async fn contract_c78_only_committed_messages_are_handled_with_each_client_and_a_pooler() {
    let site = Site::start().await;
    let pooler = PgBouncer::start(&site.server, 8).await;
    let direct = site.server.url();
    let pooled = pooler.url();
    tokio::join!(
        transact(&site, "a", async || Session::tokio_postgres(&direct).await),
        transact(&site, "b", async || Session::tokio_postgres(&pooled).await),
        transact(&site, "c", async || Session::sqlx(&direct, "direct")),
        transact(&site, "d", async || Session::sqlx(&pooled, "pooled")),
    );
}

async fn transact(site: &Site, name: &str, connect: impl AsyncFn() -> Session) {
    let inbox = &format!("{name}{HOSTILE}");
    let late = connect().await;
    late.begin(&site.prepare(inbox, "late")).await;

    let session = connect().await;
    session.begin(&site.prepare(inbox, "rolled back")).await;
    session.run("ROLLBACK").await;
    session.begin(&site.prepare(inbox, "failed")).await;
    let failed = session.execute("SELECT 1 / length($1::bytea)", b"").await;
    assert!(failed.unwrap_err().contains("division by zero"));
    session.run("COMMIT").await;
    let hostile = site.prepare(inbox, HOSTILE);
    assert_eq!(hostile.sql(), site.prepare("", "").sql());
    session.commit(&hostile).await;
    session.begin(&site.prepare(inbox, "cut off")).await;
    drop(session);

    site.handled().await;
    assert_eq!(site.texts(inbox).await, [HOSTILE]);
    late.run("COMMIT").await;
    site.handled().await;
    assert_eq!(site.texts(inbox).await, [HOSTILE, "late"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_parked_message_holds_back_only_the_later_ones_of_its_receiver() {
    let site = Site::start().await;
    let late = Session::tokio_postgres(&site.server.url()).await;
    let session = Session::tokio_postgres(&site.server.url()).await;
    late.begin(&site.prepare("ann", "late")).await;
    session.commit(&site.prepare("ann", "poison")).await;
    session.commit(&site.prepare("ann", "held back")).await;
    let park = "UPDATE noex_message SET due = 9223372036854775807 WHERE failures = 1";
    let client = site.server.client().await;
    let is_parked = async || client.execute(park, &[]).await.unwrap() == 1;
    eventually("the message has failed", is_parked).await;

    session.commit(&site.prepare("bob", "other")).await;
    let journal = Journal::at(Global("journals/1"));
    let named = site.store.prepare(journal, |to| to.put("named".into()));
    session.commit(&named.unwrap()).await;
    let conditional = site
        .store
        .prepare(Inbox::of("eve"), |to| to.if_exists().put("".into()));
    session.commit(&conditional.unwrap()).await;
    late.run("COMMIT").await;
    let are_two_left = async || site.server.count("noex_message").await == 2;
    eventually("the others are handled", are_two_left).await;
    assert_eq!(site.texts("ann").await, ["late"]);
    assert_eq!(site.texts("bob").await, ["other"]);
    assert_eq!(site.texts("eve").await, [""; 0]);
    let journal = site.store.read::<Journal>("journals/1").await.unwrap();
    assert_eq!(journal.unwrap().texts, ["named"]);

    let parked = site.store.parked("inbox", None).await.unwrap();
    assert_eq!(parked[0].source.to_string(), r#"noex.sql "outside""#);
    let filter = MessageFilter::new("inbox").sender_kind("noex.sql").parked();
    assert_eq!(site.store.discard_messages(&filter).await, Ok(1));
    site.handled().await;
    assert_eq!(site.texts("ann").await, ["late", "held back"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_the_statement_needs_two_grants_and_fails_in_another_store() {
    let server = PostgresServer::new().await;
    server.execute("CREATE DATABASE other").await;
    let setup = r#"
        CREATE SCHEMA "my actors"; ALTER DATABASE postgres SET search_path = "my actors";
        CREATE ROLE web LOGIN PASSWORD 'web'; ALTER ROLE web SET search_path = public"#;
    server.execute(setup).await;
    let node = Node::start_local().await;
    let store = node.open_store(&server.url()).await.unwrap();
    let grants = r#"
        GRANT USAGE ON SCHEMA "my actors" TO web;
        GRANT INSERT ON noex_message TO web; GRANT SELECT ON noex_store TO web"#;
    server.execute(grants).await;
    let prepare = |size| store.prepare(Inbox::of("ann"), |to| to.put("x".repeat(size)));
    assert!(matches!(prepare(2 << 20), Err(StoreError::TooLarge { .. })));
    let message = prepare(2_047 << 10).unwrap();
    let insert = async |session: &Session| session.execute(message.sql(), message.bytes()).await;
    let web = Session::tokio_postgres(&server.url().replace("admin", "web:web")).await;
    assert_eq!(insert(&web).await, Ok(()));
    let waiting = store.messages(&MessageFilter::new("inbox"), None).await;
    assert_eq!(waiting.unwrap()[0].method.as_deref(), Some("put"));

    server
        .execute("ALTER TABLE noex_store ENABLE ROW LEVEL SECURITY")
        .await;
    assert!(insert(&web).await.unwrap_err().contains("row security"));

    let url = server.url().replace("/postgres", "/other");
    let other = Session::tokio_postgres(&url).await;
    let error = insert(&other).await.unwrap_err();
    assert!(error.contains("noex_message\" does not exist"), "{error}");
    let setup = r#"CREATE SCHEMA "my actors"; ALTER DATABASE other SET search_path = "my actors""#;
    other.run(setup).await;
    let _other_store = noex_store::open(&url).await.unwrap();
    let error = insert(&other).await.unwrap_err();
    assert!(error.contains("prepared for another noex store"), "{error}");
    assert_eq!(server.count("noex_message").await, 1);
}

/// The first attempt of the job takes effect after its node is killed.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_the_sign_up_and_the_job_of_the_guide_take_effect_once() {
    let mut site = Site::start().await;
    let tables = "
        CREATE TABLE users (id bigint PRIMARY KEY, email text UNIQUE, credit bigint DEFAULT 0);
        CREATE TABLE steps (id text PRIMARY KEY, attempt serial)";
    site.server.execute(tables).await;
    assert_eq!(ask(&site.host, "sign-up 1 ann@example.com"), Ok(()));
    assert!(ask(&site.host, "sign-up 2 ann@example.com").is_err());
    site.handled().await;
    let wallets = site.store.states("bonus-wallet", None).await.unwrap();
    assert_eq!(wallets.len(), 1);

    let lock = Session::tokio_postgres(&site.server.url()).await;
    lock.run("BEGIN; SELECT FROM users FOR UPDATE").await;
    assert_eq!(ask(&site.host, "pay-out 1"), Ok(()));
    let waiting = "pg_stat_activity WHERE wait_event = 'transactionid' AND query ~ 'WITH first'";
    let is_waiting = async || site.server.count(waiting).await == 1;
    eventually("the job waits for the lock", is_waiting).await;
    site.host.kill();
    lock.run("COMMIT").await;
    let is_credited = async |site: &Site| site.server.count("users WHERE credit = 500").await == 1;
    eventually("the update is committed", async || is_credited(&site).await).await;
    site.crash();
    site.handled().await;
    assert!(is_credited(&site).await);
    assert_eq!(
        site.server
            .count("steps_attempt_seq WHERE last_value = 2")
            .await,
        1
    );
}
