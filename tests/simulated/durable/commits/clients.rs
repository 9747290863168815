//! The tasks that use the accounts: callers, followers of logs, and the operator.

use noex::prelude::*;
use noex::store::{LogError, MessageSource, Store, StoreError};
use noex_core::LocalNode;
use tokio::time::sleep;

use super::account::{Account, AccountClient, Reply};
use super::ledger::{Id, Key, ensure};
use super::overtaken;
use super::world::{Effect, World, id_in, world};

/// A call with an id is given up when its server has ended this often with an error.
const ATTEMPTS: u32 = 3;

#[derive(Debug, Clone, Copy)]
pub(super) struct Call {
    id: Id,
    key: Key,
    method: Method,
    way: Way,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Method {
    Work,
    Tell,
    Close,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Plain,
    Once,
    WithId,
    /// See [`overtaken`]. It is not repeated further.
    Overtaken,
}

/// How a call with `.id` is made this time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Variant {
    Usual,
    /// With a time-out of a few milliseconds.
    Hasty,
    OtherArguments,
}

/// What the callers of one call were told.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) call: Call,
    reply: Option<Reply>,
    is_not_applied: bool,
    is_not_resumed: bool,
}

impl Call {
    pub(super) fn random(world: &mut World) -> Self {
        let method = match world.number(0..100) {
            0..4 => Method::Close,
            4..20 => Method::Tell,
            _ => Method::Work,
        };
        let way = world.choose(&[Way::Plain, Way::Once, Way::Once, Way::WithId, Way::WithId]);
        let is_overtaken = method == Method::Work && world.happens(8);
        let way = if is_overtaken { Way::Overtaken } else { way };
        Self::new(world.key(), method, way, world)
    }

    pub(super) fn closing(key: Key, world: &mut World) -> Self {
        Self::new(key, Method::Close, Way::Once, world)
    }

    fn new(key: Key, method: Method, way: Way, world: &mut World) -> Self {
        let id = world.next_cause(&[Effect::Panic, Effect::Refusal]);
        let call = Self {
            id,
            key,
            method,
            way,
        };
        let outcome = Outcome {
            call,
            reply: None,
            is_not_applied: false,
            is_not_resumed: false,
        };
        world.calls.insert(id, outcome);
        call
    }

    pub(super) fn has_id(self) -> bool {
        self.way == Way::WithId
    }

    /// Makes the call after a short time. Some calls with `.id` are made in several variants.
    pub(super) async fn perform(self) {
        sleep(world(|it| it.time(0..20))).await;
        if self.has_id() && world(|it| it.happens(20)) {
            self.make(Variant::Hasty).await;
        }
        let is_answered = self.make(Variant::Usual).await;
        if self.has_id() && is_answered && world(|it| it.happens(15)) {
            self.make(Variant::OtherArguments).await;
        }
    }

    /// Makes the call, and checks the result. Returns `true` if that is a reply.
    pub(super) async fn make(self, variant: Variant) -> bool {
        let (Self { id, key, .. }, node) = (self, LocalNode::current().unwrap());
        let failures = |world: &World| world.failures.get(&key).copied().unwrap_or(0);
        let name = node.id().name();
        let before = world(|it| failures(it));
        world(|it| it.note(format_args!("{name}: {self:?}, {variant:?}")));
        let account = Account::of(key);
        let is_other = variant == Variant::OtherArguments;
        macro_rules! send {
            ($call:expr) => {
                match (self.way, variant) {
                    (Way::Plain, _) => $call.await,
                    (Way::Overtaken, _) => overtaken::work(key, id).await,
                    (Way::Once, _) => $call.once().await,
                    (Way::WithId, Variant::Hasty) => {
                        $call.id(&id).timeout(world(|it| it.time(1..8))).await
                    }
                    (Way::WithId, _) => $call.id(&id).await,
                }
            };
        }
        let result = match self.method {
            Method::Work => send!(account.work(id, is_other)),
            Method::Tell => send!(account.tell(id, is_other)),
            Method::Close => send!(account.close(id, is_other)),
        };
        world(|world| {
            world.note(format_args!("{name}: call {id} gives {result:?}"));
            let may_fail = node.is_draining() || matches!(self.way, Way::Plain | Way::Overtaken);
            // A server may learn of a refusal only after the call has reached it.
            let has_failed_often = failures(world) >= before.saturating_sub(1) + ATTEMPTS;
            world.check(|world| match &result {
                Ok(_) if is_other => Err(format!("call {id} is answered for other arguments")),
                Ok(reply) => self.check_reply(*reply, world),
                Err(error) => {
                    let is_expected = self.record_error(error, variant, has_failed_often, world);
                    ensure!(is_expected || may_fail, "call {id} has failed: {error}");
                    Ok(())
                }
            });
        });
        result.is_ok()
    }

    fn check_reply(self, reply: Reply, world: &mut World) -> Result<(), String> {
        let id = self.id;
        let ledger = &world.ledger;
        let applied = ledger.handled.get(&id);
        let seen = reply.seen;
        ensure!(
            applied == reply.has_changes.then_some(&reply.step),
            "call {id} gives {reply:?}, but the stored step is {applied:?}"
        );
        ensure!(
            seen == 0 || ledger.stored.contains(&seen),
            "call {id} has seen step {seen}"
        );
        let outcome = world.calls.get_mut(&id).unwrap();
        outcome.is_not_applied |= !reply.has_changes;
        if let Some(first) = outcome.reply.replace(reply) {
            ensure!(first == reply, "call {id} gives {reply:?} after {first:?}");
            world.count("same reply again");
        }
        Ok(())
    }

