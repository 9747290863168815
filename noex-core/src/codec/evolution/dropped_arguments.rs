//! Logs the arguments for which a handler has no parameter, each one once.

use parking_lot::Mutex;

use crate::explorer::{self, Seen};
use crate::report;
use crate::sorted::SortedSet;

/// The maximum number of arguments that a program reports.
const REPORTS_MAX: usize = 1_024;

/// The maximum number of bytes that are shown of a name.
const NAME_SIZE_MAX: usize = 100;

/// During a deployment, each message can have such an argument.
static REPORTED: Mutex<SortedSet<[String; 2]>> = Mutex::new(SortedSet::new());

pub(super) fn report(message: &[u8], argument: &[u8]) {
    let names = [message, argument].map(|name| {
        let shown = &name[..name.len().min(NAME_SIZE_MAX)];
        shown.escape_ascii().to_string()
    });
    explorer::sees(Seen::DropsArgument(&names[0], &names[1]));
    let is_new = {
        let mut reported = REPORTED.lock();
        reported.len() < REPORTS_MAX && reported.insert(names.clone())
    };
    if is_new {
        let [handler, argument] = names;
        report!(
            warn, EventKind::ArgumentDropped, %handler, %argument,
            "argument dropped: the handler has no such parameter, and runs without it; if the \
             parameter was renamed, keep its old name with #[serde(rename)]"
        );
    }
}
