//! Pure: `MailboxScan`, which finds the items that a server may take while it waits to move.
//!
//! The calls and casts stay in the mailbox meanwhile, so each search continues where the last one
//! has ended. Between two searches, the server may have moved one item to the front, and taken it.

use noex_core::call::{CallGuard, Inbound, OwedReplies};
use noex_core::mailbox::{Incoming, Info};

use crate::hosting::moving::StopRequest;
use crate::{GenServer, Request};

/// An item in the mailbox, independent of the type of the server.
#[derive(Clone, Copy)]
pub(crate) enum QueuedItem<'a> {
    /// A call or a cast of this node. A cast has no guard.
    Request(Option<CallGuard>),
    Encoded(&'a Inbound),
    Info(&'a Info),
}

/// Returns the item at an index of the mailbox.
pub(super) type ItemAt<'f, 'a> = &'f dyn Fn(usize) -> Option<QueuedItem<'a>>;

impl<'a> QueuedItem<'a> {
    pub(crate) fn of<S: GenServer>(item: Option<&'a Incoming<Request<S>>>) -> Option<Self> {
        match item {
            Some(Incoming::Message(request)) => Some(Self::Request(request.guard())),
            Some(Incoming::Encoded(inbound)) => Some(Self::Encoded(inbound)),
            Some(Incoming::Info(info)) => Some(Self::Info(info)),
            None => None,
        }
    }

    fn is_cast(self) -> bool {
        match self {
            Self::Request(guard) => guard.is_none(),
            Self::Encoded(inbound) => !inbound.is_call(),
            Self::Info(_) => false,
        }
    }
}

/// The indexes of the first items of each kind in a mailbox.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Firsts {
    /// An info message of the wait itself.
    pub(super) own: Option<usize>,
    /// Any info message, except for a request to stop.
    pub(super) info: Option<usize>,
    /// The first of the calls and casts, if it is a cast that no urgent request to stop has overtaken.
    pub(super) late_cast: Option<usize>,
}

#[derive(Debug, Default)]
pub(super) struct MailboxScan {
    end: Cursor,
    own: Cursor,
    info: Cursor,
    message: Cursor,
    /// Whether a request to stop is queued, so that an urgent one has overtaken the messages.
    has_backlog: bool,
}

impl MailboxScan {
    /// Searches the mailbox. Its calls are removed from `replies`, because they move.
    pub(super) fn search(
        &mut self,
        item_at: ItemAt<'_, '_>,
        is_own: &dyn Fn(&Info) -> bool,
        replies: &mut OwedReplies,
    ) -> Firsts {
        self.end.find(item_at, &mut |item| {
            match item {
                QueuedItem::Request(None) => {}
                QueuedItem::Request(Some(call)) => replies.forget_local(call),
                QueuedItem::Encoded(inbound) => replies.forget_encoded(inbound),
                QueuedItem::Info(info) => self.has_backlog |= is_stop(info),
            }
            false
        });

        let own = self.own.find(
            item_at,
            &mut |item| matches!(item, QueuedItem::Info(info) if is_own(info)),
        );
        let info = self.info.find(
            item_at,
            &mut |item| matches!(item, QueuedItem::Info(info) if !is_stop(info)),
        );
        let message = self
            .message
            .find(item_at, &mut |item| !matches!(item, QueuedItem::Info(_)));
        let is_cast = |index: &usize| item_at(*index).is_some_and(QueuedItem::is_cast);
        Firsts {
            own,
            info,
            late_cast: message.filter(|index| !self.has_backlog && is_cast(index)),
        }
    }
}

/// The index at which the last search for one kind of item has ended.
#[derive(Debug, Default)]
struct Cursor(usize);

impl Cursor {
    fn find(
        &mut self,
        item_at: ItemAt<'_, '_>,
        is_wanted: &mut dyn FnMut(QueuedItem<'_>) -> bool,
    ) -> Option<usize> {
        self.0 = self.0.saturating_sub(1);
        // The chosen item is still at the front if an urgent request has come before it.
        if is_wanted(item_at(0)?) {
            return Some(0);
        }
        while !is_wanted(item_at(self.0)?) {
            self.0 += 1;
        }
        Some(self.0)
    }
}

fn is_stop(info: &Info) -> bool {
    match info {
        Info::Stop(_) => true,
        Info::Other(value) => value.is::<StopRequest>(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::VecDeque;

    use super::*;

    const CAST: QueuedItem<'static> = QueuedItem::Request(None);

    /// Returns the result, and adds the number of the items that were looked at to `looks`.
    fn search(
        scan: &mut MailboxScan,
        mailbox: &VecDeque<QueuedItem<'_>>,
        looks: &Cell<usize>,
    ) -> Firsts {
        let item_at = |index| {
            looks.set(looks.get() + 1);
            mailbox.get(index).copied()
        };
        let is_own = |info: &Info| matches!(info, Info::Idle);
        scan.search(&item_at, &is_own, &mut OwedReplies::default())
    }

    #[test]
    fn contract_c101_the_wait_of_a_move_does_not_scan_the_backlog_for_each_item() {
        const COUNT: usize = 2_000;
        let tick = Info::Other(Box::new(()));
        let mut mailbox = VecDeque::from(vec![CAST; COUNT]);
        let mut scan = MailboxScan::default();
        let looks = Cell::new(0);
        for _ in 0..COUNT {
            mailbox.extend([QueuedItem::Info(&tick), CAST]);
            let index = search(&mut scan, &mailbox, &looks).info;
            assert_eq!(index, Some(mailbox.len() - 2));
            mailbox.remove(mailbox.len() - 2);
        }
        assert!(looks.get() < 30 * COUNT, "{looks:?}");
    }

    #[test]
    fn an_item_that_was_chosen_and_not_taken_is_found_again() {
        let idle = Info::Idle;
        let mut mailbox = VecDeque::from([CAST, CAST, CAST, QueuedItem::Info(&idle)]);
        let mut scan = MailboxScan::default();
        assert_eq!(search(&mut scan, &mailbox, &Cell::new(0)).own, Some(3));
        mailbox.rotate_right(1);
        let expected = Firsts {
            own: Some(0),
            info: Some(0),
            late_cast: Some(1),
        };
        assert_eq!(search(&mut scan, &mailbox, &Cell::new(0)), expected);
    }
}
