//! `noex store migrate`, and the SQL that a failed start advises.

use std::process::Command;

use futures_util::future::join_all;
use noex_testkit::{PostgresServer, cli, postgres_program, run};
use tempfile::TempDir;

use super::program::{assert_fails, file_url, noex};
use crate::stores::conformance::{row, write_all};

const GUIDE: &str = include_str!("../../../docs/guide/operating-postgresql.md");

const CURRENT: &str = "orders.noex_store WHERE revision = 4";

/// Leaves the tables of the first release.
const UNDO_MIGRATIONS: &str = "SET search_path = orders;
    DROP TABLE noex_receipt, noex_message, noex_log, noex_trim, noex_view;
    ALTER TABLE noex_store DROP version, DROP revision";

/// Returns a block of code after a heading.
fn block(page: &'static str, heading: &str, index: usize) -> &'static str {
    let (_, section) = page.split_once(heading).unwrap();
    let block = section.split("```").nth(2 * index + 1).unwrap();
    block.split_once('\n').unwrap().1
}

/// Starts a server with the users and the schema of the guide.
async fn start() -> PostgresServer {
    let server = PostgresServer::new().await;
    let users = "CREATE USER owner PASSWORD 'sesame'; CREATE USER shop PASSWORD 'sesame'";
    server.execute(users).await;
    server.execute(block(GUIDE, "# Migrate by hand", 0)).await;
    server
}

fn url_of(server: &PostgresServer, user: &str) -> String {
    server.url().replace("admin", &format!("{user}:sesame"))
}

fn run_shell(server: &PostgresServer, commands: &str) {
    let script = commands
        .replace("postgres://owner@db/shop", &url_of(server, "owner"))
        .replace("noex store", "\"$NOEX\" store")
        .replace("psql ", "\"$PSQL\" ");
    let folder = TempDir::new().unwrap();
    run(Command::new("sh")
        .args(["-ec", &script])
        .env("NOEX", cli().get_program())
        .env("PSQL", postgres_program("psql"))
        .current_dir(&folder));
}

async fn migrate(url: &str, flags: &[&str]) -> Result<String, String> {
    noex(&[&["store", "migrate", url], flags].concat()).await
}

async fn assert_works(url: &str) {
    let store = noex_store::open(url).await.unwrap();
    assert_eq!(store.auxiliary().check().await, Ok(()));
    let key: [u8; 8] = rand::random();
    let lease = write_all(&*store, [row("note", &key, 1)]).await;
    store.close(lease).await.unwrap();
}

async fn error_of_start(url: &str) -> String {
    noex_store::open(url).await.unwrap_err().to_string()
}

/// Runs the SQL in the error of a start, as a user with another `search_path`, and returns it.
async fn follow_advice(server: &PostgresServer, url: &str) -> String {
    let error = error_of_start(url).await;
    let (_, sql) = error.split_once(" run: ").expect(&error);
    server.execute(sql).await;
    sql.into()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn both_recipes_of_the_guide_create_and_migrate_the_tables() {
    let by_hand = block(GUIDE, "# Migrate by hand", 1);
    let with_tool = block(GUIDE, "# Use your own migration tool", 0);
    for recipe in [by_hand, with_tool] {
        let server = start().await;
        let shop = url_of(&server, "shop");
        migrate(&url_of(&server, "owner"), &["--print"])
            .await
            .unwrap();
        assert_eq!(server.count("pg_class WHERE relname ^@ 'noex'").await, 0);
        run_shell(&server, recipe);
        assert_works(&shop).await;

        server.execute(UNDO_MIGRATIONS).await;
        let running = noex_store::open(&shop).await.unwrap();
        running.auxiliary().check().await.unwrap_err();
        for _ in 0..2 {
            run_shell(&server, recipe);
            assert_eq!(server.count(CURRENT).await, 1);
        }
        assert_eq!(running.auxiliary().check().await, Ok(()));
        assert_eq!(server.count("orders.noex_state").await, 1);
        assert_eq!(
            run(cli()
                .args(["store", "migrate", "--print"])
                .env("NOEX_STORE", shop)),
            ""
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn migrations_can_run_at_the_same_time() {
    let server = start().await;
    let owner = url_of(&server, "owner");
    for _ in 0..2 {
        for outcome in join_all((0..4).map(|_| migrate(&owner, &["--grant", "shop"]))).await {
            outcome.unwrap();
        }
        assert_eq!(server.count(CURRENT).await, 1);
        server.execute(UNDO_MIGRATIONS).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_migration_that_leaves_the_store_unusable_fails_with_the_cause() {
    let server = start().await;
    let owner = url_of(&server, "owner");
    let shop = url_of(&server, "shop");
    assert_fails(migrate(&shop, &[]).await, "permission denied");
    assert_fails(
        migrate(&owner, &["--grant", "typo"]).await,
        "\"typo\" does not exist",
    );
    migrate(&owner, &["--grant", "shop"]).await.unwrap();

    server.execute(r#"CREATE USER "A""b""#).await;
    let grant = ["--grant", "A\"b"];
    assert_fails(migrate(&shop, &grant).await, "only the owner");
    assert_fails(migrate(&owner, &grant).await, r#"SCHEMA orders TO "A""b";"#);

    server.execute(UNDO_MIGRATIONS).await;
    assert_fails(migrate(&shop, &[]).await, "must be owner");
    migrate(&owner, &[]).await.unwrap();
    for (damage, cause) in [
        ("DROP TABLE orders.noex_log", "restore them: noex_log"),
        ("UPDATE orders.noex_store SET version = 9", "newer release"),
        ("DELETE FROM orders.noex_store", "schema-only dump"),
    ] {
        server.execute(damage).await;
        assert_fails(migrate(&owner, &[]).await, cause);
        assert_fails(migrate(&owner, &["--print"]).await, cause);
    }
}

#[tokio::test]
async fn a_file_is_neither_migrated_nor_created() {
    let folder = TempDir::new().unwrap();
    assert_fails(
        migrate(&file_url(&folder, "data"), &[]).await,
        "only PostgreSQL",
    );
    assert!(!folder.path().join("data").exists());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_advised_sql_mends_a_schema_that_is_missing_or_closed() {
    let server = start().await;
    server.execute("CREATE SCHEMA closed").await;
    let shop = url_of(&server, "shop");
    let with_path = |path: &str| format!("{shop}?options=-csearch_path%3D{path}");
    for path in [
        "Missing",
        "%22A,%22%22b%22",
        "other,closed",
        "absent,orders",
        "%22$user%22",
    ] {
        follow_advice(&server, &with_path(path)).await;
        assert_works(&with_path(path)).await;
    }
    let error = error_of_start(&with_path("")).await;
    assert!(error.ends_with("in the `search_path`"), "{error}");

    let error = error_of_start(&shop).await;
    assert!(error.contains("`SET search_path = orders`"), "{error}");
    server.execute("DROP TABLE closed.noex_store").await;
    let error = error_of_start(&with_path("closed")).await;
    assert!(error.ends_with("already exists)"), "{error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_advised_sql_mends_a_dump_without_rights_and_data() {
    let server = start().await;
    let owner = url_of(&server, "owner");
    let shop = url_of(&server, "shop");
    migrate(&owner, &[]).await.unwrap();
    let restore = format!(
        "'{}' --schema-only --no-acl --clean --table='noex_*' --file=dump {owner}
        psql {owner} -v ON_ERROR_STOP=1 -f dump",
        postgres_program("pg_dump").display()
    );

    for is_of_first_release in [false, true] {
        if is_of_first_release {
            server.execute(UNDO_MIGRATIONS).await;
        }
        run_shell(&server, &restore);
        assert!(follow_advice(&server, &shop).await.starts_with("GRANT"));
        let insert = follow_advice(&server, &shop).await;
        // Each node logs it, so it may be run twice.
        server.execute(&insert).await;
        if is_of_first_release {
            migrate(&owner, &[]).await.unwrap();
        }
        assert_eq!(server.count(CURRENT).await, 1);
        assert_works(&shop).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_migration_names_its_schema_and_warns_of_a_second_store() {
    let server = start().await;
    let owner = url_of(&server, "owner");
    let report = migrate(&owner, &[]).await.unwrap();
    assert_eq!(
        report.trim(),
        "done: created the tables in the schema orders"
    );
    server.execute(UNDO_MIGRATIONS).await;
    let report = migrate(&owner, &[]).await.unwrap();
    assert_eq!(
        report.trim(),
        "done: migrated the tables in the schema orders"
    );

    server
        .execute("CREATE SCHEMA other AUTHORIZATION owner")
        .await;
    let other = format!("{owner}?options=-csearch_path%3Dother");
    let report = migrate(&other, &[]).await.unwrap();
    assert!(report.contains("orders has a store too"), "{report}");
}
