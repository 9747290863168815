//! The page of the example `auction`, in a browser.

use noex_testkit::Browser;
use rustix::process::Signal;
use serde_json::json;

use crate::examples::cluster::PORTS;
use crate::examples::support::{Example, cluster, command, poll};

/// Loses the response to the next bid. `meanwhile` runs before the page learns of that.
const LOSE_RESPONSE: &str = "
    window.plainFetch ??= fetch;
    window.fetch = async (url, options) => {
        window.fetch = plainFetch;
        await meanwhile(url, options);
        throw new TypeError('Failed to fetch');
    };
    window.rival = (url, options, amount) =>
        fetch(url, { ...options, body: JSON.stringify({ bidder: rivalName, amount }) });";

#[test]
#[ignore = "needs Chromium"]
fn contract_c103_the_auction_refuses_a_blank_name_and_ignores_a_double_click() {
    let nodes = cluster("auction", &["a"]);
    let page = Page::open(&nodes[0]);
    page.fill("bidder", "  ");
    page.bid(10);
    page.answers("Your bid of €10 did not count. Enter your name.");

    // The second click comes once before the answer, and once after it.
    page.fill("bidder", "Ann");
    nodes[0].signal(Signal::STOP);
    page.bid(10);
    page.click(2);
    nodes[0].signal(Signal::CONT);
    page.answers("Your bid of €10 counted.");
    page.0
        .run("amount.oninvalid = () => answer.append('invalid')");
    page.click(2);
    assert_eq!(page.0.run("answer.textContent"), "Your bid of €10 counted.");
    let requests = "performance.getEntries().filter(({ name }) => name.endsWith('/bids')).length";
    page.0.until(&format!("{requests} === 2"));

    page.bid(10);
    page.answers("Your bid of €10 did not count. Bid more than 10.");

    for room in ["..", "%20", &"x".repeat(33)] {
        let page = page.enter(&nodes[0], room);
        page.0.sees("#status", "no such room");
        page.0.sees("#answer", "not only dots and spaces");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn contract_c103_the_auction_shows_an_outage_and_then_whether_the_bid_counted() {
    let nodes = cluster("auction", &["a"]);
    let page = Page::open(&nodes[0]);
    // The rival is a guest who has kept the name that an earlier page has suggested.
    let rival_name = page.0.run("bidder.value");
    page.enter(&nodes[0], "").0.sees("#status.good", "live");
    page.0.run(&format!("window.rivalName = {rival_name}"));
    nodes[0].signal(Signal::STOP);
    page.bid(10);
    page.0.sees("#status:not(.good)", "not responding");
    page.answers("Your bid of €10 is pending…");
    nodes[0].signal(Signal::CONT);
    page.answers("Your bid of €10 counted.");
    page.0.sees("#status.good", "live on node a");

    let accepted = "await fetch(url, options)";
    let overtaken = format!("{accepted}; await rival(url, options, 21)");
    let buried = format!("{accepted}; for (let n = 41; n < 49; n++) await rival(url, options, n)");
    for (amount, meanwhile, answer) in [
        (20, &*overtaken, "counted."),
        (
            30,
            "await rival(url, options, 30)",
            "did not count. Bid more than 30.",
        ),
        (40, &buried, "does not win: others have bid more."),
        (50, "", "counted."),
    ] {
        page.0.run(LOSE_RESPONSE);
        page.0.run(&format!(
            "window.meanwhile = async (url, options) => {{ {meanwhile} }}"
        ));
        page.bid(amount);
        page.answers(&format!("Your bid of €{amount} {answer}"));
    }
    page.0.sees("#count", "14 bids");
}

#[test]
#[ignore = "needs Chromium"]
fn contract_c103_a_person_can_bid_against_the_bots_of_the_first_example() {
    let _ports = PORTS.blocking_lock();
    let folder = tempfile::tempdir().unwrap();
    let mut demo = Example::spawn(
        command("cluster")
            .arg("--stay")
            .env("TMPDIR", folder.path()),
    );
    for step in ["Deploying", "Crashing", "runs until Ctrl+C"] {
        poll(|| demo.output().find(step));
    }
    let output = demo.output();
    let mut addrs = output
        .split_whitespace()
        .filter_map(|word| word.strip_prefix("http://"));
    demo.addr = addrs.next().map(String::from);
    let page = Page::open(&demo);

    // The person types for as long as the bot of another room needs for five bids.
    let price = |room| format!("(await (await fetch('/rooms/{room}')).json()).bids[0].amount");
    let read = |room| {
        page.0
            .run(&format!("(async () => {})()", price(room)))
            .as_u64()
            .unwrap()
    };
    let amount = read("Blue vase") + 1;
    page.0
        .until(&format!("{} >= {}", price("Lamp"), read("Lamp") + 5));
    page.bid(amount);
    page.0.sees("#answer.good", "counted.");
    page.0.until(&format!("{} > {amount}", price("Blue vase")));
}

struct Page(Browser);

impl Page {
    fn open(node: &Example) -> Self {
        let page = Self(Browser::start());
        page.enter(node, "").0.sees("#status.good", "live on node");
        page
    }

    fn enter(&self, node: &Example, room: &str) -> &Self {
        let addr = node.addr.as_ref().unwrap();
        self.0.open(&format!("http://{addr}/?room={room}"));
        self
    }

    fn fill(&self, id: &str, text: &str) {
        self.0.run(&format!("{id}.focus(); {id}.select()"));
        self.0.write(text);
    }

    fn bid(&self, amount: u64) {
        self.fill("amount", &amount.to_string());
        self.click(1);
    }

    /// Clicks "Bid" with the mouse. `count` is 2 for the second click of a double click.
    fn click(&self, count: u8) {
        let mut event = self
            .0
            .run("[submit.getBoundingClientRect()].map(({ x, y }) => ({ x: x + 9, y: y + 9 }))[0]");
        event["button"] = json!("left");
        event["clickCount"] = json!(count);
        for kind in ["mousePressed", "mouseReleased"] {
            event["type"] = json!(kind);
            self.0.send("Input.dispatchMouseEvent", &event);
        }
    }

    fn answers(&self, text: &str) {
        self.0.sees("#answer", text);
    }
}
