//! The metrics and the dashboard show published values, listeners and gaps.

use noex::prelude::*;
use noex::registry::{Listener, Missed};
use noex_testkit::Browser;

use crate::observe::dashboard::{TOKEN, sign_in};
use crate::observe::dashboard_tables::check_tables;

/// Starts a node with three published values, two listeners and one gap.
async fn start() -> (Node, [Listener<u32>; 2]) {
    let node = Node::start_local().await;
    let news = Group("news");
    let mut listeners = [news.listen().await.unwrap(), news.listen().await.unwrap()];
    for number in [-1, 2, 3] {
        news.publish(&number);
    }
    assert_eq!(listeners[0].recv().await, Some(Err(Missed)));
    (node, listeners)
}

#[tokio::test]
async fn the_metrics_count_published_values_listeners_and_gaps() {
    let (node, _listeners) = start().await;
    let metrics = node.observer().await.metrics().await;
    for sample in [
        "noex_published_values_total 3",
        "noex_listeners 2",
        "noex_listener_gaps_total 1",
        "noex_groups 0",
    ] {
        assert!(metrics.lines().any(|line| line == sample), "{metrics}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn the_dashboard_shows_published_values_listeners_and_gaps() {
    let (node, _listeners) = start().await;
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let browser = Browser::start();
    browser.open(&format!("http://{}/#/calls", address.unwrap()));
    sign_in(&browser, TOKEN);
    for (column, text) in [(1, "local"), (2, "3"), (3, "2"), (4, "1")] {
        browser.sees(&format!(".publishing td:nth-child({column})"), text);
    }
    check_tables(&browser, ".publishing", "local");
    assert_eq!(browser.console.take(), [""; 0]);
}
