//! A node with the code of `docs/guide/your-own-tables.md`, and with inboxes. `TEST_SIGN_UP` is the URL
//! of its database.
//!
//! Each line of its input is `sign-up USER EMAIL` or `pay-out USER`. It answers `ok` or `failed`.

use std::env::var;
use std::error::Error;
use std::io::stdin;
use std::sync::Arc;
use std::time::Duration;

use noex::job::{Failure, Job, StepId};
use noex::prelude::*;
use noex::store::Store;
use noex_testkit::connect;
use test_stores::crashing::crash;
use tokio::sync::mpsc;
use tokio_postgres::Client;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let (tx, mut lines) = mpsc::channel(16);
    std::thread::spawn(move || {
        for line in stdin().lines() {
            let _is_stopping = tx.blocking_send(line.unwrap());
        }
        // The test has ended or was killed. Don't outlive it.
        crash();
    });
    let url = var("TEST_SIGN_UP")?;
    let mut db = connect(&url).await;
    test_stores::inbox::host().await?;
    Wallet::host(Arc::new(connect(&url).await)).await?;
    println!("running");
    while let Some(line) = lines.recv().await {
        let is_ok = match Vec::from_iter(line.split(' '))[..] {
            ["sign-up", user, email] => sign_up(&mut db, user.parse()?, email).await.is_ok(),
            ["pay-out", user] => Wallet::of(user.parse::<i64>()?).pay_out().await.is_ok(),
            _ => false,
        };
        println!("{}", if is_ok { "ok" } else { "failed" });
    }
    Ok(())
}

async fn sign_up(db: &mut Client, user: i64, email: &str) -> Result<(), Box<dyn Error>> {
    let bonus = Store::current()?.prepare(Wallet::of(user), |to| to.deposit(500))?;
    let tx = db.transaction().await?;
    tx.execute(bonus.sql(), &[&bonus.bytes()]).await?;
    let insert = "INSERT INTO users (id, email) VALUES ($1, $2)";
    tx.execute(insert, &[&user, &email]).await?;
    tx.commit().await?;
    bonus.wake();
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Wallet {
    cents: i64,
}

#[noex::server(entity, durable, protocol = "bonus-wallet")]
impl Wallet {
    fn init(_user: i64, _db: Arc<Client>) -> Self {
        Self { cents: 0 }
    }

    #[cast]
    fn deposit(&mut self, cents: i64) {
        self.cents += cents;
    }

    #[call]
    fn pay_out(&mut self, cx: &mut Context<Self>) {
        cx.job().credit(self.cents);
        self.cents = 0;
    }

    #[job(timeout = Duration::from_secs(30))]
    async fn credit(cents: i64, job: Job<Self>) -> Result<(), Failure> {
        let sql = "
            WITH first AS (INSERT INTO steps (id) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
            UPDATE users SET credit = credit + $2 WHERE id = $3 AND EXISTS (TABLE first)";
        let db = job.shared();
        let user = job.key();
        let update = async |id: StepId| db.execute(sql, &[&id.to_string(), &cents, user]).await;
        job.step("update", update).await?;
        Ok(())
    }
}
