//! The life cycle of a durable server, and the methods of its context.

use std::any::type_name;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::ready;
use std::time::{Duration, SystemTime};

use noex_core::effects::Effects;
use noex_core::process::{Contained, DroppedReplies, Receiver};
use noex_core::{ExitReason, LocalNode, NameError, NodeLocal, Pid, effects};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::history_start::{Found, has_history};
use super::messages::{Home, has_casts};
use super::newer_format::pass_on;
use super::record::{Place, Record};
use super::stand_in::refuse_all;
use crate::ending::{Cause, ExitHook, Phase};
use crate::moving::cause_of;
use crate::run::{ServerLoop, StartArgs, run_loop};
use crate::starting::{NotStarted, watch};
use crate::store::backend::{Key, Row, due_of, time_of};
use crate::store::{Refusal, States, Store, Subject, WRONG_STORE, encode_key};
use crate::versions::{self, EncodedState, Storable, describe_formats, own_format};
use crate::{Accepted, Context, Flow, GenServer, Name, Request, StartError};

/// How long an ending server waits for its remaining casts to be sent. The wait is limited because
/// their receivers may be moving, and may themselves be waiting for this server to move.
const LAST_CASTS_TIMEOUT: Duration = Duration::from_millis(100);

/// The message that a durable server receives when its [alarm](Context::alarm_at) is due. Handle it
/// with `#[info] fn ring(&mut self, _alarm: Alarm)`.
///
/// # Examples
/// A trial that ends after two weeks, even if all nodes restart in between:
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct Trial {
///     is_active: bool,
/// }
///
/// #[noex::server(entity, durable, protocol = "trial")]
/// impl Trial {
///     fn init(_customer: u64) -> Self {
///         Self { is_active: false }
///     }
///
///     #[call]
///     fn begin(&mut self, cx: &mut Context<Self>) {
///         self.is_active = true;
///         cx.alarm_after(Duration::from_hours(14 * 24));
///     }
///
///     #[info]
///     fn expire(&mut self, _alarm: Alarm) {
///         self.is_active = false;
///     }
/// }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Alarm;

/// Returns the format number of a durable server, and `None` for other servers.
#[must_use]
pub const fn format_of<S: GenServer>() -> Option<u32> {
    match S::STATE_CODEC {
        Some(codec) if codec.is_durable => Some(codec.format),
        Some(_) | None => None,
    }
}

/// Returns `true` if the state of an `S` is kept in the store.
#[must_use]
pub const fn is_durable<S: GenServer>() -> bool {
    format_of::<S>().is_some()
}

/// Methods of durable servers. Calling them in a server that is not durable is a compile error.
impl<S: GenServer> Context<S> {
    /// Stores the state in the middle of a handler, and sends the replies and casts that were held
    /// until now. Use it before something that can't be taken back, such as a call:
    /// `cx.commit(self).await`.
    ///
    /// This waits for as long as the store is unavailable. If the store refuses the state, the
    /// server ends, and the rest of the handler does not run.
    ///
    /// # Panics
    /// Panics if the state can't be encoded, could not be loaded again, or is larger than 1 MiB.
    #[expect(clippy::panic, reason = "the handler must not continue")]
    pub fn commit(&self, state: &S) -> impl Future<Output = ()> + Send + use<'_, S> {
        let record = self.checked_record();
        record.add_receipt();
        if let Err(reason) = record.save(state) {
            panic!("{reason}");
        }
        poll_fn(|cx| {
            ready!(record.effects.poll_sent(cx));
            record.poll_unpaused(cx)
        })
    }

    /// Delivers an [`Alarm`] at `time`, or as soon after it as possible. A server has one alarm, so
    /// this replaces an earlier one.
    ///
    /// The alarm is stored with the state, and starts the entity if it is not running. The alarm is
    /// cleared in the same write that stores the changes of its handler, so these changes happen
    /// exactly once. If the handler fails, or its node crashes before that write, the handler runs
    /// again from the start, including any part before a [`commit`](Self::commit).
    pub fn alarm_at(&self, time: SystemTime) {
        let time = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.checked_record().set_alarm(Some(due_of(time)));
    }

    /// Like [`alarm_at`](Self::alarm_at), for the time that is `delay` from now. In the clusters of
    /// `noex::testing`, this follows the paused clock.
    pub fn alarm_after(&self, delay: Duration) {
        let time = self.node().wall_clock().saturating_add(delay);
        self.checked_record().set_alarm(Some(due_of(time)));
    }

    /// Removes the alarm.
    pub fn cancel_alarm(&self) {
        self.checked_record().set_alarm(None);
    }

    /// Returns the time of the alarm, if one is set.
    #[must_use]
    pub fn alarm(&self) -> Option<SystemTime> {
        self.checked_record().alarm().and_then(time_of)
    }

    /// Removes the state, the alarm and the timers from the store with the next commit, and stops
    /// the server after the handler. Its next start runs `init`.
    ///
    /// The durable messages that it has sent still arrive, and those that wait for it start an
    /// entity again.
    pub fn delete_state(&self) {
        let record = self.checked_record();
        if has_casts::<S>() {
            // The store only removes the timers if the commit has auxiliary rows, even if none.
            record.auxiliary(|_| ());
        }
        record.delete();
    }

    /// Returns the epoch: a number that is higher than the epoch of any earlier instance of this
    /// server on another node.
    ///
    /// Pass it to other systems as a fencing token. If they refuse numbers below the highest one that
    /// they have seen, a handler that continues after its node was paused can do no harm there.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.checked_record().epoch()
    }

    /// Marks the current handler as read-only, so that the state is not encoded after it. Used for
    /// handlers that take `&self`.
    #[doc(hidden)]
    pub fn set_read_only(&self) {
        self.checked_record().set_read_only();
    }

    /// Queues the state for writing after a callback. Returns what the server does next.
    pub(crate) fn save(&self, state: &S, flow: Flow) -> Result<Flow, ExitReason> {
        let (record, continues) = (self.record(), || self.pending_work().has_continuation());
        record.with_receipt(continues, || record.end_handler(state))?;
        Ok(match flow {
            Flow::Continue if self.record().is_deleted() => Flow::Stop(ExitReason::Normal),
            flow => flow,
        })
    }

    pub(crate) fn record(&self) -> &Arc<Record> {
        self.pending_work()
            .record
            .get()
            .expect("a durable server has a record")
    }

    pub(super) fn checked_record(&self) -> &Arc<Record> {
        const {
            assert!(
                is_durable::<S>(),
                "this method needs #[noex::server(durable)]"
            );
        }
        self.record()
    }
}

