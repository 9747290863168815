//! `Claim`: the exclusive right of a node to run an item, recorded in the store. An item is a slot of
//! entities, or a named server.
//!
//! The claim in the registry says where an item should run. The claim in the store is the lock that
//! keeps it from running on two nodes. It is a row, and its version is the epoch (a fencing token).
//! A node takes the claim when the first server of the item starts, and releases it when the last
//! one has ended, or has taken [a claim of its own key](super::key_claim).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, NameError, Pid, task};
use noex_gen_server::Name;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::claim_expiry::{may_expire, watermark_key};
use super::claim_wait::ClaimWait;
use super::key_claim;
use super::key_claim::{KeyClaimant, TakenKey};
use super::lease::{Lease, State};
use super::reads::{Load, TooLate};
use crate::backend::layouts::{byte, roster_layout};
use crate::backend::{
    BackendError, CLAIMS, Key, LeaseId, Row, StartRows, StoreError, StoredRow, Version,
};
use crate::blame::Eviction;

/// The first bytes of the keys of other rows of the kind of claims. No name of an item starts with them,
/// because they are not valid UTF-8.
pub(crate) const NOTICE: u8 = 0xfa;
pub(crate) const OUTBOX: u8 = 0xfb;
pub(crate) const KEY_CLAIM: u8 = 0xfc;
pub(crate) const PROBE: u8 = 0xfe;
pub(crate) const ROSTER: u8 = byte(roster_layout!(hex_prefix));

/// The limits of the delay between two attempts to take a claim that another node has.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(2);
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_millis(100);

/// The format number that marks a claim's version as too low for an epoch. See [`Attempt`].
const RESERVED: u32 = 1;

/// How many released claims a lease remembers.
const RELEASED_MAX: usize = 32_768;

/// How long a remembered version is used if the claim may expire. Once its row is purged, the store
/// accepts any version.
const RELEASED_TIME: Duration = Duration::from_hours(1);

/// Returns the delay before the next attempt to take a claim that is wanted `since` this time.
pub(crate) fn retry_delay(since: Instant) -> Duration {
    (since.elapsed() / 4).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX)
}

/// Returns the key of a row that belongs to a lease. `prefix` is [`PROBE`] or [`ROSTER`].
pub(crate) fn reserved_key(prefix: u8, lease: LeaseId) -> Key {
    Key::claim(&[&[prefix][..], &lease.get().to_be_bytes()].concat())
}

/// Returns `true` for the key of the [`PROBE`] of any lease.
pub(super) fn is_probe(key: &Key) -> bool {
    *key.kind == *CLAIMS && key.key.0.first() == Some(&PROBE)
}

/// The epoch of a claim that this node has, or the error if another cluster has the claim.
type ClaimOutcome = Result<Version, StoreError>;

/// How far the node has come with a claim: `Waiting ⇄ Writing ─► Known ─► Waiting`. An error is known
/// without a write.
#[derive(Debug, Clone)]
pub(crate) enum Progress {
    Waiting,
    /// The claim was seen free, and is being written with this epoch. If the store accepts that, no
    /// other node has had the claim since. So a state that is read from now on is then up to date.
    Writing(Version),
    Known(ClaimOutcome),
}

/// When a [`Claim`] is returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    Stored,
    /// This saves a round trip. The claim may only be used for [`Claim::open`], which waits for the
    /// outcome of the write.
    Writing,
}

/// Looks at the node that has a claim, while this one waits for it.
pub(crate) trait Rivalry: Default + Send + 'static {
    /// Called each time that the lease `other` is found to have the claim of `item`. Returns an error
    /// if the servers of the item must fail instead of waiting.
    fn handle_taken(
        &mut self,
        lease: &Lease,
        item: &str,
        other: LeaseId,
    ) -> impl Future<Output = Result<Option<StoreError>, BackendError>> + Send;

    /// Logs that the node with the name `owner` has had the claim for long.
    fn report_taken(&self, lease: &Lease, item: &str, owner: &[u8]);
}

/// The node keeps the claim of an item for as long as one of these exists.
pub(crate) type Wanted = watch::Receiver<Progress>;

