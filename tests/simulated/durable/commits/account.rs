//! `Account`: a durable entity with handlers that do random things, and record them as steps.

use std::panic::resume_unwind;
use std::time::SystemTime;

use noex::prelude::*;
use tokio::time::sleep;

use super::ledger::{Fact, Id, Key, Step, ensure};
use super::world::{Effect, World, id_in, tag_of, world};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Account {
    key: Key,
    pub(super) cents: i64,
    /// The last step that has changed the state.
    pub(super) last: Id,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Balance {
    pub(super) cents: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reply {
    /// The first step of the handler. Each run of a handler has another one.
    pub(super) step: Id,
    pub(super) has_changes: bool,
    /// The last step in the state that the handler has left.
    pub(super) seen: Id,
}

#[noex::server(entity, durable, protocol = "random account", log = Id)]
impl Account {
    const fn init(key: Key) -> Self {
        let cents = 0;
        let last = 0;
        Self { key, cents, last }
    }

    #[call]
    async fn work(&mut self, call: Id, is_other: bool, cx: &mut Context<Self>) -> Reply {
        if is_other {
            world(|it| it.check(|_| Err(format!("call {call} runs with other arguments"))));
        }
        let mut draft = self.begin(Fact::Called(call), cx);
        let step = draft.id;
        let has_changes = !world(|it| it.happens(20));
        if has_changes {
            self.act(call, draft, 60, cx).await;
        } else {
            draft.record(self, cx);
        }
        let seen = self.last;
        Reply {
            step,
            has_changes,
            seen,
        }
    }

    /// Has auxiliary rows, but leaves the state as it is.
    #[call]
    fn tell(&self, call: Id, _is_other: bool, cx: &mut Context<Self>) -> Reply {
        let mut draft = self.begin(Fact::Called(call), cx);
        draft.append(cx);
        draft.send(self, world(World::key), 0, cx);
        draft.end(call, self, cx);
        self.reply(&draft)
    }

    #[call]
    fn close(&mut self, call: Id, _is_other: bool, cx: &mut Context<Self>) -> Reply {
        let mut draft = self.begin(Fact::Called(call), cx);
        draft.close(self, cx);
        draft.end(call, self, cx);
        self.reply(&draft)
    }

    #[cast]
    async fn receive(&mut self, tag: String, from: Key, cents: i64, cx: &mut Context<Self>) {
        let letter = id_in(tag.as_bytes());
        let draft = self.begin(Fact::Received { from, letter }, cx);
        self.cents += cents;
        self.act(letter, draft, 10, cx).await;
    }

    #[cast]
    async fn ring(&mut self, tag: String, name: u8, due: SystemTime, cx: &mut Context<Self>) {
        let timer = id_in(tag.as_bytes());
        let draft = self.begin(Fact::Rang { name, timer }, cx);
        if let Ok(early) = due.duration_since(cx.now()) {
            world(|it| {
                it.check(|_| {
                    ensure!(early.is_zero(), "timer {timer} rings {early:?} early");
                    Ok(())
                });
            });
        }
        self.act(timer, draft, 20, cx).await;
    }

    #[view]
    const fn view(&self) -> Balance {
        Balance { cents: self.cents }
    }
}

impl Account {
    fn begin(&self, cause: Fact, cx: &Context<Self>) -> Draft {
        world(|world| {
            world.check(|world| self.may_handle(cause, world).map_err(|it| on_node(&it, cx)));
            Draft::new(cause, world)
        })
    }

    /// A server that has lost its lease may handle anything again, but only with an outdated state.
    fn may_handle(&self, cause: Fact, world: &mut World) -> Result<(), String> {
        let ledger = &world.ledger;
        let is_in_state = ledger
            .ancestors(self.last)
            .any(|it| ledger.steps[&it].facts[0] == cause);
        if let Fact::Received { letter, .. } = cause {
            ensure!(
                ledger.letters.contains_key(&letter),
                "letter {letter} is not stored"
            );
        }
        if matches!(cause, Fact::Called(call) if world.calls[&call].is_overtaken()) {
            // The store may refuse this run by itself.
            *world.failures.entry(self.key).or_default() += 1;
        }
        match cause {
            // The first attempt is not looked up. Its commit is refused.
            Fact::Called(call) if is_in_state && world.calls[&call].is_once() => {
                world.count("late copy of a call");
            }
            _ => ensure!(
                !is_in_state,
                "{cause:?} runs again after step {}",
                self.last
            ),
        }
        Ok(())
    }

    /// Changes the state. `activity` is the chance of each thing that causes more work.
    async fn act(&mut self, cause: Id, mut draft: Draft, activity: u64, cx: &Context<Self>) {
        draft.do_anything(self, activity, cx);
        if world(|it| !it.is_lasting(cause) && it.happens(12)) {
            draft.record(self, cx);
            self.last = draft.id;
            cx.commit(self).await;
            draft = world(|it| Draft::new(Fact::Resumed(cause), it));
            draft.do_anything(self, activity / 2, cx);
            sleep(world(|it| it.time(0..40))).await;
        } else if let Some(pause) = world(|it| it.happens(5).then(|| it.time(0..200))) {
            sleep(pause).await;
        }
        if world(|it| it.happens(3)) {
            draft.close(self, cx);
        }
        let parent = Self { ..*self };
        self.last = draft.id;
        draft.end(cause, &parent, cx);
    }

    const fn reply(&self, draft: &Draft) -> Reply {
        Reply {
            step: draft.id,
            has_changes: true,
            seen: self.last,
        }
    }
}

/// The step of a running handler.
struct Draft {
    id: Id,
    facts: Vec<Fact>,
}

impl Draft {
    fn new(cause: Fact, world: &mut World) -> Self {
        let id = world.next_id();
        let facts = vec![cause];
        Self { id, facts }
    }

    fn do_anything(&mut self, account: &mut Account, activity: u64, cx: &Context<Account>) {
        if world(|it| it.happens(activity)) {
            let (to, count) = world(|it| (it.key(), it.choose(&[1, 1, 2, 3])));
            for _ in 0..count {
                let cents = world(|it| it.number(1..50)).cast_signed();
                account.cents -= cents;
                self.send(account, to, cents, cx);
            }
        }
        let name = world(|it| it.choose(&[0, 1]));
        if world(|it| it.happens(10 + activity / 3)) {
            self.set_timer(name, cx);
        } else if world(|it| it.happens(15)) {
            cx.unschedule(name.to_string());
            self.facts.push(Fact::Cancelled { name });
        }
        if world(|it| it.happens(60)) {
            let number = self.append(cx);
            if let Some(first) = world(|it| it.happens(15).then(|| it.number(1..number + 2))) {
                cx.trim_log(first);
                self.facts.push(Fact::Trimmed(first));
            }
        }
    }

    fn send(&mut self, from: &Account, to: Key, cents: i64, cx: &Context<Account>) {
        use Effect::{Garbled, Panic, Refusal};
        let letter = world(|it| it.next_cause(&[Panic, Panic, Panic, Refusal, Refusal, Garbled]));
        cx.deliver(Account::of(to))
            .receive(tag_of(letter), from.key, cents);
        self.facts.push(Fact::Sent { to, letter, cents });
    }

    fn set_timer(&mut self, name: u8, cx: &Context<Account>) {
        let (timer, delay) = world(|it| {
            let delay_max = it.choose(&[10, 40, 400, 2_500]);
            (
                it.next_cause(&[Effect::Panic, Effect::Refusal]),
                it.time(0..delay_max),
            )
        });
        let due = cx.now() + delay;
        if timer % 2 == 0 {
            cx.schedule(name.to_string(), delay)
                .ring(tag_of(timer), name, due);
        } else {
            cx.schedule(name.to_string(), due)
                .ring(tag_of(timer), name, due);
        }
        self.facts.push(Fact::Set { name, timer });
    }

    fn append(&mut self, cx: &Context<Account>) -> u64 {
        let number = cx.append(self.id);
        self.facts.push(Fact::Appended(number));
        number
    }

    fn close(&mut self, account: &Account, cx: &Context<Account>) {
        if !self.facts.iter().any(|it| matches!(it, Fact::Appended(_))) {
            self.append(cx);
        }
        cx.delete_state();
        self.facts.push(Fact::Closed(account.cents));
    }

    /// Ends the last step of a handler, and lets it fail if its `cause` has a flaw.
    fn end(&mut self, cause: Id, parent: &Account, cx: &Context<Account>) {
        let effect = world(|world| {
            let flaw = world.flaws.get(&cause).copied()?;
            if !flaw.is_lasting {
                world.flaws.remove(&cause);
            }
            if flaw.effect == Effect::Panic {
                world.count(if flaw.is_lasting {
                    "lasting panic"
                } else {
                    "passing panic"
                });
                *world.failures.entry(parent.key).or_default() += 1;
            }
            Some(flaw.effect)
        });
        self.facts.extend(effect.map(|it| match it {
            Effect::Panic => Fact::Panicked,
            Effect::Refusal | Effect::Garbled => Fact::Bad,
        }));
        self.record(parent, cx);
        if effect == Some(Effect::Panic) {
            resume_unwind(Box::new("on purpose"));
        }
    }

    /// Records this step, which has begun with the state `parent`.
    fn record(&mut self, parent: &Account, cx: &Context<Account>) {
        let id = self.id;
        let facts = std::mem::take(&mut self.facts);
        let node = cx.node().id().name();
        let key = parent.key;
        let parent = parent.last;
        world(|world| {
            world.note(format_args!(
                "{node}: account {key} step {id} after {parent}: {facts:?}"
            ));
            world.ledger.steps.insert(id, Step { parent, facts });
        });
    }
}

fn on_node(text: &str, cx: &Context<Account>) -> String {
    format!("{text}, on {}", cx.node().id().name())
}
