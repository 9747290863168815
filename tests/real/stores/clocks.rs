//! Nodes on PostgreSQL whose wall clocks are days ahead or behind.

use noex_testkit::{NodeCommand, NodeGroup, PostgresServer, Process, example, free_port};
use serde_json::json;
use test_stores::ledger::{Report, Transfer};
use test_stores::wait::eventually;

/// Lets the teller `name` make a transfer with an id. Returns the number of its entry in the log.
async fn pay(group: &NodeGroup, name: &str, teller: &Process) -> u64 {
    let output = group.output(name);
    let answers = || {
        let text = output.text();
        let reports = text.lines().flat_map(serde_json::from_str::<Report>);
        Vec::from_iter(reports.filter(|report| !matches!(report, Report::Ready)))
    };
    let transfer = Transfer {
        number: 1,
        from: 0,
        to: 1,
        cents: 1,
        has_id: true,
    };
    teller.write(&format!("{}\n", json!(transfer))).unwrap();
    eventually("the teller answers", async || !answers().is_empty()).await;
    let entry = match answers().remove(0) {
        Report::Answered { entry, .. } => Ok(entry),
        other @ (Report::Ready | Report::Failed { .. }) => Err(other),
    };
    entry.unwrap().unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL and faketime"]
async fn a_receipt_from_a_node_that_is_behind_survives_the_purge_of_one_that_is_ahead() {
    let server = PostgresServer::new().await;
    let mut group = NodeGroup::default();
    let mut ports = Vec::new();
    let mut start = |group: &mut NodeGroup, name, clock| {
        let port = free_port();
        let node = NodeCommand::new(example("test_store_node"), name)
            .port(port)
            .advertise(port)
            .seed_ports(ports.iter().copied())
            .store(&server.url())
            .shift_clock(clock)
            .variable("TEST_TELLER", 1);
        ports.push(port);
        group.spawn(node)
    };
    let behind = start(&mut group, "behind", "-2d");
    assert_eq!(pay(&group, "behind", &behind).await, 1);
    let hours_left = "(expires / 1e3 - extract(epoch FROM now())) / 3600";
    let for_a_day = format!("noex_receipt WHERE {hours_left} BETWEEN 23.9 AND 24.1");
    assert_eq!(server.count(&for_a_day).await, 1);

    let ahead = start(&mut group, "ahead", "+2d");
    eventually("the node has its lease", async || {
        server.count("noex_lease").await == 2
    })
    .await;
    drop(behind);
    // An expired receipt shows when the remaining node has purged.
    let copy = "INSERT INTO noex_receipt
        SELECT (jsonb_populate_record(r, '{\"kind\": \"expired\", \"expires\": 1}')).*
        FROM noex_receipt r";
    server.execute(copy).await;
    eventually("the node has purged", async || {
        server.count("noex_receipt WHERE kind = 'expired'").await == 0
    })
    .await;
    assert_eq!(pay(&group, "ahead", &ahead).await, 1);
}
