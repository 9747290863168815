//! Inspects running processes (OTP's `process_info` and `sys`): shows what they are doing and what
//! state they have, suspends them, and traces their messages. The only cost for a process that is
//! not being inspected is that it records the kind of each message in one byte.

mod message_kind;
mod process_info;
mod summary;
mod control;
mod traced_message;

pub use crate::call::Awaited;
#[expect(deprecated, reason = "this defines the old name")]
#[doc(hidden)]
pub use crate::old_names::Nature;
pub use message_kind::MessageKind;
pub use process_info::ProcessState;
pub use process_info::ProcessType;
pub use process_info::{MailboxInfo, ProcessInfo, Status};
pub use summary::ProcessSummary;
pub use traced_message::TracedMessage;

pub(crate) use control::{trace_ended, trace_taken};
pub(crate) use message_kind::LastKind;
pub(crate) use process_info::Origin;