/// What a lease knows about the claim of an item that its servers need.
pub(crate) struct ItemClaim {
    outcome: watch::Sender<Progress>,
    /// The durable servers that run under this claim, by their keys.
    servers: SortedMap<Key, Wanted>,
    /// Whether a server that is still loading claims its own key when it has loaded.
    is_releasing: bool,
}

/// The exclusive right of this node to run an item (a slot of entities, or a named server). It
/// lasts until all clones are dropped, or the node loses its lease.
#[derive(Debug, Clone)]
pub struct Claim {
    pub(crate) lease: Arc<Lease>,
    pub(crate) epoch: Version,
    /// `None` in a store that is not shared.
    pub(crate) item: Option<Arc<str>>,
    wanted: Option<Wanted>,
    /// See [`Until::Writing`].
    is_stored: bool,
    /// See [`Claim::without_pause`].
    pauses: bool,
}

impl Claim {
    /// Waits until the node has the claim on `item`. Returns `None` if the lease ends first.
    pub(crate) async fn acquire<R: Rivalry>(
        lease: Arc<Lease>,
        item: &Arc<str>,
        until: Until,
    ) -> Option<Result<Self, StoreError>> {
        if !lease.is_shared() {
            // A file store has only one lease, which covers all items, so no claim row is needed.
            let epoch = Version::new(lease.number.get());
            return Some(Ok(Self {
                lease,
                epoch,
                item: None,
                wanted: None,
                is_stored: true,
                pauses: true,
            }));
        }

        let mut wanted = lease.with(|state| {
            let claim = state.claims.entry(Arc::clone(item)).or_insert_with(|| {
                let epoch = watch::Sender::new(Progress::Waiting);
                let claimant = Claimant {
                    lease: Arc::clone(&lease),
                    item: Arc::clone(item),
                    epoch: epoch.clone(),
                };
                drop(task::spawn_vital(
                    &lease.node,
                    "claims",
                    claimant.run(R::default()),
                ));
                ItemClaim {
                    outcome: epoch,
                    servers: SortedMap::new(),
                    is_releasing: false,
                }
            });
            claim.is_releasing = false;
            claim.outcome.subscribe()
        })?;

        let (epoch, is_stored) = loop {
            match &*wanted.borrow_and_update() {
                Progress::Known(outcome) => break (outcome.clone(), true),
                Progress::Writing(epoch) if until == Until::Writing => break (Ok(*epoch), false),
                Progress::Waiting | Progress::Writing(_) => {}
            }
            wanted.changed().await.ok()?;
        };
        Some(epoch.map(|epoch| Self {
            lease,
            epoch,
            item: Some(Arc::clone(item)),
            wanted: Some(wanted),
            is_stored,
            pauses: true,
        }))
    }

    /// Lets the durable servers under the claim of `item` claim their own keys instead.
    pub(crate) fn release(lease: &Arc<Lease>, item: &str) {
        lease.with(|state| {
            let claim = state.claims.get_mut(item)?;
            claim.is_releasing = true;
            for (key, wanted) in std::mem::take(&mut claim.servers) {
                claim_key(lease, state, &key, wanted);
            }
            Some(())
        });
    }

    /// Lets the process that is [bound](Self::bind) to this claim run while the lease is overdue. It
    /// still ends with the lease. A durable server has another claim, which does pause it.
    #[must_use]
    pub const fn without_pause(mut self) -> Self {
        self.pauses = false;
        self
    }

    /// Binds a process to this claim: the process may only run while the claim is valid, and the
    /// claim is kept until the process has ended.
    pub fn bind(self, pid: Pid) {
        let node = self.lease.node.clone();
        let ended = node.ended(pid);
        self.fence(pid);
        let fenced = Fenced { claim: self, pid };
        // A panic also drops the claim.
        drop(task::spawn(&node, async move {
            ended.await;
            drop(fenced);
        }));
    }

