//! Dials other nodes, and opens all streams of a session.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use noex_core::process::catch_future;
use noex_core::sorted::sort_by_key;
use noex_core::task::lookup_host;
use noex_core::{EventKind, NodeId, report};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;

use super::clock::now;
use super::control::CONTROL_FRAME_SIZE_MAX;
use super::driver_event::{DriverEvent, Greeting};
use super::happy_eyeballs::first_success;
use super::identity::Identity;
use super::key_memory::KeyMemory;
use super::rate_limiter::RateLimiter;
use super::stream::{Origin, PlainStream, SecureStream, StreamError};
use crate::proto::handshake::{
    Dialled, Dialling, HandshakeError, InvalidSecondMessage, Purpose, SupportedVersions,
};
use crate::proto::membership::{DialFailure, DialId, Endpoint, HANDSHAKE_TIMEOUT, Input};
use crate::proto::outages::{Outage, Outages};
use crate::proto::wire::{AcceptVerdict, Frame, FrameReader, Refusal};
use crate::secret::LinkKey;

/// The maximum number of addresses of a host that are dialled. Few hosts have more than two.
const ADDRESSES_MAX: usize = 16;

/// The number of no session. The driver counts sessions from 1.
const NO_SESSION: u64 = 0;

/// Dials other nodes. Shared by the tasks of all dials.
#[derive(Debug)]
pub(super) struct Dialer {
    pub(super) identity: Arc<Identity>,
    pub(super) events: mpsc::Sender<DriverEvent>,
    /// Rate-limits warnings about failed dials.
    pub(super) warnings: RateLimiter<SocketAddr>,
    pub(super) unreachable: RateLimiter<Endpoint>,
    pub(super) seed_outages: Mutex<Outages<SocketAddr>>,
    /// Rate-limits warnings about sessions that broke. Shared with the acceptor.
    pub(super) broken: Arc<RateLimiter<NodeId>>,
    pub(super) listens_on_loopback: bool,
    /// Rate-limits the warning about a missing secret, for all seeds together.
    pub(super) missing_secret: RateLimiter<()>,
    pub(super) key_memory: KeyMemory,
    /// The time-out for the answer to the first handshake message.
    pub(super) answer_timeout: Duration,
    /// The maximum size of a frame on a lane, in bytes.
    pub(super) frame_size_max: usize,
}

/// A connection in the middle of the handshake: the peer has proved its identity, but does not know
/// the identity of this node yet.
struct Answered {
    address: SocketAddr,
    stream: PlainStream,
    dialled: Dialled,
    /// Whether another key was refused at this address first.
    follows_refusal: bool,
}

impl Dialer {
    /// Dials `to`. Reports the peer's identity to the driver as soon as it is known, and then the
    /// outcome of the dial.
    pub(super) async fn dial(self: Arc<Self>, dial: DialId, to: Endpoint, proceed: Arc<Notify>) {
        if let Endpoint::Address(seed) = &to {
            self.log_missing_secret(*seed);
        }
        let dialled = catch_future(self.try_dial(dial, &to, &proceed)).await;
        match dialled.unwrap_or(Err(DialFailure::NoAnswer)) {
            Ok(event) => self.report(event).await,
            Err(how) => {
                noex_core::debug!(%to, ?how, "dial failed");
                if let Endpoint::Address(address) = &to {
                    self.log_unreachable_seed(*address, &how);
                }
                self.report(DriverEvent::DialFailed { dial, how }).await;
            }
        }
    }

    /// Warns if this node lacks the secret that it needs to join a seed on another machine.
    fn log_missing_secret(&self, address: SocketAddr) {
        let ip = address.ip().to_canonical();
        let is_remote = !ip.is_loopback() && !ip.is_unspecified();
        let is_isolated = self.listens_on_loopback && !self.identity.keys().secure;
        if is_remote && is_isolated && self.missing_secret.is_due(()) {
            report!(
                warn, self.identity.local, EventKind::BadSetting, %address,
                "remote seed, but no cluster secret: this node listens on loopback only, and nodes \
                 with a secret refuse it; set the same NOEX_SECRET on all nodes"
            );
        }
    }

    /// Logs a seed that does not answer, and warns if that lasts. Other dial failures are logged
    /// elsewhere.
    fn log_unreachable_seed(&self, address: SocketAddr, how: &DialFailure) {
        let cause = match how {
            DialFailure::Refused => "connection refused: no node listens on this port",
            DialFailure::NoAnswer => "no answer: the host is down, or a firewall drops the packets",
            DialFailure::Reset | DialFailure::Lost | DialFailure::Declined(_) => return,
        };

        let own = &self.identity.local;
        let outage = self.seed_outages.lock().handle_failure(address, now());
        if outage == Outage::New {
            noex_core::info!(%address, cause, "seed does not answer yet: trying again");
        }
        if outage != Outage::Long {
            return;
        }
        if !self.unreachable.is_due(Endpoint::Address(address)) {
            return;
        }

        if own.peers().is_empty() {
            report!(
                warn, own, EventKind::SeedUnreachable, %address, cause,
                "seed does not answer: trying again; if its node is running, check the address, \
                 the port and the firewall"
            );
        } else {
            report!(
                info, own, EventKind::SeedUnreachable, %address, cause,
                "seed does not answer: staying in the cluster through other nodes"
            );
        }
    }

