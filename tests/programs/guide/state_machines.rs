// A server with an enum, and a state machine, for the guide.

use std::time::Duration;

use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, StateMachine, Transition};
use tokio::time::{Instant, sleep};

enum Seat {
    Free,
    Taken { guest: String },
}

#[noex::server]
impl Seat {
    fn init() -> Self {
        Self::Free
    }

    #[call]
    fn take(&mut self, guest: String) -> Result<(), String> {
        match self {
            Self::Free => *self = Self::Taken { guest },
            Self::Taken { guest } => return Err(format!("{guest} sits here")),
        }
        Ok(())
    }
}

struct Oven {
    pizzas: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Heat {
    Cold,
    Heating,
    Hot,
}

#[derive(Serialize, Deserialize)]
enum OvenCall {
    Bake { reply: ReplyTo<u32> },
}

impl GenStateMachine for Oven {
    type Args = ();
    type State = Heat;
    type Call = OvenCall;
    type Cast = ();

    async fn init((): (), _cx: &mut StateContext<Self>) -> Result<(Self, Heat), ExitReason> {
        Ok((Self { pizzas: 0 }, Heat::Cold))
    }

    async fn handle_event(
        &mut self,
        heat: &Heat,
        event: Event<Self>,
        _cx: &mut StateContext<Self>,
    ) -> Transition<Self> {
        match (heat, event) {
            (Heat::Cold, call @ Event::Call(_)) => {
                Transition::to(Heat::Heating).postpone(call).state_timeout(Duration::from_secs(3))
            }
            (Heat::Heating, call @ Event::Call(_)) => Transition::keep().postpone(call),
            (Heat::Heating, Event::StateTimeout) => {
                Transition::to(Heat::Hot).state_timeout(Duration::from_secs(60))
            }
            (Heat::Hot, Event::Call(OvenCall::Bake { reply })) => {
                self.pizzas += 1;
                reply.send(self.pizzas);
                Transition::keep().state_timeout(Duration::from_secs(60)) // starts it again
            }
            (Heat::Hot, Event::StateTimeout) => Transition::to(Heat::Cold),
            _ => Transition::keep(),
        }
    }
}

async fn an_enum_is_the_state() -> anyhow::Result<()> {
    let seat = Seat::start(()).await?;
    assert_eq!(seat.take("Ann".into()).await?, Ok(()));
    assert_eq!(seat.take("Bob".into()).await?, Err("Ann sits here".into()));
    Ok(())
}

async fn a_call_waits_until_the_oven_is_hot() -> anyhow::Result<()> {
    let start = Instant::now();
    let oven = Oven::start(()).name("oven").await?;
    let bake = |reply| OvenCall::Bake { reply };
    assert_eq!(oven.call(bake).await?, 1); // after 3 s
    assert_eq!(StateMachine::<Oven>::call("oven", bake).await?, 2); // immediately
    assert_eq!(start.elapsed().as_secs(), 3);

    // Each pizza keeps the oven hot for another minute.
    for (pause, wait) in [(59, 0), (59, 0), (61, 3)] {
        sleep(Duration::from_secs(pause)).await;
        let start = Instant::now();
        oven.call(bake).await?;
        assert_eq!(start.elapsed().as_secs(), wait);
    }
    Ok(())
}

async fn postponed_calls_keep_their_order_and_leave_the_mailbox() -> anyhow::Result<()> {
    let oven = Oven::start(()).mailbox_capacity(2.try_into()?).await?;
    let mut replies = Vec::new();
    for _ in 0..10 {
        replies.push(oven.call(|reply| OvenCall::Bake { reply }).enqueue());
        sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(oven.inspect().info().unwrap().mailbox.len, 0);
    for (count, reply) in (1..).zip(replies) {
        assert_eq!(reply.await?, count);
    }
    Ok(())
}

async fn a_postponed_call_that_has_timed_out_is_skipped() -> anyhow::Result<()> {
    let oven = Oven::start(()).await?;
    let bake = |reply| OvenCall::Bake { reply };
    assert_eq!(oven.call(bake).timeout(Duration::from_secs(1)).await, Err(CallError::Timeout));
    assert_eq!(oven.call(bake).await?, 1);
    Ok(())
}

async fn a_stop_does_not_wait_for_postponed_calls() -> anyhow::Result<()> {
    let oven = Oven::start(()).await?;
    let pizza = oven.call(|reply| OvenCall::Bake { reply }).enqueue();
    oven.stop().await?;
    assert!(pizza.await.is_err());
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> anyhow::Result<()> {
    let _node = Node::start_local().await;
    an_enum_is_the_state().await?;
    a_call_waits_until_the_oven_is_hot().await?;
    postponed_calls_keep_their_order_and_leave_the_mailbox().await?;
    a_postponed_call_that_has_timed_out_is_skipped().await?;
    a_stop_does_not_wait_for_postponed_calls().await
}
