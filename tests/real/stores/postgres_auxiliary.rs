//! Tests what only PostgreSQL does with auxiliary rows: rights, indexes of users, locks and purges.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot,
    View,
};
use noex_durable::backend::auxiliary_tables::{LogPosition, LogRead, ViewList};
use noex_durable::backend::{Backend, BackendError, Commit, Key, LeaseId, Row, StoredTime};
use noex_testkit::{PgBouncer, PostgresServer};
use test_stores::wait::eventually;

use crate::stores::conformance::{read, row};
use crate::stores::postgres::refused;

pub(crate) const TABLES: &str = "noex_receipt, noex_message, noex_log, noex_trim, noex_view";
const OLD_TABLES: &str = "noex_store, noex_lease, noex_state";

/// A store with a lease.
pub(crate) struct Writer {
    pub(crate) store: Arc<dyn Backend>,
    pub(crate) lease: LeaseId,
}

impl Writer {
    pub(crate) async fn open(url: &str) -> Self {
        let store = noex_store::open(url).await.unwrap();
        let lease = store.begin_lease().await.unwrap();
        Self { store, lease }
    }

    pub(crate) async fn write(
        &self,
        row: Row,
        auxiliary: AuxiliaryRows,
    ) -> Result<(), BackendError> {
        let auxiliary = Some(Arc::new(auxiliary));
        let commits = [Commit { row, auxiliary }].into();
        assert_eq!(self.store.write(self.lease, commits).await?, []);
        Ok(())
    }

    /// Returns the cause for which the commit is bad data.
    pub(crate) async fn refusal(&self, row: Row, auxiliary: AuxiliaryRows) -> String {
        let outcome = self.write(row.clone(), auxiliary).await;
        assert_eq!(read(&*self.store, &row).await, None);
        let Err(BackendError::BadData(cause)) = outcome else {
            unreachable!("{row:?} is not bad data: {outcome:?}");
        };
        cause
    }

    pub(crate) async fn messages(&self, key: Key) -> Vec<Message> {
        let receivers = [Receiver {
            key,
            slot: ReceiverSlot::entity(7),
        }
        .into()];
        let pages =
            self.store
                .auxiliary()
                .messages(self.lease, &receivers, StoredTime::from_millis(1));
        pages.await.unwrap().remove(0)
    }
}

pub(crate) fn key(kind: &str) -> Key {
    row(kind, b"a", 1).key
}

/// Returns a row for each table. The message is for the server itself.
pub(crate) fn all_rows(kind: &str) -> AuxiliaryRows {
    let receipt = Receipt {
        id: [1; 16],
        part: 0,
        digest: 1,
        reply: None,
        expires: StoredTime::from_millis(1),
    };
    let message = Message {
        id: MessageId {
            lane: Bytes::from_static(b"lane"),
            number: MessageNumber::UNASSIGNED,
        },
        due: NextAttempt::AT_ONCE,
        since: StoredTime::from_millis(1),
        failures: 0,
        error: None,
        data: Bytes::new(),
    };
    let key = key(kind);
    let slot = ReceiverSlot::entity(7);
    AuxiliaryRows {
        receipts: vec![receipt],
        sent: vec![(Receiver { key, slot }, message)],
        entries: vec![(1, Bytes::new()), (2, Bytes::new())],
        first: Some(2),
        ..view("{}")
    }
}

pub(crate) fn view(json: &str) -> AuxiliaryRows {
    let digest = 1;
    let json = json.into();
    AuxiliaryRows {
        view: Some(View { digest, json }),
        ..AuxiliaryRows::default()
    }
}

