//! The WebSocket recipes of `docs/guide/connections.md`, over pipes in memory.

use std::time::Duration;

use axum::extract::{Path, WebSocketUpgrade};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::routing::{Router, get};
use futures_util::{SinkExt, StreamExt, TryStreamExt, stream};
use noex::testing::{self, TestCluster};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::{WebSocketStream, client_async};

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Room {
    lines: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
enum Update {
    /// Replaces all lines that the client shows.
    History(Vec<String>),
    Line(String),
    /// The client's own line, which the room may not have.
    Unconfirmed(String),
}

#[noex::server(entity, durable, protocol = "room")]
impl Room {
    fn init(_id: u64) -> Self {
        Self { lines: Vec::new() }
    }

    #[connect]
    fn join(&self, _user: String) -> Update {
        Update::History(self.lines.clone())
    }

    #[call]
    fn say(&mut self, line: String, cx: &mut Context<Self>) {
        if self.lines.len() == 50 {
            self.lines.remove(0);
        }
        self.lines.push(line.clone());
        cx.push_all(&Update::Line(line));
    }
}

/// Run this in `WebSocketUpgrade::on_upgrade`, after `max_message_size(1_024)`.
async fn chat(mut socket: WebSocket, room: u64, user: &str) -> anyhow::Result<()> {
    let room = Room::of(room);
    let mut updates = room.join(user.to_owned()).await?;
    loop {
        let update = tokio::select! {
            () = shutdown_signal() => break,
            update = updates.recv() => match update? {
                Some(update) => update,
                None => return Ok(()),
            },
            incoming = socket.recv() => match incoming.transpose()? {
                Some(Message::Text(text)) => {
                    match room.say(format!("{user}: {text}")).once().await {
                        Ok(()) => continue,
                        Err(_) => Update::Unconfirmed(text.to_string()),
                    }
                }
                Some(_) => continue,
                None => return Ok(()),
            },
        };
        socket.send(serde_json::to_string(&update)?.into()).await?;
    }
    let frame = CloseFrame {
        code: close_code::RESTART,
        reason: "".into(),
    };
    Ok(socket.send(Message::Close(Some(frame))).await?)
}

#[expect(clippy::unused_async, reason = "a handler of axum")]
async fn events(Path(room): Path<u64>) -> impl IntoResponse {
    let join = Room::of(room).join("guest".to_owned());
    let events = stream::once(join.into_future())
        .try_flatten()
        .map(|update| Event::default().json_data(update.map_err(axum::Error::new)?))
        .take_until(shutdown_signal());
    let events = Sse::new(events).keep_alive(KeepAlive::default());
    ([("x-accel-buffering", "no")], events)
}

#[derive(Serialize, Deserialize)]
struct User {
    is_banned: bool,
}

#[noex::server(entity, durable, protocol = "user")]
impl User {
    fn init(_name: String) -> Self {
        Self { is_banned: false }
    }

    #[connect]
    fn session(&self) -> Result<(), ()> {
        if self.is_banned { Err(()) } else { Ok(()) }
    }

    #[call]
    fn ban(&mut self, cx: &mut Context<Self>) {
        self.is_banned = true;
        cx.close_all();
    }
}

/// Run `until_banned(&user, chat(socket, room, &user))` instead of `chat`.
async fn until_banned(
    user: &str,
    serve: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let Ok(mut session) = User::of(user).session().await? else {
        return Ok(());
    };
    let banned = async {
        while session.recv().await?.is_some() {}
        Ok(())
    };
    tokio::select! {
        result = serve => result,
        result = banned => result,
    }
}

async fn news(mut socket: WebSocket) -> anyhow::Result<()> {
    let mut items = Group("news").listen::<String>().await?;
    loop {
        tokio::select! {
            item = items.recv() => match item {
                Some(Ok(text)) => socket.send(text.into()).await?,
                Some(Err(_missed)) => socket.send("Some news may be missing.".into()).await?,
                None => return Ok(()),
            },
            incoming = socket.recv() => if incoming.transpose()?.is_none() {
                return Ok(());
            },
        }
    }
}

const PIPE_BYTES: usize = 512;

/// A listener with one client.
struct Pipe(Option<DuplexStream>);

impl axum::serve::Listener for Pipe {
    type Io = DuplexStream;
    type Addr = ();

    async fn accept(&mut self) -> (DuplexStream, ()) {
        match self.0.take() {
            Some(stream) => (stream, ()),
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> std::io::Result<()> {
        Ok(())
    }
}

enum Route {
    Chat,
    News,
}

struct Tab(WebSocketStream<DuplexStream>);

impl Tab {
    /// Opens a socket on the node "b".
    async fn open(net: &TestCluster, user: &'static str, route: Route) -> Self {
        let (near, far) = duplex(PIPE_BYTES);
        let (tx, mut rx) = mpsc::channel(1);
        let upgrade = move |request: WebSocketUpgrade| async move {
            request.on_upgrade(|socket| async move { tx.send(socket).await.unwrap() })
        };
        let server = axum::serve(Pipe(Some(far)), Router::new().route("/", get(upgrade)));
        let node = net.node("b");
        noex_core::task::spawn(node.local(), server.into_future());
        noex_core::task::spawn(node.local(), async move {
            let socket = rx.recv().await.unwrap();
            match route {
                Route::Chat => until_banned(user, chat(socket, 1, user)).await,
                Route::News => until_banned(user, news(socket)).await,
            }
        });
        let (socket, _) = client_async("ws://localhost/", near).await.unwrap();
        pass_a_second().await;
        Self(socket)
    }

    async fn say(&mut self, text: &str) {
        self.0.send(text.into()).await.unwrap();
    }

    /// Returns `None` if the socket is closed.
    async fn read(&mut self) -> Option<String> {
        let message = timeout(Duration::from_mins(2), self.0.next()).await;
        Some(message.unwrap()?.ok()?.to_string())
    }

    /// Finds this out without reading.
    async fn is_open(&mut self) -> bool {
        self.0.send(Vec::<u8>::new().into()).await.is_ok()
    }
}

/// The clock is paused, so all tasks run until they have to wait.
async fn pass_a_second() {
    sleep(Duration::from_secs(1)).await;
}

async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, Room::host(())).await.unwrap();
    net.run_on(node, User::host(())).await.unwrap();
}

/// Starts three nodes. All entities run on "a".
async fn cluster() -> TestCluster {
    let net = testing::cluster(3).await;
    host(&net, "a").await;
    net
}

async fn crash(net: &TestCluster) {
    net.kill("a");
    host(net, "c").await;
}

async fn publish(net: &TestCluster, text: String) {
    net.run_on("c", async { Group("news").publish(&text) })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_ban_closes_the_sockets_of_a_user_that_has_stopped_reading() {
    for has_crash in [false, true] {
        let net = cluster().await;
        let mut ann = Tab::open(&net, "ann", Route::Chat).await;
        let mut stalled = [
            Tab::open(&net, "bob", Route::Chat).await,
            Tab::open(&net, "bob", Route::News).await,
        ];
        ann.read().await.unwrap();
        let long = "x".repeat(2 * PIPE_BYTES);
        publish(&net, long.clone()).await;
        ann.say(&long).await;
        assert!(ann.read().await.unwrap().contains(&long));
        if has_crash {
            crash(&net).await;
        }
        pass_a_second().await;
        for tab in &mut stalled {
            assert!(tab.is_open().await);
        }

        net.run_on("c", User::of("bob").ban().once()).await.unwrap();
        sleep(Duration::from_secs(if has_crash { 5 } else { 1 })).await;
        for tab in &mut stalled {
            assert!(!tab.is_open().await);
        }
        assert!(ann.is_open().await);
        assert_eq!(Tab::open(&net, "bob", Route::Chat).await.read().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_of_the_room_closes_no_socket_and_loses_no_line() {
    let net = cluster().await;
    let mut ann = Tab::open(&net, "ann", Route::Chat).await;
    assert_eq!(ann.read().await.unwrap(), r#"{"History":[]}"#);
    ann.say("1").await;
    assert_eq!(ann.read().await.unwrap(), r#"{"Line":"ann: 1"}"#);

    net.power_off("a");
    ann.say("2").await;
    host(&net, "c").await;
    assert_eq!(
        ann.read().await.unwrap(),
        r#"{"History":["ann: 1","ann: 2"]}"#
    );
    ann.say("3").await;
    assert_eq!(ann.read().await.unwrap(), r#"{"Line":"ann: 3"}"#);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_sends_a_close_frame() {
    let net = cluster().await;
    let mut ann = Tab::open(&net, "ann", Route::Chat).await;
    ann.read().await.unwrap();
    net.run_on("b", async { noex::request_shutdown() }).await;
    let last = ann.0.next().await.unwrap().unwrap();
    let tokio_tungstenite::tungstenite::Message::Close(Some(frame)) = last else {
        panic!("no close frame: {last:?}");
    };
    assert_eq!(u16::from(frame.code), close_code::RESTART);
}

#[tokio::test(start_paused = true)]
async fn a_line_that_finds_no_room_closes_no_socket() {
    let net = cluster().await;
    let mut ann = Tab::open(&net, "ann", Route::Chat).await;
    ann.read().await.unwrap();
    net.kill("a");
    ann.say("1").await;
    assert_eq!(ann.read().await.unwrap(), r#"{"Unconfirmed":"1"}"#);
    host(&net, "c").await;
    assert!(ann.read().await.unwrap().contains("History"));
}

#[tokio::test(start_paused = true)]
async fn a_crash_closes_no_socket_of_a_group() {
    let net = cluster().await;
    let mut ann = Tab::open(&net, "ann", Route::News).await;
    crash(&net).await;
    assert_eq!(ann.read().await.unwrap(), "Some news may be missing.");
    sleep(Duration::from_mins(2)).await;
    publish(&net, "sunny".into()).await;
    assert_eq!(ann.read().await.unwrap(), "sunny");
}

#[tokio::test(start_paused = true)]
async fn server_sent_events_go_on_after_a_crash() {
    let net = cluster().await;
    let response = net.run_on("b", events(Path(1))).await.into_response();
    assert_eq!(response.headers()["x-accel-buffering"], "no");
    let body = response.into_body().into_data_stream();
    let mut data = body.try_filter(|event| std::future::ready(event.starts_with(b"data")));
    let mut next = async || net.run_on("b", data.next()).await.unwrap().unwrap();
    assert_eq!(next().await, "data: {\"History\":[]}\n\n");
    net.run_on("c", Room::of(1).say("hi".into())).await.unwrap();
    assert_eq!(next().await, "data: {\"Line\":\"hi\"}\n\n");
    crash(&net).await;
    assert_eq!(next().await, "data: {\"History\":[\"hi\"]}\n\n");
}
