//! `Mailbox`: the message queue of a process, and the control requests that bypass it.

use std::fmt;
use std::num::NonZeroUsize;

use super::claim::RoomClaim;
use super::items::Items;
use super::shared::{AnyMailbox, Header, Locked, Shared, State};
use crate::sync::Mutex;

/// The default capacity of a mailbox, in messages.
pub const CAPACITY_DEFAULT: NonZeroUsize = NonZeroUsize::new(65_536).expect("not zero");

/// The message queue of one process. Many senders push, and one receiver takes all queued messages
/// at once.
///
/// Items for the handler stay in the order in which they were pushed. Control requests, such as an
/// exit request, bypass the queue. The capacity limits messages and floods. Any other
/// [`Info`](super::Info) is always accepted, so that no notification is lost.
///
/// # Examples
/// ```
/// use noex_core::mailbox::{Mailbox, Overflow, PushError};
///
/// let mailbox = Mailbox::new(std::num::NonZeroUsize::MIN, Overflow::Refuse);
/// mailbox.push("first").unwrap();
/// assert!(matches!(mailbox.push("second"), Err(PushError::Full("second"))));
/// assert_eq!(mailbox.len(), 1);
/// ```
// The receiver reads the flags of the header for each message, and senders write the lock. This order
// puts the two into different cache lines, which doubles the rate of competing senders.
#[repr(C)]
pub struct Mailbox<M> {
    pub(super) locked: Mutex<Locked<Items<M>>>,
    pub(super) header: Header,
}

/// Why a message was not queued. Contains the message.
#[expect(clippy::exhaustive_enums, reason = "a push has no other errors")]
pub enum PushError<M> {
    /// The mailbox is full.
    Full(M),
    /// The process has ended, or is about to end.
    Closed(M),
}

impl<M> fmt::Debug for PushError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "Full",
            Self::Closed(_) => "Closed",
        })
    }
}

impl<M> fmt::Display for PushError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "the mailbox is full",
            Self::Closed(_) => "the process has ended",
        })
    }
}

impl<M> std::error::Error for PushError<M> {}

impl<M> Mailbox<M> {
    /// Creates an empty mailbox that holds at most `capacity` messages.
    #[must_use]
    pub fn new(capacity: NonZeroUsize, overflow: Overflow) -> Self {
        let locked = Locked {
            state: State::new(overflow),
            items: Items::new(),
        };
        Self {
            locked: Mutex::new(locked),
            header: Header::new(capacity),
        }
    }

    /// Returns the number of messages that wait to be handled.
    #[must_use]
    pub fn len(&self) -> usize {
        self.as_any().len()
    }

    /// Returns `true` if no message waits to be handled.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the largest number of messages that have waited at the same time.
    #[must_use]
    pub fn high_water(&self) -> usize {
        self.as_any().info().high_water
    }

    /// Returns the number of messages that were dropped because the mailbox was full.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.as_any().info().dropped
    }

    /// Whether the process waits for a message.
    #[doc(hidden)]
    #[must_use]
    pub fn is_receiver_waiting(&self) -> bool {
        self.header.is_receiver_waiting()
    }

    /// Returns the maximum number of messages that may wait, or `None` if there is no limit.
    #[must_use]
    pub fn capacity(&self) -> Option<usize> {
        self.header.capacity()
    }

    /// Returns the number of messages that the process has taken out of its mailbox. Can lag by a
    /// few messages while the process is busy.
    #[must_use]
    pub fn handled(&self) -> u64 {
        self.as_any().info().handled
    }

    /// Returns `true` if the process has exited.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.as_any().is_closed()
    }

    /// Returns `true` if the mailbox is full, and refuses messages because of that.
    #[must_use]
    pub fn is_refusing(&self) -> bool {
        self.as_any().is_refusing()
    }

    /// Returns `true` if the process has exited or is about to exit, and accepts no more messages.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.as_any().is_sealed()
    }

    /// Keeps the last free place for the senders that wait, until the claim is dropped.
    #[doc(hidden)]
    #[must_use]
    pub fn claim_room(&self) -> RoomClaim {
        self.as_any().claim_room()
    }

    /// Returns `true` if a [claim](Self::claim_room) leaves no place for a sender that does not wait.
    #[doc(hidden)]
    #[must_use]
    pub fn is_last_place_claimed(&self) -> bool {
        self.as_any().is_last_place_claimed()
    }

    /// Returns `true` if senders may wait for room. A new sender that can wait must then use
    /// [`push_in_turn`](Self::push_in_turn).
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn may_be_claimed(&self) -> bool {
        self.header.may_be_claimed()
    }

    #[inline]
    pub(crate) const fn header(&self) -> &Header {
        &self.header
    }

    #[inline]
    pub(crate) const fn as_any(&self) -> AnyMailbox<'_> {
        Shared {
            header: &self.header,
            locked: &self.locked,
        }
    }

    #[inline]
    pub(super) const fn shared(&self) -> Shared<'_, Items<M>> {
        Shared {
            header: &self.header,
            locked: &self.locked,
        }
    }
}

impl<M> fmt::Debug for Mailbox<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox")
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

/// What happens to a message from this node if the mailbox is full. Messages from other nodes are
/// not affected: flow control refuses them on the sending node.
///
/// # Examples
/// A process that needs only the latest reading of a sensor:
/// ```
/// use std::num::NonZeroUsize;
///
/// use noex::prelude::*;
/// use noex::process::Overflow;
/// # struct Gauge;
/// # #[noex::server]
/// # impl Gauge {
/// #     fn init() -> Self { Self }
/// #     #[cast] fn show(&self, degrees: f64) { println!("{degrees}"); }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let gauge = Gauge::start(())
///     .mailbox_capacity(NonZeroUsize::MIN)
///     .mailbox_overflow(Overflow::DropOldest)
///     .await?;
/// gauge.show(19.5)?;
/// gauge.show(19.6)?; // replaces 19.5 if that is still queued
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Overflow {
    /// The message is returned to the sender. A call waits for room until its deadline.
    #[default]
    Refuse,
    /// The oldest message in the queue is dropped to make room. If the dropped message is a call,
    /// the call fails with [`CallError::Full`](crate::CallError::Full).
    DropOldest,
}
