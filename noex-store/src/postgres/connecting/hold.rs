//! Holds the commits of a node while the store has an open promotion.

use std::sync::Arc;
use std::time::Duration;

use noex_core::node::Vitals;
use noex_core::{report, task};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::channel::Channel;
use super::database::{Database, Hold};
use super::other_hosts::REPORT_INTERVAL;
use super::standby_watch::StandbyWatch;
use crate::postgres::statements::promotion_sql;

const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the tasks that watch the hosts and follow the promotions, if there are several hosts.
/// Returns when the node knows of a hold that has already begun.
pub(crate) async fn start(database: &Arc<Database>, channel: &Arc<Channel>) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    if database.address.hosts() == 1 {
        return tasks;
    }
    update(database, channel).await;

    // After a panic, each of these tasks starts again.
    for host in 0..database.address.hosts() {
        let database = Arc::clone(database);
        let channel = Arc::clone(channel);
        let watch =
            move || StandbyWatch::new(Arc::clone(&database), Arc::clone(&channel), host).run();
        let watch = Vitals::default().restarting("store maintenance", watch);
        tasks.push(task::spawn_on(&Handle::current(), watch));
    }
    let database = Arc::clone(database);
    let channel = Arc::clone(channel);
    let follow = move || follow(Arc::clone(&database), Arc::clone(&channel));
    let follow = Vitals::default().restarting("store maintenance", follow);
    tasks.push(task::spawn_on(&Handle::current(), follow));
    tasks
}

async fn follow(database: Arc<Database>, channel: Arc<Channel>) {
    let mut reported: Option<Instant> = None;
    loop {
        match database.hold() {
            Some(hold) if reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) => {
                reported = Some(Instant::now());
                report_hold(&hold);
            }
            None if reported.is_some() => {
                reported = None;
                let host = database.address.host_name(database.primary().host);
                noex_core::info!(%host, "commits and new job steps continue");
            }
            Some(_) | None => {}
        }
        sleep(READ_INTERVAL).await;
        Box::pin(update(&database, &channel)).await;
    }
}

async fn update(database: &Database, channel: &Channel) {
    // An error changes nothing, and the store logs its own outages.
    let Ok(rows) = channel.try_execute(&promotion_sql::CURRENT, &[]).await else {
        return;
    };
    let hold = rows.first().map(|row| Hold {
        primary_id: row.get(0),
        primary: database.address.host_name(database.primary().host),
        promoted: String::from_utf8_lossy(row.get(1)).into_owned(),
    });
    database.set_hold(hold);
}

fn report_hold(hold: &Hold) {
    let Hold {
        primary, promoted, ..
    } = hold;
    let servers =
        format!("{primary} (nodes use it) and {promoted} (no node uses it, promoted last)");
    report!(
        error,
        EventKind::NewerPrimary,
        servers,
        "holding commits and new job steps, because a standby was promoted while the earlier \
         primary still runs; stop one of the two servers, or run `noex store keep-primary` to \
         continue on the earlier one"
    );
}
