//! `HandshakeLimiter`: limits the connections that have not authenticated yet.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::clock::now;
use crate::proto::handshake::FirstMessages;
use crate::proto::handshake_limits::{Failures, HandshakeId, Network, PendingHandshakes};

/// Limits the connections that have not authenticated yet. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct HandshakeLimiter(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    pending: PendingHandshakes,
    /// One sender for each pending handshake. Dropping it revokes the permit of that handshake.
    revocations: SortedMap<HandshakeId, oneshot::Sender<()>>,
    failures: Failures,
    first_messages: FirstMessages,
}

/// A permit for one connection that has not authenticated yet. Dropping it frees the slot for
/// another connection.
#[derive(Debug)]
pub(super) struct HandshakePermit {
    handshake_limiter: HandshakeLimiter,
    network: Network,
    id: HandshakeId,
    revoked: oneshot::Receiver<()>,
    delay: Duration,
}

impl HandshakeLimiter {
    /// Admits a connection. If there is no room, the permit of an older connection is revoked.
    pub(super) fn admit(&self, address: IpAddr) -> HandshakePermit {
        let network = Network::from(address);
        let (revoke, revoked) = oneshot::channel();
        let mut state = self.0.lock();
        let (id, displaced) = state.pending.admit(network);
        state.revocations.insert(id, revoke);
        if let Some(displaced) = displaced {
            state.revocations.remove(&displaced);
        }
        let delay = state.failures.delay(network, now());
        drop(state);
        HandshakePermit {
            handshake_limiter: self.clone(),
            network,
            id,
            revoked,
            delay,
        }
    }

    /// Records that a peer at this address failed to prove that it knows the secret.
    pub(super) fn failed(&self, address: IpAddr) {
        self.0.lock().failures.failed(address.into(), now());
    }

    /// Records that a peer at this address proved that it knows the secret.
    pub(super) fn succeeded(&self, address: IpAddr) {
        self.0.lock().failures.succeeded(address.into());
    }

    /// Whether a handshake from this address has succeeded since the last one that failed.
    pub(super) fn has_recovered(&self, address: IpAddr) -> bool {
        self.0.lock().failures.has_recovered(address.into())
    }

    /// Whether this first handshake message was received before.
    pub(super) fn is_replayed(&self, message: &[u8]) -> bool {
        self.0.lock().first_messages.has(message)
    }

    /// Remembers a first handshake message, to detect replays. Call this only for messages that
    /// were verified with the secret.
    pub(super) fn remember(&self, message: &[u8]) {
        self.0.lock().first_messages.remember(message);
    }
}

impl HandshakePermit {
    /// How long the connection has to wait before its handshake starts.
    pub(super) const fn delay(&self) -> Duration {
        self.delay
    }

    /// Waits until the permit is revoked to make room for another connection.
    pub(super) async fn displaced(&mut self) {
        // No value is ever sent. The permit is revoked by dropping the sender.
        let _dropped = (&mut self.revoked).await;
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut state = self.handshake_limiter.0.lock();
        state.pending.leave(self.network, self.id);
        state.revocations.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::proto::handshake_limits::PENDING_HANDSHAKES_MAX;

    fn is_displaced(permit: &mut HandshakePermit) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        pin!(permit.displaced()).poll(&mut context) == Poll::Ready(())
    }

    #[test]
    fn only_the_displaced_connection_is_notified() {
        let handshake_limiter = HandshakeLimiter::default();
        let flood = [10, 0, 0, 1].into();
        let quiet = [10, 0, 0, 2].into();
        let mut member = handshake_limiter.admit(quiet);
        let mut flooding: Vec<HandshakePermit> = (0..PENDING_HANDSHAKES_MAX)
            .map(|_| handshake_limiter.admit(flood))
            .collect();
        let displaced: Vec<bool> = flooding.iter_mut().map(is_displaced).collect();
        assert!(displaced[0] && displaced[1..].iter().all(|displaced| !displaced));
        assert!(!is_displaced(&mut member));
        drop(flooding);
        let state = handshake_limiter.0.lock();
        assert_eq!(state.revocations.len(), 1);
    }
}
