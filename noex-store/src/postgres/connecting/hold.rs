//! Holds the commits of a node while the store has an open promotion.
//!
//! Nodes go by the row of the promotion, and not by what they see themselves, because only some of
//! them may reach the standby. The row must be fresh, or a promoted server that is switched off
//! would hold the nodes permanently. Its key has the runs of both servers, so that a decision does
//! not cover the next promotion.
//!
//! A held commit waits before it is sent, and is no failed write, so the node does not give up its
//! lease. Claims are held too, because they share batches. Rows that are replaced outside the write
//! queue, such as an operator's changes, are not held.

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

/// How many reads of a stale row a hold outlasts. The row also goes stale while the primary stalls or
/// the nodes are paused, and they then need time to log in at the promoted server and refresh it.
const STALE_READS_MAX: u32 = 4;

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
    let open = Vec::from_iter(rows.iter().map(|row| Hold {
        primary_id: row.get(0),
        key: row.get(1),
        stale_reads: u32::from(!row.get::<_, bool>(3)),
        primary: database.address.host_name(database.primary().host),
        promoted: String::from_utf8_lossy(row.get(2)).into_owned(),
    }));
    database.set_hold(next_hold(database.hold(), &open));
}

/// Returns what follows the `last` hold after a read has found these `open` promotions.
fn next_hold(last: Option<Hold>, open: &[Hold]) -> Option<Hold> {
    if let Some(fresh) = open.iter().find(|hold| hold.stale_reads == 0) {
        return Some(fresh.clone());
    }
    let mut last = last?;
    last.stale_reads += 1;
    let is_open = open.iter().any(|hold| hold.key == last.key);
    (is_open && last.stale_reads <= STALE_READS_MAX).then_some(last)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn row(key: u8, is_fresh: bool) -> Hold {
        Hold {
            primary_id: 1,
            key: vec![key],
            stale_reads: u32::from(!is_fresh),
            primary: "db1".into(),
            promoted: "db2".into(),
        }
    }

    #[test]
    fn a_hold_only_ends_if_its_row_stays_stale() {
        let mut hold = None;
        for _ in 0..2 {
            hold = next_hold(hold, &[row(1, false), row(2, true)]);
            for _ in 0..STALE_READS_MAX {
                hold = next_hold(hold, &[row(1, false), row(2, false)]);
                assert!(hold.is_some());
            }
        }
        assert!(next_hold(hold, &[row(2, false)]).is_none());
    }

    #[test]
    fn a_stale_row_begins_no_hold_and_prolongs_none_that_was_dismissed() {
        for last in [None, Some(row(2, true))] {
            assert!(next_hold(last, &[row(1, false)]).is_none());
        }
    }
}
