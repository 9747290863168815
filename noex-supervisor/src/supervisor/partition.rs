//! `PartitionSupervisor`: distributes keys among several servers of one kind.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread::available_parallelism;

use noex_core::inspect::Status;
use noex_core::{CallError, LocalNode, Pid};
use noex_gen_server::detailed::Addressee;
use noex_gen_server::{Address, Dest, GenServer, Start, Whereis};
use serde::Serialize;
use tokio::time::Instant;

use super::child_spec::ChildSpec;
use super::dynamic::DynamicSupervisorClient;
use super::least_busy::{SAMPLING_TIME, Sampling, choose, mix};
use super::next_free::NextFree;
use super::server::{Supervisor, SupervisorBuilder};

/// Distributes keys among several servers of the same kind, called partitions.
///
/// The same key always goes to the same partition, so messages for one key are handled in order,
/// while messages for different keys can be handled in parallel. By default there are as many
/// partitions as CPU cores; see [`partitions`](Self::partitions). Each partition is registered
/// under a local name.
///
/// This type is a plain value. Create it once, and clone it where it is needed.
/// [`builder`](Self::builder) configures an ordinary [`Supervisor`] to run the partitions. Looking
/// up a partition with [`of`](Self::of) does not send any messages.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// use noex::supervisor::PartitionSupervisor;
/// # struct Counter(u64);
/// # #[noex::server]
/// # impl Counter {
/// #     fn init(start: u64) -> Self { Self(start) }
/// #     #[call] fn get(&self) -> u64 { self.0 }
/// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let counters = PartitionSupervisor::new("counters").partitions(4.try_into()?);
/// counters.builder(|_partition| Counter::start(0)).start().await?;
///
/// Counter::at(counters.of(&"alice")).add(42)?;
/// assert_eq!(Counter::at(counters.of(&"alice")).get().await?, 42);
/// assert!(counters.of(&"alice").name()?.starts_with("counters."));
///
/// // Work without a key can go to the least busy partition.
/// Counter::at(counters.any()).add(8)?;
/// let mut total = 0_u64;
/// for partition in counters.iter() {
///     total += Counter::at(partition).get().await?;
/// }
/// assert_eq!(total, 50);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct PartitionSupervisor {
    name: Arc<str>,
    partitions: Arc<[Arc<str>]>,
    /// The local name of the queue behind [`next_free`](Self::next_free).
    queue: Arc<str>,
    queue_capacity: Option<NonZeroUsize>,
}

