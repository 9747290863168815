//! Lets the latest release take over a job with more steps than the working tree keeps in its row.

use noex_testkit::PostgresServer;
use tempfile::TempDir;

use super::program::{Program, Release};
use crate::cli::program::file_url;

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c82_the_latest_release_repeats_no_step_that_this_one_has_stored() {
    let old = Release::latest().program();
    let new = Program::current();
    for is_killed in [false, true] {
        let folder = TempDir::new().unwrap();
        let server = PostgresServer::new().await;
        for url in [file_url(&folder, "data"), server.url()] {
            if is_killed {
                new.run_and_stay("long-job-begin", &url).kill();
            } else {
                new.run("long-job-begin", &url).unwrap();
            }
            old.run("long-job-finish", &url).unwrap();
        }
    }
}
