//! A chat server with actix-web. `docs/guide/in-an-existing-program.md` explains it.
//!
//! The message stream of an actix-ws WebSocket is not `Send`, so it can't move into a server.
//! Keep the stream in a task on the worker, started with `rt::spawn`. For a server for each
//! socket, as with `actix-web-actors`, give a `local` server a clone of the `Session`, and have
//! the task pass each frame to that server with a call. The task also watches the server's
//! `ended()`, and awaits its `stop()` when the socket closes.
//!
//! Each WebSocket task has to await `shutdown_signal()` too, because actix-web waits for open
//! connections. Await the signal between two messages, and not around the whole loop, which
//! would cancel a running call. Send any answers that are still on their way before you close
//! the socket.
//!
//! A test that runs a real `HttpServer` in its own process has to pass its node to the routes,
//! for example in `web::Data`. The routes then wrap their use of noex in `node.within(…)`, and
//! start servers with `.on(&node)`.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::rt::time::timeout;
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, error, get, post, rt, web};
use actix_ws::{CloseCode, Closed, Message, MessageStream, Session};
use noex::prelude::*;
use noex::registry::Listener;
use tokio::runtime::Handle;

/// Counts the visits. It runs under the name `visits`.
struct Visits(u64);

#[noex::server]
impl Visits {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn record(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[terminate]
    fn report(&mut self) {
        println!("stopped after {} visits", self.0);
    }
}

/// Numbers the lines of one room, and publishes them to the room's topic.
struct Room {
    topic: Group<String>,
    lines: u64,
}

#[noex::server(entity)]
impl Room {
    fn init(name: String) -> Self {
        let topic = topic_of(&name);
        Self { topic, lines: 0 }
    }

    #[call]
    fn say(&mut self, text: String) -> u64 {
        self.lines += 1;
        self.topic.publish(&format!("{}: {text}", self.lines));
        self.lines
    }
}

fn topic_of(room: &str) -> Group<String> {
    Group(format!("room/{room}"))
}

#[post("/visits")]
async fn visit() -> actix_web::Result<String> {
    let count = Visits::at("visits").record().await.map_err(status)?;
    Ok(count.to_string())
}

#[post("/rooms/{room}")]
async fn say(room: web::Path<String>, text: String) -> actix_web::Result<String> {
    let number = Room::of(room.as_str()).say(text).await.map_err(status)?;
    Ok(number.to_string())
}

#[post("/rooms/{room}/notices")]
async fn announce(room: web::Path<String>, text: String) -> HttpResponse {
    topic_of(&room).publish(&text);
    HttpResponse::Accepted().finish()
}

fn status(error: impl noex::HttpStatus) -> actix_web::Error {
    if !error.is_overload() {
        tracing::warn!("{error}");
    }
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    error::InternalError::new("", status).into()
}

#[post("/rooms/{room}/sorted")]
async fn say_sorted(room: web::Path<String>, text: String) -> actix_web::Result<String> {
    let said = web::block(move || {
        let mut words: Vec<&str> = text.split_whitespace().collect();
        words.sort_unstable(); // stands for slow work
        Handle::current().block_on(Room::of(room.as_str()).say(words.join(" ")))
    });
    let number = said.await?.map_err(status)?;
    Ok(number.to_string())
}

#[get("/rooms/{room}")]
async fn join(
    room: web::Path<String>,
    request: HttpRequest,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let lines = topic_of(&room).listen::<String>().await.map_err(status)?;
    let (response, mut session, messages) = actix_ws::handle(&request, body)?;
    rt::spawn(async move {
        let ended = chat(&room, &mut session, messages, lines).await;
        let code = ended.unwrap_or(CloseCode::Away);
        let _client_may_be_gone = session.close(Some(code.into())).await;
    });
    Ok(response)
}

async fn chat(
    room: &str,
    session: &mut Session,
    mut messages: MessageStream,
    mut lines: Listener<String>,
) -> Result<CloseCode, Closed> {
    loop {
        tokio::select! {
            message = messages.recv() => match message {
                Some(Ok(Message::Text(text))) => {
                    if Room::of(room).say(text.to_string()).await.is_err() {
                        return Ok(CloseCode::Again);
                    }
                }
                Some(Ok(Message::Ping(bytes))) => session.pong(&bytes).await?,
                Some(Ok(Message::Pong(_))) => {}
                Some(Ok(Message::Close(_))) | None => return Ok(CloseCode::Normal),
                Some(Ok(_)) => return Ok(CloseCode::Unsupported),
                Some(Err(_)) => return Ok(CloseCode::Protocol),
            },
            line = lines.recv() => match line {
                Some(Ok(line)) => session.text(line).await?,
                Some(Err(_missed)) => session.text("some lines are missing").await?,
                None => return Ok(CloseCode::Restart),
            },
            () = shutdown_signal() => {
                // The answer to the client's last message may still be waiting.
                while let Ok(Some(Ok(line))) = timeout(Duration::ZERO, lines.recv()).await {
                    session.text(line).await?;
                }
                return Ok(CloseCode::Restart);
            }
        }
    }
}

fn routes(config: &mut web::ServiceConfig) {
    config.service((visit, say, announce, say_sorted, join));
}

async fn start_servers() -> Result<(), StartError> {
    Visits::start(()).name("visits").await?;
    Room::host(()).await?;
    Ok(())
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("there is no current node")?;
    node.set_default()?; // lets the workers of actix-web find the node
    start_servers().await?;

    let addr = std::env::var("HTTP_ADDR").unwrap_or("127.0.0.1:3000".into());
    let server = HttpServer::new(|| App::new().configure(routes))
        .workers(4)
        .shutdown_signal(shutdown_signal())
        .shutdown_timeout(4) // in seconds; `main` has 5 s to return
        .bind(addr)?;
    println!("listening on {}", server.addrs()[0]);
    server.run().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use actix_web::test::{TestRequest, call_and_read_body, call_service, init_service};

    use super::*;

    #[actix_web::test]
    async fn a_line_reaches_the_listeners_of_its_room() {
        let _node = Node::start_local().await;
        start_servers().await.unwrap();
        let app = init_service(App::new().configure(routes)).await;
        let mut lines = topic_of("tea").listen::<String>().await.unwrap();

        let request = TestRequest::post().uri("/rooms/tea").set_payload("hello");
        assert_eq!(call_and_read_body(&app, request.to_request()).await, "1");
        assert_eq!(lines.recv().await, Some(Ok("1: hello".into())));
    }

    #[actix_web::test]
    async fn blocking_work_can_call_an_entity() {
        let _node = Node::start_local().await;
        start_servers().await.unwrap();
        let app = init_service(App::new().configure(routes)).await;

        let request = TestRequest::post().uri("/rooms/tea/sorted");
        assert_eq!(call_and_read_body(&app, request.to_request()).await, "1");
    }

    #[actix_web::test]
    async fn a_missing_server_makes_its_route_unavailable() {
        let _node = Node::start_local().await;
        let app = init_service(App::new().configure(routes)).await;

        let request = TestRequest::post().uri("/visits").to_request();
        let response = call_service(&app, request).await;
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
