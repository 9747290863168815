//! Tests that a store is found where the first release, which ignored most variables, has put it.

use std::path::Path;

use super::lab::{Lab, current};

/// The first release goes to the default port of `{ip}`, and there to the database `ann`.
const URL: &str = "postgres://ann@{ip}";

#[tokio::test]
#[ignore = "needs PostgreSQL and the node of the first release"]
async fn contract_c65_a_variable_that_the_first_release_ignored_does_not_move_the_store() {
    let lab = Lab::new(&["a", "b"]).await;
    for server in &lab.servers {
        server.execute("CREATE DATABASE ann").await;
    }
    lab.execute(0, "ann", "CREATE SCHEMA other").await;
    lab.write(
        ".pg_service.conf",
        0o600,
        "[shop]\ndbname=shop\n[locked]\npassword=wrong",
    );
    lab.forward(lab.servers[1].port, Some(1)).await;

    // As long as the earlier place can't be examined, no store is created elsewhere.
    let closed = lab.forward(5432, None).await;
    let error = lab
        .node("PGPASSWORD=sesame PGPORT={b}", URL)
        .await
        .unwrap_err();
    assert_names(&lab, &error, ["{ip}:{b}/ann", "{ip}:5432/ann"]);
    closed.abort();
    closed.await.unwrap_err();
    lab.forward(5432, Some(0)).await;

    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/releases/afe9743/node");
    let environment = "PGPASSWORD=sesame PGDATABASE=shop";
    lab.task(&release, "write", environment, URL).await.unwrap();
    lab.task(&current(), "read", environment, URL)
        .await
        .unwrap();
    lab.watch_store(0, "ann", "public").await;
    for variable in [
        "PGDATABASE=shop",
        "PGDATABASE=missing",
        "PGPORT={b}",
        "PGPORT=tcp://{ip}:5432",
        "PGOPTIONS=-csearch_path=other",
        "PGSERVICE=shop",
        "PGSERVICE=locked",
        "PGSERVICE=missing",
        "PGTARGETSESSIONATTRS=standby",
    ] {
        let environment = format!("PGPASSWORD=sesame {variable}");
        let (session, log) = lab.node(&environment, URL).await.expect(variable);
        assert_eq!(session, "a ann.public ann plain", "{variable}");
        assert!(log.contains("using this store"), "{variable}: {log}");
    }
    let absent = "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_tables
        WHERE tablename = 'noex_store' AND
        (current_database(), schemaname, current_setting('cluster_name'))
            <> ('ann', 'public', 'a')); END $$";
    for (server, database) in [(0, "ann"), (0, "shop"), (1, "ann")] {
        lab.execute(server, database, absent).await;
    }

    // Without a store at the earlier place, a new one is created where psql goes.
    let (session, _) = lab
        .node(environment, "postgres://ann@{ip}:{b}")
        .await
        .unwrap();
    assert_eq!(session, "a new store");
    lab.execute(1, "shop", "SELECT FROM noex_store").await;

    lab.create_store(0, "shop", "public").await;
    let error = lab.node(environment, URL).await.unwrap_err();
    assert_names(&lab, &error, ["{ip}:5432/shop", "{ip}:5432/ann"]);
}

fn assert_names(lab: &Lab, error: &str, places: [&str; 2]) {
    for place in places {
        assert!(error.contains(&lab.fill(place)), "{error}");
    }
}
