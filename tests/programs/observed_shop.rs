//! A shop under load, for the tests, the screenshots and the measurements of the dashboard.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use rand::random_range;
use tokio::time::{interval, sleep};

/// Would run a script if the page took it for markup.
const MARKUP: &str = "<img src=x onerror=alert(1)>";

/// Would reverse, break and hide the text after it, in a page or in a terminal.
const CONTROLS: &str = "evil\u{202e}\n\x1b[2J\u{200f}\u{2028}\u{2067}";

/// Hebrew letters, which would swap places with the number.
const RIGHT_TO_LEFT: &str = "\u{5d0}\u{5d1}/77";

#[derive(Debug)]
struct Cart {
    total: u64,
}

#[noex::server(entity, debug)]
impl Cart {
    fn init(_customer: u64) -> Self {
        Self { total: 0 }
    }

    #[call]
    fn add(&mut self, price: u64) {
        self.total += price;
    }

    #[call]
    fn total(&self) -> u64 {
        self.total
    }
}

#[derive(Debug)]
struct Stock {
    sold: BTreeMap<String, u64>,
}

#[noex::server(debug)]
impl Stock {
    fn init() -> Self {
        Self {
            sold: BTreeMap::new(),
        }
    }

    #[call]
    fn reserve(&mut self, product: String) {
        *self.sold.entry(product).or_default() += 1;
    }
}

struct Payments {
    delay: Duration,
}

#[noex::server]
impl Payments {
    fn init() -> Self {
        Self {
            delay: Duration::from_millis(4),
        }
    }

    #[call]
    async fn charge(&mut self) {
        sleep(self.delay).await;
    }

    #[cast]
    fn slow_down(&mut self) {
        self.delay = Duration::from_millis(200);
    }
}

#[derive(Debug, Default)]
struct Orders {
    paid: u64,
    failed: u64,
}

#[noex::server(debug)]
impl Orders {
    fn init() -> Self {
        Self::default()
    }

    #[cast]
    async fn place(&mut self, node: String) {
        match Global(format!("payments/{node}")).charge().await {
            Ok(()) => self.paid += 1,
            Err(_) => self.failed += 1,
        }
    }
}

struct Mailer;

#[noex::server]
impl Mailer {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn crash(&self, reason: String) -> Flow {
        Flow::Stop(ExitReason::error(reason))
    }
}

pub(crate) async fn start(node: &str, customers: u64) -> Result<(), Box<dyn Error>> {
    let name = Global(format!("payments/{node}"));
    let checkout = move || {
        let name = name.clone();
        Supervisor::builder()
            .child(ChildSpec::new("payments", move || {
                Payments::start(()).name(name.clone())
            }))
            .child(ChildSpec::new("orders", || {
                Orders::start(()).name("orders")
            }))
            .start()
    };
    let hosts = std::env::var("TEST_HOSTS")?.parse()?;
    let jobs = || {
        let jobs = ["invoices", "newsletter", "reminders", "reports"].into_iter();
        let jobs = jobs.map(|id| ChildSpec::new(id, || Mailer::start(())));
        jobs.fold(DistributedSupervisor::builder("jobs"), |all, job| {
            all.child(job)
        })
        .start()
    };
    Supervisor::builder()
        .child(ChildSpec::new("stock", || Stock::start(()).name("stock")))
        .child(ChildSpec::new("mailer", || {
            Mailer::start(()).name("mailer")
        }))
        .child(ChildSpec::supervisor("checkout", checkout))
        .child(ChildSpec::supervisor("jobs", jobs))
        .child(ChildSpec::supervisor("carts", move || {
            Cart::host(()).min_hosts(hosts).start()
        }))
        .start()
        .name("shop")
        .await?;
    let node = node.to_owned();
    noex::spawn(async move {
        let mut ticks = interval(Duration::from_millis(40));
        loop {
            ticks.tick().await;
            noex::spawn(visit(node.clone(), customers));
        }
    });
    Ok(())
}

async fn visit(node: String, customers: u64) -> Result<(), CallError> {
    drop(Orders::at("orders").place(node));
    let cart = Cart::of(random_range(0..customers));
    for product in &["tea", "coffee", "cocoa"][random_range(0..3)..] {
        Stock::at("stock").reserve((*product).to_owned()).await?;
        cart.add(3).await?;
    }
    cart.total().await.map(drop)
}

#[derive(Debug, Serialize, Deserialize)]
struct Invoice {
    lines: BTreeMap<u64, String>,
}

#[noex::server(entity, durable, debug, protocol = "invoice")]
impl Invoice {
    fn init(number: u64, cx: &mut Context<Self>) -> Self {
        if number == 55 {
            cx.alarm_after(Duration::from_mins(150));
        }
        Self {
            lines: [(number, MARKUP.to_owned())].into(),
        }
    }
}

/// Its protocol name sorts after that of `Cart`, and differs from the name of its type.
#[derive(Serialize, Deserialize)]
struct Wishes(Vec<String>);

#[noex::server(entity, movable, protocol = "wishlist", format = 2)]
impl Wishes {
    fn init(_customer: u64) -> Self {
        Self(Vec::new())
    }

    #[migrate(from = 1)]
    fn upgrade(old: Vec<String>) -> Self {
        Self(old)
    }

    #[migrate(to = 1)]
    fn downgrade(&self) -> Vec<String> {
        self.0.clone()
    }
}

async fn use_odd_texts() -> Result<(), Box<dyn Error>> {
    for name in [CONTROLS, RIGHT_TO_LEFT] {
        let stock = Stock::start(()).name(name).await?;
        stock.reserve(name.to_owned()).await?;
        stock.inspect().suspend();
    }
    Ok(Mailer::at("mailer").crash(CONTROLS.to_owned())?)
}

pub(crate) async fn act(node: &str, action: &str) -> Result<(), Box<dyn Error>> {
    match action {
        "slow-payments" => Global(format!("payments/{node}")).slow_down()?,
        "order" => Orders::at("orders").place(node.to_owned())?,
        "crash-mailer" => Mailer::at("mailer").crash("the mail server refused the login".into())?,
        "markup" => {
            let stock = Stock::start(()).name(MARKUP).await?;
            stock.reserve(MARKUP.to_owned()).await?;
            Mailer::at("mailer").crash(MARKUP.to_owned())?;
        }
        "odd-texts" => use_odd_texts().await?,
        "host-wishes" => drop(Wishes::host(()).await?),
        "suspend-wishes" => {
            Wishes::of(7).locate().await?.inspect().suspend();
        }
        "invoices" => {
            Invoice::host(()).await?;
            for number in 0..60 {
                Invoice::of(number).locate().await?;
            }
        }
        "forgery" => noex_core::report!(
            warn,
            EventKind::EntityFailed,
            key = "x name=Billing",
            reason = "no next=y",
            count = 1_u32,
            "failed with a=b"
        ),
        "million" => {
            for customer in 0..1_000_000_u64 {
                Cart::of(customer).add(1).await?;
            }
        }
        _ => return Err("no such action".into()),
    }
    Ok(())
}