pub(crate) fn all_views(kind: &str) -> ViewList {
    ViewList {
        kind: kind.into(),
        from: Bound::Unbounded,
        limit: 10,
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_auxiliary_tables_are_noticed_when_they_are_created_or_granted() {
    let server = PostgresServer::new().await;
    noex_store::open(&server.url()).await.unwrap();
    let users = format!(
        "DROP TABLE {TABLES}; UPDATE noex_store SET revision = 2;
         REVOKE CREATE ON SCHEMA public FROM public;
         CREATE USER \"Ann\" PASSWORD 'sesame'; CREATE USER bob PASSWORD 'sesame';
         GRANT SELECT, INSERT, UPDATE, DELETE ON {OLD_TABLES} TO \"Ann\";
         GRANT SELECT ON {OLD_TABLES} TO bob"
    );
    server.execute(&users).await;
    a_node_works_without_the_tables_until_the_owner_migrates(&server).await;
    a_missing_grant_is_named_and_hides_no_rows(&server).await;
    a_new_store_does_not_inherit_the_rows_of_a_dropped_one(&server).await;
}

async fn a_node_works_without_the_tables_until_the_owner_migrates(server: &PostgresServer) {
    let ann = Writer::open(&server.url().replace("admin", "Ann:sesame")).await;
    let bob = noex_store::open_to_read(&server.url().replace("admin", "bob:sesame")).await;
    let bob = bob.unwrap();
    let list = all_views("late");
    let cause = ann.refusal(row("late", b"a", 1), all_rows("late")).await;
    assert!(cause.contains("start a node as the owner"), "{cause}");
    let checked = ann.store.auxiliary().check().await;
    assert_eq!(checked, Err(BackendError::BadData(cause)));
    let deleted = Row {
        data: None,
        ..row("empty", b"a", 2)
    };
    for state in [row("empty", b"a", 1), deleted.clone()] {
        ann.write(state, AuxiliaryRows::default()).await.unwrap();
    }
    let plain = ann.store.write(ann.lease, [deleted.into()].into());
    assert_eq!(plain.await, Ok(vec![]));
    assert_eq!(ann.messages(key("late")).await, []);
    assert_eq!(
        ann.store
            .auxiliary()
            .purge(StoredTime::from_millis(1))
            .await,
        Ok(false)
    );
    assert_eq!(bob.auxiliary().views(&list).await, Ok(vec![]));

    noex_store::open(&server.url()).await.unwrap();
    let written = ann.write(row("late", b"a", 1), all_rows("late")).await;
    assert_eq!(written, Ok(()));
    assert_eq!(ann.messages(key("late")).await.len(), 1);
    assert_eq!(bob.auxiliary().views(&list).await.unwrap().len(), 1);
    let may_write = "(SELECT WHERE has_table_privilege('bob', 'noex_view', 'INSERT')) bob";
    assert_eq!(server.count(may_write).await, 0);
}

async fn a_missing_grant_is_named_and_hides_no_rows(server: &PostgresServer) {
    server.execute("REVOKE ALL ON noex_log FROM \"Ann\"").await;
    let ann = Writer::open(&server.url().replace("admin", "Ann:sesame")).await;
    let cause = ann.refusal(row("denied", b"a", 1), view("{}")).await;
    let reads = [LogRead {
        key: key("late"),
        from: LogPosition::After(0),
        limit: 10,
    }];
    let entries = || ann.store.auxiliary().entries(ann.lease, &reads);
    assert_eq!(entries().await.unwrap_err().to_string(), cause);
    let deleted = Row {
        data: None,
        ..row("denied", b"b", 1)
    };
    let plain = ann.store.write(ann.lease, [deleted.into()].into());
    assert_eq!(plain.await, Ok(vec![]));

    server.execute(cause.split_once("run: ").unwrap().1).await;
    ann.write(row("denied", b"a", 1), view("{}")).await.unwrap();
    assert_eq!(entries().await.unwrap()[0].entries.len(), 1);
}

async fn a_new_store_does_not_inherit_the_rows_of_a_dropped_one(server: &PostgresServer) {
    server.execute(&format!("DROP TABLE {OLD_TABLES}")).await;
    refused(&server.url(), "have rows of an earlier store").await;
    server.execute(&format!("TRUNCATE {TABLES}")).await;
    noex_store::open(&server.url()).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c69_a_view_that_an_index_rejects_is_bad_data_with_the_cause() {
    let server = PostgresServer::new().await;
    let first = Writer::open(&server.url()).await;
    let indexes = "
        CREATE UNIQUE INDEX one_name ON noex_view ((view->>'name'));
        CREATE INDEX ON noex_view (((view->>'cents')::bigint));
        CREATE FUNCTION raise(code text) RETURNS int IMMUTABLE STRICT LANGUAGE plpgsql
            AS $$BEGIN RAISE 'not this one' USING ERRCODE = code; END$$;
        CREATE INDEX ON noex_view (raise(view->>'code'))";
    server.execute(indexes).await;
    let ann = || view(r#"{"name": "ann"}"#);
    first.write(row("view", b"a", 1), ann()).await.unwrap();
    let pooler = PgBouncer::start(&server, 1).await;
    for (url, good) in [(server.url(), b"b"), (pooler.url(), b"c")] {
        let writer = Writer::open(&url).await;
        for (view, cause) in [
            (ann(), "one_name"),
            (
                view(r#"{"cents": "many"}"#),
                "for type bigint (SQLSTATE 22P02)",
            ),
            // An error of noex itself has this text.
            (view(r#"{"cents": "noex_patch"}"#), "for type bigint"),
            (view(r#"{"text": "\u0000"}"#), "Unicode"),
            (view(r#"{"code": "P0001"}"#), "not this one"),
            (view(r#"{"code": "42704"}"#), "not this one"),
            (view(r#"{"code": "XX000"}"#), "not this one"),
        ] {
            let found = writer.refusal(row("view", b"bad", 1), view).await;
            assert!(found.contains(cause), "{found}");
        }
        // The batches of two nodes can deadlock in a unique index. That is tried again.
        let deadlock = writer.write(row("view", good, 1), view(r#"{"code": "40P01"}"#));
        assert!(matches!(deadlock.await, Err(BackendError::Unavailable(_))));
        let written = writer.write(row("view", good, 1), view("{}")).await;
        assert_eq!(written, Ok(()));
    }
    assert_eq!(server.count("noex_view").await, 3);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c68_auxiliary_rows_are_safe_from_concurrent_transactions() {
    let server = PostgresServer::new().await;
    let writer = Writer::open(&server.url()).await;
    two_copies_of_a_commit_store_its_rows_once(&server, &writer).await;
    a_lookup_waits_for_no_purge_and_no_write(&server, &writer).await;
    purges_leave_only_what_still_counts(&server, &writer).await;
    a_deleted_log_leaves_only_its_remnant_after_a_day(&server, &writer).await;
    a_read_that_finds_rows_waits_for_the_standby(&server, &writer).await;
}

async fn waiting(server: &PostgresServer, event_type: &str, count: i64) {
    let waiting = format!("pg_stat_activity WHERE '{event_type}' IN (wait_event_type, wait_event)");
    eventually("the requests wait", async || {
        server.count(&waiting).await == count
    })
    .await;
}

/// Both statements take their snapshots before one of them commits.
async fn two_copies_of_a_commit_store_its_rows_once(server: &PostgresServer, writer: &Writer) {
    let first = writer.write(row("twice", b"a", 1), AuxiliaryRows::default());
    first.await.unwrap();
    let late = Writer {
        store: noex_store::open(&server.url()).await.unwrap(),
        lease: writer.lease,
    };
    let blocker = server.client().await;
    let lock = "BEGIN; SELECT FROM noex_state FOR UPDATE";
    blocker.batch_execute(lock).await.unwrap();
    let [one, other] = [writer, &late].map(|it| it.write(row("twice", b"a", 2), all_rows("twice")));
    let release = async {
        waiting(server, "Lock", 2).await;
        drop(blocker);
    };
    assert_eq!(tokio::join!(one, other, release), (Ok(()), Ok(()), ()));
    assert_eq!(writer.messages(key("twice")).await.len(), 1);
}

async fn a_lookup_waits_for_no_purge_and_no_write(server: &PostgresServer, writer: &Writer) {
    let blocker = server.client().await;
    let tables = writer.store.auxiliary();
    let lock = "BEGIN; LOCK noex_trim";
    blocker.batch_execute(lock).await.unwrap();
    let write = writer.write(row("blocked", b"a", 1), all_rows("blocked"));
    let look_up = async {
        waiting(server, "Lock", 2).await;
        let receipts = tables.receipts(&[(key("twice"), [1; 16])]).await.unwrap();
        assert_eq!(receipts[0].len(), 1);
        assert_eq!(writer.messages(key("twice")).await.len(), 1);
        drop(blocker);
    };
    let (purged, written, ()) = tokio::join!(tables.purge(StoredTime::ZERO), write, look_up);
    assert!(purged.is_ok() && written.is_ok(), "{purged:?} {written:?}");
}

async fn purges_leave_only_what_still_counts(server: &PostgresServer, writer: &Writer) {
    let rows = "
        INSERT INTO noex_receipt SELECT 'many', 'a', int4send(n), 0, 0, n
            FROM generate_series(1, 12001) n;
        INSERT INTO noex_log SELECT 'many', 'a', n, '' FROM generate_series(1, 12000) n;
        INSERT INTO noex_trim VALUES ('many', 'a', 12001, 0)";
    server.execute(rows).await;
    let state = writer.write(row("many", b"a", 1), AuxiliaryRows::default());
    state.await.unwrap();
    let purge = async |now| while writer.store.auxiliary().purge(now).await.unwrap() {};
    purge(StoredTime::from_millis(12_000)).await;
    assert_eq!(server.count("noex_receipt").await, 1);
    assert_eq!(server.count("noex_log WHERE number <> 2").await, 0);
    // Only an empty log needs its trim, and only for as long as the state has a row.
    assert_eq!(server.count("noex_trim").await, 1);
    assert_eq!(server.count("noex_trim WHERE kind = 'many'").await, 1);
    // Without its last row, the store would have gone back in time.
    let later = writer.write(row("later", b"a", 1), AuxiliaryRows::default());
    later.await.unwrap();
    let forget = "DELETE FROM noex_state WHERE kind = 'many'";
    server.execute(forget).await;
    purge(StoredTime::from_millis(12_000 + 86_400_000)).await;
    assert_eq!(server.count("noex_trim").await, 0);
}

async fn a_deleted_log_leaves_only_its_remnant_after_a_day(
    server: &PostgresServer,
    writer: &Writer,
) {
    let tables = writer.store.auxiliary();
    let purge = async || while tables.purge(StoredTime::from_millis(1)).await.unwrap() {};
    let deleted = Row {
        data: None,
        ..row("erased", b"a", 1)
    };
    let rows = AuxiliaryRows {
        entries: vec![(1, Bytes::new())],
        first: Some(3),
        ..AuxiliaryRows::default()
    };
    writer.write(deleted, rows).await.unwrap();
    purge().await;
    // Release 0.1.1 reads the trim, and purges no row with this time.
    assert_eq!(server.count("noex_trim WHERE key = 'a'").await, 1);
    let kept = "noex_trim WHERE purge = 9223372036854775807";
    assert_eq!(server.count(kept).await, 1);

    // The remnant is due too, as it is in a copy by that release.
    let a_day_later = "
        UPDATE noex_state SET deleted = deleted - interval '1 day'; UPDATE noex_trim SET purge = 0";
    server.execute(a_day_later).await;
    purge().await;
    assert_eq!(server.count("noex_trim WHERE key = 'a'").await, 0);
    let reads = [LogRead {
        key: key("erased"),
        from: LogPosition::After(0),
        limit: 10,
    }];
    let page = tables
        .entries(writer.lease, &reads)
        .await
        .unwrap()
        .remove(0);
    assert_eq!((page.first, page.next), (3, 3));
}

async fn a_read_that_finds_rows_waits_for_the_standby(server: &PostgresServer, writer: &Writer) {
    let setting = "synchronous_standby_names";
    server.configure(setting, "missing").await;
    // The processes of the server take over the setting one by one.
    let read = async {
        while server.count("pg_settings WHERE setting = 'missing'").await == 1 {
            assert_eq!(writer.messages(key("none")).await, []);
            assert_eq!(writer.messages(key("twice")).await.len(), 1);
        }
    };
    let release = async {
        waiting(server, "SyncRep", 1).await;
        server.configure(setting, "").await;
    };
    tokio::join!(read, release);
}
