//! Compares transfers by durable message with an outbox in the state, and with SQL transactions.
//!
//! Each caller takes money from its own account, and gives it to a random one. A round ends when all
//! deposits are committed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::PostgresServer;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_postgres::{Client, Statement};

use crate::rounds::{CALLERS, POOL_SIZE, header, line, medians, micros, rate, repeat, time, total};
use crate::scratch_store::ScratchStore;
use crate::speed::{Durable, DurableClient};
use crate::spy::Spy;

const ACCOUNTS: u64 = 1_000;
const CENTS: u64 = 1 << 40;

/// How many transfers of one caller may be on their way. Without a limit, the outbox would grow, and
/// its state would get slow to write.
const WINDOWS: [u32; 2] = [1, 8];

/// Each deposit gives its sender a permit for the next transfer.
static PERMITS: [Semaphore; CALLERS as usize] = [const { Semaphore::const_new(0) }; _];

static LAST_DEPOSIT: Mutex<Option<Instant>> = Mutex::new(None);

fn note_deposit(from: u64) {
    *LAST_DEPOSIT.lock() = Some(Instant::now());
    PERMITS[from as usize].add_permits(1);
}

#[derive(Serialize, Deserialize)]
struct Account {
    id: u64,
    cents: u64,
}

#[noex::server(entity, durable, protocol = "account")]
impl Account {
    fn init(id: u64) -> Self {
        Self { id, cents: CENTS }
    }

    #[call]
    fn transfer(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) -> bool {
        if cents > self.cents {
            return false;
        }
        self.cents -= cents;
        cx.deliver(Self::of(to)).deposit(self.id, cents);
        true
    }

    #[cast]
    fn deposit(&mut self, from: u64, cents: u64) {
        self.cents += cents;
        note_deposit(from);
    }

    #[call]
    fn cents(&self) -> u64 {
        self.cents
    }
}

/// An account that keeps each transfer in its state, and repeats it until the receiver confirms it.
#[derive(Default, Serialize, Deserialize)]
struct Outbox {
    id: u64,
    cents: u64,
    /// The receivers and amounts of the transfers that are not confirmed yet.
    outbox: VecDeque<(u64, u64)>,
    /// The number of confirmed transfers. It numbers the first one in the outbox.
    confirmed: u64,
    /// The number of the last transfer from each sender.
    received: BTreeMap<u64, u64>,
}

#[noex::server(entity, durable, protocol = "outbox")]
impl Outbox {
    fn init(id: u64) -> Self {
        Self {
            id,
            cents: CENTS,
            ..Self::default()
        }
    }

    #[call]
    fn transfer(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) -> bool {
        if cents > self.cents || self.outbox.len() >= 1_000 {
            return false;
        }
        self.cents -= cents;
        self.outbox.push_back((to, cents));
        self.send_first(cx);
        true
    }

    /// A sender has one transfer on its way, so a number that is not higher is a repetition.
    #[cast]
    fn deposit(&mut self, from: u64, number: u64, cents: u64) {
        if self.received.get(&from) < Some(&number) {
            self.received.insert(from, number);
            self.cents += cents;
            note_deposit(from);
        }
        let _repeated_if_lost = Self::of(from).confirm(number);
    }

    #[cast]
    fn confirm(&mut self, number: u64, cx: &mut Context<Self>) {
        if number == self.confirmed {
            self.confirmed += 1;
            self.outbox.pop_front();
            self.send_first(cx);
        }
    }

    #[info]
    fn repeat(&self, _alarm: Alarm, cx: &mut Context<Self>) {
        self.send_first(cx);
    }

    #[call]
    fn cents(&self) -> u64 {
        self.cents
    }

    fn send_first(&self, cx: &Context<Self>) {
        if let Some(&(to, cents)) = self.outbox.front() {
            let _repeated_if_lost = Self::of(to).deposit(self.id, self.confirmed, cents);
            cx.alarm_after(Duration::from_secs(1));
        }
    }
}

#[derive(Clone, Copy)]
enum Bank {
    Messages,
    Outbox,
}

impl Bank {
    /// Returns the transfers per second.
    async fn rate(self, window: u32) -> f64 {
        let began = Instant::now();
        let count = total(CALLERS, |from| self.call(from, window)).await;
        // An account answers when its deposits are committed.
        assert_eq!(self.money().await, ACCOUNTS * CENTS);
        count as f64 / began.elapsed().as_secs_f64()
    }

    async fn call(self, from: u64, window: u32) -> u64 {
        let permits = &PERMITS[from as usize];
        permits.add_permits(window as usize);
        let transfer = move |_| async move {
            permits.acquire().await.unwrap().forget();
            let is_done = match self {
                Self::Messages => Account::of(from).transfer(other_than(from), 1).await,
                Self::Outbox => Outbox::of(from).transfer(other_than(from), 1).await,
            };
            assert!(is_done.unwrap());
        };
        let count = repeat(transfer).await;
        permits.acquire_many(window).await.unwrap().forget();
        count
    }

