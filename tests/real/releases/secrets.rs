//! The latest release beside current nodes, with a secret file that they read differently.

use std::fs;

use noex::prelude::*;
use noex_testkit::{SECRET, eventually};
use tempfile::NamedTempFile;

use super::program::Release;

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn a_commented_and_padded_secret_file_connects_to_the_latest_release_in_both_directions() {
    let file = NamedTempFile::new().unwrap();
    let text = format!("\u{feff}# Managed by Ansible\r\n\"{SECRET}\" \r\n");
    fs::write(&file, text).unwrap();
    let config = |name| {
        let config = ClusterConfig::new(name).listen("127.0.0.1").port(0);
        config.secret_file(&file).unwrap()
    };

    let dialled = Node::start(config("a")).await.unwrap();
    let command = Release::latest().program().node("old", "stay");
    let _old = command
        .listen("127.0.0.1")
        .secret(None)
        .variable("NOEX_SECRET_FILE", file.path().display())
        .seed(dialled.id())
        .spawn();
    eventually("it joins", async || !dialled.local().peers().is_empty()).await;

    let old = dialled.local().peers()[0].id.clone();
    let dialling = Node::start(config("b").seed(old.to_string()));
    let dialling = dialling.await.unwrap();
    eventually("it is joined", async || dialling.local().peers().len() == 2).await;
}
