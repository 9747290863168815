//! A node that hosts accounts, and makes the transfers that it reads from its standard input.

use std::error::Error;
use std::io::stdin;
use std::pin::pin;

use noex::prelude::*;
use serde_json::json;
use test_stores::crashing::crash;
use test_stores::ledger::{Balance, Entry, OPENING_CENTS, Report, Transfer};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let (tx, mut orders) = mpsc::channel(16);
    std::thread::spawn(move || {
        for line in stdin().lines() {
            let _is_stopping = tx.blocking_send(serde_json::from_str(&line.unwrap()).unwrap());
        }
        // The test has ended or was killed. Don't outlive it.
        crash();
    });
    Account::host(()).await?;
    println!("{}", json!(Report::Ready));
    let mut calls = JoinSet::new();
    let mut stop = pin!(shutdown_signal());
    loop {
        tokio::select! {
            biased;
            _ = &mut stop => break,
            Some(ended) = calls.join_next() => ended?,
            Some(transfer) = orders.recv() => drop(calls.spawn(call(transfer))),
        }
    }
    // Like a web server, finish the requests that have begun.
    calls.join_all().await;
    Ok(())
}

async fn call(transfer: Transfer) {
    let number = transfer.number;
    let account = Account::of(transfer.from);
    let answer = if transfer.has_id {
        account.pay(transfer).id(&number.to_string()).await
    } else {
        account.pay(transfer).once().await
    };
    let report = match answer.map_err(|it| it.to_string()) {
        Ok(entry) => Report::Answered { number, entry },
        Err(error) => Report::Failed { number, error },
    };
    println!("{}", json!(report));
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Account(Balance);

#[noex::server(entity, durable, protocol = "ledger", log = Entry)]
impl Account {
    const fn init(account: u64) -> Self {
        let cents = OPENING_CENTS;
        Self(Balance { account, cents })
    }

    #[call]
    fn pay(&mut self, transfer: Transfer, cx: &mut Context<Self>) -> Option<u64> {
        self.0.cents = self.0.cents.checked_sub(transfer.cents)?;
        cx.deliver(Self::of(transfer.to)).receive(transfer);
        Some(cx.append(Entry::Sent(transfer)))
    }

    #[cast]
    fn receive(&mut self, transfer: Transfer, cx: &mut Context<Self>) {
        self.0.cents += transfer.cents;
        cx.append(Entry::Received(transfer));
    }

    #[view]
    const fn view(&self) -> Balance {
        self.0
    }
}
