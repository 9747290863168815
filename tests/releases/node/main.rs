//! A program that is built against the latest release, and against the working tree. It runs the tasks in
//! `RELEASE_TASK`, one after the other. It may only use what the latest release offers.

use std::error::Error;

#[path = "value.rs"]
mod value;
#[path = "stored.rs"]
mod stored;
#[path = "auxiliary.rs"]
mod auxiliary;
#[path = "jobs.rs"]
mod jobs;
#[path = "diaries.rs"]
mod diaries;
#[path = "tenants.rs"]
mod tenants;
#[path = "gradual_resume.rs"]
mod gradual_resume;
#[path = "moving_jobs.rs"]
mod moving_jobs;
#[path = "residents.rs"]
mod residents;
#[path = "large_values.rs"]
mod large_values;
#[path = "dynamic_children.rs"]
mod dynamic_children;
#[path = "games.rs"]
mod games;
#[path = "remote_children.rs"]
mod remote_children;
#[path = "load.rs"]
mod load;
#[path = "echo.rs"]
mod echo;
#[path = "nested.rs"]
mod nested;
#[path = "bells.rs"]
mod bells;
#[path = "mirror.rs"]
mod mirror;
#[path = "exactly_once.rs"]
mod exactly_once;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    for task in std::env::var("RELEASE_TASK")?.split(' ') {
        match task {
            "start" => {}
            "stay" => {
                println!("written");
                std::future::pending::<()>().await;
            }
            "write" => stored::write().await?,
            "read" => {
                stored::check_store().await?;
                stored::check_servers().await?;
            }
            "read-again" => stored::check_servers().await?,
            "take-over" => stored::take_over().await?,
            "write-jobs" => jobs::write().await?,
            "use-jobs" => jobs::check().await?,
            "long-job-begin" => jobs::begin_long().await?,
            "long-job-finish" => jobs::finish_long().await?,
            "filed-job-finish" => jobs::finish_filed().await?,
            "write-diaries" => diaries::write().await?,
            "write-from-outside" => diaries::write_from_outside().await?,
            "use-diaries" => diaries::check().await?,
            "write-gradual-resume" => gradual_resume::write().await?,
            "echo" => echo::serve().await?,
            "nested-host" => nested::host(true).await?,
            "nested-host-plain" => nested::host(false).await?,
            "bells" => bells::host().await?,
            "nested-send" => nested::send().await?,
            "remote-children-supervise" => remote_children::supervise().await?,
            "mirror" => mirror::serve().await?,
            "serve" => load::serve().await?,
            other if other.starts_with("tenants-") => tenants::run(other).await?,
            other if other.starts_with("moving-jobs-") => moving_jobs::run(other).await?,
            other if other.starts_with("residents-") => residents::run(other).await?,
            other if other.starts_with("large-values-") => large_values::run(other).await?,
            other if other.starts_with("dynamic-children-") => dynamic_children::run(other).await?,
            other if other.starts_with("games-") => games::run(other).await?,
            other => auxiliary::run(other).await?,
        }
    }
    Ok(())
}
