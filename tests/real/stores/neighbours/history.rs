//! Tests that a node notices when its store has gone back in time.

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{BackendError, Replacement};
use noex_testkit::{Cut, PostgresPair, PostgresServer, Replication, postgres_program, run};
use rustix::process::Signal;
use test_stores::wait::eventually;

use crate::stores::bank::Bank;
use crate::stores::conformance::row;
use crate::stores::joining::NODE_ROWS;
use crate::stores::postgres_auxiliary::{Writer, view};

pub(crate) const GUIDE: &str = include_str!("../../../../docs/guide/backups.md");

/// Runs the line of the guide that begins with `program`.
fn run_from_guide(server: &PostgresServer, program: &str) {
    let arguments = GUIDE.lines().find_map(|line| line.strip_prefix(program));
    let script = format!("NOEX_STORE=$1; \"$0\" {}", arguments.unwrap());
    let mut shell = server.command("/bin/sh");
    shell.args(["-c", &script]);
    run(shell.arg(postgres_program(program)).arg(server.url()));
}

pub(crate) fn dump(server: &PostgresServer) {
    run_from_guide(server, "pg_dump");
}

pub(crate) fn restore(server: &PostgresServer) {
    run_from_guide(server, "pg_restore");
}

async fn add(bank: &mut Bank, key: u64, amount: u64) -> String {
    let order = bank.order("a", [key, amount, 0]);
    bank.answer(order).await
}

async fn write(writer: &Writer, key: &[u8], version: u64) -> Result<(), BackendError> {
    let rows = AuxiliaryRows::default();
    writer.write(row("kept", key, version), rows).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_after_a_restore_a_node_loads_everything_again() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    for key in [1, 2] {
        assert_eq!(add(&mut bank, key, 100).await, "100 on a");
    }
    dump(&server);
    for key in [1, 2] {
        assert_eq!(add(&mut bank, key, 30).await, "130 on a");
    }
    restore(&server);

    // The call ends with its server, unless the node has noticed the restore before.
    let deposit = add(&mut bank, 2, 1).await;
    let second = if deposit.starts_with("failed") {
        "100 on a"
    } else {
        "101 on a"
    };
    bank.logs("a", "event=store_went_back").await;
    assert_eq!(bank.balance("a").await, "100 on a");
    assert_eq!(add(&mut bank, 2, 0).await, second);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_tells_a_backup_from_before_its_start_from_an_expired_lease() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    assert_eq!(bank.add("a", 5).await, "5 on a");
    bank.stop("a").await;
    dump(&server);
    bank.start("b", &server.url()).await;
    assert_eq!(bank.add("b", 100).await, "105 on b");

    server.execute("DELETE FROM noex_lease").await;
    bank.logs("b", "event=lease_lost").await;
    assert_eq!(bank.balance("b").await, "105 on b");
    assert!(!bank.log("b").contains("store_went_back"));

    restore(&server);
    bank.logs("b", "event=store_went_back").await;
    assert_eq!(bank.balance("b").await, "5 on b");
}

/// After a restore, a faster node may have written the last rows of this one again.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_row_of_a_node_in_the_roster_is_enough_to_show_a_restore() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    assert_eq!(bank.add("a", 5).await, "5 on a");
    let undo = format!("DELETE FROM noex_lease; DELETE FROM {NODE_ROWS}");
    server.execute(&undo).await;
    bank.logs("a", "event=store_went_back").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_last_row_shows_a_restore_to_a_node_that_is_not_in_the_roster() {
    let server = PostgresServer::new().await;
    let earlier = Writer::open(&server.url()).await;
    write(&earlier, b"a", 1).await.unwrap();
    dump(&server);
    let later = Writer::open(&server.url()).await;
    write(&later, b"a", 2).await.unwrap();
    restore(&server);

    assert_eq!(write(&later, b"a", 3).await, Err(BackendError::LeaseLost));
    assert!(later.store.has_gone_back(later.lease));
}

/// The count of renewals stays the same, so only the lost row shows the restore.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_no_write_follows_a_commit_that_a_restore_has_undone() {
    let server = PostgresServer::new().await;
    let mut writers = Vec::new();
    for key in 0..5 {
        let writer = Writer::open(&server.url()).await;
        write(&writer, &[key], 1).await.unwrap();
        writers.push(writer);
    }
    dump(&server);
    let [plain, viewed, tool, idle, untouched] = &writers[..] else {
        unreachable!("there are five writers");
    };
    for (key, writer) in (0..).zip([plain, viewed, tool, idle]) {
        write(writer, &[key], 2).await.unwrap();
    }
    restore(&server);

    let commits = [row("kept", &[0], 3).into()].into();
    let replacement = Replacement {
        old: row("kept", &[4], 1),
        new: row("kept", &[4], 2),
        auxiliary: None,
    };
    for error in [
        plain.store.write(plain.lease, commits).await.err(),
        viewed.write(row("new", b"a", 1), view("{}")).await.err(),
        tool.store
            .replace(tool.lease, [replacement].into())
            .await
            .err(),
    ] {
        assert_eq!(error, Some(BackendError::LeaseLost));
    }
    eventually("the idle node notices", async || {
        idle.store.renew(idle.lease, &[]).await == Err(BackendError::LeaseLost)
    })
    .await;
    for writer in [plain, viewed, tool, idle] {
        assert!(writer.store.has_gone_back(writer.lease));
    }
    assert_eq!(server.count("noex_state WHERE version = 1").await, 5);
    assert_eq!(server.count("noex_state").await, 5);
    write(untouched, &[4], 2).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_a_node_notices_what_an_asynchronous_standby_lacks() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let mut bank = Bank::new("entity");
    bank.start("a", &pair.url()).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    let position = pair.primary.psql("SELECT pg_current_wal_lsn()");
    let replayed = format!(
        "pg_last_wal_replay_lsn() replayed WHERE replayed >= '{}'",
        position.trim()
    );
    eventually("the standby has the state", async || {
        pair.standby.count(&replayed).await == 1
    })
    .await;
    pair.proxy.cut(Cut::All);
    assert_eq!(bank.add("a", 30).await, "130 on a");
    pair.primary.stop(Signal::QUIT);
    pair.promote().await;

    bank.logs("a", "event=store_went_back").await;
    assert_eq!(bank.balance("a").await, "100 on a");
}
