//! Compares calls that store a receipt, an entry or a view with plain durable calls.

use noex::prelude::*;

use crate::rounds::{CALLERS, STATE_SIZE, header, line, medians, rate, repeat};
use crate::scratch_store::ScratchStore;
use crate::speed::{Durable, DurableClient};

#[derive(Serialize, Deserialize)]
struct Logged(u64, String);

#[derive(Serialize, Deserialize)]
struct Added {
    count: u64,
    note: String,
}

#[noex::server(entity, durable, protocol = "logged", log = Added)]
impl Logged {
    fn init(_key: u64) -> Self {
        Self(0, "x".repeat(STATE_SIZE))
    }

    #[call]
    fn add(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        let count = self.0;
        let note = self.1[..80].into();
        cx.append(Added { count, note });
    }
}

#[derive(Serialize, Deserialize)]
struct Viewed(u64, String);

#[noex::server(entity, durable, protocol = "viewed")]
impl Viewed {
    fn init(_key: u64) -> Self {
        Self(0, "x".repeat(STATE_SIZE))
    }

    #[call]
    fn add(&mut self) {
        self.0 += 1;
    }

    #[view]
    fn view(&self) -> Added {
        let count = self.0;
        let note = self.1[..80].into();
        Added { count, note }
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (node, ..) = scratch.start_node().await;
    Durable::host(()).await.unwrap();
    Logged::host(()).await.unwrap();
    Viewed::host(()).await.unwrap();
    for keys_per_caller in [1, 40] {
        compare(scratch, keys_per_caller).await;
    }
    node.stop().await;
}

async fn compare(scratch: &ScratchStore, keys_per_caller: u64) {
    let keys = CALLERS * keys_per_caller;
    // Each sort of call has its own entities, so that those of plain calls never have a receipt.
    let key = move |sort: u64, caller| {
        (sort << 32) + rand::random_range(0..keys_per_caller) * CALLERS + caller
    };
    let plain =
        |caller| repeat(move |_| async move { Durable::of(key(0, caller)).add().await.unwrap() });
    let once = |caller| {
        repeat(move |_| async move { Durable::of(key(1, caller)).add().once().await.unwrap() })
    };
    let with_id = |caller| {
        repeat(move |_| async move {
            let server = Durable::of(key(2, caller));
            let id = rand::random::<[u64; 2]>();
            server.add().id(&id).await.unwrap();
        })
    };
    let append =
        |caller| repeat(move |_| async move { Logged::of(key(0, caller)).add().await.unwrap() });
    let view =
        |caller| repeat(move |_| async move { Viewed::of(key(0, caller)).add().await.unwrap() });
    let [plain, once, with_id, append, view] = medians(5, async || {
        [
            rate(CALLERS, plain).await,
            rate(CALLERS, once).await,
            rate(CALLERS, with_id).await,
            rate(CALLERS, append).await,
            rate(CALLERS, view).await,
        ]
    })
    .await;
    let title = format!(
        "{}: calls/s of {CALLERS} callers to {keys} keys",
        scratch.name()
    );
    header(&title, ["these", "plain"]);
    line("with .once()", [once, plain], "≥ 0.55");
    line("with .id(…)", [with_id, plain], "≥ 0.4");
    line("that append an entry of 100 B", [append, plain], "≥ 0.6");
    line("that change a view of 100 B", [view, plain], "≥ 0.5");
}
