//! Tests that a store is found where the first release, which ignored most variables, has put it.

use super::lab::Lab;

/// The first release goes to the default port of `{ip}`, and there to the database `ann`.
const URL: &str = "postgres://ann@{ip}";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_variable_that_the_first_release_ignored_does_not_move_the_store() {
    let lab = Lab::new(&["a", "b"]).await;
    for server in &lab.servers {
        server.execute("CREATE DATABASE ann").await;
    }
    lab.execute(0, "ann", "CREATE SCHEMA other").await;
    lab.write(
        ".pg_service.conf",
        0o600,
        "[shop]\ndbname=shop\n[locked]\npassword=wrong\n[safe]\nsslmode=require",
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

    // Without further variables, the store is created where the first release has put it.
    lab.task("write", "PGPASSWORD=sesame", URL).await.unwrap();
    let environment = "PGPASSWORD=sesame PGDATABASE=shop";
    lab.task("read", environment, URL).await.unwrap();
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
    an_invalid_variable_leaves_the_others_in_force(&lab).await;
    a_refused_login_does_not_hide_the_store(&lab).await;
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

async fn an_invalid_variable_leaves_the_others_in_force(lab: &Lab) {
    for invalid in ["PGPORT=http", "PGREQUIREAUTH=md5", "PGSERVICE=missing"] {
        // The server can meet none of these demands.
        for demand in [
            "PGSSLMODE=require",
            "PGREQUIRESSL=1",
            "PGCHANNELBINDING=require",
            "PGSERVICE=safe",
        ] {
            let environment = format!("PGPASSWORD=sesame {invalid} {demand}");
            let outcome = lab.node(&environment, URL).await;
            assert!(outcome.is_err(), "{environment}: {outcome:?}");
        }
        lab.write("passwords", 0o600, "*:*:*:ann:sesame");
        let environment = format!("{invalid} PGPASSFILE={{folder}}/passwords");
        let (session, _) = lab.node(&environment, URL).await.expect(invalid);
        assert_eq!(session, "a ann.public ann plain");
    }
}

/// The password is only known for the place where `psql` goes.
async fn a_refused_login_does_not_hide_the_store(lab: &Lab) {
    lab.write("partial", 0o600, "*:{b}:*:ann:sesame\n*:*:shop:ann:sesame");
    for (variable, place) in [
        ("PGDATABASE=shop", "{ip}:5432/shop"),
        ("PGPORT={b}", "{ip}:{b}/ann"),
    ] {
        let environment = format!("PGPASSFILE={{folder}}/partial {variable}");
        let error = lab.node(&environment, URL).await.unwrap_err();
        assert_names(lab, &error, [place, "{ip}:5432/ann"]);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_first_start_goes_where_psql_goes_if_the_earlier_place_has_no_server_or_no_store() {
    let lab = Lab::new(&["a"]).await;
    lab.forward(lab.servers[0].port, Some(0)).await;
    let port = "postgres://ann@{ip}/shop";
    let warning = "can't be examined";
    let url = "postgres://{ip}:{a}";
    let locked = "postgres://rita@{ip}:{a}";
    // The first release would log in as the user of the operating system.
    let rules = lab.servers[0].folder().join("pg_hba.conf");
    let text = std::fs::read_to_string(&rules).unwrap();
    let text = text.replace("all all   all trust", "all admin all trust");
    std::fs::write(rules, text).unwrap();
    lab.servers[0].configure("work_mem", "5000").await;
    for (variables, address, warns) in [
        ("PGPORT={a}", port, true),
        ("PGUSER=ann", "postgres://{ip}:{a}/shop", false),
        ("PGUSER=ann PGDATABASE=shop", url, false),
        ("PGDATABASE=shop", locked, false),
    ] {
        let environment = format!("PGPASSWORD=sesame {variables}");
        for is_first in [true, false] {
            let (_, log) = lab.node(&environment, address).await.expect(variables);
            assert_eq!(log.contains("store created"), is_first, "{log}");
            assert_eq!(log.contains(warning), warns, "{log}");
        }
        let remove = "DROP TABLE noex_store, noex_lease, noex_state";
        lab.execute(0, "shop", remove).await;
    }
}

fn assert_names(lab: &Lab, error: &str, places: [&str; 2]) {
    for place in places {
        assert!(error.contains(&lab.fill(place)), "{error}");
    }
}
