// The code of the guide's cheat sheet.

use std::time::Duration;

use noex::job::{Every, Failure, Job, JobError, JobId};
use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Counter(u64);

#[noex::server(entity, durable, protocol = "counter", log = u64)]
impl Counter {
    fn init(_key: String) -> Self { Self(0) }

    #[call] // has a reply
    fn get(&self) -> u64 { self.0 }

    #[cast] // has none
    fn add(&mut self, by: u64) { self.0 += by; }

    #[view] // for lists and SQL
    fn view(&self) -> u64 { self.0 }

    #[call]
    fn sell(&self, cx: &mut Context<Self>) {
        let hour = Duration::from_hours(1);
        let nightly = Every::cron("0 3 * * *", "Europe/Prague").expect("the schedule is valid");
        cx.deliver(Counter::of("total")).add(1); // a message that arrives exactly once
        cx.schedule("later", hour).add(1);       // a stored timer
        cx.repeat("night", nightly).add(1);      // by `Every::cron` or `Every::period`
        cx.unschedule("later");
        cx.append(self.0);                       // an entry in the log
        let id = cx.job().fetch("acme".into());  // a background job
        cx.cancel_job(id);
    }

    #[job(
        then = fetched,                          // gets the result
        timeout = Duration::from_secs(30),       // for each step
        give_up_after = Duration::from_hours(6), // for the whole job
        limit = 50, rate = "10/s", per(tenant, limit = 3)
    )]
    async fn fetch(tenant: String, job: Job<Self>) -> Result<u64, Failure> {
        job.step("download", |_idempotency_key| download(tenant)).await
    }

    #[cast]
    fn fetched(&mut self, _id: JobId, result: Result<u64, JobError>) {}

    #[connect] // returns a snapshot: at first, and after each gap
    fn watch(&self, _user: String) -> u64 { self.0 }

    #[cast]
    fn reset(&mut self, cx: &mut Context<Self>) {
        self.0 = 0;
        cx.push_all(&self.0); // to all connections
    }
}

async fn download(_tenant: String) -> std::io::Result<u64> {
    Ok(1)
}

struct Feed;

#[noex::server]
impl Feed {
    fn init(_url: String) -> Self { Self }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> anyhow::Result<()> {
    let _node = noex::testing::node().await;
    Counter::host(()).await?;                // this node may run counters
    let tea = Counter::of("tea");
    tea.add(2)?;                             // a cast
    tea.get().await?;                        // a call, which times out after 5 s
    tea.get().if_exists().await?;            // creates no entity
    tea.get().until(|n| *n >= 2).await?;     // waits for a state
    tea.sell().once().await?;                // takes effect once, even through a crash
    tea.sell().id("request 1").await?;       // the same, also if you repeat it

    let mut counts = tea.watch("ann".into()).await?;    // a connection
    let count = counts.recv().await?;
    let news = Group("news").listen::<String>().await?; // a topic that no server owns
    Group("news").publish(&String::from("hello"));

    let feed = |id: &str, url: String| ChildSpec::new(id, move || Feed::start(url.clone()));
    DistributedSupervisor::dynamic("feeds", feed).start().await?; // this node may run feeds
    let feeds = DynamicChildren::<String>::of("feeds");
    feeds.start_child("acme", "acme.example".into()).await?;      // runs as Global("feeds/acme")
    feeds.terminate_child("acme").await?;
    Ok(())
}
