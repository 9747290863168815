//! Durable messages from code that is not a durable server: [`Store::deliver`] and [`Store::prepare`].

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use noex_core::runtime::timeout;
use noex_gen_server::durable::{Durable, Recipient, WakeUp, encode_message};
use parking_lot::Mutex;

use super::Store;
use crate::backend::auxiliary::{Receiver, VALUE_BYTES_MAX};
use crate::backend::{Insert, Key, StoreError};
use crate::messages::receiver_of;

/// How long [`Store::deliver`] waits. It is as long as a call with an ID waits, and outlasts a
/// failover.
const DELIVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum size of a kind and a key together. PostgreSQL can't index much more, and such a message
/// would fail the others of its transaction.
const ADDRESS_BYTES_MAX: usize = 2_048;

impl Store {
    /// Stores a durable message, for example before a web handler responds with 202. The closure
    /// `cast` builds the message, using the same methods as with `cx.deliver`. The receiver does
    /// not have to run on this node.
    ///
    /// # Delivery
    /// Once this method returns `Ok`, the message is applied to the receiver's state exactly once.
    /// It is handled after any messages that were stored earlier by this method or by
    /// [`prepare`](Self::prepare). A receiver treats all of these messages as coming from a single
    /// sender, so a message that fails holds up the later ones.
    ///
    /// # Errors
    /// Returns [`StoreError::Unconfirmed`] if the store does not answer within 30 s, or if this
    /// node loses its lease or stops in the meantime. The message may have been stored, so a retry
    /// can deliver it twice.
    ///
    /// Any other error means that the message was not stored: [`StoreError::TooLarge`] if it
    /// exceeds 2 MiB, [`StoreError::Codec`] if it can't be encoded, [`StoreError::Invalid`] if the
    /// store has no table for messages, and [`StoreError::Unavailable`] if this node has stopped.
    ///
    /// # Cancel safety
    /// If the future is dropped after its first poll, the message may still be stored.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Store, StoreError};
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Wallet(u64);
    /// # #[noex::server(entity, durable, protocol = "wallet")]
    /// # impl Wallet {
    /// #     fn init(_user: i64) -> Self { Self(0) }
    /// #     #[cast] fn deposit(&mut self, cents: u64) { self.0 += cents; }
    /// # }
    ///
    /// async fn reward(store: &Store, user: i64) -> Result<(), StoreError> {
    ///     store.deliver(Wallet::of(user), |to| to.deposit(500)).await
    /// }
    /// ```
    pub fn deliver<R, F>(
        &self,
        to: R,
        cast: F,
    ) -> impl Future<Output = Result<(), StoreError>> + Send + use<R, F>
    where
        R: Recipient,
        F: FnOnce(<R::Server as Durable>::Casts<'_>),
    {
        let message = Outside::new(to, cast);
        let store = self.clone();
        async move {
            let Outside { to, data, wake_up } = message?;
            let stored = timeout(DELIVER_TIMEOUT, async {
                store.leases.check_tables().await?;
                store.outbox.store(to.clone(), data).await
            });
            stored.await.map_err(|_elapsed| {
                StoreError::Unconfirmed(format!("no answer within {DELIVER_TIMEOUT:?}"))
            })??;
            store.wake_anywhere(&to.key, wake_up);
            Ok(())
        }
    }

    /// Turns a durable message into an SQL statement that you can run in your own transaction on
    /// the store's PostgreSQL database. This method does not contact the database. `to` and `cast`
    /// are the same as for [`deliver`](Self::deliver).
    ///
    /// # Delivery
    /// If the transaction commits, no matter how late, the message is applied to the receiver's
    /// state exactly once for each execution of the statement. If the transaction does not commit,
    /// the message is never handled. Messages that were committed before the statement ran are
    /// handled first.
    ///
    /// # Errors
    /// Returns [`StoreError::TooLarge`] if the message exceeds 2 MiB, [`StoreError::Codec`] if it
    /// can't be encoded, and [`StoreError::Invalid`] if the store is not PostgreSQL.
    ///
    /// # Examples
    /// ```
    /// use noex::store::Store;
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Wallet(u64);
    /// # #[noex::server(entity, durable, protocol = "wallet")]
    /// # impl Wallet {
    /// #     fn init(_user: i64) -> Self { Self(0) }
    /// #     #[cast] fn deposit(&mut self, cents: u64) { self.0 += cents; }
    /// # }
    /// # struct Transaction;
    /// # impl Transaction {
    /// #     async fn execute(&self, _: &str, _: &[&&[u8]]) -> std::io::Result<()> { Ok(()) }
    /// #     async fn commit(self) -> std::io::Result<()> { Ok(()) }
    /// # }
    ///
    /// async fn reward(tx: Transaction, user: i64) -> Result<(), Box<dyn std::error::Error>> {
    ///     let message = Store::current()?.prepare(Wallet::of(user), |to| to.deposit(500))?;
    ///     tx.execute(message.sql(), &[&message.bytes()]).await?;
    ///     tx.commit().await?;
    ///     message.wake();
    ///     Ok(())
    /// }
    /// ```
    pub fn prepare<R, F>(&self, to: R, cast: F) -> Result<PreparedMessage, StoreError>
    where
        R: Recipient,
        F: FnOnce(<R::Server as Durable>::Casts<'_>),
    {
        let Outside { to, data, wake_up } = Outside::new(to, cast)?;
        let Some(insert) = self.backend().insert_of(&to, &data) else {
            return Err(StoreError::Invalid(
                "`prepare` needs PostgreSQL; with another store, use `deliver`".into(),
            ));
        };
        Ok(PreparedMessage {
            store: self.clone(),
            to: to.key,
            insert,
            wake_up: Mutex::new(wake_up),
        })
    }

    /// Tells a server on any node to read its messages. The scan of its host does so otherwise.
    fn wake_anywhere(&self, server: &Key, wake_up: WakeUp) {
        if let Some(lease) = self.leases.lease()
            && !lease.wake(server)
        {
            wake_up.send(&lease.node, &server.key);
        }
    }
}

/// A durable message in the form of an SQL statement and its parameter. See [`Store::prepare`] for
/// an example.
#[must_use = "nothing is stored until its statement is run and committed"]
pub struct PreparedMessage {
    store: Store,
    to: Key,
    insert: Insert,
    /// The lock only makes this type `Sync`.
    wake_up: Mutex<WakeUp>,
}

impl PreparedMessage {
    /// Returns the SQL statement, a single `INSERT` that is the same for every message sent to a
    /// given store. The statement fails if you run it against another store's database. The role
    /// that runs it needs the `INSERT` privilege on `noex_message` and the `SELECT` privilege on
    /// `noex_store`.
    #[must_use]
    pub const fn sql(&self) -> &'static str {
        self.insert.sql
    }

    /// Returns the value of the statement's only parameter, `$1`, which is a `bytea`.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.insert.parameter
    }

