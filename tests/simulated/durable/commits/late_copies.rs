//! Orders of events that the random schedules have found.

use noex::prelude::*;
use noex::testing::{Fate, Interceptor, cluster};
use noex_durable::backend::{Commit, is_state};
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
struct Jar {
    cents: u64,
}

#[noex::server(entity, durable, protocol = "jar")]
impl Jar {
    const fn init(_key: u64) -> Self {
        Self { cents: 0 }
    }

    #[call]
    async fn add_slowly(&mut self, cents: u64) -> u64 {
        sleep(secs(1)).await;
        self.cents += cents;
        self.cents
    }
}

/// Refuses a commit. The write after it is late, and the retry of that write is refused.
#[derive(Default)]
struct RefusedTwice {
    batches: u32,
    refuses_next: bool,
}

impl Interceptor for RefusedTwice {
    fn sent(&mut self, _node: &str, batch: &[Commit]) -> Fate {
        if !batch.iter().any(|it| is_state(&it.row.key.kind)) {
            return Fate::Usual;
        }
        self.batches += 1;
        self.refuses_next = matches!(self.batches, 1 | 3);
        match self.batches {
            2 => Fate::Late(millis(600)),
            _ => Fate::Usual,
        }
    }

    fn refusal(&mut self, commit: &Commit) -> Option<String> {
        let is_refused = is_state(&commit.row.key.kind) && std::mem::take(&mut self.refuses_next);
        is_refused.then(|| "refused on purpose".into())
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_late_copy_of_the_write_after_a_refusal_does_not_replace_the_next_commit() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    let calls = async {
        Jar::host(()).await.unwrap();
        assert_eq!(Jar::of(1).add_slowly(1).once().await, Ok(1));
        net.intercept_commits(RefusedTwice::default());
        Jar::of(1).add_slowly(20).await.unwrap_err();
        assert_eq!(Jar::of(1).add_slowly(300).once().await, Ok(301));
        let stored: Option<Jar> = store.read(1).await.unwrap();
        assert_eq!(stored.unwrap().cents, 301);
    };
    net.run_on("a", calls).await;
}
