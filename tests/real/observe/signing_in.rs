//! How a newcomer gets into the dashboard: with a printed link, or with a token of their own.

use std::net::SocketAddr;
use std::process::Command;

use noex_testkit::{Browser, Process, eventually, example, free_port};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::cli::parked_tools::send;
use crate::cli::terminal::Terminal;
use crate::examples::cluster::PORTS;
use crate::observe::dashboard::{ROUTES, TOKEN, sign_in};
use crate::observe::nginx::Nginx;

/// Makes the requests of nginx look like local ones.
const NO_HEADER: (&str, &str) = (
    "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;",
    "",
);

/// Returns a command for a single node, which writes its log to its standard output.
fn node(host: &str, port: u16) -> Command {
    let mut command = Command::new("sh");
    command
        .args(["-c", r#"exec "$0" 2>&1"#])
        .arg(example("auction"))
        .env("NOEX_HTTP", format!("{host}:{port}"))
        .env("NOEX_PORT", "0")
        .env("HTTP_ADDR", "127.0.0.1:0")
        .env("RUST_LOG", "error")
        .env_remove("NOEX_HTTP_TOKEN");
    command
}

async fn has_read_token(port: u16) -> bool {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let listens = async || TcpStream::connect(address).await.is_ok();
    eventually("the node listens", listens).await;
    let (_, access) = send(address, "GET /api/access", "", "").await;
    serde_json::from_str::<Value>(&access).unwrap()["has_read_token"] == true
}

#[tokio::test]
async fn contract_c103_a_generated_token_only_reads_and_needs_loopback_and_a_terminal() {
    let port = free_port();
    let mut terminal = Terminal::run(node("127.0.0.1", port));
    assert!(has_read_token(port).await);
    terminal.expect("", &[&format!("http://127.0.0.1:{port}/#/?token=")]);
    let screen = terminal.contents();
    let token = screen.split_once("token=").unwrap().1.trim();
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let search = "GET /api/search?text=a";
    assert_eq!(send(address, search, token, "").await.0, 200);
    assert_eq!(send(address, search, "", "").await.0, 401);
    for change in ROUTES.lines().filter(|route| route.starts_with("POST")) {
        let (status, text) = send(address, change, token, "").await;
        assert!(status == 401 && text.contains("only reads"), "{change}");
    }

    let port = free_port();
    let _on_all_addresses = Terminal::run(node("0.0.0.0", port));
    assert!(!has_read_token(port).await);
    let port = free_port();
    let _without_a_terminal = Process::spawn(&mut node("127.0.0.1", port));
    assert!(!has_read_token(port).await);
}

/// Runs the first example until it stays. Returns the last addresses of its three dashboards.
fn first_example(token: &str) -> (Terminal, Vec<String>) {
    let mut command = Command::new(example("cluster"));
    command.arg("--stay").env_remove("NOEX_STORE");
    command.env("NOEX_HTTP_TOKEN", token);
    let mut terminal = Terminal::run(command);
    for step in ["Deploying", "Crashing", "c is process"] {
        terminal.expect("", &[step]);
    }
    let screen = terminal.contents();
    let (_, end) = screen.split_once("Each node has a dashboard").unwrap();
    let lines = end.lines().map(str::trim);
    let links = lines.filter_map(|line| line.strip_prefix("dashboard: "));
    let links = Vec::from_iter(links.map(String::from));
    assert_eq!(links.len(), 3, "{screen}");
    (terminal, links)
}

fn reads_a_state(browser: &Browser) {
    browser.click("nav a", "Store");
    browser.click(".stored [data-row]", "Lamp");
    browser.sees(".server pre", "bidder");
}

#[tokio::test]
#[ignore = "needs Chromium and nginx"]
async fn contract_c103_a_newcomer_signs_in_to_the_first_example_and_reads_a_state_on_each_node() {
    let _ports = PORTS.lock().await;
    let browser = Browser::start();
    let (terminal, links) = first_example("");
    for link in &links {
        browser.open(link);
        browser.sees(".verdict", "3 of 3");
        assert_eq!(browser.run("location.hash"), "#/");
        reads_a_state(&browser);
    }
    browser.sees(".banner", "reading the store of b");
    browser.click(".top button", "Sign in");
    browser.sees("dialog[open]", "only lets you read");
    browser.open("about:blank");
    drop(terminal);

    let (terminal, links) = first_example(TOKEN);
    assert!(!terminal.contents().contains(TOKEN));
    browser.open(&links[0]);
    sign_in(&browser, TOKEN);
    reads_a_state(&browser);

    let port = links[0].rsplit(':').next().unwrap().parse().unwrap();
    let nginx = Nginx::start(port, &[NO_HEADER]).await;
    let ignore = json!({ "ignore": true });
    browser.send("Security.setIgnoreCertificateErrors", &ignore);
    browser.open(&format!("{}/", nginx.url()));
    browser.until(&format!("location.port == {}", nginx.port));
    let search = "fetch(`${location.origin}/noex/api/search?text=Lamp`, \
        { headers: { 'Noex-Token': 'none' } }).then((it) => it.status)";
    assert_eq!(browser.run(search), 403);
    sign_in(&browser, TOKEN);
    reads_a_state(&browser);
}