    /// Binds the server `pid` to this claim, waits until the previous server of `key` on this node is
    /// gone, and reads the state.
    pub(crate) async fn open(
        self,
        pid: Pid,
        key: Key,
        load: Load,
    ) -> Result<Result<(OpenKey, StoredState), Taken>, BackendError> {
        let is_stored = self.is_stored;
        if is_stored {
            self.fence(pid);
        }
        match (Fenced { claim: self, pid }).open(key, load).await {
            // A server that has no claim yet does not end with the lease, but waits for the next one.
            Err(BackendError::LeaseLost) if !is_stored => Ok(Err(Taken::Item)),
            opened => opened,
        }
    }

    fn fence(&self, pid: Pid) {
        let node = &self.lease.node;
        let fenced = self.lease.with(|state| {
            if let Some(item) = &self.item {
                state.fenced.insert((pid, Arc::clone(item)));
            }
            if self.pauses {
                node.fence(pid);
            } else {
                state.unpaused.insert(pid);
            }
        });
        if fenced.is_none() {
            node.end_process(pid, Eviction::LeaseLost.into());
        }
    }
}

/// Binds a server to the claim before its `init` runs.
impl Name for Claim {
    fn register(&self, _node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        self.clone().bind(pid);
        Ok(())
    }
}

/// A claim and a process that is bound to it. The process pauses while the renewal of the lease is
/// overdue, and ends if the lease is lost.
#[derive(Debug)]
pub(crate) struct Fenced {
    pub(crate) claim: Claim,
    pub(crate) pid: Pid,
}

impl Fenced {
    async fn open(
        self,
        key: Key,
        load: Load,
    ) -> Result<Result<(OpenKey, StoredState), Taken>, BackendError> {
        let lease = Arc::clone(&self.claim.lease);
        lease.lock_key(&key, self.pid).await?;
        let mut open = OpenKey { fenced: self, key };
        let claim = &mut open.fenced.claim;
        let key = open.key.clone();
        let (Some(item), Some(mut wanted)) = (&claim.item, claim.wanted.take()) else {
            let row = lease.read(key).await?.map(|stored| stored.row);
            return Ok(Ok((
                open,
                StoredState {
                    row,
                    auxiliary: None,
                },
            )));
        };

        // The claim is read first: if it is free, the last write of its owner has an outcome.
        let keys = vec![key_claim::row_key(&key), key.clone()];
        let (rows, auxiliary) = match lease.read_for_start(keys, load).await? {
            Ok(read) => read,
            Err(too_late) => return Ok(Err(Taken::Turn(too_late))),
        };
        if !claim.is_stored {
            if !is_stored(&mut wanted, claim.epoch).await? {
                return Ok(Err(Taken::Item));
            }
            claim.fence(open.fenced.pid);
            // The fence is checked before each poll of the process.
            yield_now().await;
        }

        let mut rows = rows.into_iter();
        let key_claim = rows.next().flatten();
        let stored = rows.next().flatten();
        if key_claim::is_taken(key_claim.as_ref(), &lease) {
            return Ok(Err(Taken::Key(TakenKey { lease, key })));
        }

        let entered = lease.with(|state| {
            let claim = state.claims.get_mut(item).expect("the claim is wanted");
            if claim.is_releasing {
                claim_key(&lease, state, &key, wanted);
            } else {
                claim.servers.insert(key, wanted);
            }
        });
        entered.ok_or(BackendError::LeaseLost)?;

        let row = stored.map(|stored| stored.row);
        Ok(Ok((open, StoredState { row, auxiliary })))
    }
}

impl Drop for Fenced {
    fn drop(&mut self) {
        let Claim { lease, item, .. } = &self.claim;
        if let Some(item) = item.clone() {
            lease.with(|state| state.fenced.remove(&(self.pid, item)));
        }
        if !self.claim.pauses {
            lease.with(|state| state.unpaused.remove(&self.pid));
        }
        lease.node.unfence(self.pid);
    }
}

/// What another node or server has taken, so that a key can't be opened.
#[derive(Debug)]
pub(crate) enum Taken {
    Item,
    Key(TakenKey),
    /// The turn to read, because more servers wait than the store can load in time.
    Turn(TooLate),
}

