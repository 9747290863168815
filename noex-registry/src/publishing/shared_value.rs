//! `SharedValue`: a published value, of which all listeners of a node take clones.

use std::any::{Any, TypeId};
use std::mem;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use noex_core::process::{Contained, wake};
use noex_core::{CallError, LocalNode, Wire, codec, report};
use parking_lot::{Mutex, MutexGuard};
use smallvec::{SmallVec, smallvec};
use tokio::task::coop;

use super::copies::Listed;
use super::relay::Relay;

/// What a value costs besides its bytes.
const OVERHEAD: usize = 256;

/// The assumed size of a value that was never encoded.
const UNKNOWN_SIZE: usize = 1_024;

/// The limit on unread bytes has this many *shares*. Decoding can build data that the bytes don't
/// show, so its result counts as one share at least.
const SHARES: usize = 1_024;

/// A published value, for code that is compiled once for all types.
pub(super) trait AnyValue: Any + Send {
    /// Stops if the value is far over `limit`.
    fn encode(&self, node: &LocalNode, limit: usize) -> Result<Bytes, CallError>;
    fn boxed(&self) -> BoxedValue;
    fn text(&self) -> String;
}

pub(super) type BoxedValue = Contained<Box<dyn AnyValue>>;

impl<T: Wire + Clone> AnyValue for T {
    fn encode(&self, node: &LocalNode, limit: usize) -> Result<Bytes, CallError> {
        // Only reply handles depend on the receiving node, and these can't be cloned.
        let (payload, _handles) = codec::encode_within(node, self, limit)?;
        // The buffer of a large value can be twice as long as its content.
        Ok(Vec::from(payload.into_bytes()).into_boxed_slice().into())
    }

    fn boxed(&self) -> BoxedValue {
        Contained::new(Box::new(self.clone()))
    }

    fn text(&self) -> String {
        codec::text_of(self)
    }
}

/// A value in a topic, or a gap.
pub(super) struct SharedValue {
    /// Lets a listener go on without the lock of the topic.
    pub(super) next: OnceLock<Weak<Self>>,
    /// `None` for a gap. The lock is needed because a value need not be `Sync`.
    forms: Option<Mutex<Forms>>,
    pub(super) size: usize,
    /// Whether `size` follows from the encoding of the value.
    pub(super) is_measured: bool,
}

struct Forms {
    bytes: Option<Bytes>,
    /// For each type that was published or asked for. Without `bytes`, the first one is ready.
    typed: SmallVec<[(TypeId, Typed); 1]>,
}

/// A value as one type. `Decoding` turns into one of the others, and `Ready` can be removed.
enum Typed {
    /// One listener decodes it without the lock, and these wait.
    Decoding(Vec<Waker>),
    Ready {
        value: BoxedValue,
        /// How many [shares](SHARES) it takes besides the first.
        shares: usize,
        /// `None` until its decoder has a clone, and if there are no bytes to decode it again.
        listed: Option<Listed>,
    },
    Undecodable,
}

type Decode = fn(&[u8]) -> Result<BoxedValue, CallError>;

impl SharedValue {
    pub(super) fn gap() -> Arc<Self> {
        Self::new(None, OVERHEAD)
    }

    pub(super) fn encoded(bytes: Bytes) -> Arc<Self> {
        let size = OVERHEAD + bytes.len();
        let bytes = Some(bytes);
        let typed = SmallVec::new();
        Self::new(Some(Forms { bytes, typed }), size)
    }

    /// A value that is too large to keep its `bytes` can still have an `encoded_size`.
    pub(super) fn local(
        value: &dyn AnyValue,
        bytes: Option<Bytes>,
        encoded_size: Option<usize>,
        topic: usize,
        relay: &Relay,
        limit: usize,
    ) -> Arc<Self> {
        let size = UNKNOWN_SIZE.max(OVERHEAD + encoded_size.unwrap_or(0));
        let decoded_size = bytes.as_deref().map(codec::decoded_size);
        let id = <dyn Any>::type_id(value);
        let typed = smallvec![(id, Typed::Decoding(Vec::new()))];
        let shared = Self::new(Some(Forms { bytes, typed }), size);
        shared.finish_decoding(id, Some(value.boxed()), decoded_size, limit);
        if let Some(size) = decoded_size {
            shared.list_copy(id, size, Some(topic), relay, limit);
        }
        shared
    }

    pub(super) const fn is_gap(&self) -> bool {
        self.forms.is_none()
    }

    /// Returns a clone, or `None` for a gap and for a value that can't be decoded as a `T`.
    /// Pending while another listener decodes it.
    #[inline]
    pub(super) fn poll_read<T: Wire + Clone>(
        self: &Arc<Self>,
        cx: &mut Context<'_>,
        relay: &Relay,
        group: &str,
    ) -> Poll<Option<T>> {
        let wanted = TypeId::of::<T>();
        let Some(mut forms) = self.lock() else {
            return Poll::Ready(None);
        };
        match forms.find(wanted) {
            Some(Typed::Ready { value, shares, .. }) => {
                if *shares > 0 {
                    use_budget(cx, *shares);
                }
                let value: &dyn Any = &***value;
                Poll::Ready(value.downcast_ref::<T>().cloned())
            }
            Some(Typed::Decoding(wakers)) => {
                wakers.push(cx.waker().clone());
                Poll::Pending
            }
            Some(Typed::Undecodable) => Poll::Ready(None),
            None => {
                let size = self.decode(forms, wanted, decode::<T>, relay, group);
                // Only a listed copy can be dropped, so this finds the result.
                let own = self.poll_read(cx, relay, group);
                let limit = relay.unread_max();
                self.list_copy(wanted, size, None, relay, limit);
                relay.drop_old_copies(limit);
                own
            }
        }
    }