    /// Opens the connections of a session, and returns the event that reports them.
    async fn try_dial(
        &self,
        dial: DialId,
        to: &Endpoint,
        proceed: &Notify,
    ) -> Result<DriverEvent, DialFailure> {
        let addresses = match to {
            Endpoint::Address(address) | Endpoint::Redial(address) => vec![*address],
            Endpoint::Node(node) => self.addresses(node.host(), node.port()).await,
        };
        if addresses.is_empty() {
            self.report(DriverEvent::Unresolved { dial }).await;
        }
        let answered = match to {
            // A failed redial is harmless: a balancer may have chosen a node that is gone.
            Endpoint::Redial(address) => self
                .answer_to_any_key(*address, Purpose::Session)
                .await
                .map_err(|_not_logged| DialFailure::Lost)?,
            Endpoint::Address(_) | Endpoint::Node(_) => {
                self.first_answer(&addresses, Purpose::Session).await?
            }
        };
        let greeting = Greeting::new(&answered.dialled.peer, answered.dialled.peer_key);
        self.seed_outages.lock().handle_success(answered.address);
        if answered.follows_refusal && to.is_seed() {
            Box::pin(self.prove_secret(answered.address, &greeting.peer.id)).await;
        }

        let Greeting { peer, key, .. } = greeting.clone();
        let identified = Input::Identified { dial, peer, key };
        self.report(DriverEvent::Input(identified)).await;
        // If the session is not wanted, the driver aborts this task instead.
        proceed.notified().await;

        let address = answered.address;
        let rest = async {
            let (control, session) = self.ask(answered, CONTROL_FRAME_SIZE_MAX).await?;
            let lane = self.open_lane(to, address, session, &greeting).await?;
            Ok::<_, DialFailure>((control, lane))
        };
        let (control, lane) = match timeout(HANDSHAKE_TIMEOUT, Box::pin(rest)).await {
            Ok(opened) => opened?,
            Err(_elapsed) => return Err(DialFailure::NoAnswer),
        };

        Ok(DriverEvent::Dialled {
            dial,
            greeting,
            control: Box::new(control),
            lane: Box::new(lane),
        })
    }

    /// Completes a handshake with a member that has refused one of the keys, by asking for a lane
    /// that it can't have. A redial of a seed ends in the middle of the handshake, so the member
    /// would otherwise only see the refusal, and warn about a wrong secret.
    async fn prove_secret(&self, address: SocketAddr, node: &NodeId) {
        let members = self.identity.local.peers();
        if !members.iter().any(|member| member.id == *node) {
            return;
        }
        let purpose = Purpose::Lane {
            session: NO_SESSION,
        };
        if let Ok(answered) = self.answer_to_any_key(address, purpose).await {
            let refused = self.ask(answered, CONTROL_FRAME_SIZE_MAX);
            // Only the handshake matters, and not its verdict.
            drop(timeout(self.answer_timeout, refused).await);
        }
    }

    async fn addresses(&self, host: &str, port: u16) -> Vec<SocketAddr> {
        match timeout(HANDSHAKE_TIMEOUT, lookup_host(host, port)).await {
            Ok(Ok(addresses)) => addresses,
            Ok(Err(error)) => {
                noex_core::debug!(host, %error, "host can't be resolved");
                Vec::new()
            }
            Err(_elapsed) => {
                noex_core::debug!(host, "host was not resolved in time");
                Vec::new()
            }
        }
    }

    /// Dials the addresses, and returns the first connection that answers. If all fail, `NoAnswer`
    /// is preferred over other failures, because it is the most likely to be temporary.
    async fn first_answer(
        &self,
        addresses: &[SocketAddr],
        purpose: Purpose,
    ) -> Result<Answered, DialFailure> {
        let answers = addresses
            .iter()
            .copied()
            .take(ADDRESSES_MAX)
            .map(|address| self.answer(address, purpose));
        first_success(answers).await.map_err(|mut failures| {
            sort_by_key(&mut failures, |failure| {
                !matches!(failure, DialFailure::NoAnswer)
            });
            failures.into_iter().next().unwrap_or(DialFailure::NoAnswer)
        })
    }