/// Waits for the outcome of the write with which the node takes a claim.
async fn is_stored(wanted: &mut Wanted, epoch: Version) -> Result<bool, BackendError> {
    loop {
        match *wanted.borrow_and_update() {
            Progress::Writing(written) if written == epoch => {}
            Progress::Known(Ok(stored)) => return Ok(stored == epoch),
            Progress::Waiting | Progress::Writing(_) | Progress::Known(Err(_)) => return Ok(false),
        }
        wanted
            .changed()
            .await
            .map_err(|_closed| BackendError::LeaseLost)?;
    }
}

/// What was read for an open key.
#[derive(Debug)]
pub(crate) struct StoredState {
    pub(crate) row: Option<Row>,
    /// From the same moment as the row. Without them, the server reads each when it needs it.
    pub(crate) auxiliary: Option<StartRows>,
}

/// The exclusive right of a server to use the state with this key. Until it is dropped, the node
/// has either the claim of the item or that of the key.
#[derive(Debug)]
pub(crate) struct OpenKey {
    pub(crate) fenced: Fenced,
    pub(crate) key: Key,
}

impl Drop for OpenKey {
    fn drop(&mut self) {
        let Claim { lease, item, .. } = &self.fenced.claim;
        if let Some(item) = item {
            lease.with(|state| state.claims.get_mut(item)?.servers.remove(&self.key));
        }
        lease.unlock_key(&self.key);
    }
}

/// Returns `true` if a node has taken a claim, has not released it, and still has its lease.
pub(crate) fn is_held(claim: &StoredRow) -> bool {
    claim.lease.is_some() && claim.row.data.as_ref().is_some_and(|name| !name.is_empty())
}

/// Returns `true` if the lease of a claim has ended, and its node has not released it.
fn is_abandoned(claim: &StoredRow) -> bool {
    claim.lease.is_none() && claim.row.data.as_ref().is_some_and(|name| !name.is_empty())
}

/// Returns `true` if no server of the item has had an epoch above the version of this claim.
const fn has_last_epoch(claim: &StoredRow) -> bool {
    claim.row.data.is_some() && claim.row.format != RESERVED
}

/// Starts the task that claims the key of a running server, and then drops `item`.
fn claim_key(lease: &Arc<Lease>, state: &mut State, key: &Key, item: Wanted) {
    let (pid, ended) = state.user_of(key).expect("an open key is locked");
    let claimant = KeyClaimant {
        lease: Arc::clone(lease),
        key: key_claim::row_key(key),
        pid,
        item: Some(item),
        ended,
    };
    drop(task::spawn_vital(&lease.node, "claims", claimant.run()));
}

/// How to take a claim.
struct Attempt {
    /// The row of the claim, if it was read.
    stored: Option<StoredRow>,
    /// The version that follows the stored one. The store accepts it from only one node.
    version: Version,
    /// Higher than `version` if the claim [may have expired](super::claim_expiry). The node then
    /// reserves the row with `version` first, because only its last writer can skip versions.
    epoch: Version,
}

/// The task that takes and releases one claim. It ends when no server wants the claim.
struct Claimant {
    lease: Arc<Lease>,
    item: Arc<str>,
    epoch: watch::Sender<Progress>,
}

impl Claimant {
    async fn run(self, mut rivalry: impl Rivalry) -> Option<()> {
        let mut since = Instant::now();
        let mut wait = ClaimWait::default();
        while !self.remove_if_unwanted()? {
            let Attempt {
                stored,
                version,
                epoch,
            } = self.next_attempt().await?;
            let is_abandoned = stored.as_ref().is_some_and(is_abandoned);
            let name = Bytes::from(self.lease.node.id().to_string());
            if let Some((other, owner)) = stored.and_then(|stored| self.other_owner(stored)) {
                let refusal = rivalry.handle_taken(&self.lease, &self.item, other).await;
                if let Some(refusal) = refusal.ok()? {
                    self.publish(Err(refusal)).await?;
                    continue;
                }
                if wait.handle_taken(other, self.lease.beats().as_ref()) {
                    rivalry.report_taken(&self.lease, &self.item, &owner);
                }
                sleep(retry_delay(since)).await;
            } else if self.take(version, epoch, name).await? {
                if is_abandoned {
                    self.lease.handle_crash_of_other();
                }
                self.publish(Ok(epoch)).await?;
                self.release(epoch.next()).await?;
                since = Instant::now();
                wait = ClaimWait::default();
            }
        }
        Some(())
    }