    /// Tells the receiver to check for the message immediately. Call this after the commit;
    /// otherwise the message waits for about a second. Calling this method after a rollback does
    /// not create a state for the receiver.
    pub fn wake(self) {
        self.store
            .wake_anywhere(&self.to, self.wake_up.into_inner());
    }
}

impl fmt::Debug for PreparedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PreparedMessage({} {:?})", self.to.kind, self.to.key)
    }
}

/// A message that is within the limits.
struct Outside {
    to: Receiver,
    data: Bytes,
    wake_up: WakeUp,
}

impl Outside {
    fn new<R, F>(to: R, cast: F) -> Result<Self, StoreError>
    where
        R: Recipient,
        F: FnOnce(<R::Server as Durable>::Casts<'_>),
    {
        let (to, data) = encode_message(&to, cast)?;
        if to.protocol.len() + to.key.0.len() > ADDRESS_BYTES_MAX {
            let cause = "the name of the message's receiver is too long";
            return Err(StoreError::Codec(cause.into()));
        }
        if data.len() > VALUE_BYTES_MAX {
            return Err(StoreError::TooLarge {
                size: data.len(),
                limit: VALUE_BYTES_MAX,
            });
        }
        Ok(Self {
            to: receiver_of(&to),
            data,
            wake_up: to.wake_up,
        })
    }
}
