//! `Order`: a durable entity whose jobs do the work in the outside world.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId, StepId};
use noex::prelude::*;

use crate::product::{Product, ProductClient};
use crate::sales::{SHOP, Sales};
use crate::{http, mail};

const CENTS_PER_ITEM: u64 = 450;

#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    basket: Option<Basket>,
    status: Status,
    #[serde(default)]
    is_erased: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Basket {
    product: String,
    count: NonZeroU32,
    /// A token from the provider. The arguments of a job are stored, so never the card's number.
    card: String,
    email: String,
    /// A guest has none.
    pub(crate) user: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    Placed,
    SoldOut,
    Declined,
    /// The provider has accepted the charge, and its webhook will tell the outcome.
    Pending,
    Paid,
    /// The job has given up. The card may be charged, so the stock stays reserved until a webhook
    /// or a person settles the order.
    Unknown,
}

#[noex::server(entity, durable, protocol = "order")]
impl Order {
    const fn init(_number: u64, _provider: SocketAddr) -> Self {
        Self {
            basket: None,
            status: Status::Placed,
            is_erased: false,
        }
    }

    /// The basket and the job are stored in one commit. Returns `None` if the number is taken.
    #[call]
    fn place(&mut self, basket: Basket, cx: &mut Context<Self>) -> Option<Status> {
        if self.is_erased {
            return None;
        }
        match &self.basket {
            Some(placed) if *placed != basket => return None,
            Some(_) => {}
            None => {
                cx.job().checkout(basket.clone());
                self.basket = Some(basket);
            }
        }
        Some(self.status)
    }

    /// After an error or a crash, this function runs again, and skips its finished steps. A step
    /// can be interrupted after its effect, so each one passes its `id` to the receiver.
    #[job(
        then = checked_out,
        timeout = Duration::from_secs(30),
        give_up_after = Duration::from_hours(6),
        keep = Duration::from_hours(72),
        limit = 5
    )]
    async fn checkout(basket: Basket, job: Job<Self>) -> Result<Status, Failure> {
        let stock = Product::of(&basket.product);
        let reserve = |id| stock.reserve(basket.count.get()).id(&id);
        if !job.step("reserve", reserve).await? {
            return Ok(Status::SoldOut);
        }
        job.step("charge", |id| charge(&job, id, &basket)).await
    }

    /// Gets the result of `checkout`, once.
    #[cast]
    fn checked_out(&mut self, _id: JobId, end: Result<Status, JobError>, cx: &mut Context<Self>) {
        match end {
            Ok(Status::Declined) => self.settle(false, cx),
            // The webhook may have been faster.
            Ok(status) if self.status == Status::Placed => self.status = status,
            Err(_) if self.status == Status::Placed => self.status = Status::Unknown,
            Ok(_) | Err(_) => {}
        }
    }

    /// Handles the webhook, which can arrive more than once. The order waits for it, and not the
    /// job, which would take one of the five places.
    #[call]
    fn settle(&mut self, is_paid: bool, cx: &mut Context<Self>) {
        let Some(basket) = &self.basket else { return };
        if !matches!(
            self.status,
            Status::Placed | Status::Pending | Status::Unknown
        ) {
            return;
        }
        if is_paid {
            self.status = Status::Paid;
            cx.deliver(Sales::of(SHOP)).add(basket.cents());
            if !self.is_erased {
                cx.job().confirm(basket.email.clone());
            }
        } else {
            self.status = Status::Declined;
            cx.deliver(Product::of(&basket.product))
                .release(basket.count.get());
        }
    }

    /// A job with one effect needs no steps.
    #[job(timeout = Duration::from_secs(30))]
    async fn confirm(email: String, job: Job<Self>) -> Result<(), Failure> {
        mail::send(job.id(), &email, &format!("Order {} is paid.", job.key())).await
    }

    /// Removes the user's data. The rest stays, so that a late `place` is refused, and a late
    /// webhook still books the payment or releases the stock.
    #[cast]
    fn forget(&mut self, user: i64) {
        if let Some(basket) = &mut self.basket {
            // The user has tried a number that was taken.
            if basket.user != Some(user) {
                return;
            }
            basket.user = None;
            basket.card.clear();
            basket.email.clear();
        }
        self.is_erased = true;
    }

    #[call]
    const fn status(&self) -> Status {
        self.status
    }
}

impl Basket {
    fn cents(&self) -> u64 {
        u64::from(self.count.get()) * CENTS_PER_ITEM
    }
}

/// A declined card is not an error, because a retry would not help.
async fn charge(job: &Job<Order>, id: StepId, basket: &Basket) -> Result<Status, Failure> {
    let body =
        serde_json::json!({ "order": job.key(), "card": basket.card, "cents": basket.cents() });
    match http::post(job.shared(), "/charges", &id.to_string(), &body).await? {
        202 => Ok(Status::Pending),
        402 => Ok(Status::Declined),
        429 => Err(Failure::after(Duration::from_secs(5), "too many requests")),
        status => Err(format!("the provider answers with status {status}").into()),
    }
}
