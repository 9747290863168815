//! Banking: a teller orders 50,000 transfers between 1,000 accounts, all at once.
//!
//! The paying account calls the receiving one, and handles no other message until that has replied.
//! Then it confirms the transfer to the teller. Money only goes to accounts with a higher number,
//! so the calls can't deadlock. After the last confirmation, the teller closes all accounts.

use crate::random::Random;
use crate::reporter::Reports;
use crate::{Reporter, Savina};

const ACCOUNTS: usize = 1_000;
const FIRST_BALANCE: u64 = 1 << 40;

pub struct Account {
    balance: u64,
    reporter: Reporter,
}

impl Account {
    pub fn withdraw(&mut self, amount: u64) {
        self.balance -= amount;
    }

    pub fn deposit(&mut self, amount: u64) {
        self.balance += amount;
    }

    pub fn close(&self) {
        self.reporter.report(self.balance);
    }
}

pub struct Transfer {
    pub from: usize,
    pub to: usize,
    pub amount: u64,
}

pub struct Teller {
    pub transfers: Vec<Transfer>,
    confirmed: usize,
}

impl Teller {
    /// Returns whether this was the last transfer.
    pub fn handle_confirmation(&mut self) -> bool {
        self.confirmed += 1;
        self.confirmed == self.transfers.len()
    }
}

pub(crate) async fn run<P: Savina>() {
    let mut random = Random(0);
    let mut balances = [FIRST_BALANCE; ACCOUNTS];
    let transfers = (0..harness::scaled(50_000)).map(|_| {
        let from = random.below(ACCOUNTS * 4 / 5);
        let to = from + 1 + random.below(ACCOUNTS - from - 1);
        let amount = 1 + random.below(1_000) as u64;
        balances[from] -= amount;
        balances[to] += amount;
        Transfer { from, to, amount }
    });
    let teller = Teller {
        transfers: transfers.collect(),
        confirmed: 0,
    };
    let mut reports = Reports::new();
    let accounts = (0..ACCOUNTS).map(|_| Account {
        balance: FIRST_BALANCE,
        reporter: reports.reporter(),
    });
    let accounts = accounts.collect();
    let _actors = P::banking(accounts, teller).await;
    assert_eq!(reports.all().await, balances);
}