impl PartitionSupervisor {
    /// Creates a partition supervisor with one partition per CPU core. The partitions' local names
    /// begin with `name`, as in `counters.0`.
    #[must_use]
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        // If the number of cores is unknown, use a single partition.
        let cores = available_parallelism().unwrap_or(NonZeroUsize::MIN);
        Self::with(name.into(), cores)
    }

    /// Sets the number of partitions. All code that sends messages to the partitions must use the
    /// same number.
    #[must_use]
    pub fn partitions(self, count: NonZeroUsize) -> Self {
        Self {
            queue_capacity: self.queue_capacity,
            ..Self::with(self.name, count)
        }
    }

    /// Sets how many messages can wait in the queue of [`next_free`](Self::next_free), in addition
    /// to the one that each partition is handling. The default is 131,072, whatever the capacity of
    /// the partitions' own mailboxes is. Every message passes through the queue, so a burst of casts
    /// can fill it even while partitions are idle.
    ///
    /// The queue then works like a mailbox of this size. While it is full, a cast fails, and a call
    /// or a `cast_wait` waits. It also counts as a mailbox of the partitions' server type in
    /// metrics, warnings and alerts.
    ///
    /// The first message starts the queue, so all code that calls `next_free` must use the same
    /// capacity.
    #[must_use]
    pub const fn queue_capacity(mut self, capacity: NonZeroUsize) -> Self {
        self.queue_capacity = Some(capacity);
        self
    }

    fn with(name: Arc<str>, count: NonZeroUsize) -> Self {
        let named = |number| format!("{name}.{number}").into();
        let partitions = (0..count.get()).map(named).collect();
        let queue = format!("{name}.next_free").into();
        Self {
            name,
            partitions,
            queue,
            queue_capacity: None,
        }
    }

    /// Returns a builder for the supervisor of the partitions. `start` is called with each
    /// partition's index. The default strategy is [`OneForOne`](crate::Strategy::OneForOne).
    pub fn builder<S: GenServer>(
        &self,
        start: impl Fn(usize) -> Start<S> + Send + Sync + 'static,
    ) -> SupervisorBuilder {
        Supervisor::builder().children(self.specs(start))
    }

    /// Like [`builder`](Self::builder), but for partitions that are themselves supervisors. These
    /// partitions have no shutdown timeout, so that they have time to stop all their children.
    ///
    /// Use this to start many children in parallel, with `pools.of(&key).start_child(spec)`. A
    /// single [`DynamicSupervisor`](crate::DynamicSupervisor) starts its children one at a time.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// use noex::supervisor::PartitionSupervisor;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let games = PartitionSupervisor::new("games").partitions(2.try_into()?);
    /// let builder = games.builder_of_supervisors(|_number| DynamicSupervisor::builder().start());
    /// builder.start().await?;
    ///
    /// let supervisor = games.of("alice");
    /// let pid = supervisor.start_child(ChildSpec::new("game", || Agent::start(|| 0_u32))).await?;
    /// assert_eq!(supervisor.which_children().await?[0].pid, Some(pid));
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder_of_supervisors<S: GenServer>(
        &self,
        start: impl Fn(usize) -> Start<S> + Send + Sync + 'static,
    ) -> SupervisorBuilder {
        let specs = self.specs(start).map(ChildSpec::of_supervisor);
        Supervisor::builder().children(specs)
    }

    fn specs<S: GenServer>(
        &self,
        start: impl Fn(usize) -> Start<S> + Send + Sync + 'static,
    ) -> impl Iterator<Item = ChildSpec> {
        NextFree::register::<S>();
        let start = Arc::new(start);
        let size = self.partitions.len();
        self.partitions
            .iter()
            .enumerate()
            .map(move |(number, name)| {
                let id = Arc::clone(name);
                let name = Arc::clone(name);
                let start = Arc::clone(&start);
                ChildSpec::new(id, move || start(number).name(name.to_string())).in_pool(size)
            })
    }

    /// Returns the partition for `key`. The result depends only on the key and the number of
    /// partitions, so it is the same on every node and in every version of the program.
    #[must_use]
    pub fn of<K: Serialize + ?Sized>(&self, key: &K) -> Partition {
        let name = rmp_serde::to_vec_named(key).map(|bytes| {
            let number = hash(&bytes) % self.partitions.len() as u64;
            Arc::clone(&self.partitions[number as usize])
        });
        Partition(name.map_err(|error| error.to_string().into()))
    }

    /// Returns the least busy partition, which is the one with the fewest messages in its mailbox.
    /// If several partitions are equally busy, successive calls rotate through them, even if no
    /// message is sent between the calls. Partitions that are being restarted are skipped, unless
    /// all of them are being restarted.
    ///
    /// The search ends at the first idle partition. If none is idle, it looks at all of them. For up
    /// to a millisecond, a pool of more than eight partitions then only compares four running ones
    /// for each message: the next in turn and three at random. That keeps the choice cheap in a busy
    /// pool, and the mailboxes stay about equally long.
    ///
    /// Like [`of`](Self::of), this method returns an address, not a pid. The address always refers
    /// to the same partition, and stays valid when the partition is restarted.
    #[must_use]
    pub fn any(&self) -> Partition {
        let name = match LocalNode::current() {
            Some(node) => self.least_busy(&node, Turn::Take),
            None => &self.partitions[0],
        };
        Partition(Ok(Arc::clone(name)))
    }

    /// Returns an address that routes each message to the next free partition, in arrival order.
    /// Unlike with [`any`](Self::any), a message never waits behind a slow message while another
    /// partition is free. See [`NextFree`] for details.
    ///
    /// # Examples
    /// See [`NextFree`].
    #[must_use]
    pub fn next_free(&self) -> NextFree {
        let workers = Arc::clone(&self.partitions);
        NextFree::new(Arc::clone(&self.queue), workers, self.queue_capacity)
    }

    /// Returns all partitions, ordered by number.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Partition> {
        self.partitions
            .iter()
            .map(|name| Partition(Ok(Arc::clone(name))))
    }

    /// Returns the next of the least busy partitions, or the first one if none takes messages.
    fn least_busy(&self, node: &LocalNode, turn: Turn) -> &Arc<str> {
        // The round-robin counter is stored in a worker, because `self` may only last for one message.
        let Some(keeper) = self.partitions.iter().find_map(|name| node.whereis(name)) else {
            return &self.partitions[0];
        };
        // Advance before the search, so that concurrent senders begin at different partitions.
        let begin = node.change_turn(keeper, &|next| {
            next.advance(usize::from(turn == Turn::Take));
        });
        let load_of = |number: usize| load_of(node, &self.partitions[number]);
        let is_sampling = begin
            .saturated_at
            .is_some_and(|at| at.elapsed() < SAMPLING_TIME);
        let Some(choice) = choose(begin.number, is_sampling, self.partitions.len(), load_of) else {
            return &self.partitions[0];
        };

        let saturated_at = match choice.sampling {
            Sampling::Off => None,
            Sampling::Begins => Some(Instant::now()),
            Sampling::Continues => begin.saturated_at,
        };
        if turn == Turn::Take && (choice.skipped > 0 || saturated_at != begin.saturated_at) {
            node.change_turn(keeper, &|next| {
                next.advance(choice.skipped);
                next.saturated_at = saturated_at;
            });
        }
        &self.partitions[choice.worker]
    }
}

