//! What clients, the coordinator, replicas and hosts tell each other.

use std::time::Duration;

use bytes::Bytes;
use noex_core::{Creation, LocalNode, Pid, ReplyTo};
use noex_gen_server::StartError;
use noex_supervisor::supervisor::StartChildError;
use serde::{Deserialize, Serialize};

use super::info::DynamicChildInfo;
use super::list::Change;
use super::page::{ChildId, Page, Tag};

const PART_SIZE_MAX: usize = 512 << 10;

/// Returns the size of the parts in which lists are sent, which is also the limit of a page with
/// several entries. It leaves room for a page that has grown in a merge.
pub(super) fn part_size(node: &LocalNode) -> usize {
    PART_SIZE_MAX.min(node.router().message_size_max() / 4)
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CoordinatorCall {
    Request(ChildId, Request, ReplyTo<Answer>),
    /// Lists the children from this page on.
    List(usize, ReplyTo<Listing>),
    /// Asks whether a removed child has lost its claim in the store, and so runs nowhere.
    IsReleased(ChildId, ReplyTo<bool>),
    /// Notes of the host on this node. The reply says for each whether its child may run.
    Notes(Creation, Vec<Note>, ReplyTo<Vec<bool>>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Adds a child with these arguments.
    Start(Bytes),
    Remove,
    Find,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Started(Result<Pid, StartChildError>),
    /// The child was added, but this coordinator will not learn the outcome of its start.
    Added(Tag),
    /// Nothing was done. The client repeats the request.
    Later,
    /// The tag that the id had before the request, and the replicas.
    Found(Option<Tag>, Vec<Pid>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub(super) children: Vec<DynamicChildInfo>,
    /// The first page that is not included.
    pub(super) next: usize,
    /// The number of children on all pages, unless the list may be incomplete.
    pub(super) total: Option<usize>,
}

/// What a host tells the coordinator about one child.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) id: ChildId,
    pub(crate) tag: Tag,
    pub(crate) subject: Subject,
    /// Whether the host only presumes that the child has ended: the child runs at most once, and
    /// its own host is out of reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_presumed: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The host has all claims, and waits for the permission to start the child.
    Ready,
    Started(Pid),
    Failed(Failed),
    /// The child is not restarted.
    Finished,
}

/// A failed start.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failed {
    pub(crate) error: StartError,
    /// The setting of the host.
    pub(crate) move_after: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ReplicaCall {
    /// Reads pages, from this number on. With a coordinator, the replica follows it from now on.
    Read(usize, Option<Pid>, ReplyTo<Pages>),
    /// Applies changes. The reply is `false` if they come from a coordinator that the replica does
    /// not follow. Without a coordinator, they come from its own host.
    Apply(Option<Pid>, Vec<Change>, ReplyTo<bool>),
    /// A question for the host. It arrives there after all changes that the replica has confirmed.
    Ask(ChildId, Question, ReplyTo<LocalState>),
    /// Asks for the last error of a child on this node, and for the age of that error.
    LastError(ChildId, ReplyTo<Option<(String, Duration)>>),
    /// Asks which children are slow to start on this node, and how long they have been starting.
    SlowStarts(ReplyTo<Vec<(ChildId, Duration)>>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pages {
    pub(super) pages: Vec<Page>,
    /// Whether the replica has followed another coordinator until now.
    pub(super) has_switched: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Question {
    State,
    /// Restarts the child, and replies with the outcome.
    Restart,
    /// Replies when no removed child with this id runs on the host.
    AwaitExit,
}

/// The state of a child on one host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum LocalState {
    /// The host does not have the child, or the child is leaving it.
    Absent,
    /// The child is starting, or waits for its start.
    Starting,
    Running(Pid),
    Failed(Failed),
}
