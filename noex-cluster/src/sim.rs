//! The pure membership machine, for the simulator, which runs the same code as production. This is
//! not part of the public API.

use std::time::Duration;

pub use crate::proto::backoff::BackoffPolicy;
pub use crate::proto::membership::{
    Cause, DialFailure, DialId, Digest, Endpoint, InjectedFault, Input, Life, Machine,
    MemberIdentity, MemberRecord, MemberState, Message, NodeStats, Notice, OBSERVERS, Output,
    OwnIdentity, Report, Rules, SessionId, Stream, Update, Via, Vote,
};
pub use crate::proto::wire::Refusal;

/// The simulator's default settings: one heartbeat per second, and a node is down after five missed
/// heartbeats.
pub const RULES: Rules = Rules {
    heartbeat_interval: Duration::from_secs(1),
    miss_threshold: 5,
    join_timeout: Duration::from_secs(10),
    discovery_interval: Duration::from_secs(10),
    backoff: BackoffPolicy {
        base: Duration::from_secs(1),
        max: Duration::from_secs(30),
        jitter: true,
    },
    observers: OBSERVERS,
    is_behind_proxy: false,
    fault: InjectedFault::None,
};
