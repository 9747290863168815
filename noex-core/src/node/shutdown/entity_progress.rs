//! Tells the `StopClock` when entities make progress. Their hosts stop them without a `StopWatch`.

use std::time::Duration;

use tokio::time::sleep;

use super::progress::Progress;
use super::watch::counts_of;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::sorted::{SortedMap, SortedSet};
use crate::stop_budget::StopMark;

/// Each look reads all processes of the node.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl LocalNode {
    /// Watches the entities of a stopping node. Never completes.
    #[doc(hidden)]
    pub async fn watch_entity_progress(&self) {
        if !self.stop_budget().is_lifted() {
            // Until shortly before `StopMark::Backlogs`, nothing depends on their progress.
            self.until_stop_time(StopMark::Interrupt).await;
        }

        let mut watched: SortedMap<Pid, Progress> = SortedMap::new();
        let mut asked = SortedSet::new();
        let mut is_first_look = true;
        loop {
            sleep(LOOK_INTERVAL).await;
            let mut before = std::mem::take(&mut watched);
            let mut has_advanced = false;
            for entity in self.live_processes().filter(|it| it.key().is_some()) {
                let pid = entity.pid();
                let counts = counts_of(&*entity);
                let mut progress = before.remove(&pid);
                has_advanced |= progress.as_mut().is_some_and(|it| it.advance(counts.taken));

                // Other servers can send it their last messages until it is asked to stop.
                let is_just_asked = entity.mailbox().header.is_stop_queued() && asked.insert(pid);
                if is_just_asked || (is_first_look && counts.is_handling) {
                    progress = Some(Progress::new(counts));
                }
                watched.extend(progress.map(|progress| (pid, progress)));
            }
            if has_advanced || !before.is_empty() {
                self.note_stop_progress();
            }
            is_first_look = false;
        }
    }
}
