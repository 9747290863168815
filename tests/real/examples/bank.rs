//! The example `bank`.

#[path = "../../../examples/bank/account.rs"]
mod account;

use std::net::TcpStream;
use std::path::Path;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{crash_at_each_commit, delivered};
use rustix::process::Signal;
use serde_json::{Value, json};

use self::account::{Account, AccountClient, Entry};
use crate::examples::support::{Example, node_command, poll, response};

const ACCOUNTS: u64 = 6;
const DEPOSIT: u64 = 1_000;

/// The transfers that are under way at each crash.
const ROUND: u64 = 30;

#[tokio::test(start_paused = true)]
async fn a_transfer_is_applied_once_whichever_commit_crashes() {
    let host_all = async || {
        Account::host(()).await.unwrap();
    };
    crash_at_each_commit(host_all, async || {
        let ann = Account::of(1);
        let bob = Account::of(2);
        ann.deposit(100).id("a").await.unwrap();
        for _repeat in 0..2 {
            let sent = ann.send(2, 30).id("b").await.unwrap();
            assert_eq!(sent.unwrap().cents, 70);
        }
        assert!(ann.send(2, 71).id("c").await.unwrap().is_err());
        delivered().await;

        assert_eq!(bob.balance().once().await.unwrap().cents, 30);
        let store = Store::current().unwrap();
        let views = store.views::<Account>(None).await.unwrap();
        let views = views.iter().map(|(_, view)| (view.account, view.cents));
        assert_eq!(views.collect::<Vec<_>>(), [(1, 70), (2, 30)]);
        let history = async |id: u64| store.log::<Account>(id).after(0, 9).await.unwrap();
        let sent = (2, Entry::Sent { to: 2, cents: 30 });
        assert_eq!(
            history(1).await,
            [(1, Entry::Deposited { cents: 100 }), sent]
        );
        let received = (1, Entry::Received { from: 1, cents: 30 });
        assert_eq!(history(2).await, [received]);
    })
    .await;
}

#[test]
fn each_refusal_has_its_status_and_opens_no_account() {
    let folder = tempfile::tempdir().unwrap();
    let node = on_file(folder.path());
    let post = |path, key, body: Value| response(post(&node, path, key, &body));
    let balance = json!({ "account": 1, "cents": 10 });
    for _repeat in 0..2 {
        let deposited = post("1/deposits", "a", json!({ "cents": 10 }));
        assert_eq!(deposited, (200, balance.to_string()));
    }
    for (path, key, body, status) in [
        ("1/deposits", "", json!({ "cents": 10 }), 400),
        ("1/deposits", "\"\"", json!({ "cents": 10 }), 400),
        ("1/deposits", "a", json!({ "cents": 11 }), 422),
        ("1/deposits", "\"a\"", json!({ "cents": 11 }), 422),
        ("1/deposits", "b", json!({ "cents": -1 }), 422),
        ("1/transfers", "a", json!({ "to": 1, "cents": 1 }), 422),
        ("1/transfers", "c", json!({ "to": 1, "cents": 11 }), 402),
        ("1/transfers", "d", json!({ "to": 2, "cents": 1 }), 404),
        ("2/transfers", "e", json!({ "to": 1, "cents": 0 }), 404),
    ] {
        assert_eq!(post(path, key, body).0, status, "{path} {key}");
    }
    assert_eq!(node.ask("GET /accounts/2", "").0, 404);
    assert_eq!(node.ask("GET /accounts/2/history", "").0, 404);
    assert_eq!(get(&node, ""), json!([balance]));
    assert_eq!(get(&node, "?after=1"), json!([]));
}

