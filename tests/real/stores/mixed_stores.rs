//! Tests a cluster with two stores, and a store with two clusters.

use noex_testkit::{PostgresServer, SECRET};

use crate::stores::bank::Bank;

async fn new_database(server: &PostgresServer, name: &str) -> String {
    server.execute(&format!("CREATE DATABASE {name}")).await;
    format!("postgres://admin@127.0.0.1:{}/{name}", server.port)
}

/// Stores a balance of 100 at `right`. Then starts the node "b" with the store `wrong`: first after
/// the node "a" with the right store, and then before it.
async fn the_right_store_stays(role: &'static str, right: &str, wrong: &str) {
    let mut bank = Bank::new(role);
    bank.start("a", right).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    let started = bank.start("b", wrong).await;
    // A supervisor stands by for a name, and a host ends.
    assert_eq!(started == "started Ok(())", role == "named", "{role}");
    assert!(bank.add("b", 1).await.starts_with("failed"), "{role}");
    assert_eq!(bank.add("a", 5).await, "105 on a", "{role}");
    bank.logs("a", "wrong_store").await;
    bank.logs("b", "wrong_store").await;

    if role == "entity" {
        bank.role = "caller";
        bank.start("c", "").await;
        assert_eq!(bank.add("c", 0).await, "105 on a");
        bank.kill("c");
        bank.role = role;
    }
    bank.stop("a").await;
    assert!(bank.add("b", 1).await.starts_with("failed"), "{role}");

    // Alone, the node can't know better. From now on its store has a state too.
    bank.kill("b");
    bank.start("b", wrong).await;
    assert_eq!(bank.add("b", 1).await, "1 on b", "{role}");
    bank.start("a", right).await;
    for node in ["a", "b"] {
        bank.logs(node, "both stores have states").await;
        assert!(bank.add(node, 1).await.starts_with("failed"), "{role}");
    }
    bank.stop("b").await;
    bank.stop("a").await;
    bank.start("a", right).await;
    assert_eq!(bank.add("a", 0).await, "105 on a", "{role}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_an_empty_store_never_displaces_one_with_states() {
    let server = PostgresServer::new().await;
    let mistyped = new_database(&server, "mistyped").await;
    let other = new_database(&server, "other").await;
    let third = new_database(&server, "third").await;
    the_right_store_stays("entity", &server.url(), &mistyped).await;
    // A shared store has no advantage.
    the_right_store_stays("named", "file:data", &other).await;
    the_right_store_stays("child", &third, "file:own").await;
}

#[tokio::test]
#[ignore = "takes long: a node stops while its call waits"]
async fn a_node_does_not_call_a_host_with_another_store_before_it_hosts_itself() {
    let mut bank = Bank::new("entity");
    bank.start("a", "file:right").await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    bank.stop("a").await;
    bank.start("b", "file:wrong").await;
    assert_eq!(bank.add("b", 0).await, "0 on b");
    bank.role = "caller";
    bank.start("a", "file:right").await;
    let waiting = bank.order("a", [1, 5, 0]);

    // A node whose store is for other servers can call.
    bank.start("c", "file:unrelated").await;
    assert_eq!(bank.add("c", 0).await, "0 on b");
    bank.stop("a").await;
    assert!(bank.answer(waiting).await.starts_with("failed"));
    assert_eq!(bank.add("c", 0).await, "0 on b");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_second_cluster_is_refused_until_the_first_has_ended() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    bank.has_seeds = false;
    bank.group.cluster_name += "-renamed";
    let advice = "give each cluster its own database or schema";
    assert!(bank.start("b", &server.url()).await.contains(advice));
    assert_eq!(bank.add("a", 0).await, "100 on a");

    // A cluster with other servers is only warned.
    bank.kill("b");
    bank.role = "named";
    assert_eq!(bank.start("b", &server.url()).await, "started Ok(())");
    assert_eq!(bank.add("b", 7).await, "7 on b");
    bank.logs("b", "another cluster uses the same store").await;
    bank.stop("b").await;
    bank.role = "entity";

    // The lease of the killed node is still in the store.
    bank.kill("a");
    assert_eq!(bank.start("c", &server.url()).await, "started Ok(())");
    assert_eq!(bank.add("c", 0).await, "100 on c");

    // With the same name, a node that can't join could be on the other side of a partition.
    let node = bank.command("d", &server.url()).listen("127.0.0.1");
    let started = bank.spawn("d", 0, node.secret(Some(SECRET)));
    assert_eq!(bank.answer(started).await, "started Ok(())");
    bank.logs("c", "has the same cluster name").await;
    bank.logs("d", "has the same cluster name").await;
    // Each running node has a row, and another one for its host. The row of its side has a key of
    // ten bytes, and is written a little later.
    let roster =
        "noex_state WHERE get_byte(key, 0) = 255 AND length(key) <> 10 AND data IS NOT NULL";
    assert_eq!(server.count(roster).await, 4);
}
