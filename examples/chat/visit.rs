//! `Visit`: the stay of one client in one room.

use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::registry::{Missed, Presence};
use tokio::time::{Instant, sleep_until, timeout};

use crate::Failure;
use crate::client::{Client, Command, Event, Join, Person};
use crate::room::{self, Line, Position, Room, RoomClient};

const NAME_CHARS_MAX: usize = 32;
const TEXT_CHARS_MAX: usize = 1_024;
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);
/// A client that does not read for this long is disconnected. It delays no other client.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after each command, so that one client can't flood a room.
const COMMAND_PAUSE: Duration = Duration::from_millis(50);
/// After a crash, all listeners get `Missed` at once. A random delay spreads their calls.
const RELOAD_DELAY_MAX: Duration = Duration::from_secs(2);

/// Serves a client in a task of its own, until its connection ends.
pub(crate) async fn spawn(client: impl Client, connections: &TaskSupervisor) {
    // The future is large, and each future around it would otherwise reserve room for it again.
    let connection = Box::pin(serve(client));
    let task = async move {
        if let Err(error) = connection.await {
            tracing::info!(%error, "connection failed: closing it");
        }
    };
    if let Err(error) = connections.spawn_unlinked(task).await {
        tracing::warn!(%error, "cannot serve a connection: closing it");
    }
}

async fn serve(mut client: impl Client) -> Result<(), Failure> {
    let mut next = match timeout(JOIN_TIMEOUT, client.recv()).await? {
        Some(Command::Join(join)) => Some(join),
        Some(_) => return Err("the first command must be `join`".into()),
        None => None,
    };
    while let Some(join) = next {
        next = Visit::new(&mut client, join).run().await?;
    }
    Ok(())
}

struct Visit<'a, C> {
    client: &'a mut C,
    room: String,
    name: Option<String>,
    /// Lists the visitor on all nodes, until it is dropped or this node is down.
    member: Option<Presence<Person>>,
    /// The last line that the client has.
    shown: Option<Position>,
    /// When to ask the room for its latest lines, if the client may lack some.
    reload_at: Option<Instant>,
}

impl<'a, C: Client> Visit<'a, C> {
    fn new(client: &'a mut C, join: Join) -> Self {
        Self {
            client,
            room: clean(join.room.trim(), NAME_CHARS_MAX),
            name: join.name.map(|name| clean(name.trim(), NAME_CHARS_MAX)),
            member: None,
            shown: None,
            reload_at: None,
        }
    }

    /// Returns the next room of the client, or `None` when its connection has ended.
    async fn run(&mut self) -> Result<Option<Join>, Failure> {
        let group = room::group(&self.room);
        // Listening comes before loading, so that no line falls between the two.
        let mut lines = group.listen::<Arc<Line>>().await?;
        if let Some(name) = self.name.clone() {
            let person = Person {
                name,
                is_typing: false,
            };
            self.member = Some(group.enter(&person).await?);
        }
        // Each watcher keeps the whole list, so this suits rooms of up to some hundred people.
        let mut people = group.watch::<Person>()?;

        let joined = Event::Joined {
            room: &self.room,
            name: self.name.as_deref(),
        };
        send(self.client, joined).await?;
        self.reload().await?;

        let mut paused_until = Some(Instant::now() + COMMAND_PAUSE);
        loop {
            tokio::select! {
                line = lines.recv() => match line.ok_or("the node has stopped")? {
                    // The reload brings this line too, after those that are missing.
                    Ok(_) if self.reload_at.is_some() => {}
                    Ok(line) => self.show(&line).await?,
                    Err(Missed) => self.reload_later().await?,
                },
                () = reached(self.reload_at) => self.reload().await?,
                Some(changes) = people.recv() => self.show_people(changes).await?,
                command = self.client.recv(), if paused_until.is_none() => {
                    match command {
                        None => return Ok(None),
                        Some(Command::Join(join)) => return Ok(Some(join)),
                        Some(Command::Say { text }) => self.say(&text).await?,
                        Some(Command::Typing { is_typing }) => self.set_typing(is_typing)?,
                        Some(Command::Who) => self.show_names().await?,
                    }
                    paused_until = Some(Instant::now() + COMMAND_PAUSE);
                }
                () = reached(paused_until) => paused_until = None,
            }
        }
    }

    async fn show(&mut self, line: &Line) -> Result<(), Failure> {
        // A line can come both from a reload and from the listener.
        if !line.is_after(self.shown) {
            return Ok(());
        }
        if let Some(shown) = self.shown
            && !line.is_directly_after(shown)
        {
            self.notify("Some lines may be missing here.").await?;
        }
        self.shown = Some(line.position);
        let Line { name, text, .. } = line;
        send(self.client, Event::Line { name, text }).await
    }

    async fn reload_later(&mut self) -> Result<(), Failure> {
        if self.reload_at.is_some() {
            return Ok(());
        }
        self.reload_at = Some(Instant::now() + RELOAD_DELAY_MAX.mul_f64(rand::random()));
        send(self.client, Event::Behind).await
    }

    async fn reload(&mut self) -> Result<(), Failure> {
        self.reload_at = None;
        let Ok(lines) = Room::of(self.room.as_str()).lines_after(self.shown).await else {
            // The room is busy, or has not started again after a crash.
            return self.reload_later().await;
        };
        for line in lines {
            self.show(&line).await?;
        }
        send(self.client, Event::CaughtUp).await
    }

    async fn show_people(&mut self, changes: Vec<(Pid, Option<Person>)>) -> Result<(), Failure> {
        let changes = changes
            .into_iter()
            .map(|(pid, person)| (pid.to_string(), person))
            .collect();
        send(self.client, Event::People { changes }).await
    }

    async fn say(&mut self, text: &str) -> Result<(), Failure> {
        let Some(name) = self.name.clone() else {
            return self.notify("Choose a name first.").await;
        };
        let text = clean(text, TEXT_CHARS_MAX);
        if let Err(error) = Room::of(self.room.as_str()).say(name, text).await {
            tracing::warn!(room = self.room, %error, "cannot send a line: telling its author");
            self.notify("Your last line may not have been sent.")
                .await?;
        }
        Ok(())
    }

    async fn show_names(&mut self) -> Result<(), Failure> {
        let people = room::group(&self.room).values::<Person>();
        let mut names: Vec<_> = people.into_iter().map(|(_, person)| person.name).collect();
        names.sort();
        self.notify(&format!("here: {}", names.join(", "))).await
    }

    async fn notify(&mut self, text: &str) -> Result<(), Failure> {
        send(self.client, Event::Notice { text }).await
    }

    fn set_typing(&self, is_typing: bool) -> Result<(), Failure> {
        if let Some(member) = &self.member
            && let Some(name) = self.name.clone()
        {
            member.set(&Person { name, is_typing })?;
        }
        Ok(())
    }
}

async fn send(client: &mut impl Client, event: Event<'_>) -> Result<(), Failure> {
    match timeout(SEND_TIMEOUT, client.send(event)).await {
        Ok(result) => result,
        Err(_elapsed) => Err("the client does not read".into()),
    }
}

/// Waits until the deadline, or for ever if there is none.
async fn reached(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Shortens a text, and removes the characters that would control the terminals of other users.
fn clean(text: &str, chars_max: usize) -> String {
    let printable = text.chars().filter(|letter| !letter.is_control());
    printable.take(chars_max).collect()
}
