//! `examples/bank`.

#[path = "../../../../../examples/bank/account.rs"]
mod account;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, explore, quiet};

use account::{Account, AccountClient};

#[tokio::test]
async fn two_transfers_keep_the_money_and_the_history() {
    let host = async |()| _ = Account::host(()).await.unwrap();
    let scenario = async |()| {
        let ann = Account::of(1);
        let bob = Account::of(2);
        ann.deposit(100).id("first").await.unwrap();
        let (there, back) = tokio::join!(ann.send(2, 70).once(), bob.send(1, 30).once());
        there.unwrap().unwrap();
        let returned = back.unwrap().map_or(0, |_| 30);

        quiet().await;
        assert_eq!(ann.balance().await.unwrap().cents, 30 + returned);
        assert_eq!(bob.balance().await.unwrap().cents, 70 - returned);
        let history = Store::current().unwrap().log::<Account>(1);
        let entries = history.after(0, 9).await.unwrap();
        assert_eq!(entries.len(), if returned > 0 { 3 } else { 2 });
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
