//! The receipts, messages, timers, log and views that a release writes into its fixtures, and the
//! checks that they can be used.
//!
//! Nothing depends on the date of the check: each time in a fixture is in the past, or a century
//! ahead. `scripts/releases.sh` sets the clock for the tasks that need it.

use std::error::Error;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use noex::prelude::*;
use noex::store::{MessageFilter, MessageSource, Store};
use tokio::time::{sleep, timeout};

use super::stored::{FAR_FUTURE, TIMEOUT};
use super::value::Value;

type Outcome = Result<(), Box<dyn Error>>;

const INBOX: &str = "release-inbox";

/// Whether an inbox panics on each message.
static IS_BROKEN: AtomicBool = AtomicBool::new(false);

/// The number of messages that have reached the handler of an inbox.
static ATTEMPTS: AtomicU32 = AtomicU32::new(0);

#[derive(Serialize, Deserialize)]
struct Account {
    cents: u64,
    /// The names of the timers that have rung.
    rung: Vec<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Entry {
    Deposited { cents: u64 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Balance {
    cents: u64,
}

#[noex::server(entity, durable, protocol = "release-account", log = Entry)]
impl Account {
    fn init(_name: String) -> Self {
        Self {
            cents: 0,
            rung: Vec::new(),
        }
    }

    #[view]
    const fn view(&self) -> Balance {
        Balance { cents: self.cents }
    }

    /// Returns the number of the entry, and the new balance.
    #[call]
    fn deposit(&mut self, cents: u64, _note: Value, cx: &mut Context<Self>) -> (u64, u64) {
        self.cents += cents;
        (cx.append(Entry::Deposited { cents }), self.cents)
    }

    #[call]
    fn trim(&self, first: u64, cx: &mut Context<Self>) {
        cx.trim_log(first);
    }

    #[call]
    fn post(&self, inbox: String, text: String, cx: &mut Context<Self>) {
        cx.deliver(Inbox::of(inbox)).put(Value::new(&text));
    }

    #[call]
    fn set(&self, name: String, due: SystemTime, cx: &mut Context<Self>) {
        cx.schedule(name.clone(), due).ring(name);
    }

    #[cast]
    fn ring(&mut self, name: String) {
        self.rung.push(name);
    }
}

#[derive(Serialize, Deserialize)]
struct Inbox {
    values: Vec<Value>,
}

#[noex::server(entity, durable, protocol = "release-inbox")]
impl Inbox {
    fn init(_name: String) -> Self {
        Self { values: Vec::new() }
    }

    #[cast]
    fn put(&mut self, value: Value) {
        ATTEMPTS.fetch_add(1, Ordering::Relaxed);
        assert!(!IS_BROKEN.load(Ordering::Relaxed), "the inbox is broken");
        self.values.push(value);
    }
}

/// Runs a task. Each one needs a run of its own, and those that write run in this order.
pub(crate) async fn run(task: &str) -> Outcome {
    match task {
        "write-receipts" => write_receipts().await,
        "write-parked" => write_parked().await,
        "write-failed" => write_failed().await,
        "write-rows" => write_rows().await,
        "read-rows" => read_rows().await,
        "use-rows" => use_rows().await,
        "settle-parked" => settle_parked().await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}

/// Receipts are kept for a day, so the clock must be a century ahead for a fixture.
async fn write_receipts() -> Outcome {
    Account::host(()).await?;
    deposit_with_ids().await
}

/// The second run of these calls gets the replies of the first one.
async fn deposit_with_ids() -> Outcome {
    let account = Account::of("receipts");
    let first = account.deposit(30, Value::new("first")).id("order 17");
    assert_eq!(first.timeout(TIMEOUT).await?, (1, 30));
    let second = account.deposit(5, Value::new("second")).id(&("order", 18));
    assert_eq!(second.timeout(TIMEOUT).await?, (2, 35));
    Ok(())
}

/// Parking takes an hour, so the wall clock must run fast.
async fn write_parked() -> Outcome {
    host_broken_inboxes().await?;
    post("retried", "parked").await?;
    post("retried", "after the parked one").await?;
    post("discarded", "parked").await?;
    post("discarded", "after the parked one").await?;
    let store = Store::current()?;
    wait_until(async || Ok(store.parked(INBOX, None).await?.len() == 2)).await?;
    // Otherwise their trials would be overdue, and the first node of a check would handle them.
    let parked = MessageFilter::new(INBOX).parked();
    assert_eq!(store.park_messages(&parked).await?, 2);
    Ok(())
}

async fn write_failed() -> Outcome {
    host_broken_inboxes().await?;
    post("failed", "failed").await?;
    // The first failure is stored before the second attempt begins.
    wait_until(async || Ok(ATTEMPTS.load(Ordering::Relaxed) >= 2)).await
}

async fn host_broken_inboxes() -> Outcome {
    IS_BROKEN.store(true, Ordering::Relaxed);
    Account::host(()).await?;
    Inbox::host(()).await?;
    Ok(())
}

async fn post(inbox: &str, text: &str) -> Outcome {
    let account = Account::of("sender");
    let sent = account.post(inbox.into(), text.into());
    Ok(sent.timeout(TIMEOUT).await?)
}

/// Writes waiting messages, a trimmed log and timers. The node must end within five seconds, before
/// the first timer is due.
async fn write_rows() -> Outcome {
    // The messages wait because their type has no host.
    Account::host(()).await?;
    post("waiting", "first").await?;
    post("waiting", "second").await?;

    let account = Account::of("log");
    for cents in 1..=6 {
        let deposit = account.deposit(cents, Value::new("log"));
        deposit.timeout(TIMEOUT).await?;
    }
    account.trim(4).await?;

    let account = Account::of("timers");
    let future = SystemTime::UNIX_EPOCH + FAR_FUTURE;
    account
        .set("future".into(), future)
        .timeout(TIMEOUT)
        .await?;
    let soon = SystemTime::now() + Duration::from_secs(6);
    Ok(account.set("overdue".into(), soon).await?)
}

/// Reads the log and the views through the store. No account may have run since `write_rows`.
async fn read_rows() -> Outcome {
    let store = Store::current()?;
    let log = store.log::<Account>("log");
    assert_eq!(log.numbers().await?, 4..7);
    let entries = [4, 5, 6].map(|number| (number, Entry::Deposited { cents: number }));
    assert_eq!(log.after(3, 10).await?, entries);
    assert_eq!(log.before(u64::MAX, 10).await?.len(), entries.len());

    let mut views = store.views::<Account>(None).await?;
    views.sort_by(|(left, _), (right, _)| left.cmp(right));
    let expected = [("log", 21), ("receipts", 35), ("sender", 0), ("timers", 0)];
    let expected = expected.map(|(name, cents)| (String::from(name), Balance { cents }));
    assert_eq!(views, expected);
    Ok(())
}

/// Uses all rows through their servers, except the parked messages. This can be repeated.
async fn use_rows() -> Outcome {
    Account::host(()).await?;
    Inbox::host(()).await?;
    let store = Store::current()?;

    deposit_with_ids().await?;
    let account = Account::of("receipts");
    let other = account.deposit(31, Value::new("first"));
    assert_eq!(other.id("order 17").await, Err(CallError::IdReused));
    let view = store.view::<Account>("receipts").await?;
    assert_eq!(view, Some(Balance { cents: 35 }));

    expect_inbox(&store, "waiting", &["first", "second"]).await?;
    expect_inbox(&store, "failed", &["failed"]).await?;

    // The timer has to start its entity, so this reads the store.
    let rung = async || -> Result<Vec<String>, Box<dyn Error>> {
        let account = store.read::<Account>("timers").await?;
        Ok(account.ok_or("the account has no state")?.rung)
    };
    wait_until(async || Ok(!rung().await?.is_empty())).await?;
    assert_eq!(rung().await?, ["overdue"]);

    let log = store.log::<Account>("log");
    let next = log.numbers().await?.end;
    let account = Account::of("log");
    let deposit = account.deposit(1, Value::new("log"));
    let (number, cents) = deposit.timeout(TIMEOUT).await?;
    assert_eq!(number, next);
    assert_eq!(cents, 21 + (next - 6));
    assert_eq!(log.numbers().await?, 4..next + 1);
    assert_eq!(store.view::<Account>("log").await?, Some(Balance { cents }));
    Ok(())
}

/// Retries one parked message, and discards the other one.
async fn settle_parked() -> Outcome {
    Inbox::host(()).await?;
    let store = Store::current()?;
    let parked = store.parked(INBOX, None).await?;
    assert_eq!(parked.len(), 2);
    for message in &parked {
        assert_eq!(message.failures, 20);
        assert!(message.error.contains("the inbox is broken"), "{message:?}");
        assert!(matches!(message.source, MessageSource::Sender(_)));
        let inbox = message.receiver.key::<String>()?;
        assert!(values_of(&store, &inbox).await?.is_empty());
        if inbox == "retried" {
            assert!(store.retry(message).await?);
        } else {
            assert!(store.discard(message).await?);
        }
    }
    expect_inbox(&store, "retried", &["parked", "after the parked one"]).await?;
    expect_inbox(&store, "discarded", &["after the parked one"]).await
}

/// Waits until an inbox has handled as many messages as there are `texts`, and compares them.
async fn expect_inbox(store: &Store, inbox: &str, texts: &[&str]) -> Outcome {
    wait_until(async || Ok(values_of(store, inbox).await?.len() >= texts.len())).await?;
    let expected: Vec<_> = texts.iter().copied().map(Value::new).collect();
    assert_eq!(values_of(store, inbox).await?, expected, "{inbox}");
    Ok(())
}

async fn values_of(store: &Store, inbox: &str) -> Result<Vec<Value>, Box<dyn Error>> {
    match store.read::<Inbox>(inbox).await? {
        Some(inbox) => Ok(inbox.values),
        None => Ok(Vec::new()),
    }
}

pub(crate) async fn wait_until(
    mut is_done: impl AsyncFnMut() -> Result<bool, Box<dyn Error>>,
) -> Outcome {
    let polls = async {
        while !is_done().await? {
            sleep(Duration::from_millis(20)).await;
        }
        Outcome::Ok(())
    };
    timeout(TIMEOUT, polls).await?
}
