//! `Clients`: the clients of one node, each in a task.

use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::future::join_all;
use noex::Connection;
use noex::prelude::*;
use tokio::sync::watch;

use super::layout::SEATS;
use super::room::{Event, Room, RoomClient};
use super::tally::Tally;

/// Dropping this ends the tasks.
pub struct Clients {
    seats: watch::Sender<usize>,
    tally: SharedTally,
}

impl Clients {
    /// The part of a connection that is in its task, and so is allocated before it opens.
    pub const HANDLE_SIZE: usize = size_of::<Connection<Event>>();

    /// Starts the tasks on the current node, and their rooms. No client connects yet.
    pub async fn start(numbers: impl Iterator<Item = usize>) -> Self {
        let seats = watch::Sender::new(0);
        let tally = SharedTally::default();
        let mut starts = Vec::new();
        for number in numbers {
            let client = Client {
                number,
                people: 0,
                tally: tally.clone(),
            };
            noex::spawn(client.run(seats.subscribe()));
            starts.push(async move {
                let room = Room::of(number / SEATS);
                room.locate().await.expect("the room starts");
            });
        }
        join_all(starts).await;
        Self { seats, tally }
    }

    /// Connects the clients in the first `seats` seats of each room, and disconnects the others.
    pub fn fill(&self, seats: usize) {
        self.seats.send_replace(seats);
    }

    pub fn tally(&self) -> Tally {
        self.tally.lock().clone()
    }
}

#[derive(Clone, Default)]
struct SharedTally(Arc<Mutex<Tally>>);

impl SharedTally {
    fn lock(&self) -> MutexGuard<'_, Tally> {
        self.0.lock().expect("counting does not panic")
    }
}

struct Client {
    number: usize,
    people: usize,
    tally: SharedTally,
}

impl Client {
    async fn run(mut self, mut seats: watch::Receiver<usize>) {
        let seat = self.number % SEATS;
        while seats.wait_for(|filled| seat < *filled).await.is_ok() {
            tokio::select! {
                biased;
                left = seats.wait_for(|filled| seat >= *filled) => {
                    if left.is_err() {
                        return;
                    }
                }
                () = self.read() => panic!("a room has closed a connection"),
            }
            self.show_people(0);
        }
    }

    async fn read(&mut self) {
        let user = format!("user {:06}", self.number);
        let room = Room::of(self.number / SEATS);
        let mut events = room.join(user).await.expect("the room answers");

        let mut last_host = None;
        let mut shown = 0;
        while let Some(event) = events.recv().await.expect("the room comes back") {
            match event {
                Event::Snapshot { host, last_line } => {
                    shown = last_line;
                    self.show_people(0);
                    let mut tally = self.tally.lock();
                    match last_host.replace(host) {
                        Some(last) if last == host => tally.needless_snapshots += 1,
                        Some(last) => *tally.snapshots.entry(last).or_default() += 1,
                        None => {}
                    }
                }
                Event::Line { number, .. } => {
                    let mut tally = self.tally.lock();
                    tally.lines += 1;
                    tally.gaps += usize::from(number != shown + 1);
                    shown = number;
                }
                Event::People(people) => self.show_people(people.len()),
            }
        }
    }

    fn show_people(&mut self, count: usize) {
        let mut tally = self.tally.lock();
        tally.people = tally.people - self.people + count;
        self.people = count;
    }
}
