//! Tests how `noex store`, the metrics and the dashboard show messages, logs and views.

use std::fs;
use std::net::SocketAddr;

use noex::prelude::*;
use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::NextAttempt;
use noex_durable::backend::{Commit, Row};
use noex_testkit::PostgresServer;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_stores::wait::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cli::listing::store;
use crate::cli::program::{assert_fails, command, file_url, noex};
use crate::stores::waiting::{SINCE, account, accounts, commit, message, timer};

pub(crate) const TOKEN: &str = "a-token-for-tests-only";

/// The id of the parked message of account 1.
const ID: &str = "01.0173686f70ff09.4";

/// Writes `accounts`, and 300 parked messages for account 3, which has no state.
async fn fill(url: &str) {
    let third = account(
        3,
        (1..=300).map(|number| message(0, number, NextAttempt::PARKED)),
    );
    let row = Row {
        data: None,
        ..third.row
    };
    let [first, second] = accounts();
    let backend = noex_store::open(url).await.unwrap();
    let lease = commit(&*backend, [first, second, Commit { row, ..third }]).await;
    backend.close(lease).await.unwrap();
}

fn exit_code(arguments: &[&str]) -> Option<i32> {
    let output = command(&[&["store"], arguments].concat()).output();
    output.unwrap().status.code()
}

async fn prints_messages_logs_and_views(url: &str) {
    let parked = store(&["parked", url]).await;
    let first = json!({
        "kind": "account", "key": 1, "id": ID, "sender": { "kind": "shop", "key": 9 },
        "since": SINCE, "parked": true, "failures": 20, "error": "too poor",
        "cast": { "Deposit": { "cents": 4 } },
    });
    assert_eq!((parked.len(), &parked[0]), (302, &first));
    assert_eq!(parked[1]["timer"], "hold/17");
    assert_eq!(parked[1]["cast"], json!({ "$invalid": "c1" }));
    assert_eq!(exit_code(&["parked", url, "typo"]), Some(1));

    let shown = &store(&["show", url, "account", "1"]).await[0];
    assert_eq!(shown["state"], json!({ "cents": 5 }));
    assert_eq!(shown["view"], json!({ "owner": "\u{1b}[2J" }));
    assert_eq!([&shown["log"]["first"], &shown["log"]["next"]], [3, 301]);
    let last = json!({ "number": 300, "entry": { "Paid": 300 } });
    assert_eq!(shown["log"]["newest"][19], last);
    assert_eq!(shown["waiting"][0]["timer"], "fee");
    assert_eq!(shown["waiting"][1], first);
    assert_eq!(shown["waiting"][2]["parked"], false);
    assert!(shown["waiting"][3].is_null() && shown["more_waiting"].is_null());
    let shown = &store(&["show", url, "account", "3"]).await[0];
    assert!(shown["state"].is_null() && shown["more_waiting"] == true);

    let log = store(&["log", url, "account", "1"]).await;
    assert!(
        log.iter()
            .map(|it| it["number"].as_u64().unwrap())
            .eq(3..=300)
    );
    assert_eq!(exit_code(&["log", url, "account", "4"]), Some(1));
}

async fn retries_and_discards(url: &str) {
    let retried = noex(&["store", "retry", url, "account", ID]).await;
    assert_eq!(retried, Ok("1 message will be tried again\n".into()));
    assert_eq!(exit_code(&["discard", url, "account", ID]), Some(1));
    assert_eq!(exit_code(&["discard", url, "shop", "--all"]), Some(1));
    let discarded = noex(&["store", "discard", url, "account", "--all"]).await;
    assert_eq!(discarded, Ok("301 messages discarded\n".into()));
    assert!(store(&["parked", url, "account"]).await.is_empty());
    let kept = &store(&["show", url, "account", "1"]).await[0]["waiting"][1];
    assert_eq!((&kept["id"], &kept["parked"]), (&json!(ID), &json!(false)));
}