/// Whether a choice makes the next one begin at the following partition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    Take,
    Leave,
}

/// Returns the number of messages that a partition has, or `None` if it takes no messages.
fn load_of(node: &LocalNode, name: &str) -> Option<usize> {
    match node.load_of(node.whereis(name)?)? {
        (Status::Waiting, _) => Some(0),
        (Status::Handling, mailbox) => Some(1 + mailbox.len),
        _takes_no_messages => None,
    }
}

/// Makes the pool the target of a protocol's reference, as in `SinkRef::at(pool.clone())`.
///
/// Each message goes to the [least busy](PartitionSupervisor::any) partition, so messages keep no
/// order. If all are full, a cast that waits goes to the first one with room; that of a durable
/// server stays with the least busy one. Messages fail with `NoProcess` while no partition runs.
impl Whereis for PartitionSupervisor {
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        node.whereis(self.least_busy(node, Turn::Leave))
    }

    fn __take_turn(&self, node: &LocalNode) -> Option<Pid> {
        node.whereis(self.least_busy(node, Turn::Take))
    }

    fn __workers(&self) -> Option<&[Arc<str>]> {
        Some(&self.partitions)
    }
}

/// Returns the FNV-1a hash, with its bits [mixed](mix). This function must never change, because
/// nodes that run different versions must choose the same partition for a key.
fn hash(bytes: &[u8]) -> u64 {
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    mix(hash)
}

/// The address of one partition, for calls and casts. Created by [`PartitionSupervisor::of`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition(Result<Arc<str>, Arc<str>>);

impl Partition {
    /// Returns the partition's local name. To address the partition on a specific node, pair the
    /// name with that node's ID, as in `(name, &id)`.
    ///
    /// # Errors
    /// Returns [`CallError::Codec`] if the key can't be encoded.
    pub fn name(&self) -> Result<&str, CallError> {
        match &self.0 {
            Ok(name) => Ok(name),
            Err(error) => Err(CallError::Codec(Arc::clone(error))),
        }
    }
}

impl DynamicSupervisorClient for Partition {}

impl Whereis for Partition {
    /// Finds no process if the key can't be encoded.
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        node.whereis(self.name().ok()?)
    }
}

impl<S: GenServer> Dest<S> for Partition {
    /// Fails with [`CallError::Codec`] if the key can't be encoded. Otherwise works like a local
    /// name.
    fn resolve(&self) -> Result<Address<S>, CallError> {
        self.name()?.resolve()
    }

    fn addressee(&self) -> Addressee {
        self.name().map(Dest::<S>::addressee).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {

    use noex_core::sorted::SortedSet;
    use serde::Serializer;

    use super::*;

    fn four() -> PartitionSupervisor {
        PartitionSupervisor::new("p").partitions(NonZeroUsize::new(4).unwrap())
    }

    #[test]
    fn a_keys_partition_is_the_same_for_ever() {
        let told = ["", "alice", "bob", "carol"].map(|key| four().of(key));
        let names: Vec<&str> = told
            .iter()
            .map(|partition| partition.name().unwrap())
            .collect();
        assert_eq!(names, ["p.0", "p.1", "p.0", "p.2"]);
        assert_eq!(four().of("alice"), four().of(&"alice".to_owned()));
    }

    #[test]
    fn keys_spread_over_all_partitions() {
        let partitions = four();
        let name = |key: u32| partitions.of(&key).name().unwrap().to_owned();
        let names: Vec<String> = (0..1000).map(name).collect();
        let used: SortedSet<&String> = names.iter().collect();
        assert_eq!(used.len(), partitions.iter().len());
        for one in used {
            let keys = names.iter().filter(|name| *name == one).count();
            assert!((150..350).contains(&keys), "{one}: {keys}");
        }
    }

    #[test]
    fn a_key_that_cannot_be_encoded_addresses_no_partition() {
        struct Broken;

        impl Serialize for Broken {
            fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
                Err(serde::ser::Error::custom("broken"))
            }
        }

        let partition = four().of(&Broken);
        assert!(matches!(partition.name(), Err(CallError::Codec(_))));
    }
}