/// Like [`serve`](crate::run::serve), for a durable server. Its first name is the key of its state.
pub(crate) fn serve_named<S: GenServer>(
    receiver: Receiver<Request<S>>,
    StartArgs {
        args,
        seat,
        names,
        ready,
    }: StartArgs<S>,
) -> impl Future<Output = Result<impl Future<Output = ExitReason> + Send, ExitReason>> + Send {
    let args = Contained::new(args);
    Accepted::<S>::register_all();
    let server = ServerLoop::new(receiver, ());
    versions::Catalog::note::<S>(server.cx.node());
    let host = seat.as_ref().and_then(|_| server.cx.parent());
    if let Some(seat) = seat {
        seat.occupy(&server.cx);
    }
    let item: Option<Arc<str>> = names.iter().find_map(|it| it.as_key()).map(Arc::from);
    let (node, pid) = (server.cx.node().clone(), server.cx.pid());
    let unnamed = "a durable server needs a name as the key of its state: add `.name(…)`";
    let place = item
        .ok_or_else(|| ExitReason::error(unnamed))
        .and_then(|item| {
            let key = encode_key(&item).map_err(ExitReason::error)?;
            Ok(Place {
                item,
                key,
                host,
                home: Home::NAMED,
            })
        });
    let stored = Store::of(&node).ok().zip(place.as_ref().ok());
    let refusal = stored
        .as_ref()
        .and_then(|(store, place)| store.refusal(&key_of::<S>(place)));
    let registered = match refusal {
        // The names are left to the node with the other store.
        Some(Refusal::Lost) => Ok(()),
        Some(Refusal::Disputed) | None => register::<S>(&node, pid, names, stored.as_ref()),
    };
    if let (Err((NameError::Taken(_), name)), Some((store, _))) = (&registered, &stored)
        && let Some(name) = name.as_key().filter(|_| server.cx.parent().is_some())
    {
        store.keep_name(name);
    }
    Box::pin(async move {
        if let Err((error, name)) = registered {
            let text = name.as_key().map(Arc::from);
            compare_with_holder(&node, &error, text).await;
            let refused = Box::new((StartError::of_name(&error, pid), Some(name)));
            effects::immediately(|| ready.send(Err(NodeLocal(refused))));
            return Err(ExitReason::Normal);
        }
        let started = async {
            let running: Running = match refusal {
                Some(_) if server.cx.parent().is_some() => Box::pin(refuse_all(server)),
                Some(_) => return Err(ExitReason::error(WRONG_STORE)),
                None => Box::pin(start(server, place?, Ok(args.into_inner()), None).await?),
            };
            Ok(running)
        };
        let started = started.await;
        let failed = |reason: &ExitReason| Box::new((StartError::Init(reason.clone()), None));
        ready.send(
            started
                .as_ref()
                .map(drop)
                .map_err(failed)
                .map_err(NodeLocal),
        );
        started
    })
}

