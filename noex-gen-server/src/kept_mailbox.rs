//! Passes the calls and casts of a supervised child to its next process.

use noex_core::mailbox::Incoming;
use noex_core::process::KeptMailbox;
use noex_core::{CallError, Pid};

use crate::ending::{Ending, is_message};

/// Called when `pid` ends. If no process follows, its casts are logged, and its calls stay in
/// `ending`.
pub(crate) fn leave(kept: &KeptMailbox, pid: Pid, ending: &mut Ending<'_>) {
    // After a kill or an exit signal the reason is not known here, so the supervisor decides.
    let has_failed = ending.reason.is_none_or(|reason| !reason.is_orderly());
    if kept.hand_over(pid, has_failed, &mut |next| pass_mail(ending, next)) {
        return;
    }

    let node = ending.node();
    ending.take();
    let mut casts = 0;
    for mail in ending.casts() {
        casts += usize::from(mail.is_cast());
        mail.fail(node, &CallError::NoProcess);
    }
    kept.report_dropped(node, casts);
}

fn pass_mail(ending: &mut Ending<'_>, next: Pid) {
    let node = ending.node();
    ending.take();
    for item in ending.remove(is_message) {
        match item {
            Incoming::Message(mut request) => request
                .push(node, next)
                .expect("the next process can't end during the handover"),
            Incoming::Encoded(inbound) => node.inherit_encoded(next, inbound),
            Incoming::Info(_) => unreachable!("it is a message"),
        }
    }
}
