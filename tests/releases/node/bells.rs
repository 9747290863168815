//! A movable entity and a movable distributed child with pending timers.

use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

const DELAY: Duration = Duration::from_secs(4);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

macro_rules! bell {
    ($name:ident, $cast:ident, $($arguments:tt)*) => {
        #[derive(Serialize, Deserialize)]
        struct $name {
            timers: u32,
        }

        #[noex::server($($arguments)*)]
        impl $name {
            const fn init(_key: u32) -> Self {
                Self { timers: 0 }
            }

            /// Sets a timer, and returns its number.
            #[call]
            fn set(&mut self, cx: &mut Context<Self>) -> u32 {
                self.timers += 1;
                let number = self.timers;
                cx.cast_after(DELAY, $cast::Ring { number });
                number
            }

            #[cast]
            fn ring(&self, number: u32) {
                println!("{} rings {number}", stringify!($name));
            }
        }
    };
}

bell!(
    EntityBell,
    EntityBellCast,
    entity,
    movable,
    protocol = "release-entity-bell"
);
bell!(
    ChildBell,
    ChildBellCast,
    movable,
    protocol = "release-child-bell"
);

/// Hosts the bells. Each line of standard input sets a timer in both, and is answered with the
/// numbers of these timers.
pub(super) async fn host() -> Result<(), Box<dyn Error>> {
    EntityBell::host(()).await?;
    let child = ChildSpec::new("bell", || ChildBell::start(0));
    let children = DistributedSupervisor::builder("bells").child(child);
    children.start().await?;

    let (tx, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            tx.blocking_send(line.unwrap()).unwrap();
        }
    });
    println!("running");
    loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            () = shutdown_signal() => None,
        };
        if line.is_none() {
            return Ok(());
        }
        let name = Global("bells/bell");
        name.wait_for_holder().await?;
        let entity = EntityBell::of(1).set().timeout(CALL_TIMEOUT).await?;
        let child = ChildBell::at(name).set().timeout(CALL_TIMEOUT).await?;
        println!("set {entity} {child}");
    }
}