#[test]
#[ignore = "takes long: nodes are killed and start again"]
fn contract_c68_the_bank_applies_each_transfer_once_through_kills_on_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = on_file(folder.path());
    open_accounts(&node);
    for round in 0..3 {
        let numbers = || round * ROUND..(round + 1) * ROUND;
        let mut requests: Vec<_> = numbers().map(|it| transfer(&node, it)).collect();
        let answered = response(requests.remove(0));
        node.signal(Signal::KILL);
        drop(node);

        // A client can't know what became of its requests, so it repeats them.
        node = on_file(folder.path());
        let answers: Vec<_> = numbers().map(|it| response(transfer(&node, it))).collect();
        assert!(answers.iter().all(|it| it.0 == 200), "{answers:?}");
        assert_eq!(answers[0], answered);
    }
    check_books(&node, 3 * ROUND);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c68_a_kill_of_one_of_three_banks_fails_no_request_to_the_others() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("bank", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let names = ["a", "b", "c"];
    let mut nodes = Vec::new();
    for name in names {
        nodes.push(start(name, &nodes));
    }
    open_accounts(&nodes[0]);
    for (round, name) in (0..).zip(names) {
        let victim = nodes.remove(0);
        let send = |number| transfer(&nodes[usize::from(number % 2 == 0)], number);
        let mut requests = (round * ROUND..(round + 1) * ROUND).map(send);
        let mut sent: Vec<_> = requests.by_ref().take(20).collect();
        assert_eq!(response(sent.remove(0)).0, 200);
        victim.signal(Signal::KILL);
        sent.extend(requests);
        for (status, body) in sent.into_iter().map(response) {
            assert_eq!(status, 200, "{body}");
        }
        nodes.push(start(name, &nodes));
        // Another node knows the key too.
        assert_eq!(response(transfer(&nodes[2], round * ROUND + 1)).0, 200);
    }
    check_books(&nodes[0], 3 * ROUND);

    let readme = include_str!("../../../examples/bank/README.md");
    let top_ten = readme.lines().find(|it| it.starts_with("SELECT")).unwrap();
    let rows = postgres.psql(top_ten);
    let cents = |row| serde_json::from_str::<Value>(row).unwrap()["cents"].as_u64();
    let total: Option<u64> = rows.lines().map(cents).sum();
    assert_eq!(total, Some(ACCOUNTS * DEPOSIT));
}

/// Starts a node that uses its default file in `folder`.
fn on_file(folder: &Path) -> Example {
    Example::serve(node_command("bank", "a", &[]).current_dir(folder))
}

fn open_accounts(node: &Example) {
    for id in 0..ACCOUNTS {
        let path = format!("{id}/deposits");
        let body = json!({ "cents": DEPOSIT });
        assert_eq!(response(post(node, &path, "open", &body)).0, 200);
    }
}

/// Returns the sender, the receiver and the amount of a transfer. No two amounts are equal.
const fn plan(number: u64) -> (u64, u64, u64) {
    (number % ACCOUNTS, number / 5 % ACCOUNTS, number + 1)
}

fn transfer(node: &Example, number: u64) -> TcpStream {
    let (from, to, cents) = plan(number);
    let path = format!("{from}/transfers");
    let body = json!({ "to": to, "cents": cents });
    post(node, &path, &number.to_string(), &body)
}

/// Checks that the balances, views and histories are those after the first `count` transfers.
fn check_books(node: &Example, count: u64) {
    let mut balances = Vec::new();
    for id in 0..ACCOUNTS {
        let mut balance = DEPOSIT;
        let mut expected = vec![json!({ "deposited": { "cents": DEPOSIT } })];
        for (from, to, cents) in (0..count).map(plan) {
            if from == id {
                balance -= cents;
                expected.push(json!({ "sent": { "to": to, "cents": cents } }));
            }
            if to == id {
                balance += cents;
                expected.push(json!({ "received": { "from": from, "cents": cents } }));
            }
        }
        let mut entries = poll(|| Some(history(node, id)).filter(|it| it.len() >= expected.len()));
        entries.sort_by_key(Value::to_string);
        expected.sort_by_key(Value::to_string);
        assert_eq!(entries, expected);
        balances.push(json!({ "account": id, "cents": balance }));
        assert_eq!(balances.last(), Some(&get(node, &format!("/{id}"))));
    }
    assert_eq!(get(node, ""), json!(balances));
}

/// Reads all pages of a history.
fn history(node: &Example, id: u64) -> Vec<Value> {
    let mut entries = Vec::new();
    let mut query = String::new();
    loop {
        let page = get(node, &format!("/{id}/history{query}"));
        let page: Vec<(u64, Value)> = serde_json::from_value(page).expect("a page");
        assert!(page.len() <= 20);
        let Some((oldest, _)) = page.last() else {
            return entries;
        };
        query = format!("?before={oldest}");
        entries.extend(page.into_iter().map(|(_, entry)| entry));
    }
}

fn post(node: &Example, path: &str, key: &str, body: &Value) -> TcpStream {
    let request = format!("POST /accounts/{path}");
    let header = format!("Idempotency-Key: {key}");
    node.send_with(&request, &[&header], &body.to_string())
}

fn get(node: &Example, path: &str) -> Value {
    let (status, body) = node.ask(&format!("GET /accounts{path}"), "");
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).expect("JSON")
}
