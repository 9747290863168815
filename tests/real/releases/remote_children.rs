//! Remote children beside a node of the latest release, which can't host them.

use noex_testkit::{SECRET, TIMEOUT};

use super::program::Release;
use crate::nodes::plan::INTERVAL;
use crate::placement::remote_children::Tree;

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c96_a_node_only_gets_remote_children_while_it_is_upgraded() {
    let mut tree = Tree::start();
    let seed = tree.a.id.clone();
    let start_old = || {
        Release::latest()
            .program()
            .node("old", "stay")
            .listen("127.0.0.1")
            .secret(Some(SECRET))
            .heartbeat_interval(INTERVAL)
            .variable("NOEX_MISS_THRESHOLD", 6)
            .seed(&seed)
            .spawn()
    };

    let mut old = start_old();
    tree.order("peers 3");
    tree.order("start OneForOne x:o y:obc");
    tree.sees("+y@b").await;

    assert!(old.terminate(TIMEOUT).await.success());
    assert_eq!(old.log().lines_with(&["decode"]), [""; 0]);
    let mut upgraded = tree.add("old");
    tree.sees("+x@old").await;

    assert!(upgraded.leave());
    tree.sees("-x@old").await;
    let _old = start_old();
    tree.order("peers 3");
    tree.order("crash y");
    tree.sees("-y@b +y@b").await;
    assert_eq!(tree.a.logged_times(&["failed to start"]), 0);
}
