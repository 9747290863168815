//! Nodes whose variables and files are written as people save and type them.

use noex_testkit::SECRET;

use crate::nodes::namespace::{self, OWN_ADDRESS, POD_NAME};
use crate::nodes::plan::Plan;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_whichever_of_them_has_padding_around_the_secret() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("\u{feff}# A comment\r\n{SECRET} \r\n")).unwrap();
    let marked = Plan::new("a").secret_file(file.path()).log("info").start();
    let plain = Plan::new("b").seed(&marked.id).start();
    let quoted = Plan::new("c").secret(Some(&format!("\"{SECRET}\"")));
    let quoted = quoted.seed(&plain.id).start();
    let rotated = Plan::new("d").secret(Some("the next secret"));
    let rotated = rotated.variable("NOEX_PREVIOUS_SECRETS", &format!("an old one, {SECRET}"));
    let rotated = rotated.seed(&quoted.id).start();
    for node in [&plain, &quoted, &rotated] {
        marked.wait_events_of(&node.id, &["up"]).await;
    }
    for node in [&marked, &quoted, &rotated] {
        assert_eq!(node.logged_times(&[SECRET]), 0);
    }
    assert_eq!(marked.logged_times(&["with a previous secret"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blank_variables_and_those_of_service_links_count_as_unset() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "port = 0").unwrap();
    let node = Plan::new("a")
        .log("")
        .variable("NOEX_CONFIG", &format!("{}\r", file.path().display()))
        .variable("NOEX_PORT", "tcp://10.96.0.7:4369")
        .variable("NOEX_PORT_4369_TCP", "tcp://10.96.0.7:4369")
        .variable("NOEX_HTTP_PORT", "tcp://10.96.0.8:80")
        .variable("NOEX_CLUSTER1_NAME", "/web/noex-cluster1")
        .variable("NOEX_HTTP", "\"localhost:0\"\r")
        .variable("NOEX_HTTP_TOKEN", "\"\"")
        .variable("NOEX_STORE", " ")
        .variable("NOEX_LOG", "JSON\r")
        .start();
    node.logged(&["\"level\":\"INFO\"", "running"]).await;
    assert_eq!(node.logged_times(&["\"level\":\"WARN\""]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_setting_that_is_probably_a_mistake_is_named_in_a_warning() {
    let node = Plan::new("a")
        .log("shop=loud")
        .variable("NOEX_LOG", "debug")
        .variable("NOEX_STOER", "file:data.redb")
        .variable("NOEX_CLUSTER_NAME", "shop\r")
        .start();
    node.logged(&["WARN", "RUST_LOG is not", "shop=loud"]).await;
    node.logged(&["WARN", "NOEX_LOG is neither"]).await;
    node.logged(&["WARN", "NOEX_STOER", "NOEX_STORE"]).await;
    node.logged(&["WARN", "cluster name has", "shop\\r"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_advertised_address_at_which_the_node_does_not_listen_is_named_in_a_warning() {
    for (listen, advertise, behind_proxy, warnings) in [
        ("127.0.0.1", "::1", "false", 1),
        ("0.0.0.0", "[::1]:4369", "false", 1),
        ("::1", "127.0.0.1", "false", 1),
        ("127.0.0.1", "192.0.2.1", "false", 1),
        ("127.0.0.1", "::1", "true", 0),
        ("127.0.0.1", "localhost", "false", 0),
        ("127.0.0.1", "::ffff:127.0.0.1", "false", 0),
        ("0.0.0.0", "127.0.0.1", "false", 0),
        ("::", "::1", "false", 0),
    ] {
        if listen.contains(':') && std::net::TcpListener::bind("[::1]:0").is_err() {
            // This machine has no IPv6.
            continue;
        }
        let node = Plan::new("a")
            .log("info")
            .variable("NOEX_LISTEN", listen)
            .variable("NOEX_ADVERTISE", advertise)
            .variable("NOEX_BEHIND_PROXY", behind_proxy)
            .start();
        node.logged(&["INFO", "running"]).await;
        let logged = node.logged_times(&["WARN", "does not listen", "event=bad_setting"]);
        assert_eq!(logged, warnings, "{listen} {advertise}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn a_node_with_a_remote_seed_warns_if_it_has_no_secret() {
    let namespace = namespace::with_resolver();
    for (seed, secret, listen, warnings) in [
        (OWN_ADDRESS, None, "", 1),
        (POD_NAME, None, "", 1),
        ("localhost", None, "", 0),
        (OWN_ADDRESS, Some(SECRET), "", 0),
        (OWN_ADDRESS, None, "0.0.0.0", 0),
    ] {
        let node = Plan::new("a")
            .prefix(namespace.prefix())
            .log("info")
            .secret(secret)
            .variable("NOEX_LISTEN", listen)
            .variable("NOEX_INSECURE", &!listen.is_empty())
            .seed(&format!("{seed}:1"))
            .start();
        node.logged(&["seed does not answer"]).await;
        let logged = node.logged_times(&["WARN", "remote seed", "NOEX_SECRET"]);
        assert_eq!(logged, warnings, "{seed} {secret:?} {listen}");
    }
}
