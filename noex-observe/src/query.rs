//! `Query`: a request for information about a node, and the server that answers remote queries.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use noex_cluster::Snapshot;
use noex_core::inspect::Role;
use noex_core::{Event, ExitReason, Pid, ReplyTo};
use noex_gen_server::{Context, Flow, GenServer};
use noex_placement::DistributedChildInfo;
use serde::{Deserialize, Serialize};

use crate::processes::{self, Page, ProcessDetail, ProcessRow, SortBy};
use crate::state::{Session, State};
use crate::supervisors::{self, TreeRow};

/// The local name of the `QueryServer` on each node that has an observer.
pub(crate) const NAME: &str = "noex.observer";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Query {
    Nodes,
    Processes { sort: SortBy, rows: Range<usize> },
    Process(Pid),
    SupervisionTrees,
    Names(Range<usize>),
    Placement,
    Sessions,
    Events,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Nodes(Snapshot),
    Processes(Page<ProcessRow>),
    Process(Option<Box<ProcessDetail>>),
    SupervisionTrees(Vec<TreeRow>),
    Names(Page<(Arc<str>, Pid)>),
    Placement(BTreeMap<String, Vec<DistributedChildInfo>>),
    Sessions(Vec<Session>),
    Events(Vec<Event>),
}

pub(crate) async fn answer(state: &State, query: Query) -> Answer {
    let node = &state.node;
    match query {
        Query::Nodes => Answer::Nodes(state.cluster.snapshot()),
        Query::Processes { sort, rows } => {
            Answer::Processes(processes::page(node, sort, rows).await)
        }
        Query::Process(pid) => Answer::Process(processes::detail(node, pid).await.map(Box::new)),
        Query::SupervisionTrees => Answer::SupervisionTrees(supervisors::trees(node).await),
        Query::Names(rows) => Answer::Names(processes::names(node, rows).await),
        Query::Placement => Answer::Placement(supervisors::placement(node).await),
        Query::Sessions => Answer::Sessions(state.sessions()),
        Query::Events => Answer::Events(node.events()),
    }
}

/// Answers the queries of other nodes one at a time, which limits the load that they can cause.
pub(crate) struct QueryServer {
    state: Arc<State>,
}

impl GenServer for QueryServer {
    type Args = Arc<State>;
    type Call = (Query, ReplyTo<Answer>);
    type Cast = ();

    const __ROLE: Role = Role::Service;

    async fn init(state: Arc<State>, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self { state })
    }

    async fn handle_call(&mut self, (query, reply): Self::Call, _cx: &mut Context<Self>) -> Flow {
        reply.send(answer(&self.state, query).await);
        Flow::Continue
    }

    fn protocol() -> &'static str {
        NAME
    }
}
