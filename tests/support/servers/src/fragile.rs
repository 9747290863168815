//! `Fragile`: a child whose start a test can break.

use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use tokio::time::sleep;

pub const ERROR: &str = "no licence for host 10.0.0.7";

/// What a start does.
#[derive(Clone, Copy, Debug, Default)]
pub enum Health {
    #[default]
    Good,
    /// `init` succeeds after this time.
    Slow(Duration),
    /// `init` fails after this time.
    Fails(Duration),
    /// `init` succeeds, and the server crashes right afterwards.
    Crashes,
}

pub const BROKEN: Health = Health::Fails(Duration::ZERO);

/// What the servers of a test share.
pub trait Surroundings: Send + Sync {
    fn starting(&self, node: &str) -> Health;
    fn noted(&self, number: u32);
}

pub struct Fragile(Arc<dyn Surroundings>);

#[noex::server(protocol = "noex.test.Fragile", vis = pub)]
impl Fragile {
    async fn init(
        around: Arc<dyn Surroundings>,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        match around.starting(cx.node().id().name()) {
            Health::Good => {}
            Health::Slow(time) => sleep(time).await,
            Health::Fails(time) => {
                sleep(time).await;
                return Err(ExitReason::error(ERROR));
            }
            Health::Crashes => cx.this().crash().unwrap(),
        }
        Ok(Self(around))
    }

    #[call]
    pub fn node_name(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }

    #[cast]
    pub fn note(&self, number: u32) {
        self.0.noted(number);
    }

    #[cast]
    pub fn crash(&self) {
        panic!("told to crash");
    }
}

/// Returns children with the ids 0, 1 and so on.
pub fn children(count: usize, around: &Arc<dyn Surroundings>) -> Vec<ChildSpec> {
    let child = |id: usize| {
        let around = Arc::clone(around);
        ChildSpec::new(id.to_string(), move || Fragile::start(Arc::clone(&around)))
    };
    (0..count).map(child).collect()
}

/// Returns the singleton `gold`, as a child that stands by on the other nodes.
pub fn standby(around: Arc<dyn Surroundings>) -> ChildSpec {
    ChildSpec::new("gold", move || {
        Fragile::start(Arc::clone(&around)).name(Global("gold"))
    })
}

/// Returns the singleton `gold` as the guide teaches it.
pub fn singleton(around: Arc<dyn Surroundings>) -> ChildSpec {
    let singletons = DistributedSupervisor::builder("singletons")
        .child(standby(around))
        .move_after(3);
    ChildSpec::supervisor("singletons", move || singletons.clone().start())
}
