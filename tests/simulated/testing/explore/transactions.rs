//! `Store::prepare` in a test cluster.

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{self, Transaction};
use tokio::time::sleep;

use crate::explore::programs::clients::{Wallet, WalletClient, host};
use crate::explore::world::World;

fn depositing(cents: u64) -> Transaction {
    let store = Store::current().unwrap();
    let mut tx = Transaction::begin();
    tx.execute(
        &store
            .prepare(Wallet::of(1), |to| to.deposit(cents))
            .unwrap(),
    );
    tx
}

#[tokio::test(start_paused = true)]
async fn a_message_arrives_after_its_commit_however_late_and_never_after_a_rollback() {
    let net = testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", async {
        host(World::default()).await;
        let late = depositing(1);
        let rolled_back = depositing(10);
        let early = depositing(100);
        drop(rolled_back);
        assert_eq!(early.commit(|| 7).await.unwrap(), 7);
        sleep(Duration::from_hours(1)).await;
        assert_eq!(Wallet::of(1).cents().await, Ok(100));

        late.commit(|| ()).await.unwrap();
        testing::quiet().await;
        assert_eq!(Wallet::of(1).cents().await, Ok(101));
    })
    .await;
}
