//! Tests sign-up and erasure in the example `orders`, which `cargo test --workspace` builds.

use std::net::SocketAddr;

use noex_testkit::{NodeCommand, NodeGroup, PostgresServer, example, free_port};
use test_stores::wait::eventually;
use tokio::net::TcpStream;

use crate::cli::parked_tools::send;

const ANN: &str = r#"{"email":"ann@example.com"}"#;
const ANNS_BASKET: &str =
    r#"{"product":"tea","count":2,"card":"card of ann","email":"ann@example.com","user":1}"#;
const GUESTS_BASKET: &str =
    r#"{"product":"tea","count":1,"card":"good","email":"bob@example.com"}"#;

/// With this, a second sign-up fails in its commit, after its message was inserted.
const CHECK_AT_COMMIT: &str = "ALTER TABLE users DROP CONSTRAINT users_email_key, \
                               ADD UNIQUE (email) DEFERRABLE INITIALLY DEFERRED";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_customer_comes_and_goes_with_its_row_and_late_requests_leave_no_data() {
    let database = PostgresServer::new().await;
    let [a, b, provider] = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let mut group = NodeGroup::default();
    let programs = [
        ("orders", "a", a),
        ("orders", "b", b),
        ("orders_provider", "provider", a),
    ];
    let _processes = programs.map(|(program, name, shop)| {
        let command = NodeCommand::new(example(program), name)
            .port(free_port())
            .store(&database.url())
            .variable("HTTP_ADDR", shop)
            .variable("PROVIDER_ADDR", provider);
        group.spawn(command)
    });
    for addr in [a, b, provider] {
        let is_listening = async || TcpStream::connect(addr).await.is_ok();
        eventually("the program listens", is_listening).await;
    }
    database.execute(CHECK_AT_COMMIT).await;

    assert_eq!(send(a, "POST /users", "", ANN).await, (202, "1".into()));
    assert_eq!(send(b, "POST /users", "", ANN).await.0, 422);
    wait_for(b, "GET /users/1", r#"{"bonus_cents":500,"orders":[]}"#).await;
    assert_eq!(send(b, "PUT /orders/1", "", ANNS_BASKET).await.0, 200);
    assert_eq!(send(a, "PUT /orders/2", "", GUESTS_BASKET).await.0, 200);
    assert_eq!(send(a, "PUT /orders/2", "", ANNS_BASKET).await.0, 422);
    wait_for(a, "GET /sales", "1350").await;
    assert_eq!(database.count(&states_with("ann@example")).await, 1);

    assert_eq!(send(a, "DELETE /users/1", "", "").await.0, 202);
    let is_erased = async || database.count(&states_with("ann@example")).await == 0;
    eventually("the order is erased", is_erased).await;
    assert_eq!(send(b, "PUT /orders/1", "", ANNS_BASKET).await.0, 404);
    assert_eq!(send(b, "POST /orders/1/payment", "", "true").await.0, 200);
    assert_eq!(send(b, "DELETE /users/1", "", "").await.0, 404);
    // The timer of `Sales` always waits.
    let is_idle = async || database.count("noex_message WHERE kind <> 'sales'").await == 0;
    eventually("all messages are handled", is_idle).await;

    let customers = "noex_state WHERE kind = 'customer' AND data IS NOT NULL";
    assert_eq!(database.count(customers).await, 0);
    assert_eq!(database.count("users").await, 0);
    for (text, rows) in [("ann@example", 0), ("card of ann", 0), ("bob@example", 1)] {
        assert_eq!(database.count(&states_with(text)).await, rows);
    }
}

async fn wait_for(shop: SocketAddr, request: &str, body: &str) {
    eventually(request, async || {
        send(shop, request, "", "").await.1 == body
    })
    .await;
}

fn states_with(text: &str) -> String {
    format!("noex_state WHERE position('{text}'::bytea IN data) > 0")
}
