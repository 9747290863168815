//! A node that hosts orders and products, and places the orders whose numbers it reads from its
//! standard input. `TEST_CHECKOUT` is the address of the payment provider.

use std::env::var;
use std::error::Error;
use std::io::stdin;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId, StepId};
use noex::prelude::*;
use test_stores::crashing::crash;
use test_stores::purchase::{End, Purchase, REQUESTS_MAX, Stock, basket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let mut numbers = read_numbers();
    Product::host(()).await?;
    Order::host(var("TEST_CHECKOUT")?.parse()?).await?;
    println!("ready");
    let mut calls = JoinSet::new();
    let mut stop = pin!(shutdown_signal());
    loop {
        tokio::select! {
            biased;
            _ = &mut stop => return Ok(()),
            Some(ended) = calls.join_next() => ended??,
            Some(number) = numbers.recv() => drop(calls.spawn(place(number))),
        }
    }
}

pub(crate) fn read_numbers() -> mpsc::Receiver<u64> {
    let (tx, numbers) = mpsc::channel(16);
    std::thread::spawn(move || {
        for line in stdin().lines() {
            let _is_stopping = tx.blocking_send(line.unwrap().parse().unwrap());
        }
        // The test has ended or was killed. Don't outlive it.
        crash();
    });
    numbers
}

async fn place(number: u64) -> Result<(), CallError> {
    let order = Order::of(number);
    let job = order.place().id("place").timeout(TIMEOUT).await?;
    if number % 20 == 7 {
        order.cancel(job).once().timeout(TIMEOUT).await?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Order(Purchase);

#[noex::server(entity, durable, protocol = "checkout.order")]
impl Order {
    const fn init(number: u64, _provider: SocketAddr) -> Self {
        Self(Purchase {
            number,
            jobs: Vec::new(),
            results: Vec::new(),
        })
    }

    #[call]
    fn place(&mut self, cx: &mut Context<Self>) -> JobId {
        let job = cx.job().checkout();
        self.0.jobs.push(job);
        job
    }

    #[call]
    fn cancel(&self, job: JobId, cx: &mut Context<Self>) {
        cx.cancel_job(job);
    }

    #[job(then = finished, timeout = TIMEOUT, limit = REQUESTS_MAX)]
    async fn checkout(job: Job<Self>) -> Result<End, Failure> {
        let number = *job.key();
        let (product, count) = basket(number);
        let stock = Product::of(product);
        if !job
            .step("reserve", |id| stock.reserve(count).id(&id))
            .await?
        {
            return Ok(End::SoldOut);
        }
        if job
            .step("charge", |id| charge(job.shared(), id, number))
            .await?
        {
            return Ok(End::Paid);
        }
        job.step("release", |id| stock.release(count).id(&id))
            .await?;
        Ok(End::Declined)
    }

    #[cast]
    fn finished(&mut self, job: JobId, result: Result<End, JobError>) {
        self.0.results.push((job, result));
        println!("{}", self.0.number);
    }
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Product(Stock);

#[noex::server(entity, durable, protocol = "checkout.product")]
impl Product {
    const fn init(product: u64) -> Self {
        Self(Stock::opening(product))
    }

    #[call]
    const fn reserve(&mut self, count: u64) -> bool {
        let is_enough = self.0.left >= count;
        if is_enough {
            self.0.left -= count;
        }
        is_enough
    }

    #[call]
    const fn release(&mut self, count: u64) {
        self.0.left += count;
    }
}

/// Returns `false` if the card is declined.
pub(crate) async fn charge(provider: SocketAddr, key: StepId, order: u64) -> Result<bool, Failure> {
    let node = var("NOEX_NAME")?;
    let headers = format!("Idempotency-Key: {key}\r\nUser-Agent: {node}");
    let request = format!("POST /charges/{order} HTTP/1.0\r\n{headers}\r\n\r\n");
    let mut stream = TcpStream::connect(provider).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    match response.split(' ').nth(1) {
        Some("200") => Ok(true),
        Some("402") => Ok(false),
        status => Err(format!("the provider answers {status:?}").into()),
    }
}
