//! The store records the shapes of each protocol, and a program that would misread its states does
//! not start.

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_durable::backend::{Key, Row, StoredTime};
use noex_durable::{Operator, RecordedShapes};
use noex_gen_server::durable::ServerType;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

/// Declares a release that keeps its money in `$money`.
macro_rules! release {
    ($release:ident, $protocol:literal, $key:ty, $money:ident, { $($fields:tt)* }) => {
        mod $release {
            use super::*;

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct Till { $($fields)* }

            #[noex::server(entity, durable, protocol = $protocol, vis = pub(super))]
            impl Till {
                fn init(_key: $key) -> Self {
                    Self::default()
                }

                #[call]
                const fn add(&mut self, euros: u64) -> u64 {
                    self.$money += euros;
                    self.$money
                }
            }
        }
    };
}

#[derive(Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Account {
    tenant: u32,
    user: u32,
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Swapped {
    user: u32,
    tenant: u32,
}

release!(first, "till", Account, euros, { euros: u64 });
release!(swapped, "till", Swapped, euros, { euros: u64 });
release!(text_key, "till", String, euros, { euros: u64 });
release!(renamed, "till", Account, credit, { #[serde(default)] credit: u64 });
release!(with_note, "till", Account, euros, { euros: u64, note: Option<String> });
release!(with_flag, "till", Account, euros, { euros: u64, is_open: Option<bool> });
release!(other_program, "till", Account, visits, { #[serde(default)] visits: u64, page: Option<String> });
release!(without_euros, "till", Account, euros, { #[serde(skip)] euros: u64 });
release!(generic, "Till<u64>", Account, euros, { euros: u64 });
release!(generic_swapped, "Till<u64>", Swapped, euros, { euros: u64 });
release!(other_protocol, "drawer", Account, euros, { euros: u64 });

use first::TillClient as _;

async fn host<E: Entity<Shared = ()>>(net: &TestCluster, node: &str) -> Result<(), StartError> {
    net.run_on(node, async { E::host(()).await.map(drop) })
        .await
}

async fn add(net: &TestCluster, node: &str, euros: u64) -> u64 {
    let till = || first::Till::of(Account { tenant: 1, user: 2 });
    let added = net.run_on(node, async { till().add(euros).await });
    added.await.unwrap()
}

/// Returns three nodes with a store. "a" hosts the first release, and has stored 50 euros.
async fn in_use() -> TestCluster {
    let net = with_stores().await;
    host::<first::Till>(&net, "a").await.unwrap();
    assert_eq!(add(&net, "a", 50).await, 50);
    net
}

async fn with_stores() -> TestCluster {
    let net = cluster(3).await;
    for node in ["a", "b", "c"] {
        net.open_store(node).await.unwrap();
    }
    net
}

async fn restart(net: &TestCluster, node: &str) -> Store {
    net.restart(node).await;
    net.open_store(node).await.unwrap()
}

fn store(net: &TestCluster) -> Store {
    Store::of(&net.node("c")).unwrap()
}

async fn record(net: &TestCluster) -> Option<RecordedShapes> {
    let rows = store(net).rows();
    RecordedShapes::read(&rows, Some("till"))
        .await
        .unwrap()
        .pop()
}

async fn shape_count(net: &TestCluster) -> usize {
    record(net).await.map_or(0, |record| record.shapes().len())
}

async fn row(net: &TestCluster) -> Row {
    let store = store(net);
    let keys = [Key::shapes("till")];
    let rows = store.backend().read(&keys).await;
    rows.unwrap().remove(0).unwrap().row
}

#[track_caller]
fn assert_refused<T>(started: Result<T, StartError>, parts: &[&str]) -> String {
    let text = started.map(drop).unwrap_err().to_string();
    assert!(
        text.contains("would misread the stored states of `till`"),
        "{text}"
    );
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    text
}

/// Checks that `E` is refused beside the first release and after it, and leaves no trace.
async fn assert_never_starts<E: Entity<Shared = ()>>(parts: &[&str]) {
    let net = in_use().await;
    // This node has opened the store before anything was recorded.
    assert_refused(host::<E>(&net, "b").await, parts);
    assert_eq!(add(&net, "a", 0).await, 50);

    restart(&net, "a").await;
    assert_refused(host::<E>(&net, "a").await, parts);
    assert_eq!(shape_count(&net).await, 1);

    restart(&net, "a").await;
    host::<first::Till>(&net, "a").await.unwrap();
    assert_eq!(add(&net, "a", 0).await, 50);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_release_that_swaps_the_fields_of_its_key_does_not_start() {
    assert_never_starts::<swapped::Till>(&["tenant", "user"]).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_release_with_another_type_of_key_does_not_start() {
    assert_never_starts::<text_key::Till>(&["key"]).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_release_that_renames_a_field_does_not_start() {
    assert_never_starts::<renamed::Till>(&["euros", "credit", "rename"]).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_another_program_with_the_same_protocol_does_not_start() {
    assert_never_starts::<other_program::Till>(&["euros", "visits", "another `protocol`"]).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_rename_is_refused_after_an_abandoned_removal() {
    let net = in_use().await;
    host::<without_euros::Till>(&net, "b").await.unwrap();
    net.stop("b").await;
    restart(&net, "a").await;
    host::<first::Till>(&net, "a").await.unwrap();
    assert_refused(host::<renamed::Till>(&net, "c").await, &["euros", "credit"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_removal_that_is_deployed_again_refuses_no_later_field() {
    let net = in_use().await;
    host::<without_euros::Till>(&net, "b").await.unwrap();
    let mut sizes = Vec::new();
    for _ in 0..2 {
        restart(&net, "a").await;
        host::<first::Till>(&net, "a").await.unwrap();
        restart(&net, "b").await;
        host::<without_euros::Till>(&net, "b").await.unwrap();
        sizes.push(row(&net).await.data.unwrap().len());
    }
    assert_eq!(sizes[0], sizes[1], "the record must not grow");

    restart(&net, "a").await;
    host::<renamed::Till>(&net, "a").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_command_in_a_refusal_quotes_the_protocol_name() {
    let net = with_stores().await;
    let first = async { generic::Till::start(Account::default()).name("one").await };
    net.run_on("a", first).await.unwrap();
    sleep(secs(1)).await;

    let error = host::<generic_swapped::Till>(&net, "b").await.unwrap_err();
    let command = "noex store shapes STORE 'Till<u64>' --accept ";
    assert!(error.to_string().contains(command), "{error}");
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_protocol_without_states_refuses_no_release() {
    let net = with_stores().await;
    host::<first::Till>(&net, "a").await.unwrap();
    host::<swapped::Till>(&net, "b").await.unwrap();
    net.stop("b").await;

    // The first release still starts after it has stored a state.
    assert_eq!(add(&net, "a", 50).await, 50);
    restart(&net, "a").await;
    host::<first::Till>(&net, "a").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_named_server_a_standby_and_a_distributed_child_are_refused() {
    let net = with_stores().await;
    let named = || first::Till::start(Account::default()).name(Global("till"));
    net.run_on("a", async { named().await }).await.unwrap();
    sleep(secs(1)).await;

    let changed = || renamed::Till::start(Account::default());
    let local = net.run_on("b", async { changed().name("local").await });
    assert_refused(local.await, &["credit"]);

    let standby = ChildSpec::new("till", move || changed().name(Global("till")));
    let supervisor = Supervisor::builder().child(standby);
    let started = net.run_on("b", async { supervisor.start().await });
    assert_refused(started.await, &["credit"]);

    let supervisor = DistributedSupervisor::builder("s").child(ChildSpec::new("till", changed));
    let started = net.run_on("b", async { supervisor.start().await });
    assert_refused(started.await, &["credit"]);
    assert_eq!(shape_count(&net).await, 1);
}

#[tokio::test(start_paused = true)]
async fn one_program_may_have_two_types_with_one_protocol() {
    let net = with_stores().await;
    let mut versions = Vec::new();
    for _ in 0..3 {
        let start = async {
            first::Till::start(Account::default()).name("one").await?;
            sleep(secs(1)).await;
            renamed::Till::start(Account::default()).name("two").await
        };
        net.run_on("a", start).await.unwrap();
        restart(&net, "a").await;
        versions.push(row(&net).await.version);
    }
    assert_eq!(versions[1], versions[2], "not each start may write");
}

#[tokio::test(start_paused = true)]
async fn contract_c102_nodes_that_record_at_once_lose_no_shape() {
    let net = with_stores().await;
    let started = tokio::join!(
        host::<first::Till>(&net, "a"),
        host::<with_note::Till>(&net, "b"),
        host::<with_flag::Till>(&net, "c"),
    );
    assert_eq!(started, (Ok(()), Ok(()), Ok(())));
    assert_eq!(shape_count(&net).await, 3);
    assert_eq!(store(&net).kinds().await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_an_accepted_shape_starts() {
    let net = in_use().await;
    let error = assert_refused(host::<renamed::Till>(&net, "b").await, &[]);
    let (_, id) = error
        .split_once("noex store shapes STORE till --accept ")
        .unwrap();

    let store = store(&net);
    let mut operator = Operator::with_tool(store.backend(), None, StoredTime::from_millis(0));
    let record = record(&net).await.unwrap();
    record.accept(&id[..16], &mut operator).await.unwrap();

    assert_refused(host::<swapped::Till>(&net, "c").await, &[]);
    host::<renamed::Till>(&net, "b").await.unwrap();
    assert_eq!(shape_count(&net).await, 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_damaged_record_refuses_no_release() {
    let net = in_use().await;
    let store = store(&net);
    let row = row(&net).await;
    let damaged = Row::plain(
        row.key,
        row.version.next(),
        row.data.map(|data| data.slice(1..)),
    );
    let lease = store.backend().begin_lease().await.unwrap();
    let written = store.backend().write(lease, [damaged.into()].into());
    assert_eq!(written.await, Ok(vec![]));

    restart(&net, "a").await;
    host::<renamed::Till>(&net, "a").await.unwrap();
    assert_eq!(shape_count(&net).await, 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_recorded_types_need_no_request_even_in_an_outage() {
    let net = in_use().await;
    host::<other_protocol::Till>(&net, "a").await.unwrap();
    let store = restart(&net, "b").await;
    net.cut_store("b");

    let began = Instant::now();
    for server_type in [
        ServerType::of::<first::Till>(),
        ServerType::of::<other_protocol::Till>(),
    ] {
        store
            .admit(net.node("b").local(), server_type)
            .await
            .unwrap();
    }
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_type_that_starts_in_an_outage_is_compared_with_the_copy_and_recorded_later() {
    let net = in_use().await;
    restart(&net, "b").await;
    restart(&net, "c").await;
    net.cut_store("b");
    net.cut_store("c");
    assert_refused(host::<renamed::Till>(&net, "c").await, &["credit"]);
    host::<with_note::Till>(&net, "b").await.unwrap();

    net.heal();
    sleep(secs(20)).await;
    assert_eq!(shape_count(&net).await, 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_running_node_records_its_shapes_again_after_a_restore() {
    let net = with_stores().await;
    sleep(secs(2)).await;
    let backup = Instant::now();
    sleep(secs(1)).await;
    host::<first::Till>(&net, "a").await.unwrap();
    assert_eq!(add(&net, "a", 50).await, 50);

    net.fail_over_store(backup.elapsed());
    // In PostgreSQL, the restore itself ends the lease.
    net.cut_store("a");
    sleep(secs(10)).await;
    net.heal();
    sleep(secs(10)).await;
    assert_eq!(add(&net, "a", 1).await, 1);
    assert_refused(host::<renamed::Till>(&net, "b").await, &["credit"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_check_reports_the_refusal_and_records_nothing() {
    let net = in_use().await;
    let refusal = store(&net).check::<renamed::Till>().await.unwrap().refusal;
    assert_refused(host::<renamed::Till>(&net, "b").await, &[&refusal.unwrap()]);

    let report = store(&net).check::<with_note::Till>().await.unwrap();
    assert_eq!(report.refusal, None);
    assert_eq!(shape_count(&net).await, 1);
}
