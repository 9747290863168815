//! `Subscription`: a durable entity. Its timer starts a charge, and is set again only when the
//! charge has ended. So two charges never overlap.

use std::num::NonZeroU32;
use std::time::{Duration, SystemTime};

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

use super::provider::Provider;

/// How often the card is tried for one period.
const TRIES_MAX: u32 = 4;

#[derive(Serialize, Deserialize)]
pub(crate) struct Subscription {
    plan: Option<Plan>,
    status: Status,
    started: SystemTime,
    /// The period that is charged next. The trial is period 0.
    period: u32,
    declines: u32,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// A token from the provider. The state is stored, so never the card's number.
    card: String,
    cents: u64,
    period_seconds: NonZeroU32,
}

/// | from | on | to |
/// |---|---|---|
/// | `Trial`, `Active`, `PastDue` | a charge that is not declined | `Active` |
/// | `Trial`, `Active`, `PastDue` | a declined charge | `PastDue`, or `Lapsed` after the last try |
/// | any | `cancel` | `Cancelled` |
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    Trial,
    Active,
    PastDue,
    Lapsed,
    Cancelled,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Invoice {
    pub(crate) subscription: u64,
    pub(crate) period: u32,
    pub(crate) card: String,
    pub(crate) cents: u64,
}

/// An entry of the log.
#[derive(Serialize, Deserialize)]
pub(crate) struct Payment {
    pub(crate) period: u32,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    Paid,
    Declined,
    /// The job has given up. The card may be charged, so this period is not tried again, and a
    /// person has to ask the provider.
    Unknown,
}

#[noex::server(entity, durable, protocol = "subscription", log = Payment)]
impl Subscription {
    fn init(_id: u64, _provider: Provider) -> Self {
        Self {
            plan: None,
            status: Status::Trial,
            started: SystemTime::UNIX_EPOCH,
            period: 1,
            declines: 0,
        }
    }

    /// Starts the trial. Returns `false` if this subscription already has another plan.
    #[call]
    fn subscribe(&mut self, plan: Plan, cx: &mut Context<Self>) -> bool {
        if let Some(existing) = &self.plan {
            return *existing == plan;
        }
        self.started = cx.now();
        cx.schedule("bill", self.started + plan.period()).bill();
        self.plan = Some(plan);
        true
    }

    /// The next try uses this card.
    #[call]
    fn change_card(&mut self, card: String) {
        if let Some(plan) = &mut self.plan {
            plan.card = card;
        }
    }

    /// A charge that has begun goes on, because its period has begun too.
    #[call]
    fn cancel(&mut self, cx: &mut Context<Self>) {
        self.status = Status::Cancelled;
        cx.unschedule("bill");
    }

    #[call]
    const fn status(&self) -> Status {
        self.status
    }

    #[cast]
    fn bill(&self, cx: &mut Context<Self>) {
        let plan = self.plan.as_ref().expect("only a plan sets the timer");
        let invoice = Invoice {
            subscription: cx.key(),
            period: self.period,
            card: plan.card.clone(),
            cents: plan.cents,
        };
        cx.job().charge(invoice);
    }

    /// Outlasts an outage of the provider. All attempts send the same idempotency key. A declined
    /// card is an `Ok` value, and its next try is a new job with a new key.
    #[job(
        then = charged,
        timeout = Duration::from_secs(30),
        give_up_after = Duration::from_hours(12)
    )]
    async fn charge(invoice: Invoice, job: Job<Self>) -> Result<bool, Failure> {
        let provider = job.shared();
        job.step("charge", |id| provider.charge(id, &invoice)).await
    }

    #[cast]
    fn charged(&mut self, _id: JobId, result: Result<bool, JobError>, cx: &mut Context<Self>) {
        let outcome = match result {
            Ok(true) => Outcome::Paid,
            Ok(false) => Outcome::Declined,
            Err(_) => Outcome::Unknown,
        };
        let period = self.period;
        cx.append(Payment { period, outcome });
        if self.status == Status::Cancelled {
            return;
        }

        let plan = self.plan.as_ref().expect("only a plan is charged");
        match outcome {
            Outcome::Paid | Outcome::Unknown => {
                self.status = Status::Active;
                self.declines = 0;
                self.period += 1;
                // Counting from the start keeps a late payment from shifting later periods.
                let due = self.started + plan.period() * self.period;
                cx.schedule("bill", due).bill();
            }
            Outcome::Declined if self.declines + 1 < TRIES_MAX => {
                self.status = Status::PastDue;
                self.declines += 1;
                // For a monthly plan, this is three days.
                cx.schedule("bill", plan.period() / 10).bill();
            }
            Outcome::Declined => self.status = Status::Lapsed,
        }
    }
}

impl Plan {
    fn period(&self) -> Duration {
        Duration::from_secs(self.period_seconds.get().into())
    }
}
