//! `Member`: a server that starts the children of its `Plan`, and writes down what happens to it.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use noex::gen_server::Start;
use noex::prelude::*;
use parking_lot::Mutex;
use tokio::time::sleep;

pub(super) const MILLISECOND: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const FOREVER: Duration = Duration::from_hours(1_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Started,
    Worked,
    Terminating,
    Terminated,
    Dropped,
}

/// The events of all members, each with the name of its member.
#[derive(Debug, Clone, Default)]
pub(super) struct Journal(Arc<Mutex<Vec<(String, Event)>>>);

impl Journal {
    pub(super) fn write(&self, name: &str, event: Event) {
        self.0.lock().push((name.to_owned(), event));
    }

    /// Returns the members that have had this event, in order.
    pub(super) fn names(&self, event: Event) -> Vec<String> {
        let entries = self.0.lock();
        let matching = entries.iter().filter(|(_, other)| *other == event);
        matching.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn count(&self, name: &str, event: Event) -> usize {
        let names = self.names(event);
        names.iter().filter(|other| *other == name).count()
    }

    pub(super) fn position(&self, name: &str, event: Event) -> Option<usize> {
        let entries = self.0.lock();
        entries
            .iter()
            .position(|entry| entry.0 == name && entry.1 == event)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Tie {
    #[default]
    Owned,
    Linked,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    /// The local name of the member.
    pub(super) name: String,
    pub(super) tie: Tie,
    pub(super) traps_exits: bool,
    /// How long its `terminate` takes.
    pub(super) stops_in: Duration,
    pub(super) stop_timeout: Option<Duration>,
    /// The member that it calls in `terminate`.
    pub(super) needs: Option<&'static str>,
    /// How its `init` ends, after it has started the children.
    pub(super) fails_to_start: Option<fn() -> ExitReason>,
    pub(super) children: Vec<Self>,
}

impl Plan {
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            stops_in: MILLISECOND * 10,
            ..Self::default()
        }
    }

    /// A linked child that traps exits, and so stops gracefully after its parent.
    pub(super) fn linked(name: &str) -> Self {
        Self {
            tie: Tie::Linked,
            traps_exits: true,
            ..Self::new(name)
        }
    }

    pub(super) fn stops_in(self, stops_in: Duration) -> Self {
        Self { stops_in, ..self }
    }

    pub(super) fn needs(self, name: &'static str) -> Self {
        Self {
            needs: Some(name),
            ..self
        }
    }

    pub(super) fn with(self, children: impl IntoIterator<Item = Self>) -> Self {
        let children = children.into_iter().collect();
        Self { children, ..self }
    }

    pub(super) fn start(&self, journal: &Journal) -> Start<Member> {
        Member::start((self.clone(), journal.clone())).name(self.name.clone())
    }

    /// Boxed, because the future is part of the `init` that it runs.
    fn start_below(&self, parent: Pid, journal: &Journal) -> Started {
        let mut start = match self.tie {
            Tie::Owned => self.start(journal).owned_by(parent),
            Tie::Linked => self.start(journal).link_with(parent),
        };
        if let Some(timeout) = self.stop_timeout {
            start = start.stop_timeout(timeout);
        }
        Box::pin(start)
    }
}

type Started = Pin<Box<dyn Future<Output = Result<ServerRef<Member>, StartError>> + Send>>;

pub(super) struct Member {
    plan: Plan,
    journal: Journal,
}

#[noex::server]
impl Member {
    async fn init(
        plan: Plan,
        journal: Journal,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        cx.trap_exit(plan.traps_exits);
        for child in &plan.children {
            child.start_below(cx.pid(), &journal).await?;
        }
        if let Some(fail) = plan.fails_to_start {
            return Err(fail());
        }
        journal.write(&plan.name, Event::Started);
        Ok(Self { plan, journal })
    }

    #[cast]
    pub(super) async fn work(&self, time: Duration) {
        sleep(time).await;
        self.journal.write(&self.plan.name, Event::Worked);
    }

    #[call]
    pub(super) fn save(&self) {
        self.journal.write(&self.plan.name, Event::Worked);
    }

    #[call]
    #[expect(clippy::panic, reason = "this is the fault")]
    pub(super) fn crash(&self) {
        panic!("{} crashes", self.plan.name);
    }

    #[cast]
    pub(super) fn fail(&self) -> Flow {
        Flow::Stop(ExitReason::error("no disk"))
    }

    #[cast]
    pub(super) fn refuse(&self) -> Result<(), &'static str> {
        Err("no port")
    }

    #[terminate]
    async fn finish(&self) {
        self.journal.write(&self.plan.name, Event::Terminating);
        sleep(self.plan.stops_in).await;
        if let Some(other) = self.plan.needs {
            Self::at(other).save().await.unwrap();
        }
        self.journal.write(&self.plan.name, Event::Terminated);
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.journal.write(&self.plan.name, Event::Dropped);
    }
}

pub(super) fn kill(node: &Node, name: &str) {
    let local = node.local();
    if let Some(pid) = local.whereis(name) {
        local.exit(local.pid(), pid, ExitReason::Killed).unwrap();
    }
}
