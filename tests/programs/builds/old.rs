//! The old build of a program. `new.rs` is its next release. The argument names the type to host.

mod accounts;
mod console;
mod customers;
mod invoices;

use std::ops::Bound;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::Store;
use noex_durable::backend::auxiliary_tables::ViewList;

use accounts::account;
use console::Outcome;
use customers::{TIMEOUT, effect, gated_effect};

#[noex::main(worker_threads = 2)]
async fn main() -> Outcome<()> {
    match &*console::argument() {
        "account" => Account::serve().await,
        "customer" => serve_customers().await,
        other => invoices::serve(other).await,
    }
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Key {
    tenant: u32,
    user: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Account {
    #[serde(default)]
    euros: u64,
}

account!(
    Account,
    |tenant, user| -> Key { Key { tenant, user } },
    euros
);

#[derive(Default, Serialize, Deserialize)]
struct Customer {
    name: String,
    deposits: Vec<u64>,
    answers: Vec<String>,
}

#[noex::server(entity, durable, protocol = "customer", log = String)]
impl Customer {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[view]
    fn view(&self) -> String {
        self.name.clone()
    }

    #[call]
    fn register(&mut self, name: String, cx: &mut Context<Self>) {
        cx.append(name.clone());
        self.name = name;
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
    fn deposit(&mut self, amount: u64) {
        self.deposits.push(amount);
    }

    #[call]
    fn order(&self, cx: &mut Context<Self>) {
        cx.job().checkout();
    }

    #[job(timeout = TIMEOUT, attempts = 10_000)]
    async fn checkout(job: Job<Self>) -> Result<(), Failure> {
        job.step("charge", async |_id| effect("charge")).await?;
        job.step("ship", async |_id| gated_effect("ship")).await
    }

    #[call]
    fn notify(&self, tenant: u64, count: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            cx.job().mail(tenant);
        }
    }

    #[job(timeout = TIMEOUT, per(tenant))]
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

async fn serve_customers() -> Outcome<()> {
    Customer::host(()).await?;
    let store = Store::current()?;
    console::serve(async |words| {
        let of = |key: &str| key.parse().map(|key: u64| Customer::of(key));
        match *words {
            ["register", key, name] => of(key)?.register(name.into()).await?,
            ["erase", key] => of(key)?.erase().await?,
            ["order", key] => of(key)?.order().await?,
            ["ask", key, text] => of(key)?.ask(text.into()).await?,
            ["notify", tenant, count] => of("0")?.notify(tenant.parse()?, count.parse()?).await?,
            ["show", key] => return Ok(of(key)?.show().await?),
            ["views"] => return views(&store).await,
            ["log", key] => {
                let log = store.log::<Customer>(key.parse::<u64>()?);
                return Ok(format!("{:?}", log.after(0, 10).await?));
            }
            _ => return customers::obey(&store, words).await,
        }
        Ok(String::new())
    })
    .await
}

/// Returns the views as SQL would see them.
async fn views(store: &Store) -> Outcome<String> {
    let list = ViewList {
        kind: "customer".into(),
        from: Bound::Unbounded,
        limit: 10,
    };
    let views = store.backend().auxiliary().views(&list).await?;
    Ok(Vec::from_iter(views.iter().map(|(_, view)| &*view.json)).join(" "))
}