    /// Drops the decoded copy that is listed with this key.
    pub(super) fn drop_copy(&self, key: u64) {
        let mut forms = self.lock().expect("a gap has no copy");
        let has_key = |(_, typed): &(TypeId, Typed)| matches!(typed, Typed::Ready { listed: Some(listed), .. } if listed.key == key);
        let index = forms.typed.iter().position(has_key);
        let _copy = index.map(|index| forms.typed.remove(index));
        forms.typed.shrink_to_fit();
        // The destructor of the user's value runs without the lock.
        drop(forms);
    }

    fn new(forms: Option<Forms>, size: usize) -> Arc<Self> {
        Arc::new(Self {
            next: OnceLock::new(),
            is_measured: size > UNKNOWN_SIZE
                || forms.as_ref().is_some_and(|forms| forms.bytes.is_some()),
            forms: forms.map(Mutex::new),
            size,
        })
    }

    #[inline]
    fn lock(&self) -> Option<MutexGuard<'_, Forms>> {
        self.forms.as_ref().map(Mutex::lock)
    }

    /// Decodes the value for its first listener of a type, and returns its estimated size.
    #[cold]
    fn decode(
        self: &Arc<Self>,
        mut forms: MutexGuard<'_, Forms>,
        id: TypeId,
        decode: Decode,
        relay: &Relay,
        group: &str,
    ) -> usize {
        let bytes = forms.bytes.clone();
        let original = match forms.typed.first() {
            Some((_, Typed::Ready { value, .. })) if bytes.is_none() => Some(value.boxed()),
            Some(_) | None => None,
        };
        forms.typed.reserve_exact(1);
        forms.typed.push((id, Typed::Decoding(Vec::new())));
        drop(forms);

        // A listener can read its last values after its node is gone.
        let node = relay.node.upgrade();
        let bytes = match (original, &node) {
            (Some(value), Some(node)) => value.encode(node, usize::MAX),
            _ => bytes.ok_or(CallError::NoNode),
        };
        let size = bytes.as_deref().map_or(0, codec::decoded_size);
        let limit = relay.unread_max();
        let size = size.max(limit / SHARES);
        let decoded = bytes.and_then(|bytes| decode(&bytes));
        if let Err(error) = &decoded
            && let Some(node) = &node
        {
            report_undecodable(node, group, error);
        }
        self.finish_decoding(id, decoded.ok(), Some(size), limit);
        size
    }

    /// Counts a copy towards the limit. A publisher's clone comes with the address of its `topic`.
    fn list_copy(
        self: &Arc<Self>,
        id: TypeId,
        size: usize,
        topic: Option<usize>,
        relay: &Relay,
        limit: usize,
    ) {
        // The copy is listed under this lock, so that `drop_copy` finds it.
        let mut forms = self.lock().expect("a gap has no copy");
        if let Some(Typed::Ready { value, listed, .. }) = forms.find(id) {
            let size = size + size_of_val(&***value);
            let spared = topic.and_then(|topic| relay.copies.spare(topic, size, limit));
            *listed = Some(spared.unwrap_or_else(|| relay.copies.add(self, size)));
        }
    }

    fn finish_decoding(
        self: &Arc<Self>,
        id: TypeId,
        value: Option<BoxedValue>,
        size: Option<usize>,
        limit: usize,
    ) {
        let share = limit / SHARES;
        let mut forms = self.lock().expect("a gap is not decoded");
        let result = match value {
            Some(value) => Typed::Ready {
                shares: size.unwrap_or(0).saturating_sub(1) / share,
                listed: None,
                value,
            },
            None => Typed::Undecodable,
        };
        let before = mem::replace(forms.find(id).expect("only copies are removed"), result);
        drop(forms);
        if let Typed::Decoding(wakers) = before {
            wakers.into_iter().for_each(wake);
        }
    }
}

impl Forms {
    #[inline]
    fn find(&mut self, wanted: TypeId) -> Option<&mut Typed> {
        let (_, typed) = self.typed.iter_mut().find(|(id, _)| *id == wanted)?;
        Some(typed)
    }
}

/// Lets the task yield sooner after a large value. Otherwise one listener could run so far ahead in
/// a burst that the copies are dropped before the others have their turn.
fn use_budget(cx: &mut Context<'_>, shares: usize) {
    for _ in 0..shares {
        match coop::poll_proceed(cx) {
            Poll::Ready(budget) => budget.made_progress(),
            Poll::Pending => return,
        }
    }
}

fn decode<T: Wire + Clone>(bytes: &[u8]) -> Result<BoxedValue, CallError> {
    Ok(Contained::new(Box::new(codec::decode_value::<T>(bytes)?)))
}

fn report_undecodable(node: &LocalNode, group: &str, error: &CallError) {
    report!(
        warn, node, noex_core::EventKind::BadMessage, group, %error,
        "published value skipped: it is not of the type that its reader expects"
    );
}