/// The message loop of a server, or of its stand-in.
type Running = Pin<Box<dyn Future<Output = ExitReason> + Send>>;

/// Registers the names of a server, and tells the store about the cluster-wide ones. Returns the
/// name that was refused.
fn register<S: GenServer>(
    node: &LocalNode,
    pid: Pid,
    names: Vec<Box<dyn Name>>,
    stored: Option<&(Store, &Place)>,
) -> Result<(), (NameError, Box<dyn Name>)> {
    for name in names {
        if let Some(((store, place), text)) = stored.zip(name.as_key())
            && name.released(node, pid).is_some()
        {
            let states = States {
                kind: S::protocol().into(),
                name: Some(Arc::clone(&place.item)),
            };
            store.add_name(node, pid, text, states);
        }
        if let Err(error) = name.register(node, pid) {
            return Err((error, name));
        }
    }
    Ok(())
}

/// If a process of another node has the name of a server, compares the stores of the two nodes.
async fn compare_with_holder(node: &LocalNode, error: &NameError, name: Option<Arc<str>>) {
    if let (NameError::Taken(holder), Some(name), Ok(store)) = (error, name, Store::of(node))
        && holder.creation() != node.creation()
    {
        let subject = Subject::Name(name);
        store.contest(node, holder.creation(), subject).await;
    }
}

/// Returns the key of a state. Keys share their kind, which saves memory and speeds up comparisons.
fn key_of<S: GenServer>(place: &Place) -> Key {
    static KINDS: Mutex<BTreeMap<&str, Arc<str>>> = Mutex::new(BTreeMap::new());
    let (name, mut kinds) = (S::protocol(), KINDS.lock());
    Key {
        kind: Arc::clone(kinds.entry(name).or_insert_with(|| name.into())),
        key: place.key.clone(),
    }
}

/// Loads or creates the state of a server, and returns the future that runs its message loop.
/// `limit` is the time limit of `init`.
pub(crate) async fn start<S: GenServer, O: ExitHook<S>>(
    mut server: ServerLoop<S, O>,
    place: Place,
    args: Result<S::Args, ExitReason>,
    limit: Option<Duration>,
) -> Result<impl Future<Output = ExitReason> + Send, ExitReason> {
    let process = Arc::clone(server.cx.process());
    let effects = Effects::new(Arc::clone(&process));
    let state = async {
        let args = Contained::new(args?);
        let item = Arc::clone(&place.item);
        let loading = load(&server.cx, place, &effects);
        let stored = watch(&process, &server.hook, (Phase::Load, None), loading).await;
        let stored = stored.map_err(|not_started| match not_started {
            NotStarted(_, ExitReason::Moved) => NotStarted(Cause::Asked, ExitReason::Moved),
            other => other,
        })?;
        let state = if let Some(state) = stored {
            drop(args);
            server.resume(*state)
        } else {
            // Only an entity has a limit.
            let absent = || server.cx.record().answer_absent(&process);
            if limit.is_some()
                && watch(&process, &server.hook, (Phase::Load, None), absent()).await?
            {
                return Err(NotStarted::NOT_NEEDED);
            }
            let init = async { S::init(args.into_inner(), &mut server.cx).await };
            let state = watch(&process, &server.hook, (Phase::Init, limit), init).await?;
            note_initial(&server.cx, &item, &state);
            state
        };
        // The state from `init` is stored too, because `init` may return a different state next
        // time.
        match server.cx.save(&state, Flow::Continue)? {
            Flow::Continue => Ok(state),
            Flow::Stop(reason) => Err(NotStarted::from(reason)),
        }
    };
    let state = effects.holding(state).await;
    let state = state.map_err(|not_started| server.give_up(not_started))?;
    // The process keeps its record until it ends, so that it is still terminated if the lease is
    // lost.
    let record = Arc::clone(server.cx.record());
    let running = effects.holding(run_loop(server, state));
    Ok(async move {
        let effects = &record.effects;
        let reason = running.await;
        effects.discard();
        let reason = record.ended(reason);
        // Like a reply, the end of the process must wait until the state is stored. Keep the
        // unanswered calls until then, so that they fail with the exit reason.
        let _unanswered = DroppedReplies::take();
        poll_fn(|cx| effects.poll_released(cx)).await;
        let _sent_later = Box::pin(timeout(
            LAST_CASTS_TIMEOUT,
            poll_fn(|cx| effects.poll_sent(cx)),
        ))
        .await;
        reason
    })
}