    async fn next_attempt(&self) -> Option<Attempt> {
        // If another node has taken the claim since, the store refuses this version.
        let released = self.lease.with(|state| state.released.remove(&self.item))?;
        if let Some((version, time)) = released
            && (time.elapsed() < RELEASED_TIME || !may_expire(&self.item))
        {
            return Some(Attempt {
                stored: None,
                version: version.next(),
                epoch: version.next(),
            });
        }

        let mut keys = vec![self.key(), Key::epoch_floor()];
        if may_expire(&self.item) {
            keys.push(watermark_key());
        }
        let mut rows = self.lease.read_all(keys).await.ok()?.into_iter();
        let stored = rows.next().flatten();
        let floor = rows.next().flatten();
        let watermark = rows.next().flatten();

        let last = stored.as_ref().or(floor.as_ref());
        let version = last.map_or(Version::NONE, |last| last.row.version).next();
        let mut epoch = version;
        if !stored.as_ref().is_some_and(has_last_epoch) {
            for bound in floor.iter().chain(&watermark) {
                epoch = epoch.max(bound.row.version.next());
            }
        }
        Some(Attempt {
            stored,
            version,
            epoch,
        })
    }

    /// Returns `false` if another node has written this version first.
    async fn take(&self, version: Version, epoch: Version, name: Bytes) -> Option<bool> {
        if version < epoch {
            let reservation = Row {
                format: RESERVED,
                ..Row::plain(self.key(), version, Some(name.clone()))
            };
            if !self.lease.write_and_wait(reservation).await? {
                return Some(false);
            }
        }

        self.epoch.send_replace(Progress::Writing(epoch));
        let is_stored = self.write(epoch, name).await?;
        if !is_stored {
            self.epoch.send_replace(Progress::Waiting);
        }
        Some(is_stored)
    }

    /// Releases the claim, and remembers its `version`, so that taking it again needs no read.
    async fn release(&self, version: Version) -> Option<()> {
        let is_stored = self.write(version, Bytes::new()).await?;
        self.lease.with(|state| {
            if is_stored && state.released.len() < RELEASED_MAX {
                state
                    .released
                    .insert(Arc::clone(&self.item), (version, Instant::now()));
            }
        })
    }

    /// Gives `outcome` to the servers, until none of them wants the claim.
    async fn publish(&self, outcome: ClaimOutcome) -> Option<()> {
        self.epoch.send_replace(Progress::Known(outcome));
        while !self.withdraw_if_unwanted()? {
            self.epoch.closed().await;
        }
        Some(())
    }

    /// Returns the lease and the name of the node that has the claim, if that is another node.
    fn other_owner(&self, stored: StoredRow) -> Option<(LeaseId, Bytes)> {
        let lease = stored.lease?;
        let name = stored.row.data?;
        if lease == self.lease.number || name.is_empty() {
            return None;
        }
        Some((lease, name))
    }

    /// Writes the claim row with the name of the owner, or with an empty name to release the
    /// claim. Returns `false` if another node has written this version first.
    async fn write(&self, version: Version, owner: Bytes) -> Option<bool> {
        let row = Row::plain(self.key(), version, Some(owner));
        self.lease.write_and_wait(row).await
    }

    // The next two methods take the lock of the lease, because servers subscribe to `epoch` under
    // that lock.

    fn remove_if_unwanted(&self) -> Option<bool> {
        self.lease
            .with(|state| self.epoch.is_closed() && state.claims.remove(&self.item).is_some())
    }

    fn withdraw_if_unwanted(&self) -> Option<bool> {
        self.lease.with(|_| {
            let is_unwanted = self.epoch.is_closed();
            if is_unwanted {
                self.epoch.send_replace(Progress::Waiting);
            }
            is_unwanted
        })
    }

    fn key(&self) -> Key {
        Key::claim(self.item.as_bytes())
    }
}
