//! Lets releases take over a job with more steps than the working tree keeps in its row.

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

#[tokio::test]
#[ignore = "needs PostgreSQL, and an older release: `scripts/releases.sh node`"]
async fn a_release_without_series_parks_a_job_instead_of_repeating_its_steps() {
    let old = Release::third().program();
    let new = Program::current();
    for is_killed in [false, true] {
        let folder = TempDir::new().unwrap();
        let server = PostgresServer::new().await;
        for url in [file_url(&folder, "data"), server.url()] {
            if is_killed {
                new.run_and_stay("long-job-begin", &url).kill();
                old.run("long-job-parked", &url).unwrap();
                new.run("long-job-finish", &url).unwrap();
            } else {
                new.run("long-job-begin", &url).unwrap();
                old.run("long-job-finish", &url).unwrap();
            }
        }
    }
}
