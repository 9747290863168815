//! `NextFree`: the address of the next free worker of a pool.

use std::any::TypeId;
use std::future::ready;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use noex_core::process::SpawnOptions;
use noex_core::sorted::SortedMap;
use noex_core::{CallError, ExitReason, LocalNode, NodeLocal, Pid, effects, trace};
use noex_gen_server::detailed::Addressee;
use noex_gen_server::{Address, Dest, GenServer, QueuedCall, Whereis};
use parking_lot::Mutex;

use super::child_spec::ChildSpec;
use super::error::StartChildError;
use super::pool_queue::PoolQueue;
use super::server::{Supervisor, SupervisorCall};
use crate::Restart;

/// Locked while a queue is started, so that a pool gets only one.
static STARTING: Mutex<()> = Mutex::new(());

/// Functions that start a queue, one for each type of workers that may accept a protocol. A
/// protocol's reference doesn't know this type, so it tries all of them. They depend only on the
/// types in the program, so all nodes share them, and none is ever removed.
static STARTERS: Mutex<SortedMap<TypeId, Starter>> = Mutex::new(SortedMap::new());

/// Returns the pid of the queue. Fails with `WrongServer` if the workers have another type.
type Starter = fn(&NextFree) -> Result<Pid, CallError>;

/// An address that routes each call or cast to the next free worker of a pool on this node. Created
/// by [`PartitionSupervisor::next_free`](crate::PartitionSupervisor::next_free).
///
/// A worker is free when its handler has returned and its mailbox is empty. While no worker is
/// free, messages wait in a shared queue, in arrival order. The queue is an additional child of the
/// pool's supervisor, and is started when the first message is sent.
///
/// The dashboard shows each queue as a process with a name such as `pricing.next_free`, and the
/// gauge `noex_pool_queue_messages` has the backlog for each type of workers.
/// `fail_on_overload` has no effect on the queue.
///
/// # Delivery
/// - A worker gets one message at a time, so a crash only loses that message.
/// - A call that times out in the queue fails with [`CallError::Full`], which tells the caller that
///   the call did not run. After such a timeout, and until the pool catches up, calls that are too
///   close to their deadline to get a reply also fail with this error. A cancelled call is skipped.
/// - The queue holds 131,072 messages, unless you set a
///   [`queue_capacity`](crate::PartitionSupervisor::queue_capacity). When the queue is full, the
///   address behaves like a server with a full mailbox.
/// - When the pool stops, the workers first handle the queued messages. Any that remain after the
///   supervisor's [shutdown time](super::SupervisorBuilder::shutdown) move to the workers'
///   mailboxes.
/// - With a [strategy](crate::Strategy) other than `OneForOne`, each restart also stops the queue,
///   as described above. New messages fail with [`CallError::NoProcess`] while the queue is
///   stopping.
/// - A call that has an [ID](noex_gen_server::Call::id), or that uses `once` or `until`, must go to
///   one specific server, so it fails with [`CallError::WrongServer`]. Send such calls to the
///   address returned by [`of`](crate::PartitionSupervisor::of).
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
/// let pool = PartitionSupervisor::new("counters");
/// pool.builder(|_worker| Counter::start(42)).start().await?;
///
/// let counters = Counter::at(pool.next_free());
/// assert_eq!(counters.get().await?, 42);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextFree {
    queue: Arc<str>,
    workers: Arc<[Arc<str>]>,
    capacity: Option<NonZeroUsize>,
}

impl NextFree {
    pub(super) const fn new(
        queue: Arc<str>,
        workers: Arc<[Arc<str>]>,
        capacity: Option<NonZeroUsize>,
    ) -> Self {
        Self {
            queue,
            workers,
            capacity,
        }
    }

    /// Lets the references of protocols start the queues of pools with workers of type `S`.
    pub(super) fn register<S: GenServer>() {
        // The condition is a constant, so the queue's code is not generated for other workers.
        if S::__MAY_HAVE_PROTOCOLS {
            let starter: Starter = |address| match address.start_queue::<S>()? {
                Address::Local(queue) => Ok(queue.pid()),
                _never_for_a_local_name => Err(CallError::NoProcess),
            };
            STARTERS.lock().insert(TypeId::of::<S>(), starter);
        }
    }

