//! The dashboard in a browser, and the protection of its port.

use std::io::{BufRead, BufReader, Write, read_to_string};
use std::net::TcpStream;
use std::time::Duration;

use noex_testkit::{Browser, TIMEOUT, cli, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::nodes::plan::Plan;
use crate::observe::observing::Observed;

pub(crate) const TOKEN: &str = "a-token-for-tests-only";
pub(crate) const ROUTES: &str = include_str!("../../releases/01ebedac/routes.txt");
const LOCAL: &str = "Host: localhost";

/// The heartbeats must survive the load of a browser on a small machine.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);

/// Starts one of `hosts` nodes that run `observed_shop.rs`.
pub(crate) fn shop(name: &str, hosts: usize, seed: Option<&Observed>) -> Observed {
    let plan = Plan::new(name).interval(INTERVAL);
    let plan = seed.iter().fold(plan, |plan, it| {
        plan.seed(&it.node.id).variable("NOEX_JOIN_TIMEOUT", "20s")
    });
    Observed::start(
        plan.variable("TEST_CUSTOMERS", "100")
            .variable("TEST_HOSTS", &hosts),
    )
}

/// Sends a request such as `GET /`. Returns the status, and the rest of the response.
fn send(node: &Observed, request: &str, headers: &str, body: &str) -> (u16, BufReader<TcpStream>) {
    let mut stream = TcpStream::connect(("127.0.0.1", node.port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let content = format!(
        "Content-Type: application/json\r\nContent-Length: {}",
        body.len()
    );
    let request = format!("{request} HTTP/1.0\r\n{headers}\r\n{content}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = BufReader::new(stream);
    let mut line = String::new();
    response.read_line(&mut line).unwrap();
    (line[9..12].parse().unwrap(), response)
}

fn signed() -> String {
    format!("{LOCAL}\r\nNoex-Token: {TOKEN}")
}

/// Types the token into the dialog with which a page begins.
pub(crate) fn sign_in(browser: &Browser, token: &str) {
    browser.sees("dialog[open]", "Sign in to see this cluster");
    browser.write(token);
    browser.press("Enter");
    browser.sees(".top", "Sign out");
}

pub(crate) fn get(node: &Observed, route: &str) -> Value {
    let (_, response) = send(node, &format!("GET /api/{route}"), &signed(), "");
    let response = read_to_string(response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Returns the pid of the oldest process that a search finds, as a URL has it.
fn pid_of(node: &Observed, text: &str) -> String {
    let found = &get(node, &format!("search?text={text}"))[node.node.id.to_string()];
    found["processes"][0]["pid"]
        .as_str()
        .unwrap()
        .replace(['<', '>'], "")
}

/// Runs `noex status` with only [`TOKEN`] and these variables. Returns its exit code and all that it
/// has printed.
pub(crate) fn status(arguments: &[&str], variables: &[(&str, &str)]) -> (i32, String) {
    let mut command = cli();
    command.arg("status").args(arguments).env_clear();
    command.env("NOEX_HTTP_TOKEN", TOKEN);
    let output = command.envs(variables.iter().copied()).output();
    let output = output.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code().unwrap(), text.unwrap())
}

fn now(browser: &Browser) -> u64 {
    browser.run("Date.now()").as_u64().unwrap()
}

/// Waits for a problem, which must appear within 2 s after the event of the serving node.
fn sees_in_time(browser: &Browser, serving: &Observed, title: &str, kind: &str) -> u64 {
    browser.sees(".problem", title);
    let seen = now(browser);
    let moment = get(serving, "moment?view=events");
    let mut events = moment["events"].as_array().unwrap().iter();
    let event = events.find(|it| it["kind"] == kind && it["node"] == moment["served_by"]);
    let delay = seen - event.unwrap()["time"].as_u64().unwrap();
    eprintln!("`{title}` was on the page after {delay} ms");
    assert!(delay <= 2_000);
    seen
}

/// Moves the slider to a time. Its left end is the beginning of the history.
fn slide_to(browser: &Browser, time: u64) {
    browser.press("l");
    browser.sees(".clock", "Live");
    browser.run(&format!(
        "import('./api.js').then((it) => it.get('timeline', {{ from: 1, to: 2 }})).then(async ({{ first }}) => {{
            const slider = pick('[type=range]', '');
            await until(() => slider.max > {time} - first);
            slider.value = {time} - first;
            slider.dispatchEvent(new Event('input'));
        }})"
    ));
    browser.sees(".clock", "ago");
}

#[test]
#[ignore = "needs Chromium"]
fn contract_c72_a_killed_and_a_frozen_node_are_on_the_page_and_in_its_history() {
    let browser = Browser::start();
    let a = shop("a", 3, None);
    let mut b = shop("b", 3, Some(&a));
    let c = shop("c", 3, Some(&a));
    browser.open(&format!("http://localhost:{}", a.port));
    sign_in(&browser, TOKEN);
    browser.sees(".verdict", "3 of 3");
    browser.until("document.querySelectorAll('.node .squares').length == 3");
    // Nodes exchange their figures every 5 s at most.
    let settled = now(&browser) + 6_000;
    browser.press("5");
    browser.sees(".calls tr", "Cart::add");
    browser.until("/\\d.ms.*\\d.m?s/.test(pick('.calls tr', 'Payments::charge')?.textContent)");
    browser.press("1");
    let recorded = format!(
        "(await (await import('./api.js')).get('moment', {{ at: Date.now() }})).time > {settled}"
    );
    browser.until(&recorded);
    let running = now(&browser);

    b.node.kill();
    sees_in_time(&browser, &a, "b is down", "node_crashed");
    c.node.signal(Signal::STOP);
    let both_down = sees_in_time(&browser, &a, "c is down", "node_timed_out");
    browser.press("4");
    browser.sees(".holders tr", "a1,024");
    browser.sees(".moves tr", "ca");

    c.node.signal(Signal::CONT);
    let plan = Plan::new("b").port(b.node.id.port()).interval(INTERVAL);
    let _b = plan.seed(&a.node.id).start();
    browser.press("1");
    browser.sees(".verdict", "3 of 3");
    slide_to(&browser, both_down);
    browser.sees(".problem", "b is downIts connections closed");
    browser.sees(".problem", "c is downIts heartbeats stopped");
    browser.press("6");
    browser.sees(".events", "c timed out");

    slide_to(&browser, running);
    browser.until("pick('.events', 'b is up') && !pick('.events', 'crashed')");
    browser.press("3");
    browser.sees(".tree .root", "c");
    browser.press("1");
    // The figures of the killed node have outlived it.
    browser.click(".node.up:has(.squares)", &b.node.address().to_string());
    browser.sees(".panel .facts", "Messages/s");

    browser.press("Escape");
    shows_a_thousand_nodes(&browser);
    assert_eq!(browser.console.take(), [""; 0]);
    a.node.signal(Signal::STOP);
    browser.sees(".banner", "does not answer");
    a.node.signal(Signal::CONT);
    browser.until("!pick('.banner', '')");
}

/// Adds nodes to the answers of the real ones, and shows each view on a phone.
fn shows_a_thousand_nodes(browser: &Browser) {
    browser.run(
        "const parse = JSON.parse;
        JSON.parse = (text) => {
            const moment = parse(text);
            const [first] = moment.nodes;
            for (let i = 3; i < 1000; i++) {
                const lists = i < 24 ? first.lists : null;
                moment.nodes.push({ ...first, id: `n${i}@h:1`, name: `n${i}`, lists });
            }
            return moment;
        }",
    );
    let phone = json!({ "width": 375, "height": 700, "deviceScaleFactor": 1, "mobile": true });
    browser.send("Emulation.setDeviceMetricsOverride", &phone);
    browser.press("l");
    for key in ["2", "3", "4", "5", "6", "1"] {
        browser.press(key);
        browser.sees(
            &format!("body:has([data-key='{key}'][aria-current=page]) main"),
            "of 1,000",
        );
        browser.until("pick('main', '').scrollWidth <= 375");
        browser.until("document.querySelectorAll('*').length < 3000");
    }
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn contract_c72_an_operator_inspects_and_acts_on_a_process_of_another_node() {
    let browser = Browser::start();
    let a = shop("a", 2, None);
    let b = shop("b", 2, Some(&a));
    b.request("/b/markup").await;
    browser.open(&format!(
        "http://127.0.0.1:{}/#/tree?only={}",
        a.port, b.node.id
    ));
    sign_in(&browser, TOKEN);
    browser.sees(".tree tr:has(.pill)", "error: <img src=x");
    browser.press("2");
    browser.sees(".processes", "Cart/");
    browser.press("/");
    browser.write("onerror");
    browser.sees(".processes tbody tr:only-child", "onerror");
    for key in ["Escape", "j", "Enter"] {
        browser.press(key);
    }
    browser.sees(".panel h2", "<img src=x");
    browser.sees(".panel pre", "<img src=x");

    let confirm = |action| {
        browser.click(".actions button", action);
        browser.click(".actions button", "Yes");
    };
    confirm("Stop");
    browser.sees(".panel", "has ended");

    let open = |child| {
        browser.click(".tree a", child);
        browser.sees(".panel h2", child);
    };
    browser.press("3");
    open("payments");
    browser.click(".actions button", "Trace");
    browser.sees(".messages", "Charge call");
    confirm("Suspend");
    browser.sees(".panel .notice", "Suspended");
    let orders = format!("process?pid={}", pid_of(&a, "orders"));
    a.request("/b/order").await;
    eventually("a waits for b", async || {
        get(&a, &orders)["called_nodes"] == json!([b.node.id])
    })
    .await;
    open("orders");
    browser.click(".panel .notice a", "payments/b");
    browser.click(".actions button", "Resume");
    browser.sees(".actions button", "Suspend");

    let before = pid_of(&b, "payments");
    confirm("Restart");
    browser.sees(".panel", "has ended");
    browser.until(&format!(
        "pick('.tree a', 'payments')?.href.includes('{before}') === false"
    ));
    open("mailer");
    confirm("Stop");
    browser.click(".tree button", "Start");
    open("mailer");
    b.node
        .logged(&["event=operator_action", "action=Restart", &before])
        .await;
    assert_eq!(browser.console.take(), [""; 0]);
}

#[tokio::test]
async fn contract_c72_only_the_token_allows_actions_and_reading_from_elsewhere() {
    let a = Observed::start(Plan::new("a").variable("RUST_LOG", "trace"));
    let foreign = "Host: rebound.example.com";
    let signed = format!("{foreign}\r\nAuthorization: Bearer {TOKEN}");
    let wrong = format!("{signed}x");
    let statuses = |request: &str, body| {
        [LOCAL, foreign, &wrong, &signed].map(|it| send(&a, request, it, body).0)
    };
    assert_eq!(statuses("GET /api/moment", ""), [200, 401, 401, 200]);
    for route in [
        "live",
        "moment?view=events",
        "moment?at=1",
        "timeline?from=0&to=1",
        "search?text=a",
        "process?pid=1",
    ] {
        assert_eq!(
            statuses(&format!("GET /api/{route}"), ""),
            [401, 401, 401, 200],
            "{route}"
        );
    }
    for (name, status) in [("till-a", 200), ("noex.registry", 409)] {
        let act = format!("POST /api/act?pid={}", pid_of(&a, name));
        assert_eq!(statuses(&act, r#""suspend""#), [401, 401, 401, status]);
    }
    for (token, expected) in [(TOKEN, 200), (&TOKEN[1..], 403), ("", 403)] {
        let headers = format!("{foreign}\r\nAuthorization: Basic YTpi\r\nNoex-Token: {token}");
        assert_eq!(send(&a, "GET /api/moment", &headers, "").0, expected);
    }
    let page = read_to_string(send(&a, "GET /", foreign, "").1).unwrap();
    assert!(page.contains("content-security-policy: default-src 'none'"));

    let streams: Vec<_> = (0..40)
        .map(|_| send(&a, "GET /api/live", &signed, ""))
        .collect();
    assert!(streams.iter().any(|(status, _)| *status == 429));
    assert_eq!(send(&a, "GET /livez", foreign, "").0, 200);
    drop(streams);
    eventually("a stream is free", async || {
        send(&a, "GET /api/live", &signed, "").0 == 200
    })
    .await;

    // The router that a service merges with its public routes has no dashboard.
    assert_eq!(a.request("/api/moment").await, r#"Err("no such action")"#);
    assert_eq!(a.node.logged_times(&[TOKEN]), 0);
    let log = Plan::new("b")
        .variable("NOEX_HTTP", "0")
        .variable("NOEX_HTTP_TOKEN", "hunter2")
        .refused();
    assert!(
        log.contains("NOEX_HTTP_TOKEN must") && !log.contains("hunter2"),
        "{log}"
    );
}

#[tokio::test]
async fn the_value_of_a_field_makes_no_other_field_of_an_event() {
    let a = Observed::start(Plan::new("a"));
    a.request("/a/forgery").await;
    let find = || {
        let moment = get(&a, "moment?view=events");
        let mut events = moment["events"].as_array()?.iter();
        events
            .find(|event| event["kind"] == "entity_failed")
            .cloned()
    };
    eventually("the event is listed", async || find().is_some()).await;
    let event = find().unwrap();
    assert_eq!(event["message"], "failed with a=b");
    assert_eq!(
        event["fields"],
        json!({ "key": "x name=Billing", "reason": "no next=y", "count": "1" })
    );
}

#[tokio::test]
async fn no_route_shows_the_contents_of_the_store_without_the_token() {
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}/data.redb", folder.path().display());
    let a = Observed::start(Plan::new("a").variable("NOEX_STORE", &store));
    a.request("/a/invoices").await;
    for route in [
        "states",
        "state",
        "details",
        "parked",
        "messages",
        "messages/count",
        "messages/outcome",
    ] {
        let (status, _) = send(&a, &format!("GET /api/{route}?kind=invoice"), LOCAL, "");
        assert_eq!(status, 401, "{route}");
    }

    let route = format!("process?pid={}", pid_of(&a, "invoice/7"));
    assert_eq!(send(&a, &format!("GET /api/{route}"), LOCAL, "").0, 401);
    eventually("the token shows the state", async || {
        get(&a, &route).to_string().contains("<img")
    })
    .await;
}

#[tokio::test]
async fn a_node_without_a_store_passes_on_only_reads_and_only_with_the_token() {
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}/data.redb", folder.path().display());
    let a = Observed::start(Plan::new("a").variable("NOEX_STORE", &store));
    a.request("/a/invoices").await;
    let b = Observed::start(Plan::new("b").seed(&a.node.id));
    let route = "state?kind=invoice&key=7";
    eventually("b shows the state", async || {
        get(&b, route).to_string().contains("<img")
    })
    .await;

    assert_eq!(send(&b, &format!("GET /api/{route}"), LOCAL, "").0, 401);
    let deletion = "POST /api/entity/delete?kind=invoice&id=07";
    assert_eq!(send(&b, deletion, &signed(), "").0, 409);
}

/// A proxy that adds no header sends the same requests as a local client.
#[tokio::test]
async fn contract_c103_a_local_request_without_the_token_gets_counts_but_no_key_or_error() {
    let a = shop("a", 1, None);
    assert_eq!(a.request("/a/odd-texts").await, "Ok(())");
    let port = a.port.to_string();
    eventually("the token shows the name", async || {
        status(&[&port], &[]).1.contains("evil")
    })
    .await;

    let (_, text) = status(&[&port], &[("NOEX_HTTP_TOKEN", "")]);
    assert!(text.contains("1 of 1 nodes up"), "{text}");
    assert!(text.contains("▲ A process has a problem"), "{text}");
    for request in ROUTES.lines().filter(|line| line.contains(" /api/")) {
        let (status, response) = send(&a, request, LOCAL, "");
        let is_public = ["GET /api/access", "GET /api/moment"].contains(&request);
        assert_eq!(status, if is_public { 200 } else { 401 }, "{request}");
        let response = read_to_string(response).unwrap();
        assert!(!response.contains("evil"), "{request}: {response}");
    }
}

/// `cargo test --workspace` enables the feature.
#[tokio::test]
#[ignore = "needs Chromium"]
async fn the_page_lists_stored_states_and_alarms_and_shows_a_state_only_with_the_token() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}/data.redb", folder.path().display());
    crate::observe::ledger::write(&store).await;
    let a = Observed::start(Plan::new("a").variable("NOEX_STORE", &store));
    a.request("/a/invoices").await;
    browser.open(&format!("http://localhost:{}/#/store", a.port));
    sign_in(&browser, TOKEN);
    browser.click(".stored button", "Next page");
    browser.sees(".stored [data-row]", "59");
    browser.click(".choice button", "Next alarms");
    browser.sees(".stored tr:only-child", "55in 2");
    browser.click(".stored [data-row]", "55");
    browser.sees(".server pre", "55: \"<img");
    browser.sees(".story li", "Alarm");
    browser.run("history.back()");
    browser.sees(".stored tr", "55");
    browser.press("/");
    browser.write("7");
    browser.sees(".server pre", "7: \"<img");
    crate::observe::ledger::is_shown_and_discarded(&browser);
    a.node
        .logged(&["event=operator_action", "action=Discard"])
        .await;
    assert_eq!(browser.console.take(), [""; 0]);
}