/// Needs a store as `fill` writes it.
async fn selects_parks_and_discards(url: &str) {
    let words = |text: &'static str| Vec::from_iter(text.split(' '));
    let run = async |name: &str, rest: &'static str| {
        noex(&[&["store", name, url, "account"][..], &words(rest)].concat()).await
    };
    let counted = store(&["messages", url, "--count"]).await;
    assert_eq!(
        counted,
        [json!({ "kind": "account", "count": 304, "parked": 302 })]
    );
    for (filters, count) in [
        ("--receiver 1", 3),
        ("--receiver 1 --parked", 1),
        ("--sender shop", 302),
        ("--sender shop --sender-key 9", 2),
        ("--timer fee", 1),
        ("--cast deposit", 303),
    ] {
        let lines = run("messages", filters).await.unwrap();
        assert_eq!(lines.lines().count(), count, "{filters}");
    }
    for (arguments, answer) in [
        ("acount --cast deposit", r#"its kinds are ["account"]"#),
        ("account --cast depsit", r#"kind "account", cast "depsit""#),
        ("account --receiver [1,", "receiver [1,"),
        ("account --sender ", r#"sender """#),
    ] {
        for name in ["messages", "park", "retry", "discard"] {
            let arguments = [&["store", name, url][..], &words(arguments)].concat();
            let output = command(&arguments).output().unwrap();
            let text = String::from_utf8(output.stderr).unwrap();
            assert!(
                output.status.code() == Some(1) && text.contains(answer),
                "{text}"
            );
        }
    }

    assert_eq!(
        run("park", "--timer fee").await.unwrap(),
        "1 message parked\n"
    );
    let timer = &store(&["messages", url, "account", "--timer", "fee"]).await[0];
    assert!(timer["parked"] == true && timer["failures"] == 0, "{timer}");
    let retried = run("retry", "--timer fee").await.unwrap();
    assert_eq!(retried, "1 message will be tried again\n");

    let refused = run("discard", "--sender shop").await.unwrap_err();
    assert!(refused.contains("selected 302 messages (301 parked)") && refused.contains("`--yes`"));
    let discarded = run("discard", "--sender shop --yes").await.unwrap();
    assert!(
        discarded.ends_with("\n302 messages discarded\n"),
        "{discarded}"
    );
    assert_fails(
        run("discard", "--all --waiting").await,
        "selected 2 messages (1 parked)",
    );
    assert_fails(run("discard", "--all --timer fee").await, "give either");
}

#[tokio::test]
async fn contract_c76_the_program_selects_parks_and_discards_any_message_in_a_file() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    fill(&url).await;
    selects_parks_and_discards(&url).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c76_the_program_selects_parks_and_discards_any_message_in_a_database() {
    let server = PostgresServer::new().await;
    fill(&server.url()).await;
    selects_parks_and_discards(&server.url()).await;
}

#[tokio::test]
#[ignore = "takes long: waits for the lock of the file"]
async fn contract_c68_the_program_changes_parked_messages_in_a_file_that_no_node_has_open() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    fill(&url).await;
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    prints_messages_logs_and_views(&url).await;
    let refused = noex(&["store", "retry", &url, "account", ID]).await;
    assert_fails(refused, "Use the page Store of its dashboard");
    node.stop().await;
    retries_and_discards(&url).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c68_the_program_changes_parked_messages_in_a_database_while_nodes_run() {
    let server = PostgresServer::new().await;
    let url = server.url();
    assert_fails(
        noex(&["store", "retry", &url, "account", "--all"]).await,
        "no store",
    );
    fill(&url).await;
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    prints_messages_logs_and_views(&url).await;
    retries_and_discards(&url).await;
}

#[tokio::test]
async fn a_command_with_bad_arguments_says_so_and_creates_no_file() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let discard =
        async |rest: &[&str]| noex(&[&["store", "discard", &url, "account"], rest].concat()).await;
    assert_fails(discard(&[]).await, "give either an ID or `--all`");
    assert_fails(
        discard(&[ID, "--all"]).await,
        "give either an ID or `--all`",
    );
    for id in [
        "",
        "7",
        "0.01.1",
        "0g.01.1",
        "ä.01.1",
        "01.01.-1",
        "01.01.9223372036854775808",
    ] {
        assert_fails(discard(&[id]).await, "ID is not valid");
    }
    assert_fails(discard(&["--all"]).await, "data");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

/// Sends a request such as `GET /`, and returns the status and the body of the response.
pub(crate) async fn send(
    address: SocketAddr,
    request: &str,
    token: &str,
    body: &str,
) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "{request} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let body = response.split_once("\r\n\r\n").unwrap().1;
    (response[9..12].parse().unwrap(), body.into())
}

#[tokio::test]
#[ignore = "takes long: waits for several counts of the backlog"]
async fn contract_c68_a_node_reports_parked_messages_and_changes_them_only_with_the_token() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    fill(&url).await;
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let address = address.unwrap();
    let reports = async |route: &str, text: &str| {
        let has_text = async || send(address, route, TOKEN, "").await.1.contains(text);
        eventually(text, has_text).await;
    };
    reports(
        "GET /metrics",
        "noex_store_parked_messages{kind=\"account\"} 302\n",
    )
    .await;
    reports(
        "GET /metrics",
        "noex_store_waiting_messages{kind=\"account\"} 1\n",
    )
    .await;
    reports("GET /api/backlog", "\"parked\":302").await;
    reports("GET /api/moment", "302 messages are parked").await;

    let get = async |route: &str| -> Value {
        let request = format!("GET /api/{route}");
        assert_eq!(send(address, &request, "", "").await.0, 401);
        serde_json::from_str(&send(address, &request, TOKEN, "").await.1).unwrap()
    };
    let page = get(&format!("parked?kind=account&after={ID}")).await;
    assert!(page["rows"][0]["source"] == "timer \"hold/17\"" && page["has_more"] == true);
    assert!(get("parked?kind=account&after=x").await["problem"].is_string());
    let details = get(&format!("details?kind=account&key=1&before={}", u64::MAX)).await;
    assert_eq!(details["log"]["entries"][0]["text"], r#"{"Paid": 300}"#);

    let one = format!("id={ID}");
    for (choice, token, decision, status) in [
        (&*one, "", "retry", 401),
        ("", TOKEN, "discard", 400),
        ("id=x&all=true", TOKEN, "discard", 400),
        (&*one, TOKEN, "forget", 422),
        (&*one, TOKEN, "discard", 200),
        (&*one, TOKEN, "retry", 409),
        ("all=true", TOKEN, "retry", 200),
    ] {
        let request = format!("POST /api/parked?kind=account&{choice}");
        let answer = send(address, &request, token, &format!("{decision:?}")).await;
        assert_eq!(answer.0, status, "{choice} {decision}: {answer:?}");
    }
    reports(
        "GET /metrics",
        "noex_store_parked_messages{kind=\"account\"} 0\n",
    )
    .await;
    reports(
        "GET /metrics",
        "noex_store_waiting_messages{kind=\"account\"} 302\n",
    )
    .await;
    node.stop().await;
    eventually("the count is unknown", async || {
        let metrics = observer.metrics().await;
        metrics.contains("noex_store_backlog_known 0") && !metrics.contains("kind=\"account\"")
    })
    .await;
}

#[tokio::test]
#[ignore = "takes long: a discard waits for the receivers"]
async fn contract_c76_a_node_discards_what_a_filter_has_counted_and_only_with_the_token() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    fill(&url).await;
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let address = address.unwrap();
    let ask = async |request: &str, body: &str| -> Value {
        assert_eq!(send(address, request, "", body).await.0, 401);
        serde_json::from_str(&send(address, request, TOKEN, body).await.1).unwrap()
    };
    let page = ask("GET /api/messages?kind=account&cast=deposit", "").await;
    assert_eq!(page["rows"][0]["method"], "deposit");
    assert!(page["next"].is_string() && page["next"] == page["rows"][49]["id"]);
    let counted = ask(
        "GET /api/messages/count?kind=account&receiver=1&sender=shop",
        "",
    )
    .await;
    assert_eq!(
        counted,
        json!({ "count": 2, "parked": 1, "up_to": 5, "next": null })
    );

    let discard = r#""discard""#;
    for query in ["", "&id=x", "&up_to=5&reciever=1", "&up_to=5&after=01.01.1"] {
        let request = format!("POST /api/messages?kind=account{query}");
        assert_eq!(
            send(address, &request, TOKEN, discard).await.0,
            400,
            "{query}"
        );
    }
    let unknown = send(address, "GET /api/messages/outcome?ticket=0", TOKEN, "").await;
    assert_eq!(unknown.0, 404);

    // This selects two messages for account 1, and five of the 300 for account 3.
    let mut answer = ask(
        "POST /api/messages?kind=account&sender=shop&up_to=5",
        discard,
    )
    .await;
    while let Some(ticket) = answer["ticket"].as_str() {
        answer = ask(&format!("GET /api/messages/outcome?ticket={ticket}"), "").await;
    }
    assert_eq!(answer, json!({ "count": 7 }));
    node.stop().await;
}

#[tokio::test]
async fn the_program_and_the_dashboard_show_the_schedule_of_a_recurring_timer() {
    #[derive(Serialize)]
    struct Series {
        every: Value,
        stored: bytes::Bytes,
    }
    let mut night = timer("night", NextAttempt::PARKED);
    let every = json!({ "cron": { "expression": "0 3 * * *", "zone": "UTC" } });
    let stored = night.data;
    night.data = encode_value(&Series { every, stored }).unwrap();
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let backend = noex_store::open(&url).await.unwrap();
    let lease = commit(&*backend, [account(1, [night])]).await;
    backend.close(lease).await.unwrap();
    drop(backend);

    let schedule = r#"cron "0 3 * * *" in UTC"#;
    let line = &store(&["parked", &url]).await[0];
    assert_eq!(line["every"], schedule);
    assert_eq!(line["cast"], json!({ "Deposit": { "cents": 0 } }));

    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let (_, page) = send(address.unwrap(), "GET /api/parked?kind=account", TOKEN, "").await;
    let page: Value = serde_json::from_str(&page).unwrap();
    assert_eq!(page["rows"][0]["every"], schedule);
    assert_eq!(page["rows"][0]["method"], "deposit");
    node.stop().await;
}
