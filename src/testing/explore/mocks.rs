//! `request` and `Transaction`: how a mock lets the search disturb it.

use std::future::pending;
use std::io;
use std::time::Duration;

use noex_core::{LocalNode, task};
use tokio::time::sleep;

use super::director::Director;
use super::plan::{Failing, Harm, NodeFault};
use super::site::Place;
use super::state::{State, is_host};
use super::store_hooks::disturb;
use super::story::{Weight, Who};
use crate::simulated_store::{Inserted, SimulatedStore};
use crate::store::PreparedMessage;
use crate::testing::rest_guard::OwnStore;

/// A refusal takes this long. Otherwise a loop that tries a request until it succeeds would block
/// the thread during an outage.
const REFUSAL_TIME: Duration = Duration::from_millis(100);

/// Runs `work` as a simulated request to another service. Use this function in each method of a
/// mock.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// In [`explore`](super::explore), the request can be slow, or it can fail before or after `work`
/// runs. It can also fail immediately and still run `work` much later. `work` runs on the same node
/// as the test scenario, so it continues even if the caller's node crashes. Outside of `explore`,
/// this function just awaits `work`.
///
/// # Errors
/// Returns an error of kind `TimedOut` if a fault is injected. In that case, `work` may already
/// have run, or may still run later.
///
/// # Examples
/// ```
/// use std::collections::BTreeSet;
/// use std::sync::{Arc, Mutex};
///
/// /// Charges once for each idempotency key.
/// #[derive(Clone, Default)]
/// struct Bank(Arc<Mutex<BTreeSet<String>>>);
///
/// impl Bank {
///     async fn charge(&self, key: String) -> std::io::Result<()> {
///         let charges = self.0.clone();
///         let work = async move { _ = charges.lock().unwrap().insert(key) };
///         noex::testing::request("charge", work).await
///     }
/// }
/// ```
pub async fn request<T>(name: &str, work: impl Future<Output = T> + Send + 'static) -> io::Result<T>
where
    T: Send + 'static,
{
    disturbed(format!("request {name:?}"), work).await
}

/// A transaction in the database behind a test cluster's store. Use it in your database mock to
/// send messages created by [`Store::prepare`](crate::store::Store::prepare).
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// Dropping the transaction rolls it back. In [`explore`](super::explore), the commit is subject to
/// the same faults as a [`request`].
///
/// # Examples
/// ```
/// use std::sync::{Arc, Mutex};
///
/// use noex::store::PreparedMessage;
/// use noex::testing::Transaction;
///
/// #[derive(Clone, Default)]
/// struct Users(Arc<Mutex<Vec<i64>>>);
///
/// impl Users {
///     async fn sign_up(&self, user: i64, bonus: &PreparedMessage) -> std::io::Result<()> {
///         let mut tx = Transaction::begin();
///         tx.execute(bonus);
///         let users = self.0.clone();
///         tx.commit(move || users.lock().unwrap().push(user)).await
///     }
/// }
/// ```
#[derive(Debug)]
#[must_use = "a transaction rolls back unless it is committed"]
pub struct Transaction {
    store: SimulatedStore,
    messages: Vec<Inserted>,
}

impl Transaction {
    /// Begins a transaction in the current node's store.
    ///
    /// # Panics
    /// Panics if the current node is not using a test cluster's store.
    pub fn begin() -> Self {
        let own = LocalNode::current().and_then(|node| node.extension::<OwnStore>());
        let own = own.expect("a transaction begins on a node with the store of a test cluster");
        Self {
            store: own.0.clone(),
            messages: Vec::new(),
        }
    }

    /// Executes the statement in `message`. The message is delivered after the transaction commits.
    ///
    /// # Panics
    /// Panics if the message was prepared for PostgreSQL.
    pub fn execute(&mut self, message: &PreparedMessage) {
        let inserted = self.store.insert(message.bytes());
        (self.messages).push(inserted.expect("the message is for the store of a test cluster"));
    }

    /// Stores the transaction's messages and runs `change` in one atomic operation. Use `change` to
    /// update the mock's own tables.
    ///
    /// # Errors
    /// Fails in the same way as [`request`]. After an error, the transaction may have rolled back,
    /// may have committed, or may commit later.
    pub async fn commit<T>(self, change: impl FnOnce() -> T + Send + 'static) -> io::Result<T>
    where
        T: Send + 'static,
    {
        let work = async move {
            self.store.commit(self.messages);
            change()
        };
        disturbed("the commit of a transaction".into(), work).await
    }
}

async fn disturbed<T>(what: String, work: impl Future<Output = T> + Send + 'static) -> io::Result<T>
where
    T: Send + 'static,
{
    let Some(director) = Director::current() else {
        return Ok(work.await);
    };
    if director.act(|state| crashes_before(state, &what)) {
        return pending().await;
    }
    let Some((client, actor, harm)) = begin(&director, &what) else {
        return Ok(work.await);
    };
    let no_answer = || io::Error::new(io::ErrorKind::TimedOut, "no answer");
    let failing = match harm {
        Some(Harm::Fail(Failing::Refused, _)) => {
            director.during_run(|state| state.recover_after(2 * REFUSAL_TIME));
            sleep(REFUSAL_TIME).await;
            return Err(no_answer());
        }
        Some(Harm::Fail(failing, _)) => Some(failing),
        Some(_) | None => None,
    };

    let number = begin_request(&mut director.state(), &actor, &what, harm);
    let running = task::spawn(&client, async move {
        let delay = harm.map_or(Duration::ZERO, Harm::time);
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let (text, weight) = match failing {
            None => (what.clone(), Weight::Usual),
            Some(Failing::Late(_)) => (format!("{what} takes effect now"), Weight::Usual),
            Some(_) => (what.clone(), Weight::Minor),
        };
        director.during_run(|state| state.tell(&actor, &what, text, weight));
        let value = work.await;
        director.during_run(|state| {
            state.activity.end_request(number, state.now());
            state.timeline.handle_change(state.now());
        });
        value
    });

    if let Some(Failing::Late(_)) = failing {
        return Err(no_answer());
    }
    match (running.await, failing) {
        (Ok(value), None) => Ok(value),
        (Ok(_), Some(_)) | (Err(_), _) => Err(no_answer()),
    }
}

/// Returns the node of the scenario, the caller, and the harm to its request.
fn begin(director: &Director, what: &str) -> Option<(LocalNode, Who, Option<Harm>)> {
    director.during_run(|state| {
        let actor = state.actor();
        let harm = disturb(state, &actor, what, Place::Request(actor.give_up_time()));
        state.restarts.handle_outside_input(&actor.who);
        Some((state.client()?.clone(), actor.who, harm))
    })
}

/// Returns `true` if the node of the caller crashes before it has sent `what`.
pub(super) fn crashes_before(state: &mut State, what: &str) -> bool {
    let who = state.actor().who;
    state.tells_all()
        && is_host(&who.node)
        && matches!(
            state.meet_at(&who, what, Place::Node),
            Some(Harm::Node(NodeFault::Crash, _))
        )
}

/// Returns the number of the request.
fn begin_request(state: &mut State, who: &Who, what: &str, harm: Option<Harm>) -> usize {
    if let Some(harm) = harm.filter(|_| state.has_all_servers()) {
        state.recover_after(harm.time());
    }
    state.activity.begin_request(who.does(what), state.now())
}
