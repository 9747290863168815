//! States that only a canary can decode, although they have no newer format.
//!
//! A state can also be damaged. So its slot only moves to a host that has shown that it can decode
//! the state. Otherwise one bad row would give all keys of its slot to an untried release.

use std::time::Duration;

use noex_core::{EventKind, LocalNode, Pid, ReplyTo, Share, report, task};
use noex_durable::UndecodedState;
use noex_gen_server::versions::{EncodedState, contained};
use noex_gen_server::{Context, GenServer};

use super::client::DistributedSupervisorCall;
use super::server::{DistributedSupervisor, Posted};
use super::shares::share_of;
use crate::plan::Input;

/// How long a host with a share has for its answer. The next start of the entity asks again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl DistributedSupervisor {
    /// Looks for a host with a share that can decode a state, and tells the state's entity.
    pub(super) fn give_to_canary(&mut self, request: UndecodedState, cx: &Context<Self>) {
        let mut canaries = Vec::new();
        // A canary that can't decode a state has failed, and must not hide that.
        if share_of(cx.node()) == Share::OFF {
            canaries.extend(self.hosts.shares.keys().copied());
            canaries.retain(|canary| self.hosts.tries_states(canary.creation()));
        }
        if canaries.is_empty() {
            let _server_has_ended = request.may_move.send(false);
            return;
        }
        let asking = ask_in_turn(cx.node().clone(), cx.pid(), canaries, request);
        self.tasks.spawn(task::within(cx.node(), asking));
    }

    /// Answers whether the entities of this host can load `state`.
    pub(super) fn try_state(&mut self, state: EncodedState, reply: ReplyTo<bool>) {
        let Some(load) = self.servers.load_state() else {
            return reply.send(false);
        };
        self.tasks.spawn(async move {
            let loads = contained(|| load(&state).is_ok());
            reply.send(loads.unwrap_or(false));
        });
    }
}

async fn ask_in_turn(node: LocalNode, host: Pid, canaries: Vec<Pid>, request: UndecodedState) {
    let UndecodedState {
        item,
        state,
        reason,
        may_move,
        ..
    } = request;
    for canary in canaries {
        let data = state.data.clone();
        let question = |reply| DistributedSupervisorCall::CanLoad(state.format, data, reply);
        let answer = DistributedSupervisor::call(canary, question).timeout(ANSWER_TIMEOUT);
        if answer.await != Ok(true) {
            continue;
        }
        let to = canary.creation();
        let canary = node.node_of(to).map(|id| id.name().to_owned());
        report!(
            warn, node, EventKind::StateNeedsCanary, %item, canary?, reason,
            "a state can only be loaded by a node with a share: giving it the slot; its release has \
             changed the state without raising `format`, so keep that node until another release \
             can load the state"
        );
        Posted::Input(Input::Unloadable { item, to }).post(&node, host);
        let _server_has_ended = may_move.send(true);
        return;
    }
    let _server_has_ended = may_move.send(false);
}
