//! `Unencoded`: a request for an entity whose node is not known yet. This is not part of the public
//! API.
//!
//! The request may end up on this node, where it must arrive as it is: encoding it would refuse a
//! `NodeLocal` value, and drop skipped fields. So it is only encoded if it has to leave the node.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use noex_core::flow::Order;
use noex_core::id::EntityId;
use noex_core::process::{Contained, refuse};
use noex_core::{CallError, Encoded, LocalNode, Target, codec};

use crate::request::protocol_of;
use crate::{GenServer, Request};

/// Receives the encoded form of a call, so that its caller can send it again.
pub(crate) type EncodedLater = Arc<OnceLock<Encoded>>;

/// Keeps requests until their entities have a node. Implemented by noex-placement.
pub trait HoldRequests<S: GenServer>: Send + Sync {
    /// Queues `request` after the other messages for the slot of `to`. `message` describes the
    /// request, but has no payload yet.
    ///
    /// # Errors
    /// Returns the request if too many messages are waiting.
    fn hold_request(
        &self,
        node: &LocalNode,
        to: &Arc<EntityId>,
        message: Encoded,
        request: Unencoded<S>,
    ) -> Result<(), Unencoded<S>>;
}

/// The address of an entity whose node is not known yet.
pub struct Unplaced<S: GenServer> {
    pub(crate) node: LocalNode,
    pub(crate) id: Arc<EntityId>,
    table: Arc<dyn HoldRequests<S>>,
    /// Whether this node hosts entities of the type, or has done so.
    pub(crate) is_host: bool,
}

impl<S: GenServer> Unplaced<S> {
    /// Creates the address.
    pub fn new(
        node: LocalNode,
        id: &EntityId,
        table: Arc<dyn HoldRequests<S>>,
        is_host: bool,
    ) -> Self {
        let id = Arc::new(id.clone());
        Self {
            node,
            id,
            table,
            is_host,
        }
    }

    /// Returns the target for messages that are already encoded.
    pub(crate) fn target(&self) -> Target {
        Target::Entity {
            node: self.node.creation(),
            id: Arc::clone(&self.id),
        }
    }

    /// Queues a call. Fails with [`CallError::Full`] if too many messages are waiting.
    pub(crate) fn hold_call(
        &self,
        call: Request<S>,
        timeout: Duration,
    ) -> Result<EncodedLater, CallError> {
        let encoded = EncodedLater::default();
        let request = Unencoded {
            request: Box::new(Contained::new(call)),
            size: size_of::<Request<S>>(),
            encoded: Some(Arc::clone(&encoded)),
        };
        let held = self.hold(request, Some(timeout));
        held.map(|()| encoded).map_err(|_call| CallError::Full)
    }

    /// Queues a cast. Returns it if too many messages are waiting.
    pub(crate) fn hold_cast(&self, cast: S::Cast) -> Result<(), Request<S>> {
        // No caller waits for a cast, so only its size limits the memory of the queue.
        let size = codec::encode_value(&cast).map_or(size_of::<Request<S>>(), |it| it.len());
        let request = Unencoded {
            request: Box::new(Contained::new(Request::Cast(cast))),
            size,
            encoded: None,
        };
        self.hold(request, None)
    }

    fn hold(&self, request: Unencoded<S>, timeout: Option<Duration>) -> Result<(), Request<S>> {
        let mut message = Encoded::empty(protocol_of::<S>(), timeout);
        (message.flow.can_wait, message.flow.order) = (true, Order::ToMovable);
        if let Request::TracedCall(traced) = &**request.request {
            message.trace = Some(Box::new(traced.2));
        }
        let held = self
            .table
            .hold_request(&self.node, &self.id, message, request);
        held.map_err(Unencoded::into_request)
    }
}

impl<S: GenServer> Clone for Unplaced<S> {
    fn clone(&self) -> Self {
        Self::new(
            self.node.clone(),
            &self.id,
            Arc::clone(&self.table),
            self.is_host,
        )
    }
}

impl<S: GenServer> fmt::Debug for Unplaced<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unplaced({:?})", self.id.key)
    }
}

/// A request that waits until the node of its entity is known.
pub struct Unencoded<S: GenServer> {
    request: Box<Contained<Request<S>>>,
    size: usize,
    /// `None` for a cast.
    encoded: Option<EncodedLater>,
}

impl<S: GenServer> Unencoded<S> {
    /// Returns the request, for a process of this node.
    #[must_use]
    pub fn into_request(self) -> Request<S> {
        self.request.into_inner()
    }

    /// Encodes the request into `message`, for another node. This runs code of the user.
    ///
    /// # Errors
    /// [`CallError`] if the request can't be encoded. Its calls have then failed with this error.
    pub fn encode(self, node: &LocalNode, message: &mut Encoded) -> Result<(), CallError> {
        // The table redirects the reply handles when it sends the message.
        let me = node.creation();
        let encoded = match &**self.request {
            Request::Call(call, _) => codec::encode_into(message, node, me, call),
            Request::TracedCall(traced) => codec::encode_into(message, node, me, &traced.0),
            Request::Cast(cast) => codec::encode_into(message, node, me, cast),
        };
        match (&encoded, &self.encoded) {
            (Err(error), _) => self.fail(error),
            // A call with further reply handles can't be sent again.
            (Ok(()), Some(later)) if message.replies.len() == 1 => {
                later.get_or_init(|| message.clone());
            }
            (Ok(()), _) => {}
        }
        encoded
    }

    /// Drops the request, and fails its calls. This runs code of the user.
    pub fn fail(self, error: &CallError) {
        let is_call = self.is_call();
        refuse(self.into_request(), is_call, error);
    }

    /// Returns `true` for a call, and `false` for a cast.
    #[must_use]
    pub const fn is_call(&self) -> bool {
        self.encoded.is_some()
    }

    /// Returns `true` if the request is a call whose caller no longer waits.
    #[must_use]
    pub fn is_cancelled(&self, node: &LocalNode) -> bool {
        match &**self.request {
            Request::Call(_, guard) => guard.skip_reason(node).is_some(),
            Request::TracedCall(traced) => traced.1.skip_reason(node).is_some(),
            Request::Cast(_) => false,
        }
    }

    /// Returns the number of bytes that the request counts for in a queue.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }
}

impl<S: GenServer> fmt::Debug for Unencoded<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unencoded({:?})", self.request)
    }
}
