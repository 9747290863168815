//! The next release of `old.rs`, with the changes that users make. The argument names the type to
//! host.

mod accounts;
mod console;
mod customers;
mod invoices;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::Store;

use accounts::account;
use console::Outcome;
use customers::{TIMEOUT, effect, gated_effect};

#[noex::main(worker_threads = 2)]
async fn main() -> Outcome<()> {
    match &*console::argument() {
        "swapped-key" => WithSwappedKey::serve().await,
        "text-key" => WithTextKey::serve().await,
        "renamed" => Renamed::serve().await,
        "other-program" => OtherProgram::serve().await,
        "bonus" => WithBonus::serve().await,
        "cents" => InCents::serve().await,
        "customer" => serve_customers().await,
        other => invoices::serve(other).await,
    }
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Key {
    tenant: u32,
    user: u32,
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct SwappedKey {
    user: u32,
    tenant: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct WithSwappedKey {
    euros: u64,
}

account!(
    WithSwappedKey,
    |tenant, user| -> SwappedKey { SwappedKey { user, tenant } },
    euros
);

#[derive(Debug, Default, Serialize, Deserialize)]
struct WithTextKey {
    euros: u64,
}

account!(
    WithTextKey,
    |tenant, user| -> String { format!("{tenant}/{user}") },
    euros
);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Renamed {
    #[serde(default)]
    credit: u64,
}

account!(
    Renamed,
    |tenant, user| -> Key { Key { tenant, user } },
    credit
);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct OtherProgram {
    email: String,
    logins: u64,
}

account!(
    OtherProgram,
    |tenant, user| -> Key { Key { tenant, user } },
    logins
);

#[derive(Debug, Default, Serialize, Deserialize)]
struct WithBonus {
    euros: u64,
    #[serde(default)]
    bonus: u64,
}

account!(
    WithBonus,
    |tenant, user| -> Key { Key { tenant, user } },
    bonus
);

#[derive(Serialize, Deserialize)]
struct InEuros {
    euros: u64,
}

/// The field keeps its stored name, so the old build could decode it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct InCents {
    #[serde(rename = "euros")]
    cents: u64,
}

account!(
    InCents,
    |tenant, user| -> Key { Key { tenant, user } },
    cents,
    format = 1,
    {
        #[migrate(from = 0)]
        const fn from_euros(old: InEuros) -> Self {
            Self {
                cents: old.euros * 100,
            }
        }
    }
);

/// Has no view and no log, a new argument, a renamed step, and a job without `per`.
#[derive(Default, Serialize, Deserialize)]
struct Customer {
    name: String,
    deposits: Vec<u64>,
    answers: Vec<String>,
}

#[noex::server(entity, durable, protocol = "customer")]
impl Customer {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn erase(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    fn show(&self) -> String {
        format!("{:?} {:?}", self.deposits, self.answers)
    }

    #[cast]
    fn deposit(&mut self, amount: u64, #[serde(default)] bonus: u64) {
        self.deposits.push(amount + bonus);
    }

    #[job(timeout = TIMEOUT, attempts = 10_000)]
    async fn checkout(job: Job<Self>) -> Result<(), Failure> {
        job.step("pay", async |_id| effect("charge")).await?;
        job.step("ship", async |_id| gated_effect("ship")).await
    }

    #[call]
    fn notify(&self, tenant: u64, count: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            cx.job().mail(tenant);
        }
    }

    #[job(timeout = TIMEOUT)]
    async fn mail(tenant: u64, _job: Job<Self>) -> Result<(), Failure> {
        effect(&format!("mail {tenant}"))
    }

    #[call]
    fn ask(&self, text: String, cx: &mut Context<Self>) {
        cx.job().think(text);
    }

    #[job(then = thought, timeout = TIMEOUT, attempts = 10_000)]
    async fn think(text: String, _job: Job<Self>) -> Result<String, Failure> {
        gated_effect(&format!("think {text}"))?;
        Ok(text)
    }

    #[cast]
    fn thought(&mut self, _id: JobId, result: Result<String, JobError>) {
        self.answers
            .push(result.unwrap_or_else(|error| error.to_string()));
    }
}

/// Hosts the customers after the command `host`, so that stored messages can wait for a rollback.
async fn serve_customers() -> Outcome<()> {
    let store = Store::current()?;
    console::serve(async |words| {
        let of = |key: &str| key.parse().map(|key: u64| Customer::of(key));
        match *words {
            ["host"] => drop(Customer::host(()).await?),
            ["erase", key] => of(key)?.erase().await?,
            ["ask", key, text] => of(key)?.ask(text.into()).await?,
            ["notify", tenant, count] => of("0")?.notify(tenant.parse()?, count.parse()?).await?,
            ["show", key] => return Ok(of(key)?.show().await?),
            ["deposit", key, amount, bonus] => {
                let amount = amount.parse()?;
                let bonus = bonus.parse()?;
                let to = of(key)?;
                store.deliver(to, |to| to.deposit(amount, bonus)).await?;
            }
            _ => return customers::obey(&store, words).await,
        }
        Ok(String::new())
    })
    .await
}
