//! Tools for inspecting running processes, like `process_info` and `sys` in OTP. You can see what a
//! process is doing, read its state, suspend it, and trace its messages. When a process is not
//! being inspected, the only overhead is recording the kind of each message in one byte.

mod message_kind;
mod process_info;
mod role;
mod summary;
mod control;
mod traced_message;

pub use crate::call::Awaited;
pub use message_kind::MessageKind;
pub use process_info::ProcessState;
pub use process_info::ProcessType;
pub use process_info::{MailboxInfo, ProcessInfo, Status};
#[doc(hidden)]
pub use role::Role;
pub use summary::ProcessSummary;
pub use traced_message::TracedMessage;

pub(crate) use control::{trace_ended, trace_event, trace_taken};
pub(crate) use message_kind::LastKind;
pub(crate) use process_info::Origin;