    /// Connects to `address`, and warns about a failure that points to a mistake in the setup.
    async fn answer(&self, address: SocketAddr, purpose: Purpose) -> Result<Answered, DialFailure> {
        let answered = self.answer_to_any_key(address, purpose).await;
        answered.map_err(|error| self.failure_of(address, &error))
    }

    /// Tries each key in turn, starting with the one that worked last time. Fails with `Closed` if
    /// the peer has refused a key and accepted none.
    async fn answer_to_any_key(
        &self,
        address: SocketAddr,
        purpose: Purpose,
    ) -> Result<Answered, StreamError> {
        let keys = self.identity.keys();
        let mut is_refused = false;
        for key in self.key_memory.order(address, &keys) {
            let answer = self.answer_to_key(address, purpose, &key);
            match timeout(self.answer_timeout, answer).await {
                Ok(Ok(answered)) => {
                    self.key_memory.key_worked(address, &key, &keys);
                    return Ok(Answered {
                        follows_refusal: is_refused,
                        ..answered
                    });
                }
                Ok(Err(StreamError::Closed)) => is_refused = true,
                // The peer has not checked the key. It has exited, or it has an older version and
                // has closed the connection before it read all of a longer message.
                Ok(Err(StreamError::Io(error))) if is_reset(&error) => {}
                Ok(Err(error)) => return Err(error),
                Err(elapsed) => return Err(StreamError::Io(elapsed.into())),
            }
        }

        if is_refused {
            Err(StreamError::Closed)
        } else {
            Err(StreamError::Io(io::ErrorKind::ConnectionReset.into()))
        }
    }

    /// Tries the version of the handshake that worked last time, or else the highest one. If the
    /// peer does not support it, tries the highest version that both nodes support.
    async fn answer_to_key(
        &self,
        address: SocketAddr,
        purpose: Purpose,
        key: &LinkKey,
    ) -> Result<Answered, StreamError> {
        let ours = self.identity.versions.handshakes;
        let (_, newest) = ours;
        let mut version = self.key_memory.handshake(address, ours);
        let mut answered = self.answer_to(address, purpose, key, version).await;

        if let Err(StreamError::Handshake(HandshakeError::Downgraded)) = answered
            && version < newest
        {
            // The remembered version is outdated, because the peer was upgraded.
            version = newest;
            answered = self.answer_to(address, purpose, key, version).await;
        }

        if let Err(StreamError::Handshake(HandshakeError::UnsupportedVersion { theirs, .. })) =
            answered
        {
            version = SupportedVersions::common_handshake(ours, theirs)?;
            answered = self.answer_to(address, purpose, key, version).await;
        }

        if answered.is_ok() {
            self.key_memory.handshake_worked(address, version, ours);
        }
        answered
    }

    async fn answer_to(
        &self,
        address: SocketAddr,
        purpose: Purpose,
        key: &LinkKey,
        version: u8,
    ) -> Result<Answered, StreamError> {
        let Identity {
            static_key,
            cluster_name,
            versions,
            ..
        } = &*self.identity;
        let hello = self.identity.hello(purpose);
        let (dialling, first) = Dialling::start(version, key, static_key, cluster_name, &hello)?;

        let mut stream =
            PlainStream::new(refuse_self_connection(TcpStream::connect(address).await?)?)?;
        stream.write(&first).await?;
        let second = stream.read_second(versions.handshakes).await?;

        let dialled = match dialling.read_second(&second) {
            Ok(dialled) => dialled,
            Err(InvalidSecondMessage { error, third }) => {
                if let Some(third) = third {
                    stream.write(&third).await?;
                }
                return Err(error.into());
            }
        };
        Ok(Answered {
            address,
            stream,
            dialled,
            follows_refusal: false,
        })
    }

    /// Sends the last handshake message, which identifies this node, and waits for the peer to
    /// accept or refuse the connection.
    async fn ask(
        &self,
        answered: Answered,
        frame_size_max: usize,
    ) -> Result<(SecureStream, u64), DialFailure> {
        let Answered {
            address,
            mut stream,
            dialled,
            ..
        } = answered;
        let ends = self.identity.ends(dialled.peer.creation);
        noex_core::debug!(%address, version = dialled.version, "handshake done");
        let frames = FrameReader::new(frame_size_max, ends);
        let origin = Origin {
            node: dialled.peer.node.clone(),
            address,
            versions: dialled.peer.versions,
            warnings: Arc::clone(&self.broken),
        };

        let verdict = async {
            stream.write(&dialled.third).await?;
            let mut stream = stream.secure(dialled.channel, frames, origin);
            if let Some(kind) = self.identity.versions.unknown_frame_kind {
                stream.writer.write_unknown_frame(kind).await?;
            }
            let verdict = stream.reader.next().await?;
            Ok::<_, StreamError>((stream, verdict))
        };

        match verdict.await {
            Ok((stream, Frame::Verdict(AcceptVerdict::Accepted { session }))) => {
                Ok((stream, session))
            }
            Ok((_, Frame::Verdict(AcceptVerdict::Refused(refusal)))) => {
                noex_core::debug!(%address, %refusal, "session refused");
                if refusal == Refusal::NameTaken && self.warnings.is_due(address) {
                    report!(
                        info, self.identity.local, EventKind::DuplicateNode, %address,
                        "refused by the peer: it knows a live node with the name, host and port \
                         of this one; trying again, in case that is this node's previous run"
                    );
                }
                Err(DialFailure::Declined(refusal))
            }
            Ok((_, _unexpected)) => Err(DialFailure::Lost),
            Err(error) => {
                noex_core::debug!(%address, %error, "handshake failed");
                Err(DialFailure::Lost)
            }
        }
    }

