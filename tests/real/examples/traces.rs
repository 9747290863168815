//! The example `traces`: what the SDK of OpenTelemetry exports on three nodes.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::examples::support::{Example, node_command, poll, response};

const NAMES: [&str; 3] = ["orders", "stock", "web"];

const TREE: &str = "\
request on web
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

/// The parent of a span without one, as the exporter prints it.
const ROOT: &str = "None (root span)";

/// The fields and attributes of a span, and its `node`.
type Span = BTreeMap<String, String>;

#[test]
fn contract_c75_a_request_over_three_nodes_is_exported_as_one_tree() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = start(&format!("file:{}", folder.path().join("store").display()));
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
    expect_tree(&nodes, (&new, ROOT), 1);
    expect_log(&nodes, &new, "tenant=acme%20corp");

    let (id, parent) = ("a1".repeat(16), "b2".repeat(8));
    let header = format!("traceparent: 00-{id}-{parent}-01");
    let baggage = "baggage: tenant=forged, user=7, not valid";
    assert_eq!(order(2, &[&header, baggage]).as_ref(), Some(&id));
    expect_tree(&nodes, (&id, &parent), 2);
    expect_log(&nodes, &id, "tenant=acme%20corp,user=7");

    let unsampled = "c3".repeat(16);
    let header = format!("traceparent: 00-{unsampled}-{parent}-00");
    let too_large = format!("baggage: large={}", "x".repeat(9_000));
    assert_eq!(order(3, &[&header, &too_large]).as_ref(), Some(&unsampled));
    expect_log(&nodes, &unsampled, "tenant=acme%20corp");

    let spans = spans(&nodes);
    assert!(spans.iter().all(|it| it["TraceId"] != unsampled));
    let roots = spans.iter().filter(|it| it["ParentSpanId"] == ROOT);
    assert!(roots.clone().all(|it| it["node"] == "web"), "{roots:?}");
}

fn start(store: &str) -> Vec<Example> {
    let mut nodes = Vec::new();
    for name in NAMES {
        let mut command = node_command("traces", name, &nodes);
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
fn expect_tree(nodes: &[Example], (id, root): (&str, &str), number: u64) {
    let spans = poll(|| {
        let mut spans = spans(nodes);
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
        assert_eq!(waits[1].is_some(), span["node"] == "orders", "{line}");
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
        let (indent, details) = ("  ".repeat(depth), details.unwrap_or_default());
        let line = format!("{indent}{} on {}{details}", span["Name"], span["node"]);
        [vec![(line, span)], tree(spans, &span["SpanId"], depth + 1)].concat()
    };
    children.into_iter().flat_map(subtree).collect()
}

/// Reads the output of `opentelemetry-stdout`, without a span that it is still printing.
fn spans(nodes: &[Example]) -> Vec<Span> {
    let mut spans = Vec::new();
    for (node, name) in nodes.iter().zip(NAMES) {
        for text in node.output().split("Span #").skip(1) {
            let text = text.split("\tEvents:").next().unwrap_or_default();
            let mut span: Span = text.lines().filter_map(field).collect();
            span.insert("node".into(), name.into());
            // This is the last attribute.
            spans.extend(span.contains_key("idle_ns").then_some(span));
        }
    }
    spans
}

/// Reads a line such as `Name : request`, or `->  kind: String(Owned("call"))`.
fn field(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(": ")?;
    let inside = |start, end| value.strip_prefix(start)?.strip_suffix(end);
    let text = inside("String(Owned(\"", "\"))").map(|it| it.replace("\\\"", "\""));
    let value = text.unwrap_or_else(|| inside("I64(", ")").unwrap_or(value).into());
    Some((name.trim_matches([' ', '\t', '-', '>']).into(), value))
}
