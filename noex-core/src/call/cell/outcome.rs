//! `Outcome`: how a call ends, as the tests and the models of the cells compare it.

use std::task::{Poll, Waker, ready};

use super::{Generation, Handle, Reply, ReplyCell, ReplyReceiver, TimeoutInfo};
use crate::call::CallError;
use crate::codec::Payload;

#[derive(Debug, PartialEq, Eq)]
pub(in crate::call) enum Outcome<R> {
    Reply(R),
    Encoded(Payload),
    Failed(CallError),
    Expired,
}

impl ReplyCell {
    /// Begins a call, and returns its two sides.
    pub(super) fn open_sides<R: Send + 'static>(
        &'static self,
        timeout_info: TimeoutInfo,
        at: Option<u64>,
        caller: Waker,
    ) -> (ReplyReceiver<R>, Handle<R>, Generation) {
        let (opened, generation) = self.open(timeout_info, at, caller);
        let (waiting, handle) = opened.into_sides();
        (waiting, handle, generation)
    }
}

impl<R> ReplyReceiver<R> {
    pub(in crate::call) fn poll(&mut self, caller: &Waker) -> Poll<Outcome<R>> {
        Poll::Ready(match ready!(self.poll_replied(caller, &mut None)) {
            Ok(()) => match self.take().expect("the call has a reply") {
                Reply::Value(reply) => Outcome::Reply(reply),
                Reply::Encoded(body) => Outcome::Encoded(body),
            },
            Err(CallError::Timeout) => Outcome::Expired,
            Err(error) => Outcome::Failed(error),
        })
    }
}
