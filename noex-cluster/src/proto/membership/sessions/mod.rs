//! Pure: the table of sessions. It records when each peer was heard from, and decides when a
//! session has ended.
//!
//! # Rules
//!
//! 1. **There is at most one session with a member**, so that signals keep their order.
//! 2. **All authenticated bytes on the control connection count as a sign of life**, because a
//!    heartbeat can be queued after other messages.
//! 3. **A session is lost if one of its streams closes without a goodbye.** This does not take the
//!    member down, because the cause may be the path between the two nodes.
//! 4. **After a goodbye, the session stays open until its lane has ended.** The goodbye is sent on
//!    the control connection, so it can overtake the last signals.
//! 5. **An idle session closes without losing signals.** Each side ends its direction of the lane
//!    after the queued signals, and confirms that it has read the other direction to its end. This
//!    also works if both sides start at once. Later signals wait for the next session.
//! 6. **An idle close that takes longer than the detection time counts as a lost session**, because
//!    the signals for the next session can't wait forever.

mod session_table;
#[cfg(test)]
mod tests;

pub(super) use session_table::{Ending, SessionTable};
