//! A trading gateway. Six feeds read trades from an exchange over TCP, and pass them to 32 order
//! books. Clients place orders and watch the books over HTTP. The guide's page "From one process to
//! a cluster" turns `one_process.rs` into `main.rs`, and has the commands to run the gateway.

mod exchange;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::response::sse::{Event, Sse};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures_util::StreamExt;
use noex::prelude::*;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use crate::exchange::{FEEDS, SYMBOLS};

const OPEN_ORDERS_MAX: usize = 100;
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct Trade {
    sequence: u64,
    symbol: String,
    price: u64,
    size: u32,
}

/// An order to sell, which is filled once the price has reached the limit.
#[derive(Serialize, Deserialize)]
struct Order {
    limit: u64,
    size: u32,
}

/// What one feed has reported about a symbol.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Ticker {
    price: u64,
    volume: u64,
    upticks: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Summary {
    tickers: BTreeMap<usize, Ticker>,
    sold: u64,
}

#[derive(Default)]
struct Book {
    open: Vec<Order>,
    summary: Summary,
}

#[noex::server]
impl Book {
    fn init() -> Self {
        Self::default()
    }

    /// Returns `false` if the book is full.
    #[call]
    fn place(&mut self, order: Order) -> bool {
        if self.open.len() >= OPEN_ORDERS_MAX {
            return false;
        }
        self.open.push(order);
        true
    }

    #[cast]
    fn record(&mut self, feed: usize, trade: Trade, cx: &mut Context<Self>) {
        let ticker = self.summary.tickers.entry(feed).or_default();
        ticker.upticks += u64::from(trade.price > ticker.price);
        ticker.volume += u64::from(trade.size);
        ticker.price = trade.price;
        for order in self.open.extract_if(.., |order| order.limit <= trade.price) {
            self.summary.sold += u64::from(order.size);
        }
        cx.push_all(&self.summary);
    }

    #[connect]
    fn watch(&self) -> Summary {
        self.summary.clone()
    }
}

/// A connection to the exchange.
struct Session {
    lines: Lines<BufReader<OwnedReadHalf>>,
    writer: Arc<Mutex<OwnedWriteHalf>>,
    /// When the exchange is overdue with its next trade.
    deadline: Instant,
}

impl Session {
    async fn open(feed: usize) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(exchange::addr().await?).await?;
        let (reader, mut writer) = socket.into_split();
        writer.write_all(format!("{feed}\n").as_bytes()).await?;
        Ok(Self {
            lines: BufReader::new(reader).lines(),
            writer: Arc::new(Mutex::new(writer)),
            deadline: Instant::now() + EXCHANGE_TIMEOUT,
        })
    }

    async fn read(&mut self) -> anyhow::Result<Trade> {
        let line = timeout_at(self.deadline, self.lines.next_line()).await??;
        let line = line.context("the exchange has closed the connection")?;
        self.deadline = Instant::now() + EXCHANGE_TIMEOUT;
        Ok(serde_json::from_str(&line)?)
    }

    /// Lets the exchange forget the trades up to `position`.
    fn acknowledge(&self, position: u64) -> impl Future<Output = anyhow::Result<()>> + use<> {
        let writer = Arc::clone(&self.writer);
        async move {
            // A timeout during the write could leave half a line.
            let mut writer = timeout(EXCHANGE_TIMEOUT, writer.lock()).await?;
            Ok(writer.write_all(format!("{position}\n").as_bytes()).await?)
        }
    }
}

struct Feed {
    number: usize,
    /// The sequence number of the last trade that was passed to its book.
    position: u64,
    session: Option<Session>,
}

#[noex::server]
impl Feed {
    fn init(number: usize) -> Self {
        Self {
            number,
            position: 0,
            session: None,
        }
    }

    #[continue_]
    async fn subscribe(&mut self) -> anyhow::Result<()> {
        self.session = Some(timeout(EXCHANGE_TIMEOUT, Session::open(self.number)).await??);
        tracing::info!(feed = self.number, position = self.position, "subscribed");
        Ok(())
    }

    #[next(then = forward)]
    async fn next_trade(&mut self) -> anyhow::Result<Trade> {
        self.session().read().await
    }

    /// After an error, the supervisor restarts the feed, which then subscribes again.
    fn forward(
        &mut self,
        trade: anyhow::Result<Trade>,
        cx: &mut Context<Self>,
    ) -> anyhow::Result<()> {
        let trade = trade?;
        let position = self.position.max(trade.sequence);
        // A new session starts with the trades for which the exchange has no acknowledgement.
        if position > self.position && is_listed(&trade.symbol) {
            let book = Book::at(trade.symbol.clone());
            book.record(self.number, trade)?;
        }
        self.position = position;
        cx.spawn(self.session().acknowledge(position));
        Ok(())
    }

    fn session(&mut self) -> &mut Session {
        self.session.as_mut().expect("`subscribe` runs first")
    }
}

fn symbols() -> impl Iterator<Item = String> {
    (0..SYMBOLS).map(|number| format!("S{number}"))
}

fn is_listed(symbol: &str) -> bool {
    symbols().any(|listed| listed == symbol)
}

async fn place(Path(symbol): Path<String>, Json(order): Json<Order>) -> Result<(), StatusCode> {
    if !is_listed(&symbol) {
        return Err(StatusCode::NOT_FOUND);
    }
    let is_placed = Book::at(symbol).place(order).await;
    if !is_placed.map_err(status)? {
        return Err(StatusCode::UNPROCESSABLE_ENTITY);
    }
    Ok(())
}

async fn watch(Path(symbol): Path<String>) -> Result<impl IntoResponse, StatusCode> {
    if !is_listed(&symbol) {
        return Err(StatusCode::NOT_FOUND);
    }
    let summaries = Book::at(symbol).watch().await.map_err(status)?;
    let events = summaries.map(|it| Event::default().json_data(it.map_err(axum::Error::new)?));
    // The web server can only stop when its streams have ended.
    Ok(Sse::new(events.take_until(shutdown_signal())))
}

fn status(error: impl noex::HttpStatus) -> StatusCode {
    if !error.is_overload() {
        tracing::warn!("{error}");
    }
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}

fn feeds() -> ChildSpec {
    ChildSpec::supervisor("feeds", || {
        let feed = |number| ChildSpec::new(format!("{number}"), move || Feed::start(number));
        let supervisor = Supervisor::builder();
        supervisor.children((0..FEEDS).map(feed)).start()
    })
}

#[noex::main]
async fn main() -> anyhow::Result<()> {
    let book = |id: String| ChildSpec::new(id.clone(), move || Book::start(()).name(id.clone()));
    let books = symbols().map(book);
    let root = Supervisor::builder().children(books).child(feeds());

    let routes = Router::new()
        .route("/books/{symbol}", get(watch))
        .route("/books/{symbol}/orders", post(place));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    let web = axum::serve(listener, routes).with_graceful_shutdown(shutdown_signal());

    let application = async { anyhow::Ok(run_application(root).await?) };
    tokio::try_join!(application, async { Ok(web.await?) })?;
    Ok(())
}
