//! The example `traces`: what a collector of OpenTelemetry receives from its nodes.

use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;

use crate::examples::collector::{Collector, Span};
use crate::examples::support::{Example, node_command, poll, response};

const NAMES: [&str; 3] = ["orders", "stock", "web"];

const TREE: &str = "\
POST /orders/{number} on web
  request on web
    checkout on web
      stock.sell on stock: call \"tea\"
        order.place on orders: call NUMBER
          order.Thank on orders: timer NUMBER
          sales.Book on orders: durable \"tea\"
          stock.Pack on stock: cast \"tea\"
            stock.Recount on stock: timer \"tea\"
            task on stock: task \"tea\"
";

/// The parent of a span without one.
const ROOT: &str = "";

/// The attribute that has the name of the node.
const NODE: &str = "service.name";

const ORDER: &str = "POST /orders/{number}";

#[test]
fn contract_c75_a_request_over_three_nodes_is_exported_as_one_tree() {
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}", folder.path().join("store").display());
    let collector = Collector::start();
    let nodes = start(&store, &collector);
    let order = |number: u64, headers: &[&str]| {
        let headers = [headers, &["x-tenant: acme corp"]].concat();
        let request = format!("POST /orders/{number}");
        let (status, parent) = response(nodes[2].send_with(&request, &headers, ""));
        (status == 200).then(|| parent[3..35].to_owned())
    };
    // Requests fail until the nodes know each other's entities.
    let mut numbers = 100..;
    poll(|| {
        order(numbers.next()?, &[])?;
        nodes[1].logged("label printed").pop()
    });

    let new = order(1, &[]).unwrap();
    expect_tree(&collector, (&new, ROOT), 1);
    expect_log(&nodes, &new, "tenant=acme%20corp");

    let id = "a1".repeat(16);
    let parent = "b2".repeat(8);
    let header = format!("traceparent: 00-{id}-{parent}-01");
    let baggage = "baggage: tenant=forged, user=7, not valid";
    assert_eq!(order(2, &[&header, baggage]).as_ref(), Some(&id));
    expect_tree(&collector, (&id, &parent), 2);
    expect_log(&nodes, &id, "tenant=acme%20corp");

    let unsampled = "c3".repeat(16);
    let header = format!("traceparent: 00-{unsampled}-{parent}-00");
    let too_large = format!("baggage: large={}", "x".repeat(9_000));
    assert_eq!(order(3, &[&header, &too_large]).as_ref(), Some(&unsampled));
    expect_log(&nodes, &unsampled, "tenant=acme%20corp");

    let spans = collector.spans();
    assert!(spans.iter().all(|it| it["TraceId"] != unsampled));
    let roots = spans.iter().filter(|it| it["ParentSpanId"] == ROOT);
    assert!(roots.clone().all(|it| it[NODE] == "web"), "{roots:?}");
}

#[test]
fn the_last_batch_is_exported_when_the_node_stops() {
    let collector = Collector::start();
    let mut web = serve_without_batches(&collector);
    for _ in 0..10 {
        web.ask("GET /unknown", "");
    }
    assert_eq!(collector.spans().len(), 0);

    assert_eq!(requests_after_stop(&mut web, &collector).len(), 10);
}

#[test]
#[ignore = "takes long: the 503 comes after the time-out of a call"]
fn the_span_of_an_http_request_has_its_method_route_and_status() {
    let collector = Collector::start();
    let mut web = serve_without_batches(&collector);
    // No node hosts the stock.
    let requests = ["POST /orders/7", "POST /orders/x", "GET /x", "BREW /x"];
    for request in requests {
        web.ask(request, "");
    }

    let fields = [
        "Name",
        "Kind",
        "http.request.method",
        "http.route",
        "http.response.status_code",
        "Status",
        "error.type",
    ];
    let spans = requests_after_stop(&mut web, &collector);
    let exported = spans
        .iter()
        .map(|span| fields.map(|name| span.get(name).map_or("", String::as_str)));
    let route = "/orders/{number}";
    let expected = [
        [ORDER, "Server", "POST", route, "503", "Error", "503"],
        [ORDER, "Server", "POST", route, "400", "Unset", ""],
        ["GET", "Server", "GET", "", "404", "Unset", ""],
        ["HTTP", "Server", "_OTHER", "", "404", "Unset", ""],
    ];
    assert_eq!(Vec::from_iter(exported), expected);
}

#[test]
fn the_span_of_an_http_request_has_the_scheme_of_the_client_but_not_the_path() {
    let collector = Collector::start();
    let mut web = serve_without_batches(&collector);
    let cases = [
        ("accept: */*", "http"),
        ("x-forwarded-proto: HTTPS , http", "https"),
        ("x-forwarded-proto: invented", "http"),
        ("forwarded: for=a;Proto=\"https\", proto=http", "https"),
        ("forwarded: proto=http, proto=https", "http"),
    ];
    for (header, _) in cases {
        response(web.send_with("GET /sesame?token=sesame", &[header], ""));
    }

    let spans = requests_after_stop(&mut web, &collector);
    let schemes = Vec::from_iter(spans.iter().map(|span| &*span["url.scheme"]));
    assert_eq!(schemes, cases.map(|(_, scheme)| scheme));
    assert!(!format!("{spans:?}").contains("sesame"));
}