    /// Returns `true` if a call with an id may fail in this way.
    fn record_error(
        self,
        error: &CallError,
        variant: Variant,
        has_failed_often: bool,
        world: &mut World,
    ) -> bool {
        let outcome = world.calls.get_mut(&self.id).unwrap();
        outcome.is_not_applied |=
            error.is_not_executed() && matches!(self.way, Way::Plain | Way::Once);
        let mut cause = error;
        while let CallError::Forwarded(inner) = cause {
            cause = inner;
        }
        let name = match cause {
            CallError::ReplyNotStored if world.ledger.handled.contains_key(&self.id) => {
                outcome.is_not_resumed = true;
                "ReplyNotStored"
            }
            CallError::IdReused if variant == Variant::OtherArguments => "IdReused",
            CallError::Exited(_) if has_failed_often => "call given up",
            CallError::Timeout if variant == Variant::Hasty => "hasty call",
            _ if variant == Variant::Hasty && error.is_not_executed() => "hasty call",
            _ => return false,
        };
        world.count(name);
        true
    }
}

impl Outcome {
    pub(super) const fn is_once(&self) -> bool {
        matches!(self.call.way, Way::Once | Way::Overtaken)
    }

    pub(super) fn is_overtaken(&self) -> bool {
        self.call.way == Way::Overtaken
    }

    pub(super) const fn is_answered(&self) -> bool {
        self.reply.is_some()
    }

    /// Checks that what the callers were told has stayed true.
    pub(super) fn check(&self, world: &World) -> Result<(), String> {
        let id = self.call.id;
        let ledger = &world.ledger;
        ensure!(
            !(self.is_not_applied && ledger.handled.contains_key(&id)),
            "call {id} is applied, but its caller was told otherwise"
        );
        ensure!(
            !(self.is_not_resumed && ledger.resumed.contains(&id)),
            "call {id} has ended, but its reply is not stored"
        );
        Ok(())
    }
}

/// Follows one log. After a restart of its node, it goes on after the last number.
#[derive(Debug, Clone, Copy)]
pub(super) struct Follower {
    pub(super) node: &'static str,
    pub(super) key: Key,
    pub(super) last: u64,
}

pub(super) async fn follow(index: usize) {
    let Follower { key, last, .. } = world(|it| it.followers[index]);
    let mut entries = Store::current().unwrap().log::<Account>(key).follow(last);
    while let Some(item) = entries.recv().await {
        world(|world| world.check(|world| saw(index, &item, world)));
    }
}

fn saw(index: usize, item: &Result<(u64, Id), LogError>, world: &mut World) -> Result<(), String> {
    let follower @ Follower { key, last, .. } = world.followers[index];
    let account = world.ledger.accounts.entry(key).or_default();
    let (last, name) = match *item {
        Ok((number, step))
            if number == last + 1 && account.log.get(last as usize) == Some(&Some(step)) =>
        {
            (number, "entry followed")
        }
        Err(LogError::Trimmed { first }) if (last + 2..=account.trimmed + 1).contains(&first) => {
            (first - 1, "follower behind a trim")
        }
        Ok(_) | Err(_) => return Err(format!("{follower:?} gets {item:?} from {account:?}")),
    };
    world.followers[index].last = last;
    world.count(name);
    Ok(())
}

/// Discards each parked letter or timer, or mends its flaw and retries it.
pub(super) async fn operate() -> Result<(), StoreError> {
    let store = Store::current()?;
    for parked in store.parked(Account::protocol(), None).await? {
        let id = id_in(parked.cast.as_bytes());
        let is_letter = matches!(parked.source, MessageSource::Sender(_));
        world(|world| world.check(|world| decide(id, is_letter, world)));
        let (has_changed, name) = match world(|it| it.verdicts.get(&id).copied()) {
            Some(true) => (store.discard(&parked).await?, "discarded"),
            Some(false) => (store.retry(&parked).await?, "retried"),
            None => continue,
        };
        world(|world| {
            // If a discarded letter comes back, it is now handled, which the ledger notices.
            world.flaws.remove(&id);
            world.note(format_args!("operator: {id} is {name}: {has_changed}"));
            if has_changed {
                world.count(name);
            }
        });
    }
    Ok(())
}

fn decide(id: Id, is_letter: bool, world: &mut World) -> Result<(), String> {
    if world.verdicts.contains_key(&id) {
        return Ok(());
    }
    ensure!(
        world.is_lasting(id),
        "{id} is parked without a lasting flaw"
    );
    let is_garbled = world.flaws[&id].effect == Effect::Garbled;
    let is_discarded = is_garbled || is_letter && world.choose(&[false, false, true]);
    world.verdicts.insert(id, is_discarded);
    if is_discarded {
        return world.ledger.discard(id);
    }
    world.flaws.remove(&id);
    Ok(())
}
