//! `Follow`: the entries of a log as a stream.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use noex_core::effects;

use super::reader::decode;
use super::{HasLog, LogError, LogFeed};
use crate::durable::StoreError;

/// A [`Stream`] of the entries of a log, with their numbers. Created by
/// [`Log::follow`](super::Log::follow).
///
/// The stream waits if the store is unavailable, or if the server does not exist yet. The stream
/// ends when its node stops. If the stream is not polled, it buffers about one page (256 entries or
/// 1 MiB), and does not slow down the server or other readers.
///
/// # Delivery
/// Each entry is delivered once, in order, and only after it is stored, even if the server crashes
/// or moves to another node. A new entry arrives right after its commit, or within about a second
/// if the commit notification is lost. If the server's state is deleted, the stream yields
/// [`LogError::Trimmed`], even if it has already yielded every entry.
///
/// # Errors
/// The stream continues after [`LogError::Trimmed`] and [`LogError::Undecodable`]. If the server's
/// key can't be encoded, the stream yields a single [`LogError::Store`] and ends.
///
/// # Examples
/// `Chat` is the entity from the [`HasLog`] example, which logs strings.
/// ```
/// use noex::store::{Store, StoreError};
/// # use noex::prelude::*;
/// # #[derive(Serialize, Deserialize)]
/// # struct Chat;
/// # #[noex::server(entity, durable, protocol = "chat", log = String)]
/// # impl Chat {
/// #     fn init(_room: u64) -> Self { Self }
/// # }
///
/// async fn print_forever(room: u64) -> Result<(), StoreError> {
///     let mut lines = Store::current()?.log::<Chat>(room).follow(0);
///     while let Some(line) = lines.recv().await {
///         match line {
///             Ok((number, text)) => println!("{number}: {text}"),
///             Err(error) => println!("({error})"),
///         }
///     }
///     Ok(())
/// }
/// ```
#[must_use = "a stream does nothing unless it is polled"]
pub struct Follow<S> {
    phase: Phase,
    server: PhantomData<fn() -> S>,
}

/// ```text
///   Unregistered ── first poll ──► Following        Invalid ── first poll ──► Ended
/// ```
enum Phase {
    /// A follower that is made in a handler. Until the handler's commit is stored, its number could
    /// look like one beyond the end of the log.
    Unregistered {
        feed: Arc<dyn LogFeed>,
        after: u64,
    },
    Following {
        feed: Arc<dyn LogFeed>,
        id: u64,
    },
    Invalid(StoreError),
    Ended,
}

impl Phase {
    fn following(feed: Arc<dyn LogFeed>, after: u64) -> Self {
        let id = feed.add_follower(after);
        Self::Following { feed, id }
    }
}

impl<S: HasLog> Follow<S> {
    pub(super) fn new(feed: Result<Arc<dyn LogFeed>, StoreError>, after: u64) -> Self {
        let phase = match feed {
            Ok(feed) if effects::are_held() => Phase::Unregistered { feed, after },
            Ok(feed) => Phase::following(feed, after),
            Err(error) => Phase::Invalid(error),
        };
        Self {
            phase,
            server: PhantomData,
        }
    }

    /// Waits for the next entry. Returns `None` at the end of the stream.
    ///
    /// # Cancel safety
    /// No entry is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<Result<(u64, S::Entry), LogError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl<S: HasLog> Stream for Follow<S> {
    type Item = Result<(u64, S::Entry), LogError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match &self.phase {
                Phase::Unregistered { feed, after } => {
                    ready!(effects::poll_earlier(cx));
                    self.phase = Phase::following(Arc::clone(feed), *after);
                }
                Phase::Following { feed, id } => {
                    return Poll::Ready(match ready!(feed.poll_follower(*id, cx.waker())) {
                        Some(Ok((number, data))) => Some(decode::<S>(&**feed, number, &data)),
                        Some(Err(error)) => Some(Err(error)),
                        None => None,
                    });
                }
                Phase::Invalid(error) => {
                    let error = LogError::Store(error.clone());
                    self.phase = Phase::Ended;
                    return Poll::Ready(Some(Err(error)));
                }
                Phase::Ended => return Poll::Ready(None),
            }
        }
    }
}

impl<S> Drop for Follow<S> {
    fn drop(&mut self) {
        if let Phase::Following { feed, id } = &self.phase {
            feed.remove_follower(*id);
        }
    }
}

impl<S> fmt::Debug for Follow<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.phase {
            Phase::Unregistered { feed, .. } | Phase::Following { feed, .. } => {
                write!(f, "Follow({feed})")
            }
            Phase::Invalid(_) | Phase::Ended => f.write_str("Follow(invalid key)"),
        }
    }
}
