// The code of the guide's pages about durable state, and about tests.

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use axum::extract::Path;
use axum::http::StatusCode;
use noex::job::Every;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{self, Fault, Transaction};

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    cents: u64,
    #[serde(default)] // new: the stored states don't have it
    bonus: u64,
    #[serde(rename = "expiry")] // renamed in Rust, but not in the store
    bonus_ends: Option<SystemTime>,
}

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_user: u64) -> Self {
        Self::default()
    }

    #[call]
    fn top_up(&mut self, cents: u64) -> u64 {
        self.cents += cents;
        self.cents
    }

    #[call]
    fn transfer(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) -> bool {
        if self.cents < cents {
            return false;
        }
        self.cents -= cents;
        cx.deliver(Wallet::of(to)).deposit(cents);
        true
    }

    #[cast]
    fn deposit(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[call]
    fn tip(&self, to: u64, cx: &mut Context<Self>) {
        cx.deliver(Wallet::of(to)).if_exists().deposit(10);
    }

    #[call]
    fn invite(&self, name: String, cx: &mut Context<Self>) -> Result<(), String> {
        if name.len() > 100 {
            return Err("the name is too long".into());
        }
        cx.deliver(Guest::of(name)).welcome();
        Ok(())
    }

    #[call]
    fn plan_gift(&self, name: String, cx: &mut Context<Self>) -> Result<(), String> {
        if name.len() > 100 {
            return Err("the name is too long".into());
        }
        cx.schedule(format!("gift/{name}"), Duration::from_hours(24)).deposit(100);
        Ok(())
    }

    #[call]
    fn grant_bonus(&mut self, cents: u64, cx: &mut Context<Self>) {
        let end = cx.now() + Duration::from_secs(60);
        self.bonus = cents;
        self.bonus_ends = Some(end);
        cx.schedule("bonus", end).expire_bonus();
    }

    #[cast]
    fn expire_bonus(&mut self) {
        self.bonus = 0;
    }

    #[call]
    fn claim_bonus(&mut self, cx: &mut Context<Self>) {
        if self.bonus_ends.is_some_and(|end| cx.now() < end) {
            self.cents += std::mem::take(&mut self.bonus);
            cx.unschedule("bonus");
        }
    }

    #[call]
    fn bonus(&self) -> u64 {
        self.bonus
    }

    #[call]
    fn start_allowance(&self, cx: &mut Context<Self>) {
        let every = Every::period(Duration::from_mins(90)).expect("the period is valid");
        cx.repeat("allowance", every).deposit(100);
    }

    #[call]
    fn close(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    fn cents(&self) -> u64 {
        self.cents
    }

    #[view]
    fn view(&self) -> u64 {
        self.cents
    }
}

#[derive(Serialize, Deserialize)]
struct Guest {
    is_welcome: bool,
}

#[noex::server(entity, durable, protocol = "guest")]
impl Guest {
    fn init(_name: String) -> Self {
        Self { is_welcome: false }
    }

    #[cast]
    fn welcome(&mut self) {
        self.is_welcome = true;
    }
}

#[derive(Serialize, Deserialize)]
struct Cart {
    items: Vec<String>,
}

#[noex::server(entity, movable, protocol = "cart", idle_timeout = Duration::from_mins(30))]
impl Cart {
    fn init(_user: u64) -> Self {
        Self { items: Vec::new() }
    }
}

async fn top_up(user: u64, header: Option<&str>) -> Result<u64, CallError> {
    let wallet = Wallet::of(user);
    match header {
        None | Some("") => wallet.top_up(500).once().await,
        Some(key) => wallet.top_up(500).id(key).await,
    }
}

async fn reward(Path(user): Path<u64>) -> Result<StatusCode, StatusCode> {
    let store = Store::current().map_err(status)?;
    let stored = store.deliver(Wallet::of(user), |to| to.deposit(500)).await;
    stored.map_err(status)?;
    Ok(StatusCode::ACCEPTED)
}

fn status(error: impl noex::HttpStatus) -> StatusCode {
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}

async fn one_node() -> anyhow::Result<()> {
    let _node = testing::node().await;
    Wallet::host(()).limit(100_000).await?; // on each node that may run wallets
    let cents = Wallet::of(7).cents().await?; // on any node

    let wallet = Wallet::of(7);
    let first = wallet.top_up(500).id("payment 81").await?;
    let again = wallet.top_up(500).id("payment 81").await?; // the handler does not run
    assert_eq!(again, first);
    assert_eq!(top_up(7, Some("payment 81")).await?, 500);
    assert_eq!(top_up(7, Some("")).await?, 1_000);

    let _: axum::Router = axum::Router::new().route("/{user}", axum::routing::post(reward));
    assert_eq!(reward(Path(8)).await, Ok(StatusCode::ACCEPTED));
    let wallet = Wallet::of(8);
    let cents = wallet.cents().until(|cents| *cents >= 500).timeout(Duration::from_mins(5)).await?;

    let shown = cents;
    wallet.grant_bonus(50).await?;
    wallet.claim_bonus().await?;
    let changed = wallet.cents().until(move |cents| *cents != shown).await?;
    assert_eq!(changed, 550);

    let store = noex::store::Store::current()?;
    let stored: Option<Wallet> = store.read::<Wallet>(7).await?;
    let cents: Option<u64> = Wallet::of(7).cents().if_exists().await?;
    assert_eq!(stored.map(|wallet| wallet.cents), cents);

    let mut page = store.states("wallet", None).await?;
    while !page.is_empty() {
        for state in &page {
            println!("{:?}", state.key::<u64>());
        }
        page = store.states("wallet", page.pop()).await?;
    }

    let report = store.refresh::<Wallet>().await?;

    wallet.start_allowance().await?;
    wallet.close().await?;
    Wallet::of(7).tip(8).await?;
    testing::quiet().await;
    assert!(store.read::<Wallet>(8).await?.is_none());
    Ok(())
}

async fn long_names_are_refused() {
    let _node = testing::node().await;
    Wallet::host(()).await.unwrap();
    Guest::host(()).await.unwrap();
    let wallet = Wallet::of(7);

    assert_eq!(wallet.invite("a".repeat(100)).await, Ok(Ok(())));
    assert_eq!(wallet.plan_gift("a".repeat(100)).await, Ok(Ok(())));
    assert!(wallet.invite("a".repeat(1_100)).await.unwrap().is_err());
    assert!(wallet.plan_gift("a".repeat(1_100)).await.unwrap().is_err());
}

async fn unit_test() {
    let mut wallet = Wallet::init(7);
    assert_eq!(wallet.top_up(500), 500);

    let _node = testing::node().await;
    Wallet::host(()).await.unwrap();
    let wallet = Wallet::of(7);

    wallet.grant_bonus(50).await.unwrap();
    assert_eq!(wallet.bonus().await, Ok(50));
    tokio::time::sleep(Duration::from_secs(61)).await; // the paused clock jumps ahead
    assert_eq!(wallet.bonus().await, Ok(0));
}

async fn cluster_test() {
    let net = testing::cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    let wallet = Wallet::of(7);

    net.run_on("a", Wallet::host(())).await.unwrap();
    assert_eq!(net.run_on("b", wallet.top_up(3)).await, Ok(3));

    net.kill("a");
    net.run_on("b", Wallet::host(())).await.unwrap();
    net.settle().await;
    assert_eq!(net.run_on("b", wallet.top_up(1)).await, Ok(4));
}

async fn split_test() {
    let net = testing::cluster(3).await;
    for name in ["a", "b", "c"] {
        net.open_store(name).await.unwrap();
        net.run_on(name, Wallet::host(())).await.unwrap();
    }
    let wallet = Wallet::of(7);
    assert_eq!(net.run_on("a", wallet.top_up(1).once()).await, Ok(1));

    net.split(&["a"]); // "b" and "c" are the larger side
    tokio::time::sleep(Duration::from_secs(25)).await;
    assert_eq!(net.run_on("b", wallet.top_up(1).once()).await, Ok(2));
    assert!(net.run_on("a", wallet.cents()).await.is_err());
}

async fn crash_test() {
    let host = async || _ = Wallet::host(()).await.unwrap();
    testing::crash_at_each_commit(host, async || {
        Wallet::of(1).top_up(100).once().await.unwrap();
        Wallet::of(1).transfer(2, 30).once().await.unwrap();
        testing::quiet().await;
        assert_eq!(Wallet::of(2).cents().once().await, Ok(30));
    })
    .await;
}

async fn pay(Path((from, to)): Path<(u64, u64)>) -> Result<(), StatusCode> {
    let is_paid = Wallet::of(from).transfer(to, 30).once().await.map_err(status)?;
    is_paid.then_some(()).ok_or(StatusCode::PAYMENT_REQUIRED)
}

async fn no_money_is_lost() {
    let no_mock = || ();
    let host = async |()| _ = Wallet::host(()).await.unwrap();
    let scenario = async |()| {
        Wallet::of(1).top_up(100).once().await.unwrap();
        let _may_fail = testing::on_host("pay", pay(Path((1, 2)))).await;
        testing::quiet().await;
        let left = Wallet::of(1).cents().await.unwrap();
        assert_eq!(Wallet::of(2).cents().await, Ok(100 - left));
    };
    let search = testing::explore(no_mock, host, scenario).faults(Fault::COMMON);
    search.also_with_one_host().runs(10).await; // 200 by default
}

type Users = Arc<Mutex<Vec<u64>>>;

async fn sign_up(users: Users, user: u64) -> Result<(), Box<dyn std::error::Error>> {
    let mut tx = Transaction::begin();
    tx.execute(&Store::current()?.prepare(Wallet::of(user), |to| to.deposit(500))?);
    Ok(tx.commit(move || users.lock().unwrap().push(user)).await?)
}

async fn only_users_get_a_bonus() {
    let host = async |_users| _ = Wallet::host(()).await.unwrap();
    let scenario = async |users: Users| {
        let _may_fail = sign_up(users.clone(), 7).await;
        testing::quiet().await;
        let count = users.lock().unwrap().len() as u64;
        assert_eq!(Wallet::of(7).cents().await, Ok(500 * count));
    };
    testing::explore(Users::default, host, scenario).faults([Fault::Failure]).runs(10).await;
}

/// Gives a test its own runtime, as `#[tokio::test(start_paused = true)]` does.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run<T>(test: impl Future<Output = T>) -> T {
    test.await
}

fn main() {
    run(one_node()).unwrap();
    run(long_names_are_refused());
    run(unit_test());
    run(cluster_test());
    run(split_test());
    run(crash_test());
    run(no_money_is_lost());
    run(only_users_get_a_bonus());
}