#[test]
fn a_failed_export_is_logged() {
    let collector = Collector::start();
    let [(endpoint, url), _] = collector.variables();
    let mut command = command("web", &[], &collector, "20");
    let web = Example::serve(command.env(endpoint, format!("{url}/wrong")));
    web.ask("GET /unknown", "");

    let line = poll(|| web.lines("ExportError").pop());
    assert_eq!(line["level"], "ERROR");
}

#[test]
fn two_parents_begin_a_new_trace_and_a_bad_state_is_dropped() {
    let collector = Collector::start();
    let mut web = serve_without_batches(&collector);
    let parent = "b2".repeat(8);
    let [first, second] = ["a1", "c3"].map(|byte| {
        let id = byte.repeat(16);
        format!("traceparent: 00-{id}-{parent}-01")
    });
    let cases: [&[&str]; 3] = [
        &[&first, "tracestate: a=1"],
        &[&first, "tracestate: a=1,b="],
        &[&first, &second, "tracestate: a=1"],
    ];
    for headers in cases {
        response(web.send_with("GET /unknown", headers, ""));
    }

    let spans = requests_after_stop(&mut web, &collector);
    let exported = spans
        .iter()
        .map(|span| (&*span["ParentSpanId"], &*span["TraceState"]));
    let expected = [(&*parent, "a=1"), (&*parent, ""), (ROOT, "")];
    assert_eq!(Vec::from_iter(exported), expected);
}

/// Returns the command for a node that sends a batch after this many milliseconds.
fn command(name: &str, seeds: &[Example], collector: &Collector, delay: &str) -> Command {
    let mut command = node_command("traces", name, seeds);
    command
        .envs(collector.variables())
        .env("OTEL_SERVICE_NAME", name)
        .env("OTEL_BSP_SCHEDULE_DELAY", delay);
    command
}

/// Starts the node `web` alone. Its first batch is due after an hour.
fn serve_without_batches(collector: &Collector) -> Example {
    Example::serve(&mut command("web", &[], collector, "3600000"))
}

/// Stops the node, and returns the outermost span of each request.
fn requests_after_stop(web: &mut Example, collector: &Collector) -> Vec<Span> {
    web.signal(Signal::TERM);
    web.wait_for_success();
    let spans = collector.spans();
    let is_outermost = |span: &&Span| spans.iter().all(|it| it["SpanId"] != span["ParentSpanId"]);
    spans.iter().filter(is_outermost).cloned().collect()
}

fn start(store: &str, collector: &Collector) -> Vec<Example> {
    let mut nodes = Vec::new();
    for name in NAMES {
        let mut command = command(name, &nodes, collector, "20");
        command.envs((name == "orders").then_some(("NOEX_STORE", store)));
        nodes.push(Example::spawn(&mut command));
        if name != "web" {
            poll(|| nodes.last()?.logged("hosting entities").pop());
        }
    }
    nodes[2].wait_until_serving();
    nodes
}

/// Waits for the spans of the trace `id`, and checks that they are one tree below `root`.
fn expect_tree(collector: &Collector, (id, root): (&str, &str), number: u64) {
    let spans = poll(|| {
        let mut spans = collector.spans();
        spans.retain(|it| it["TraceId"] == id);
        (spans.len() >= TREE.lines().count()).then_some(spans)
    });
    let lines = tree(&spans, root, 0);
    println!("trace {id}");
    let mut text = String::new();
    for (line, span) in &lines {
        let waits = ["mailbox_wait_us", "commit_wait_us"].map(|it| span.get_key_value(it));
        let kind = span.get("kind").map_or("", String::as_str);
        assert_eq!(waits[0].is_some(), ["call", "cast"].contains(&kind));
        assert_eq!(waits[1].is_some(), span[NODE] == "orders", "{line}");
        assert_eq!(span["Status"], "Unset");
        let waits = waits
            .iter()
            .flatten()
            .map(|it| format!(" {}={}", it.0, it.1));
        println!("{line}{}", waits.collect::<String>());
        text.extend([line, "\n"]);
    }
    assert_eq!(text, TREE.replace("NUMBER", &number.to_string()));
    assert_eq!(lines.len(), spans.len(), "orphans: {spans:#?}");
}

/// Waits for a line of each timer, task and durable message of the trace `id`.
fn expect_log(nodes: &[Example], id: &str, baggage: &str) {
    for text in [
        "label printed",
        "shelf counted",
        "customer thanked",
        "sale booked",
    ] {
        let is_of_trace = |line: &Value| line["span"]["trace_id"] == id;
        let line = poll(|| nodes.iter().flat_map(|it| it.lines(text)).find(is_of_trace));
        assert_eq!(line["span"]["baggage"], baggage);
    }
}

fn tree<'a>(spans: &'a [Span], parent: &str, depth: usize) -> Vec<(String, &'a Span)> {
    let mut children: Vec<_> = (spans.iter().filter(|it| it["ParentSpanId"] == parent)).collect();
    children.sort_by_key(|it| &it["Name"]);
    let subtree = |span: &'a Span| {
        let details = span.get("kind").zip(span.get("key"));
        let details = details.map(|(kind, key)| format!(": {kind} {key}"));
        let indent = "  ".repeat(depth);
        let details = details.unwrap_or_default();
        let line = format!("{indent}{} on {}{details}", span["Name"], span[NODE]);
        [vec![(line, span)], tree(spans, &span["SpanId"], depth + 1)].concat()
    };
    children.into_iter().flat_map(subtree).collect()
}
