//! Counts the requests of an idle node to its store, with 20 job functions and with one.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex_core::task::within;
use tokio::time::sleep;

use super::owner::TIMEOUT;
use crate::rounds::{header, line, scaled};
use crate::scratch_store::ScratchStore;

/// Defines a durable entity with these job functions.
macro_rules! entity {
    ($name:ident, $protocol:literal, $($function:ident)*) => {
        #[derive(Serialize, Deserialize)]
        struct $name;

        #[noex::server(entity, durable, protocol = $protocol)]
        impl $name {
            const fn init(_key: u64) -> Self {
                Self
            }

            $(
                #[job(timeout = TIMEOUT)]
                async fn $function(_job: Job<Self>) -> Result<(), Failure> {
                    Ok(())
                }
            )*
        }
    };
}

entity!(Twenty, "twenty", a b c d e f g h i j k l m n o p q r s t);
entity!(Single, "single", a);

pub(crate) async fn measure(scratch: &ScratchStore, other: &ScratchStore) {
    let (twenty, _store, twenty_spy) = scratch.start_node().await;
    within(twenty.local(), async { Twenty::host(()).await.unwrap() }).await;
    let (single, _store, single_spy) = other.start_node().await;
    within(single.local(), async { Single::host(()).await.unwrap() }).await;
    let take_requests = || [&twenty_spy, &single_spy].map(|spy| spy.take_requests() as f64);
    // Each queue reads its rows when it starts.
    sleep(Duration::from_millis(2_500)).await;
    take_requests();
    let seconds = scaled(10, 1);
    sleep(Duration::from_secs(seconds)).await;
    let title = format!("{}: an idle node with job functions", scratch.name());
    header(&title, ["20", "1"]);
    let work = format!("requests to the store in {seconds} s");
    line(&work, take_requests(), "1");
    tokio::join!(twenty.stop(), single.stop());
}
