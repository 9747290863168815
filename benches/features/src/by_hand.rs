//! The baselines that use no noex: a tokio task with a channel, and a redb table.

use std::io::{BufWriter, Write, stdout};
use std::path::Path;

use redb::{Database, ReadOnlyDatabase, ReadableDatabase, ReadableTable, TableDefinition};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::Outcome;
use crate::suite::{check, scratch_folder};

enum Message {
    Double(u64, oneshot::Sender<u64>),
    Bump,
    Reach(u64, oneshot::Sender<u64>),
}

/// A task that does what a `Worker` does. It ends with the last of its clones.
#[derive(Clone)]
pub struct Actor(mpsc::UnboundedSender<Message>);

impl Actor {
    pub fn start() -> Self {
        Self::start_with_handle().0
    }

    pub fn start_with_handle() -> (Self, JoinHandle<()>) {
        let (sender, mut messages) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            let mut count = 0;
            let mut waiter = None;
            while let Some(message) = messages.recv().await {
                match message {
                    Message::Double(number, reply) => _ = reply.send(2 * number),
                    Message::Bump => count += 1,
                    Message::Reach(goal, reply) => waiter = Some((goal, reply)),
                }
                if let Some((_, reply)) = waiter.take_if(|(goal, _)| count >= *goal) {
                    _ = reply.send(std::mem::take(&mut count));
                }
            }
        });
        (Self(sender), task)
    }

    pub fn many(count: u64) -> Vec<Self> {
        (0..count).map(|_| Self::start()).collect()
    }

    pub async fn double(&self, number: u64) -> Outcome<u64> {
        let (reply, answer) = oneshot::channel();
        self.0.send(Message::Double(number, reply))?;
        Ok(answer.await?)
    }

    pub fn bump(&self) {
        self.0.send(Message::Bump).expect("the task runs");
    }

    pub async fn reach(&self, goal: u64) -> Outcome {
        let (reply, answer) = oneshot::channel();
        self.0.send(Message::Reach(goal, reply))?;
        check(answer.await?, goal)
    }
}

const STATES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("states");

/// A table of values in MessagePack, with named fields as in noex.
pub struct Table {
    database: Database,
    _folder: Option<TempDir>,
}

impl Table {
    pub fn new() -> Outcome<Self> {
        let folder = scratch_folder()?;
        let mut table = Self::at(&folder.path().join("table"))?;
        table._folder = Some(folder);
        Ok(table)
    }

    pub fn at(file: &Path) -> Outcome<Self> {
        Ok(Self {
            database: Database::create(file)?,
            _folder: None,
        })
    }

    /// Stores `value` under each key, in one durable transaction.
    pub fn put(&self, keys: impl IntoIterator<Item = u64>, value: &impl Serialize) -> Outcome {
        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(STATES)?;
        for key in keys {
            table.insert(key, &*rmp_serde::to_vec_named(value)?)?;
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    /// Removes the keys in one durable transaction, and decodes their values.
    pub fn remove<T: DeserializeOwned>(&self, keys: impl Iterator<Item = u64>) -> Outcome<Vec<T>> {
        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(STATES)?;
        let mut values = Vec::new();
        for key in keys {
            let bytes = table.remove(key)?.ok_or("the key is missing")?;
            values.push(rmp_serde::from_slice(bytes.value())?);
        }
        drop(table);
        transaction.commit()?;
        Ok(values)
    }

    /// Returns at most `count` values, from the key `first` on.
    pub fn read<T: DeserializeOwned>(&self, first: u64, count: u64) -> Outcome<Vec<T>> {
        let table = self.database.begin_read()?.open_table(STATES)?;
        let mut values = Vec::new();
        for entry in table.range(first..)?.take(count as usize) {
            values.push(rmp_serde::from_slice(entry?.1.value())?);
        }
        Ok(values)
    }
}

/// Prints the first values of a [`Table`] as lines of JSON.
pub fn print_states(file: &str, count: usize) -> Outcome {
    let database = ReadOnlyDatabase::open(file)?;
    let table = database.begin_read()?.open_table(STATES)?;
    let mut output = BufWriter::new(stdout().lock());
    for entry in table.iter()?.take(count) {
        let state: serde_json::Value = rmp_serde::from_slice(entry?.1.value())?;
        writeln!(output, "{state}")?;
    }
    Ok(output.flush()?)
}
