//! Handlers that reply later through a `LocalReplyTo`.

use std::time::Instant;

use noex::gen_server::LocalReplyTo;
use noex::prelude::*;

#[noex::protocol(local)]
trait Clock {
    #[call]
    fn now(&self) -> Instant;

    #[call(reply_later)]
    fn later(&self, reply: LocalReplyTo<Instant>);
}

/// Answers the waiting calls when it gets a time.
struct Tower(Vec<LocalReplyTo<Instant>>);

#[noex::server(local, implements(Clock))]
impl Tower {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[call(reply_later)]
    fn now(&mut self, reply: LocalReplyTo<Instant>) {
        self.0.push(reply);
    }

    #[call(reply_later)]
    fn later(&mut self, answer: LocalReplyTo<Instant>) {
        self.0.push(answer);
    }

    #[call(reply_later)]
    fn last(&self, reply: LocalReplyTo<Instant>, time: Instant) -> Flow {
        reply.send(time);
        Flow::Stop(ExitReason::Normal)
    }

    #[cast]
    fn strike(&mut self, time: Instant) {
        for reply in self.0.drain(..) {
            reply.send(time);
        }
    }

    #[cast]
    fn take_over(&mut self, reply: LocalReplyTo<Instant>) {
        self.0.push(reply);
    }

    #[call]
    fn take_over_and_confirm(&mut self, reply: LocalReplyTo<Instant>) {
        self.0.push(reply);
    }
}

/// Passes its calls on. Only these two calls have to stay on the node.
struct Porter(ServerRef<Tower>);

#[noex::server]
impl Porter {
    fn init(tower: ServerRef<Tower>) -> Self {
        Self(tower)
    }

    #[call(reply_later)]
    fn by_cast(&self, reply: LocalReplyTo<Instant>) {
        self.0.take_over(reply).expect("queued");
    }

    #[call(reply_later)]
    async fn by_call(&self, time: u64, reply: LocalReplyTo<Instant>) {
        assert_eq!(time, 12);
        assert_eq!(self.0.take_over_and_confirm(reply).await, Ok(()));
    }

    #[call]
    fn wait(&self) {}
}

/// Returns its replies, although the protocol declares a handle.
struct Watch(Instant);

#[noex::server(local, implements(Clock))]
impl Watch {
    fn init(time: Instant) -> Self {
        Self(time)
    }

    #[call]
    fn now(&self) -> Instant {
        self.0
    }

    #[call]
    fn later(&self) -> Instant {
        self.0
    }
}

#[tokio::test]
async fn a_handler_replies_later_through_a_local_handle() {
    let _node = Node::start_local().await;
    let time = tokio::time::Instant::now().into_std();
    let tower = Tower::start(()).await.expect("it starts");
    let clock = ClockRef::from(&tower);
    let calls = [
        tower.now().enqueue(),
        clock.now().enqueue(),
        clock.later().enqueue(),
    ];
    tower.strike(time).expect("queued");
    for call in calls {
        assert_eq!(call.await, Ok(time));
    }
    assert_eq!(tower.last(time).await, Ok(time));

    let watch = Watch::start(time).await.expect("it starts");
    assert_eq!(ClockRef::from(&watch).later().await, Ok(time));
}

#[tokio::test]
async fn a_local_handle_is_an_ordinary_parameter_of_a_cast_or_of_a_plain_call() {
    let _node = Node::start_local().await;
    let time = tokio::time::Instant::now().into_std();
    let tower = Tower::start(()).await.expect("it starts");
    let porter = Porter::start(tower.clone()).await.expect("it starts");
    let calls = [porter.by_cast().enqueue(), porter.by_call(12).enqueue()];
    porter.wait().await.expect("a reply");
    tower.strike(time).expect("queued");
    for call in calls {
        assert_eq!(call.await, Ok(time));
    }
}
