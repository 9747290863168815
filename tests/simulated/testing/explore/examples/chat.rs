//! `examples/chat`, with visitors in place of sockets.

#[path = "../../../../../examples/chat/client.rs"]
pub(crate) mod client;
#[path = "../../../../../examples/chat/room.rs"]
pub(crate) mod room;
#[path = "../../../../../examples/chat/visit.rs"]
mod visit;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{Fault, explore, quiet};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::sleep;

use client::{Client, Command, Event, Join};
use room::{Room, RoomClient, Update};

pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The lines that a visitor has been shown.
type Screen = Arc<Mutex<Vec<String>>>;

struct Visitor {
    commands: VecDeque<Command>,
    screen: Screen,
    joined: mpsc::Sender<()>,
}

impl Client for Visitor {
    async fn recv(&mut self) -> Option<Command> {
        match self.commands.pop_front() {
            None => std::future::pending().await,
            command => command,
        }
    }

    async fn send(&mut self, event: Event<'_>) -> Result<(), Failure> {
        match event {
            Event::Joined { .. } => self.joined.send(()).await?,
            Event::Line { name, text } => self.screen.lock().push(format!("{name}: {text}")),
            _ => {}
        }
        Ok(())
    }
}

async fn visit(name: &str, attempts: usize, connections: &TaskSupervisor) -> Screen {
    for _ in 0..attempts {
        if let Some(screen) = try_visit(name, connections).await {
            return screen;
        }
    }
    panic!("{name} can't join the room");
}

async fn try_visit(name: &str, connections: &TaskSupervisor) -> Option<Screen> {
    let join = Join {
        room: "tea".into(),
        name: Some(name.into()),
    };
    let say = |text: &str| Command::Say { text: text.into() };
    let screen = Screen::default();
    let (joined, mut has_joined) = mpsc::channel(1);
    let visitor = Visitor {
        commands: [Command::Join(join), say("hello"), say("bye")].into(),
        screen: Arc::clone(&screen),
        joined,
    };
    visit::spawn(visitor, connections).await;
    has_joined.recv().await?;
    Some(screen)
}

/// Checks that each visitor has seen each line of the room once. Returns the number of these lines.
async fn talk(join_attempts: usize) -> usize {
    let connections = TaskSupervisor::new("connections");
    Supervisor::builder()
        .child(connections.child_spec())
        .start()
        .await
        .unwrap();
    let (ann, bob) = tokio::join!(
        visit("ann", join_attempts, &connections),
        visit("bob", join_attempts, &connections)
    );
    quiet().await;
    // `quiet` does not wait for the visitors, which are tasks.
    sleep(Duration::from_secs(15)).await;

    let mut guest = Room::of("tea").join(0, None, None).await.unwrap();
    let Ok(Some(Update::Snapshot { lines, .. })) = guest.recv().await else {
        panic!("the first update is a snapshot");
    };
    for line in &lines {
        let line = format!("{}: {}", line.name, line.text);
        for screen in [&ann, &bob] {
            let screen = screen.lock();
            assert_eq!(
                screen.iter().filter(|shown| **shown == line).count(),
                1,
                "{line}: {screen:?}"
            );
        }
    }
    lines.len()
}

async fn host((): ()) {
    Room::host(()).await.unwrap();
}

#[tokio::test]
async fn each_visitor_sees_each_line_of_its_room_once() {
    // A panic in `join` closes the socket. The visitor then connects again, as the page does.
    explore(|| (), host, async |()| _ = talk(5).await)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}

#[tokio::test]
async fn a_deployment_loses_no_line() {
    explore(|| (), host, async |()| assert_eq!(talk(1).await, 4))
        .faults([Fault::Deploy, Fault::Delay])
        .runs(super::runs())
        .await;
}
