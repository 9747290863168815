//! Tests with a server that has the settings and roles of a hosted database.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use noex_testkit::PostgresServer;
use rustix::process::Signal;
use tempfile::TempDir;

use super::outages::{events_with, start_node};
use crate::stores::conformance::{read, row, write_all};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_defaults_of_hosted_databases_work() {
    let mut server = PostgresServer::new().await;
    the_public_roles_of_supabase_get_no_rights(&server).await;
    a_secret_of_kubernetes_is_a_password_file(&server).await;
    the_storage_of_neon_is_no_standby(&mut server).await;
    the_storage_of_aurora_needs_no_full_pages(&mut server).await;
}

async fn the_public_roles_of_supabase_get_no_rights(server: &PostgresServer) {
    let roles = "CREATE ROLE anon; CREATE ROLE authenticated;
        ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated;
        ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO anon, authenticated";
    server.execute(roles).await;
    let node = start_node(&server.url()).await;
    let granted = "pg_class, aclexplode(relacl) WHERE relname ^@ 'noex_' AND grantee <> relowner";
    assert_eq!(server.count(granted).await, 0);
    assert_eq!(events_with(&node, "row security"), 0);

    server.execute("GRANT SELECT ON noex_state TO anon").await;
    let node = start_node(&server.url()).await;
    assert_eq!(events_with(&node, "lack row security"), 1);
}

/// The password is like a token of RDS, which has a colon.
async fn a_secret_of_kubernetes_is_a_password_file(server: &PostgresServer) {
    server
        .execute("CREATE USER ann SUPERUSER PASSWORD 'db:5432/?Action=connect'")
        .await;
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("pgpass");
    fs::write(&file, r"*:*:*:ann:db\:5432/?Action=connect").unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o440)).unwrap();
    let url = format!(
        "{}?passfile={}",
        server.url().replace("admin", "ann"),
        file.display()
    );
    let belongs_to_root = file.metadata().unwrap().uid() == 0;
    assert_eq!(noex_store::open(&url).await.is_ok(), belongs_to_root);
}

/// No commit ends on this server, so the read is none.
async fn the_storage_of_neon_is_no_standby(server: &mut PostgresServer) {
    let state = row("neon", b"a", 1);
    write_all(
        &*noex_store::open(&server.url()).await.unwrap(),
        [state.clone()],
    )
    .await;
    server.stop(Signal::INT);
    server
        .start(&["--fsync=off", "--synchronous_standby_names=walproposer"])
        .await;
    let node = noex::Node::start_local().await;
    node.local().keep_events();
    let url = server.url();
    let store = noex_core::task::within(node.local(), noex_store::open(&url)).await;
    assert_eq!(read(&*store.unwrap(), &state).await, Some(state));
    assert_eq!(events_with(&node, "can lose answered changes"), 0);
}

async fn the_storage_of_aurora_needs_no_full_pages(server: &mut PostgresServer) {
    server.stop(Signal::INT);
    server.start(&["--full_page_writes=off"]).await;
    let warnings = async || events_with(&start_node(&server.url()).await, "can lose answered");
    assert_eq!(warnings().await, 1);
    let aurora = "CREATE FUNCTION aurora_version() RETURNS text LANGUAGE sql AS 'SELECT 1::text'";
    server.execute(aurora).await;
    assert_eq!(warnings().await, 0);
}
