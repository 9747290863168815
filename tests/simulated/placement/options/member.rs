//! The children of the programs, which record their lives in the journal of the test's thread.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::register_server;
use tokio::time::{Instant, sleep};

thread_local! {
    pub(super) static JOURNAL: RefCell<Vec<Attempt>> = RefCell::default();
    pub(super) static IS_DATABASE_DOWN: Cell<bool> = const { Cell::new(false) };
}

/// One call of `init`, and the life that has followed it.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) child: String,
    pub(super) node: String,
    pub(super) pid: Pid,
    pub(super) began: Instant,
    /// `None` if `init` has not succeeded.
    pub(super) started: Option<Instant>,
    pub(super) ended: Option<Instant>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Role {
    pub(super) id: String,
    /// How long a writer's `init` takes to notice that the database is down.
    pub(super) connect_timeout: Duration,
}

/// Writers connect to the database in `init`. The other children need nothing.
pub(super) fn is_writer(id: &str) -> bool {
    id.starts_with("writer")
}

/// The place of a server in the journal.
#[derive(Default)]
struct Life(Option<usize>);

impl Life {
    async fn begin(role: Role, node: String, pid: Pid) -> Result<Self, ExitReason> {
        let place = JOURNAL.with_borrow_mut(|journal| {
            journal.push(Attempt {
                child: role.id.clone(),
                node,
                pid,
                began: Instant::now(),
                started: None,
                ended: None,
            });
            journal.len() - 1
        });
        if is_writer(&role.id) && IS_DATABASE_DOWN.get() {
            sleep(role.connect_timeout).await;
            return Err(ExitReason::error("the database is down"));
        }
        JOURNAL.with_borrow_mut(|journal| journal[place].started = Some(Instant::now()));
        Ok(Self(Some(place)))
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if let Some(place) = self.0 {
            JOURNAL.with_borrow_mut(|journal| journal[place].ended = Some(Instant::now()));
        }
    }
}

pub(super) struct Member {
    _life: Life,
}

#[noex::server]
impl Member {
    async fn init(role: Role, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let node = cx.node().id().name().to_owned();
        let _life = Life::begin(role, node, cx.pid()).await?;
        Ok(Self { _life })
    }
}

register_server!(Member);

/// A member whose lost state noex reports.
#[derive(Serialize, Deserialize)]
pub(super) struct MovableMember {
    #[serde(skip)]
    _life: Life,
}

#[noex::server(movable)]
impl MovableMember {
    async fn init(role: Role, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let node = cx.node().id().name().to_owned();
        let _life = Life::begin(role, node, cx.pid()).await?;
        Ok(Self { _life })
    }
}
