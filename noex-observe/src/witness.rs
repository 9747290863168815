//! `Witness`: the server that receives the last events of neighbours that stop.
//!
//! The counters of a node end with it, usually before the next scrape. But that is when states are
//! lost, and when a root supervisor gives up. So the neighbours report these events instead.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use noex_core::inspect::Role;
use noex_core::{EventKind, ExitReason};
use noex_gen_server::{Context, Flow, GenServer};

use crate::last_events::{LastEvent, LastEvents, REPORT_TIME};
use crate::state::State;

const NAME: &str = "noex.witness";

/// The events of an ordinary deployment. A node that had no others sends nothing.
const ROUTINE: [EventKind; 6] = [
    EventKind::NodeUp,
    EventKind::NodeLeft,
    EventKind::SeedUnreachable,
    EventKind::ChildMoved,
    EventKind::ChildrenClaimed,
    EventKind::SlotsMoved,
];

/// Sends the recent events of this node to its neighbours. It also sends those that it reports for
/// other nodes, because a deployment can replace several nodes between two scrapes.
pub(crate) fn tell_neighbours(state: &State) {
    let node = &state.node;
    let now = node.uptime();
    let mut own = LastEvents::default();
    let events = node.events().into_iter();
    for event in events.filter(|event| !ROUTINE.contains(&event.kind)) {
        let time = event.time.duration_since(UNIX_EPOCH).unwrap_or_default();
        let event = LastEvent {
            node: node.id().clone(),
            kind: event.kind,
            remaining: REPORT_TIME.saturating_sub(node.wall_clock().saturating_sub(time)),
        };
        own.add(event, now);
    }

    let events = [own.current(now), state.last_events.lock().current(now)].concat();
    if events.is_empty() {
        return;
    }

    let _inside = node.enter_block();
    let neighbours = node.neighbours().into_iter();
    for peer in neighbours.filter_map(|neighbour| node.node_of(neighbour)) {
        // One neighbour is enough, and the log has the events in any case.
        drop(Witness::cast((NAME, &peer), events.clone()));
    }
}

pub(crate) struct Witness {
    state: Arc<State>,
}

impl GenServer for Witness {
    type Args = Arc<State>;
    type Call = ();
    type Cast = Vec<LastEvent>;

    const __ROLE: Role = Role::Service;

    async fn init(state: Arc<State>, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self { state })
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, events: Vec<LastEvent>, cx: &mut Context<Self>) -> Flow {
        let mut known = self.state.last_events.lock();
        let now = cx.node().uptime();
        for event in events {
            known.add(event, now);
        }
        Flow::Continue
    }

    fn protocol() -> &'static str {
        NAME
    }
}
