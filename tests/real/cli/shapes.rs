//! `noex store shapes`, and what the other commands do with the recorded shapes.

use noex::prelude::*;
use noex_core::task::within;
use noex_testkit::PostgresServer;
use tempfile::TempDir;

use crate::cli::program::{assert_fails, backup, copy, file_url, noex};
use crate::stores::checking::{assert_exits, check_store};

/// Declares a release with the protocol of a type of the test program, which has other fields.
macro_rules! release {
    ($name:ident, $field:ident) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name {
            #[serde(default)]
            $field: String,
        }

        #[noex::server(durable, protocol = "account")]
        impl $name {
            fn init() -> Self {
                Self::default()
            }
        }
    };
}

release!(First, owner);
release!(Renamed, holder);

/// Runs a program that starts one server, and stores its state.
async fn run<S: GenServer<Args = ()>>(url: &str) -> Result<(), String> {
    let node = Node::start_local().await;
    node.open_store(url).await.unwrap();
    let started = within(node.local(), async { S::start(()).name("ann").await }).await;
    node.stop().await;
    started.map(drop).map_err(|error| error.to_string())
}

async fn shapes_follow_their_type(url: &str, other: &str) {
    run::<First>(url).await.unwrap();
    let error = run::<Renamed>(url).await.unwrap_err();
    assert!(
        error.contains("owner") && error.contains("holder"),
        "{error}"
    );
    assert_exits(check_store(url), 1, &["would not start: ", "owner"]);

    let listed = noex(&["store", "shapes", url]).await.unwrap();
    assert!(
        listed.contains(r#""kind":"account""#) && listed.contains("owner"),
        "{listed}"
    );
    assert_eq!(listed.lines().count(), 1, "{listed}");
    for command in ["list", "usage"] {
        let lines = noex(&["store", command, url]).await.unwrap();
        assert_eq!(lines.lines().count(), 1, "{lines}");
    }

    let copied = copy(url, other).await.unwrap();
    assert!(copied.contains("the same 1 states"), "{copied}");
    assert_eq!(run::<Renamed>(other).await, Err(error.clone()));

    let accept = async |id| noex(&["store", "shapes", other, "account", "--accept", id]).await;
    assert_fails(accept("typo").await, "ID is not valid");
    accept(&error.split_once("--accept ").unwrap().1[..16])
        .await
        .unwrap();
    run::<Renamed>(other).await.unwrap();
    run::<First>(other).await.unwrap();

    let delete = ["store", "delete", url, "account", "--all", "--yes"];
    assert!(noex(&delete).await.unwrap().contains("recorded shapes"));
    assert_eq!(noex(&["store", "shapes", url]).await.unwrap(), "");
    run::<Renamed>(url).await.unwrap();
    run::<First>(url).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn contract_c102_the_shapes_in_a_file_are_listed_copied_accepted_and_deleted() {
    let folder = TempDir::new().unwrap();
    shapes_follow_their_type(&file_url(&folder, "data"), &file_url(&folder, "copy")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c102_the_shapes_in_postgresql_are_listed_copied_accepted_and_deleted() {
    let [server, other] = [PostgresServer::new().await, PostgresServer::new().await];
    shapes_follow_their_type(&server.url(), &other.url()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_shapes_of_its_source_and_no_others() {
    let folder = TempDir::new().unwrap();
    let [url, target] = ["data", "backup"].map(|name| file_url(&folder, name));
    run::<First>(&url).await.unwrap();

    let node = Node::start_local().await;
    node.open_store(&target).await.unwrap();
    let host = crate::stores::stored_wallets::Euros::host(());
    within(node.local(), host.into_future()).await.unwrap();
    node.stop().await;

    backup(&url, &target).await.unwrap();
    let original = noex(&["store", "shapes", &url]).await;
    assert_eq!(noex(&["store", "shapes", &target]).await, original);
}
