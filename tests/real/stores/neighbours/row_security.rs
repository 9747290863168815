//! Tests that row security shuts other roles out of all tables, and hides no row from a node.

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_testkit::{PgBouncer, PostgresServer};
use test_stores::nodes::Nodes;
use test_stores::protocol::Plan;
use test_stores::wait::eventually;

use super::errors::{assert_is_outage, auxiliary_errors};
use super::outages::{events_with, start_node};
use crate::stores::conformance::{read, row};
use crate::stores::postgres::refused;
use crate::stores::postgres_auxiliary::{TABLES, Writer, all_rows, key, view};

/// Counts the auxiliary rows that `role` can read, or returns `None` if it has no rights.
async fn visible_rows(server: &PostgresServer, role: &str) -> Option<i64> {
    let client = server.client().await;
    client
        .batch_execute(&format!("SET ROLE {role}"))
        .await
        .unwrap();
    let counts = TABLES
        .split(", ")
        .map(|table| format!("(SELECT count(*) FROM {table})"));
    let sql = format!("SELECT {}", Vec::from_iter(counts).join(" + "));
    Some(client.query_one(&sql, &[]).await.ok()?.get(0))
}

async fn may_send(server: &PostgresServer, role: &str) -> bool {
    let insert = format!(
        "SET ROLE {role}; INSERT INTO noex_message VALUES ('x', '', '', 1, 0, 0, 0, 0, NULL, '')"
    );
    server.client().await.batch_execute(&insert).await.is_ok()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_a_role_that_is_shut_out_of_the_states_is_shut_out_of_all_rows() {
    let server = PostgresServer::new().await;
    noex_store::open(&server.url()).await.unwrap();
    let earlier_store = format!(
        "DROP TABLE {TABLES}; UPDATE noex_store SET revision = 2;
         CREATE USER ann PASSWORD 'sesame'; CREATE ROLE guest; CREATE ROLE analyst;
         CREATE ROLE auditor; CREATE ROLE revoked;
         GRANT ALL ON ALL TABLES IN SCHEMA public TO ann, guest, analyst, auditor;
         ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO revoked;
         ALTER TABLE noex_state OWNER TO ann, ENABLE ROW LEVEL SECURITY;
         CREATE POLICY shown ON noex_state FOR SELECT TO analyst USING (kind = 'shown');
         CREATE POLICY changed ON noex_state TO auditor USING (version > 1)"
    );
    server.execute(&earlier_store).await;
    noex_store::open(&server.url()).await.unwrap();
    let ann = Writer::open(&server.url().replace("admin", "ann:sesame")).await;
    ann.write(row("secret", b"a", 1), all_rows("secret"))
        .await
        .unwrap();
    ann.write(row("shown", b"a", 1), view("{}")).await.unwrap();
    let assert_is_protected = async || {
        for (role, rows) in [("guest", 0), ("analyst", 1), ("auditor", 0)] {
            assert_eq!(visible_rows(&server, role).await, Some(rows), "{role}");
            assert!(!may_send(&server, role).await, "{role}");
        }
        assert_eq!(visible_rows(&server, "revoked").await, None);
        let node = start_node(&server.url()).await;
        assert_eq!(events_with(&node, "row security"), 0);
    };
    assert_is_protected().await;

    // Release 0.1.1 has migrated without row security.
    for table in TABLES.split(", ") {
        server
            .execute(&format!("ALTER TABLE {table} DISABLE ROW LEVEL SECURITY"))
            .await;
    }
    assert!(visible_rows(&server, "guest").await > Some(0));
    server.execute(&repair_in_the_log(&server).await).await;
    assert_is_protected().await;
}

/// Events are cut, so this needs the log of a process.
async fn repair_in_the_log(server: &PostgresServer) -> String {
    let plan = Plan {
        min_hosts: 9,
        ..Plan::default()
    };
    let mut nodes = Nodes::new(server.url(), plan);
    let run = nodes.start().await;
    let mut sql = None;
    eventually("the tables are reported", async || {
        let log = nodes.log(run);
        let warning = log.lines().find(|line| line.contains("lack row security"));
        sql = warning.and_then(|line| Some(line.split_once(" sql=")?.1.to_owned()));
        sql.is_some()
    })
    .await;
    sql.unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c79_a_user_from_whom_rows_are_hidden_is_refused() {
    let server = PostgresServer::new().await;
    let admin = Writer::open(&server.url()).await;
    let state = row("kept", b"a", 1);
    admin.write(state.clone(), all_rows("kept")).await.unwrap();
    // The pooler always logs in as the superuser, whose later sessions take the role.
    let owner = server.client().await;
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON ALL TABLES IN SCHEMA public TO ann;
        ALTER USER admin SET role = ann";
    owner.batch_execute(user).await.unwrap();
    let pooler = PgBouncer::start(&server, 2).await;
    let execute = async |sql: &str| owner.batch_execute(sql).await.unwrap();

    for url in [server.url().replace("admin", "ann:sesame"), pooler.url()] {
        let ann = Writer::open(&url).await;
        assert_eq!(read(&*ann.store, &state).await.as_ref(), Some(&state));
        execute("ALTER TABLE noex_state ENABLE ROW LEVEL SECURITY").await;
        for _attempt in 0..2 {
            assert_is_outage(ann.store.read(&[key("kept")]).await.err(), "row security");
        }
        let error = noex_store::open_to_read(&url).await.err().unwrap();
        assert!(error.to_string().contains("FOR SELECT TO ann"), "{error}");
        let error = refused(&url, "row security can hide rows of public.noex_state").await;
        execute(error.split_once("run: ").unwrap().1).await;
        let ann = Writer::open(&url).await;
        assert_eq!(read(&*ann.store, &state).await.as_ref(), Some(&state));

        // Hidden auxiliary rows don't stop the states.
        for table in TABLES.split(", ") {
            execute(&format!("ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")).await;
        }
        for error in auxiliary_errors(&*ann.store, "kept").await {
            assert_is_outage(error, "row security");
        }
        let cause = ann.refusal(row("kept", b"b", 1), view("{}")).await;
        assert!(cause.contains("CREATE POLICY"), "{cause}");
        let plain = row("plain", url.as_bytes(), 1);
        ann.write(plain, AuxiliaryRows::default()).await.unwrap();

        execute("CREATE POLICY narrow ON noex_state AS RESTRICTIVE USING (version > 1)").await;
        assert_is_outage(ann.store.read(&[key("kept")]).await.err(), "row security");
        execute("DROP POLICY narrow ON noex_state; DROP POLICY \"noex for ann\" ON noex_state")
            .await;
        for table in TABLES.split(", ").chain(["noex_state"]) {
            execute(&format!("ALTER TABLE {table} DISABLE ROW LEVEL SECURITY")).await;
        }
    }
}