    async fn money(self) -> u64 {
        total(ACCOUNTS, |id| async move {
            match self {
                Self::Messages => Account::of(id).cents().await.unwrap(),
                Self::Outbox => Outbox::of(id).cents().await.unwrap(),
            }
        })
        .await
    }
}

fn other_than(account: u64) -> u64 {
    (account + rand::random_range(1..ACCOUNTS)) % ACCOUNTS
}

/// An ideal pool: each connection is always busy.
struct Pool(Vec<Arc<(Client, Statement)>>);

impl Pool {
    /// Each transfer is one statement, and so one round trip. It locks its rows in a fixed order.
    async fn open(server: &PostgresServer) -> Self {
        let table = format!(
            "CREATE TABLE account (id bigint PRIMARY KEY, cents bigint CHECK (cents >= 0));
             INSERT INTO account SELECT id, {CENTS} FROM generate_series(0, {ACCOUNTS} - 1) id"
        );
        server.execute(&table).await;
        let sql = "UPDATE account SET cents = cents + CASE id WHEN $1 THEN -1 ELSE 1 END
            WHERE id = ANY (ARRAY(SELECT id FROM account WHERE id IN ($1, $2) ORDER BY id FOR UPDATE))";
        let mut pool = Vec::new();
        for _ in 0..POOL_SIZE {
            let client = server.client().await;
            // A plan for a small table would read all of it.
            client
                .batch_execute("SET enable_seqscan = off")
                .await
                .unwrap();
            let types = [tokio_postgres::types::Type::INT8; 2];
            let statement = client.prepare_typed(sql, &types).await.unwrap();
            pool.push(Arc::new((client, statement)));
        }
        Self(pool)
    }

    async fn rate(&self) -> f64 {
        let transfer = async |connection: Arc<(Client, Statement)>| {
            let (client, statement) = &*connection;
            let from = rand::random_range(0..CALLERS);
            let [from, to] = [from, other_than(from)].map(u64::cast_signed);
            assert_eq!(client.execute(statement, &[&from, &to]).await.unwrap(), 2);
        };
        rate(POOL_SIZE, |index| {
            let connection = Arc::clone(&self.0[index as usize]);
            repeat(move |_| transfer(Arc::clone(&connection)))
        })
        .await
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (node, _, spy) = scratch.start_node().await;
    Account::host(()).await.unwrap();
    Outbox::host(()).await.unwrap();
    Durable::host(()).await.unwrap();
    Bank::Messages.money().await;
    Bank::Outbox.money().await;
    let latency = latency(&spy).await;
    let pool = match scratch {
        ScratchStore::File(_) => None,
        ScratchStore::Postgres(server) => Some(Pool::open(server).await),
    };
    let [narrow, wide] = WINDOWS;
    let rates = medians(5, async || {
        [
            Bank::Messages.rate(narrow).await,
            Bank::Outbox.rate(narrow).await,
            Bank::Messages.rate(wide).await,
            Bank::Outbox.rate(wide).await,
            match &pool {
                Some(pool) => pool.rate().await,
                None => 0.0,
            },
        ]
    })
    .await;
    let title = format!("{}: transfers/s of {CALLERS} callers", scratch.name());
    header(&title, ["messages", "other"]);
    let best = [rates[0].max(rates[2]), rates[1].max(rates[3])];
    line(
        "against an outbox, each with its better window",
        best,
        "≥ 1.5",
    );
    for (window, pair) in WINDOWS.iter().zip(rates.as_chunks().0) {
        line(
            &format!("  up to {window} on their way for each caller"),
            *pair,
            "",
        );
    }
    if pool.is_some() {
        let work = format!("against one SQL transaction each, with a pool of {POOL_SIZE}");
        line(&work, [best[0], rates[4]], "≥ 1");
    }
    line(
        "µs from commit to handler, idle; a durable call",
        latency,
        "≤ 2",
    );
    node.stop().await;
}

/// Returns the time from the sender's commit to the receiver's handler, and that of a durable call.
async fn latency(spy: &Spy) -> [f64; 2] {
    medians(301, async || {
        assert!(Account::of(0).transfer(1, 1).await.unwrap());
        PERMITS[0].acquire().await.unwrap().forget();
        let delay = LAST_DEPOSIT.lock().unwrap() - *spy.last_sent.lock();
        Account::of(1).cents().await.unwrap();
        let call = time(async { Durable::of(0).add().await.unwrap() }).await;
        [micros(delay), call]
    })
    .await
}
