//! Pure: `JobId`, and the `JobOptions` of a function.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;
use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Rate;
use crate::run::request::protocol_id;

/// The number of queues of each function. It never changes.
pub const JOB_QUEUES: u8 = 8;

/// The bit in the byte of the queue that marks a [derived](JobId::derived) id.
const DERIVED: u8 = 0x80;

/// Identifies a job. The ID is formatted as 32 hexadecimal digits. It is not a secret.
///
/// # Examples
/// ```
/// use noex::job::JobId;
///
/// let id: JobId = "5f0c03019b6a4c1e2d700002a91c77e4".parse().unwrap();
/// assert_eq!(id.to_string(), "5f0c03019b6a4c1e2d700002a91c77e4");
/// ```
// The bits, from the highest: 16 of the function's name, 8 for the queue, 44 for the time in
// milliseconds, 20 of a counter, and 40 of the node's random creation.
// A derived id has a hash instead of the last three.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(u128);

/// What `#[job(…)]` says about a function.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "generated code creates it")]
pub struct JobOptions {
    /// The name under which the jobs of the function are stored.
    pub name: &'static str,
    /// The name under which new jobs are stored, if `name` is only an alias.
    pub alias_of: Option<&'static str>,
    /// The time limit for an attempt that stores no step.
    pub timeout: Duration,
    /// How many attempts may run in the cluster.
    pub limit: Option<usize>,
    /// How many attempts may start in the cluster.
    pub rate: Option<Rate>,
    /// What holds for each key, if the keys take turns.
    pub per: Option<Per>,
    /// How many attempts may run on each node.
    pub limit_per_node: Option<usize>,
    /// How long after it was stored a job gives up.
    pub give_up_after: Option<Duration>,
    /// After how many failures without a new step a job gives up.
    pub attempts: Option<u32>,
    /// For how long each job leaves a summary.
    pub keep: Option<Duration>,
    /// Whether a job that has begun can be cancelled.
    pub is_abortable: bool,
    /// The name of each step, or the text from which `format!` makes it. Empty unless the macro has
    /// seen all names.
    pub step_names: &'static [&'static str],
    /// The steps that the function declares as removed.
    pub removed_steps: &'static [&'static str],
    /// The name that a step has in another release, and its name in this one.
    pub renamed_steps: &'static [(&'static str, &'static str)],
}

/// What `per(…)` says about each key.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "generated code creates it")]
pub struct Per {
    /// The name of the parameter, or `job.key()`.
    pub name: &'static str,
    /// How many attempts may run.
    pub limit: Option<usize>,
    /// How many attempts may start.
    pub rate: Option<Rate>,
}

impl JobOptions {
    /// Returns `true` if all jobs go to the first queue, because that must count them.
    #[must_use]
    pub const fn has_one_queue(&self) -> bool {
        self.limit.is_some() || self.rate.is_some() || self.per.is_some()
    }

    /// Returns how many queues get new jobs.
    #[must_use]
    pub const fn queues(&self) -> u8 {
        if self.has_one_queue() { 1 } else { JOB_QUEUES }
    }
}

/// These methods are for the other crates of noex.
#[doc(hidden)]
impl JobId {
    /// Returns the id of the job that a node with this `creation` makes as its `count`th one.
    #[must_use]
    pub fn new(function: &JobOptions, millis: u64, count: u64, creation: u64) -> Self {
        // Each eight jobs go to all queues, from a random one on. With the count alone, a function
        // that has every eighth job would use one queue.
        let offset = mix((count / u64::from(JOB_QUEUES)).wrapping_mul(creation | 1));
        let queue = count.wrapping_add(offset) % u64::from(function.queues());
        let parts = [
            (protocol_id(function.name), 16),
            (queue, 8),
            (millis, 44),
            (count, 20),
            (creation ^ (creation >> 40), 40),
        ];
        let mut id = 0;
        for (value, bits) in parts {
            id = (id << bits) | (u128::from(value) % (1 << bits));
        }
        Self(id)
    }

    /// Returns the id of the job with this `hash`. It differs from each id of [`new`](Self::new).
    #[must_use]
    pub fn derived(function: &JobOptions, hash: [u8; 16]) -> Self {
        let queue = hash[2] % function.queues();
        let mut bytes = hash;
        bytes[..2].copy_from_slice(&(protocol_id(function.name) as u16).to_be_bytes());
        bytes[2] = DERIVED | queue;
        Self::from_bytes(bytes)
    }

    /// Returns `false` if the job is certainly not one of this function.
    #[must_use]
    pub fn may_be_of(self, function: &JobOptions) -> bool {
        self.0 >> 112 == u128::from(protocol_id(function.name) as u16)
    }

    /// Returns the number of the queue that the job was given to.
    #[must_use]
    pub const fn queue(self) -> u8 {
        self.to_bytes()[2] % JOB_QUEUES
    }

    #[must_use]
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }
}

/// The finalizer of `SplitMix64`: each bit of the result depends on all bits of `value`.
const fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobId({self})")
    }
}

impl FromStr for JobId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        u128::from_str_radix(text, 16).map(Self)
    }
}

impl Serialize for JobId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for JobId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse()
            .map_err(|error| D::Error::custom(format_args!("not the id of a job: {error}")))
    }
}