/// Tells the store that it is about to get a `state` that no handler has changed.
fn note_initial<S: GenServer>(cx: &Context<S>, item: &str, state: &S) {
    let row = || {
        let EncodedState { format, data } = versions::encode(state).ok()?;
        Some(Row {
            key: cx.record().key().clone(),
            version: 1,
            format,
            due: cx.record().alarm(),
            data: Some(data),
        })
    };
    if let Some(store) = cx.node().extension::<Store>() {
        store.note_initial(item, row);
    }
}

/// Claims the server's item, opens its `Record`, and returns the stored state, if any. Fails
/// with [`ExitReason::Moved`] if the state is left to a newer program.
async fn load<S: GenServer>(
    cx: &Context<S>,
    place: Place,
    effects: &Arc<Effects>,
) -> Result<Option<Box<S>>, ExitReason> {
    let store = Store::of(cx.node()).map_err(ExitReason::error)?;
    let (key, item) = (key_of::<S>(&place), place.item);
    let (open, row) = loop {
        let claim = store.claim(&item).await.map_err(ExitReason::error)?;
        let opened = claim.fence(cx.pid()).open(key.clone()).await;
        match opened.map_err(ExitReason::error)? {
            Ok(opened) => break opened,
            // The claim of the item is not kept meanwhile, so that the item can move on.
            Err(taken) => taken.released().await,
        }
    };
    let row = open.fenced.claim.lease.settle(&key, row).await;
    let row = row.map_err(ExitReason::error)?;
    let record = Record::new(open, place.home, row.as_ref(), Arc::clone(effects));
    if store.refusal(record.key()).is_some() {
        return Err(ExitReason::error(WRONG_STORE));
    }
    let newer = row
        .as_ref()
        .filter(|it| it.data.is_some() && it.format > own_format::<S>());
    if let Some(&Row { format, .. }) = newer {
        let reason = format!("{record} {}", describe_formats::<S>(format));
        // The next host needs the claim.
        drop(record);
        return Err(match place.host {
            Some(host) if pass_on(cx.node(), host, item, format).await => ExitReason::Moved,
            Some(_) | None => ExitReason::error(reason),
        });
    }
    let record = cx.pending_work().record.get_or_init(|| record);
    let has_state = row.as_ref().is_some_and(|it| it.data.is_some());
    if place.home.wake.is_some() {
        record.begin_entity(cx.process(), has_state).await?;
    } else if has_casts::<S>() {
        record.begin_named();
    }
    let Some(Row {
        data: Some(data),
        format,
        due,
        ..
    }) = row.clone()
    else {
        if const { has_history::<S>() } {
            record.open_history::<S>(Found::NoState).await?;
        }
        return Ok(None);
    };
    let stored = EncodedState { format, data };
    let loaded = versions::load::<S>(&stored).map_err(|error| {
        let (name, cause) = (type_name::<S>(), cause_of(&error));
        ExitReason::error(format_args!(
            "{record} can't be loaded as `{name}`: {cause}"
        ))
    })?;
    record.loaded(&stored, &loaded, due);
    let state = Contained::new(loaded.state);
    if let Some(row) = row.filter(|_| const { has_history::<S>() }) {
        let found = Found::State(row, Storable::stored_view(&**state));
        record.open_history::<S>(found).await?;
    }
    Ok(Some(state.into_inner()))
}
