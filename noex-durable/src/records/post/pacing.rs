//! Slows down a handler that sends many messages and commits in between, to the pace of their receiver.
//! It never waits for a receiver that is stuck, or that waits for it.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::backend::message_page::LaneRead;
use crate::backend::{Key, RowLane};
use crate::messages::LANE_MAX;
use crate::records::Record;

/// The longest pause of a sender.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How often a paused sender checks its lane.
const PAUSE_STEP: Duration = Duration::from_millis(50);

/// Pauses a sender while its `lane` of the server `to` is too long, and moves.
pub(super) async fn check_lane(sender: Weak<Record>, to: Key, lane: RowLane) -> Option<()> {
    let read = LaneRead::new(to, lane.into_id(), LANE_MAX + 1);
    let check = async {
        loop {
            let front = sender.upgrade()?.lease().reads.lanes.ask(read.clone());
            let front = front.await.ok()?;
            let goes_on = sender
                .upgrade()?
                .with_post(|post| post.outflow.handle_front(&read.key, front));
            if !goes_on {
                return Some(());
            }
            sleep(PAUSE_STEP).await;
        }
    };
    let _goes_on_anyway = timeout(PAUSE_MAX, check).await;
    let paused = sender.upgrade()?.with_post(|post| {
        post.outflow.handle_check_ended();
        post.paused.take()
    });
    paused?.wake();
    Some(())
}
