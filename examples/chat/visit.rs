//! `Visit`: the stay of one client in one room.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex::HttpStatus;
use noex::prelude::*;
use tokio::time::{Instant, sleep_until, timeout};

use crate::Failure;
use crate::client::{Client, Command, Event, Join};
use crate::room::{Line, Person, Position, Room, RoomClient, Update, VisitId};

const NAME_CHARS_MAX: usize = 32;
const TEXT_CHARS_MAX: usize = 1_024;
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);
/// A client that does not read for this long is disconnected. It delays no other client.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after each command, so that one client can't flood a room.
const COMMAND_PAUSE: Duration = Duration::from_millis(50);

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
    id: VisitId,
    /// The last line that the client has.
    shown: Option<Position>,
    /// The people that the client has. Each visit keeps them, which suits some hundred in a room.
    names: BTreeMap<VisitId, String>,
}

impl<'a, C: Client> Visit<'a, C> {
    fn new(client: &'a mut C, join: Join) -> Self {
        Self {
            client,
            room: clean(join.room.trim(), NAME_CHARS_MAX),
            name: join.name.map(|name| clean(name.trim(), NAME_CHARS_MAX)),
            id: rand::random(),
            shown: None,
            names: BTreeMap::new(),
        }
    }

    /// Returns the next room of the client, or `None` when its connection has ended.
    async fn run(&mut self) -> Result<Option<Join>, Failure> {
        let room = Room::of(self.room.as_str());
        let mut updates = room.join(self.id, self.name.clone(), None).await?;
        let joined = Event::Joined {
            room: &self.room,
            name: self.name.as_deref(),
        };
        send(self.client, joined).await?;

        let mut paused_until = Some(Instant::now() + COMMAND_PAUSE);
        loop {
            tokio::select! {
                update = updates.recv() => {
                    self.show(update?.ok_or("the room has closed")?).await?;
                    // If there is another snapshot, it only has the lines that the client lacks.
                    updates.resume_with(room.join(self.id, self.name.clone(), self.shown));
                }
                command = self.client.recv(), if paused_until.is_none() => {
                    match command {
                        None => return Ok(None),
                        Some(Command::Join(join)) => return Ok(Some(join)),
                        Some(Command::Say { text }) => self.say(&text).await?,
                        Some(Command::Typing { is_typing }) => self.set_typing(is_typing),
                        Some(Command::Who) => self.show_names().await?,
                    }
                    paused_until = Some(Instant::now() + COMMAND_PAUSE);
                }
                () = reached(paused_until) => paused_until = None,
            }
        }
    }

    async fn show(&mut self, update: Update) -> Result<(), Failure> {
        match update {
            Update::Snapshot { lines, people } => {
                for line in lines {
                    self.show_line(&line).await?;
                }
                send(self.client, Event::CaughtUp).await?;
                self.show_people(people).await
            }
            Update::Line(line) => self.show_line(&line).await,
            Update::Person(id, person) => self.show_people([(id, person)].into()).await,
            Update::Present(present) => self.remove_absent(&present).await,
        }
    }

    async fn show_line(&mut self, line: &Line) -> Result<(), Failure> {
        if let Some(shown) = self.shown
            && !line.is_directly_after(shown)
        {
            self.notify("Some lines may be missing here.").await?;
        }
        self.shown = Some(line.position);
        let Line { name, text, .. } = line;
        send(self.client, Event::Line { name, text }).await
    }

    async fn show_people(&mut self, people: BTreeMap<VisitId, Person>) -> Result<(), Failure> {
        let mut changes = BTreeMap::new();
        for (id, person) in people {
            self.names.insert(id, person.name.clone());
            changes.insert(id, Some(person));
        }
        send(self.client, Event::People { changes }).await
    }

    async fn remove_absent(&mut self, present: &BTreeSet<VisitId>) -> Result<(), Failure> {
        let mut changes = BTreeMap::new();
        for (id, _name) in self.names.extract_if(.., |id, _| !present.contains(id)) {
            changes.insert(id, None);
        }
        if changes.is_empty() {
            return Ok(());
        }
        send(self.client, Event::People { changes }).await
    }

    async fn say(&mut self, text: &str) -> Result<(), Failure> {
        let Some(name) = self.name.clone() else {
            return self.notify("Choose a name first.").await;
        };
        let text = clean(text, TEXT_CHARS_MAX);
        if let Err(error) = Room::of(self.room.as_str()).say(name, text).await {
            if !error.is_overload() {
                tracing::warn!(room = self.room, %error, "cannot send a line: telling its author");
            }
            self.notify("Your last line may not have been sent.")
                .await?;
        }
        Ok(())
    }

    async fn show_names(&mut self) -> Result<(), Failure> {
        let mut names: Vec<_> = self.names.values().cloned().collect();
        names.sort();
        self.notify(&format!("here: {}", names.join(", "))).await
    }

    async fn notify(&mut self, text: &str) -> Result<(), Failure> {
        send(self.client, Event::Notice { text }).await
    }

    fn set_typing(&self, is_typing: bool) {
        if let Err(error) = Room::of(self.room.as_str()).set_typing(self.id, is_typing) {
            tracing::info!(room = self.room, %error, "cannot report typing: skipping it");
        }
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