    /// Starts the queue. Only an address knows the type of the workers' messages, so the supervisor
    /// can't do this without generating the code for every pool.
    #[cold]
    fn start_queue<S: GenServer>(&self) -> Result<Address<S>, CallError> {
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        let _starting = STARTING.lock();
        match Dest::<S>::resolve(&*self.queue) {
            Err(CallError::NoProcess) => {}
            started_by_another => return started_by_another,
        }

        let supervisor = self.supervisor::<S>()?;
        let mut options = SpawnOptions::default().link(supervisor);
        if let Some(capacity) = self.capacity {
            options = options.capacity(capacity);
        }
        let queue = node.spawn(options, |receiver| {
            node.trap_exit(receiver.pid(), true);
            let adoption = self.add_child(&node, supervisor, receiver.pid());
            let is_mailbox = self.capacity.is_some();
            let queue = PoolQueue::<S>::new(receiver, &self.queue, &self.workers, is_mailbox);
            async move {
                // Dropping the call would cancel it. It only fails if the supervisor is exiting, and
                // the link then stops the queue.
                let _adoption = adoption;
                queue.run().await
            }
        });
        if node.register(&self.queue, queue.pid()).is_err() {
            // The name is too long, or the pool has just stopped.
            node.end_process(queue.pid(), ExitReason::Normal);
            return Err(CallError::NoProcess);
        }
        Ok(Address::Local(queue))
    }

    /// Returns the parent of the workers, after checking their type.
    fn supervisor<S: GenServer>(&self) -> Result<Pid, CallError> {
        for name in &*self.workers {
            match Dest::<S>::resolve(&**name) {
                Ok(Address::Local(worker)) if let Some(parent) = worker.parent() => {
                    return Ok(parent);
                }
                Ok(_) | Err(CallError::NoProcess) => {}
                Err(error) => return Err(error),
            }
        }
        Err(CallError::NoProcess)
    }

    /// Makes `queue` the newest child of `supervisor`, which therefore stops it before the workers.
    /// The request is queued immediately, so that it precedes any later request to stop.
    fn add_child(
        &self,
        node: &LocalNode,
        supervisor: Pid,
        queue: Pid,
    ) -> QueuedCall<Result<Pid, StartChildError>> {
        // The supervisor may not have noticed yet that an earlier queue has exited.
        let id = format!("{}.{}", self.queue, queue.serial());
        let spec = ChildSpec::with_start(id.into(), move |_, _| Box::pin(ready(Ok(queue))));
        let spec = NodeLocal(spec.restart(Restart::Temporary));
        let start = |reply| SupervisorCall::StartChild(spec, reply);
        let call = Supervisor::call(supervisor, start).timeout(Duration::MAX);
        let _current = node.enter_block();
        effects::immediately(|| trace::outside(|| call.enqueue()))
    }
}

impl<S: GenServer> Dest<S> for NextFree {
    /// Fails with [`CallError::NoProcess`] if the pool does not run.
    fn resolve(&self) -> Result<Address<S>, CallError> {
        match Dest::<S>::resolve(&*self.queue) {
            Err(CallError::NoProcess) => self.start_queue(),
            found => found,
        }
    }

    /// Refuses the calls that noex sends again. A retry could reach another worker, which has no
    /// receipt and would run the call a second time.
    fn route_encoded(&self) -> Result<Address<S>, CallError> {
        Err(CallError::WrongServer)
    }

    fn addressee(&self) -> Addressee {
        Dest::<S>::addressee(&*self.queue)
    }
}

/// Makes the queue the target of a protocol's reference, as in `SinkRef::at(pool.next_free())`.
impl Whereis for NextFree {
    /// Returns the pid of the queue, and starts the queue if necessary. If the workers accept no
    /// protocol, this may be a worker instead, so that a message fails with
    /// [`CallError::WrongServer`].
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        if let Some(queue) = node.whereis(&self.queue) {
            return Some(queue);
        }

        let _current = node.enter_block();
        let starters = Vec::from_iter(STARTERS.lock().values().copied());
        for start in starters {
            match start(self) {
                Err(CallError::WrongServer) => {}
                started => return started.ok(),
            }
        }
        self.workers.iter().find_map(|name| node.whereis(name))
    }
}
