//! A shop that has had a bad day.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use noex::job::{Every, Failure, Job};
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use noex_core::EventKind;
use noex_core::task::within;
use test_stores::wait::eventually;

use crate::cli::parked_tools::TOKEN;

pub(super) const CHECKOUT: &str = "noex.job:sale.checkout";
pub(super) const MARKUP: &str = "<img src=x>";
pub(super) const NO_PRICE: &str = "step \"price\": no price for product #";

/// The keys of the slow sale, and of the sale that the tests delete.
pub(super) const SLOW: u64 = 1_234;
pub(super) const ERASED: u64 = 77;
pub(super) const ADDRESS: &str = "Elm Street";

const HOUR: Duration = Duration::from_hours(1);

#[derive(Serialize, Deserialize)]
pub(super) struct Sale {
    address: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Card {
    Slow,
    Unpriced,
    Unknown,
}

#[noex::server(entity, durable, protocol = "sale", log = String)]
impl Sale {
    fn init(_number: u64, _is_mended: Arc<AtomicBool>) -> Self {
        Self {
            address: String::new(),
        }
    }

    #[view]
    fn view(&self) -> String {
        self.address.clone()
    }

    #[call]
    fn place(&self, card: Card, cx: &mut Context<Self>) {
        cx.append(format!("placed {MARKUP}"));
        cx.job().checkout(card);
    }

    #[call]
    fn ship_to(&mut self, address: String, cx: &mut Context<Self>) {
        cx.append(address.clone());
        cx.schedule("reminder", HOUR).ring();
        for _parcel in 0..39 {
            cx.job().ship(address.clone());
        }
        self.address = address;
    }

    #[call]
    fn move_to(&mut self, number: u64, cx: &mut Context<Self>) {
        self.address = format!("{ADDRESS} {number}");
        cx.append(self.address.clone());
    }

    #[call]
    fn address(&self) -> String {
        self.address.clone()
    }

    #[call]
    fn plan(&self, name: String, period: Duration, cx: &mut Context<Self>) {
        cx.repeat(&name, Every::period(period).unwrap()).ring();
    }

    #[cast]
    const fn ring(&self) {}

    #[call]
    fn order_exports(&self, tenant: String, count: usize, cx: &mut Context<Self>) {
        for _export in 0..count {
            cx.job().export(tenant.clone());
        }
    }

    #[call]
    fn send_mail(&self, cx: &mut Context<Self>) {
        cx.job().mail();
    }

    #[job(timeout = HOUR, keep = HOUR)]
    async fn checkout(card: Card, job: Job<Self>) -> Result<(), Failure> {
        let is_mended = job.shared().load(Relaxed);
        let price = async |_| match card {
            Card::Unpriced if !is_mended => Err(Failure::after(
                HOUR,
                format!("no price for product {}", job.key()),
            )),
            Card::Unknown => Err(Failure::after(HOUR, format!("unknown card {MARKUP}"))),
            Card::Unpriced | Card::Slow => Ok(()),
        };
        job.step("price", price).await?;
        let charge = async |_| match (&card, job.attempt()) {
            (Card::Slow, attempt @ ..=8) => Err(Failure::after(
                Duration::from_millis(10),
                format!("status {}", 499 + attempt),
            )),
            _ => Ok(()),
        };
        job.step("charge", charge).await
    }

    /// It has so many steps that they are stored beside it.
    #[job(timeout = HOUR, give_up_after = HOUR, limit = 2)]
    async fn ship(address: String, job: Job<Self>) -> Result<(), Failure> {
        for number in 0..20 {
            let label = async |_| Ok::<_, Failure>(address.clone());
            job.step(format!("label {number}"), label).await?;
        }
        pending().await
    }

    #[job(timeout = HOUR, per(_tenant, limit = 1))]
    async fn export(_tenant: String, _job: Job<Self>) -> Result<(), Failure> {
        pending().await
    }

    #[job(timeout = HOUR)]
    async fn mail(job: Job<Self>) -> Result<(), Failure> {
        let send = async |_| match job.shared().load(Relaxed) {
            true => Ok(()),
            false => Err(format!("status 503 for request {}", job.id())),
        };
        job.step("send", send).await
    }
}

pub(super) struct Shop {
    pub(super) node: Node,
    pub(super) store: Store,
    pub(super) address: SocketAddr,
    is_mended: Arc<AtomicBool>,
}

impl Shop {
    pub(super) async fn start(url: &str) -> Self {
        Self::start_with(url, false).await
    }

    pub(super) async fn start_with(url: &str, is_mended: bool) -> Self {
        let node = Node::start_local().await;
        node.local().keep_events();
        node.open_store(url).await.unwrap();
        let is_mended = Arc::new(AtomicBool::new(is_mended));
        within(
            node.local(),
            Sale::host(Arc::clone(&is_mended)).into_future(),
        )
        .await
        .unwrap();
        let observer = node.observer().await;
        let address =
            observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
        let store = Store::of(&node).unwrap();
        Self {
            node,
            store,
            address: address.unwrap(),
            is_mended,
        }
    }

    /// Causes what each task needs.
    pub(super) async fn have_a_bad_day(&self) {
        within(self.node.local(), async {
            for number in 500..510 {
                Sale::of(number).send_mail().await.unwrap();
            }
            Sale::of(SLOW).place(Card::Slow).await.unwrap();
            for number in 100..143 {
                let card = if number < 140 {
                    Card::Unpriced
                } else {
                    Card::Unknown
                };
                Sale::of(number).place(card).await.unwrap();
            }
            for (tenant, count) in [("small", 2), (MARKUP, 30), ("medium", 9)] {
                Sale::of(1)
                    .order_exports(tenant.into(), count)
                    .await
                    .unwrap();
            }
            for (number, name, seconds) in [
                (2, "weekly", 600_000),
                (3, "nightly", 30_000),
                (4, "often", 1),
            ] {
                Sale::of(number)
                    .plan(name.into(), Duration::from_secs(seconds))
                    .await
                    .unwrap();
            }
            Sale::of(ERASED)
                .place(Card::Slow)
                .id("first")
                .await
                .unwrap();
            Sale::of(ERASED).ship_to(ADDRESS.into()).await.unwrap();
        })
        .await;

        self.until_count(MessageFilter::new(CHECKOUT), 43).await;
        self.until_count(MessageFilter::new(CHECKOUT).retried(), 43)
            .await;
        let often = MessageFilter::new("sale").timer("often");
        let has_rung = async || {
            self.store.messages(&often, None).await.unwrap()[0]
                .last_run
                .is_some()
        };
        eventually("the timer has rung", has_rung).await;
    }

    pub(super) fn mend(&self) {
        self.is_mended.store(true, Relaxed);
    }

    /// Returns the address that the running entity has.
    pub(super) async fn erased_address(&self) -> Option<String> {
        let call = async { Sale::of(ERASED).address().if_exists().await };
        within(self.node.local(), call).await.unwrap()
    }

    pub(super) async fn until_count(&self, filter: MessageFilter, count: u64) {
        let is_reached = async || self.store.count_messages(&filter).await == Ok(count);
        eventually(&format!("{count} of {filter}"), is_reached).await;
    }

    pub(super) async fn until_logged(&self, text: &str) {
        let is_logged = async || {
            let mut events = self.node.local().events().into_iter();
            events.any(|event| {
                event.kind == EventKind::OperatorAction && format!("{event:?}").contains(text)
            })
        };
        eventually(text, is_logged).await;
    }
}
