//! `keep_global_names` beside nodes of the latest release.

use super::program::{Program, Release};
use crate::placement::nested::Deployment;

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c96_nested_workers_move_from_the_latest_release_and_back() {
    let old = Release::latest().program().path;
    let mut deployment = Deployment::start(&old, &old, None);

    deployment.add_host(&Program::current().path, "nested-host", 0);
    deployment.stop_old_host().await;
    deployment.command("find");
    deployment.command("ping");

    // A client of the release loses nothing between two current hosts.
    deployment.deploy(0).await;

    deployment.add_host(&old, "nested-host", 0);
    let sent = deployment.command("backlog");
    deployment.stop_old_host().await;
    deployment.check(sent).await;
    deployment.command("ping");
}
