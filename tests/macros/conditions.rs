//! `cfg` and `cfg_attr` on `init`, handlers, parameters and protocols. `test` is true here.

use noex::prelude::*;

use crate::pair::{alone, pair};

#[noex::protocol]
trait Tally {
    #[call]
    fn add(&mut self, #[cfg(not(test))] trace: Missing, #[cfg(test)] by: u64) -> u64;

    #[cfg(not(test))]
    #[call]
    fn audit(&self) -> Missing;
}

struct Counter(u64);

#[noex::server(implements(Tally))]
impl Counter {
    #[cfg(not(test))]
    async fn init(missing: Missing) -> Result<Self, Missing> {}

    #[cfg(test)]
    fn init(#[cfg(not(test))] missing: Missing, start: u64) -> Self {
        Self(start)
    }

    #[cfg(not(test))]
    #[call]
    fn add(&mut self, missing: Missing) {}

    #[cfg(test)]
    #[call]
    fn add(&mut self, by: u64, #[cfg(not(test))] cx: &mut Context<Self>) -> u64 {
        self.0 += by;
        self.0
    }

    #[cfg_attr(not(test), cast)]
    #[cfg_attr(test, doc = "Returns the count.", cfg_attr(all(test, true), call))]
    fn get(&self, #[cfg_attr(test, cfg(false))] missing: Missing) -> u64 {
        self.0
    }

    #[cast]
    fn double(&mut self, #[cfg(not(test))] missing: Missing) {
        self.0 *= 2;
    }
}

#[tokio::test]
async fn only_the_handlers_and_parameters_that_exist_are_a_part_of_messages() {
    let (a, b) = pair().await;
    let counter = {
        let _inside = a.enter();
        Counter::start(20).await.expect("it starts")
    };
    let _inside = b.enter();
    let counter = Counter::at(counter.pid());
    assert_eq!(counter.add(1).await, Ok(21));
    counter.double().expect("there is room");
    assert_eq!(counter.get().await, Ok(42));
    b.stop().await;
    a.stop().await;
}

type Steps = tokio::sync::mpsc::Sender<&'static str>;

struct Reporter(Steps);

#[noex::server]
impl Reporter {
    fn init(steps: Steps) -> Self {
        Self(steps)
    }

    #[cfg(not(test))]
    #[continue_]
    fn begin(&self) {}

    #[cfg(test)]
    #[continue_]
    fn begin(&self, #[cfg(not(test))] missing: Missing) {
        self.0.try_send("begin").expect("there is room");
    }

    #[cfg(not(test))]
    #[info]
    fn tick(&self, _tick: u8) {}

    #[cfg(test)]
    #[info]
    fn tick(&self, #[cfg(not(test))] missing: Missing, _tick: u8) {
        self.0.try_send("tick").expect("there is room");
    }

    #[cfg(not(test))]
    #[terminate]
    fn end(&self) {}

    #[cfg(test)]
    #[terminate]
    fn end(&self, #[cfg(not(test))] reason: &ExitReason) {
        self.0.try_send("end").expect("there is room");
    }
}

#[tokio::test]
async fn of_two_alternatives_the_one_that_exists_runs() {
    let node = alone().await;
    let _inside = node.enter();
    let (tx, mut steps) = tokio::sync::mpsc::channel(3);
    let reporter = Reporter::start(tx).await.expect("it starts");
    assert_eq!(steps.recv().await, Some("begin"));
    let tick = Info::Other(Box::new(1_u8));
    assert!(node.local().post(reporter.pid(), tick));
    assert_eq!(steps.recv().await, Some("tick"));
    reporter.stop().await.expect("it stops");
    assert_eq!(steps.recv().await, Some("end"));
    node.stop().await;
}

struct Idle;

#[noex::server]
impl Idle {
    fn init() -> Self {
        Self
    }

    #[cfg(not(test))]
    #[continue_]
    fn load(&self, missing: Missing) {}
}

/// The enum exists even if `cfg` has removed all its variants.
const _: Option<IdleContinue> = None;

#[tokio::test]
async fn a_protocol_has_only_the_methods_and_parameters_that_exist() {
    let node = alone().await;
    let _inside = node.enter();
    let tally = TallyRef::from(Counter::start(40).await.expect("it starts"));
    assert_eq!(tally.add(2).await, Ok(42));
    node.stop().await;
}