    /// Opens the lane of a session that was accepted at `address`. The address of a seed can be that
    /// of a load balancer, so if the peer doesn't answer there again, its advertised address is used.
    async fn open_lane(
        &self,
        to: &Endpoint,
        address: SocketAddr,
        session: u64,
        greeting: &Greeting,
    ) -> Result<SecureStream, DialFailure> {
        let mut answered = self.lane_answer(&[address], session, greeting).await;
        if answered.is_err() && to.is_seed() {
            let node = &greeting.peer.id;
            let advertised = self.addresses(node.host(), node.port()).await;
            // The peer has just accepted the session, so a failure is no evidence against it.
            answered = self
                .lane_answer(&advertised, session, greeting)
                .await
                .map_err(|_no_evidence| DialFailure::Lost);
        }
        let (lane, _session) = self.ask(answered?, self.frame_size_max).await?;
        Ok(lane)
    }

    /// Dials the lane of a session. The node that answers must be the peer of that session.
    async fn lane_answer(
        &self,
        addresses: &[SocketAddr],
        session: u64,
        greeting: &Greeting,
    ) -> Result<Answered, DialFailure> {
        let answered = self
            .first_answer(addresses, Purpose::Lane { session })
            .await
            .map_err(|_already_identified| DialFailure::Lost)?;
        if !Greeting::new(&answered.dialled.peer, answered.dialled.peer_key).is_of(greeting) {
            return Err(DialFailure::Declined(Refusal::WrongKey));
        }
        Ok(answered)
    }

    fn failure_of(&self, address: SocketAddr, error: &StreamError) -> DialFailure {
        match error {
            StreamError::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                return DialFailure::Refused;
            }
            StreamError::Io(error) if is_reset(error) => return DialFailure::Reset,
            StreamError::Io(error) => {
                noex_core::debug!(%address, %error, "connecting failed");
                return DialFailure::NoAnswer;
            }
            StreamError::Closed
            | StreamError::Handshake(_)
            | StreamError::Record(_)
            | StreamError::Wire(_)
            | StreamError::Unexpected
            | StreamError::Flow(_)
            | StreamError::Overflow => {}
        }

        if !self.warnings.is_due(address) {
            return DialFailure::Reset;
        }
        match error {
            StreamError::Closed => report!(
                warn, self.identity.local, EventKind::WrongSecret, %address,
                "handshake rejected by the peer: it probably has another secret or another \
                 cluster name; compare the two configurations"
            ),
            StreamError::Handshake(
                HandshakeError::Incompatible { .. }
                | HandshakeError::UnsupportedVersion { .. }
                | HandshakeError::TooOld,
            ) => report!(
                warn, EventKind::IncompatibleNode,
                %address, %error, "dial failed: no common protocol version"
            ),
            _ => {
                report!(
                    warn, EventKind::SuspiciousConnection, %address, %error,
                    "dial failed: the peer is not a node of this cluster; find out what listens at \
                     this address, and look for a proxy on the way to it"
                );
            }
        }
        DialFailure::Reset
    }

    async fn report(&self, event: DriverEvent) {
        // This fails only if the driver has ended. Then the event no longer matters.
        drop(self.events.send(event).await);
    }
}

/// Refuses a socket that is connected to itself. That can happen if no process listens on the
/// dialled port, and the system chooses the same port as the local one.
fn refuse_self_connection(stream: TcpStream) -> io::Result<TcpStream> {
    if stream.local_addr()? == stream.peer_addr()? {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

fn is_reset(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe
    )
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    #[cfg_attr(
        not(target_os = "linux"),
        ignore = "needs Linux, where a socket can connect to itself"
    )]
    async fn a_socket_connected_to_itself_is_refused_like_a_closed_port() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let own = socket.local_addr().unwrap();
        let refused = refuse_self_connection(socket.connect(own).await.unwrap()).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let other = TcpStream::connect(listener.local_addr().unwrap()).await;
        assert!(refuse_self_connection(other.unwrap()).is_ok());
    }
}
