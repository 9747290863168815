//! `Global`: a cluster-wide name, as the destination of calls and as the name of a server.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::runtime::{sleep, timeout};
use noex_core::{CallError, LocalNode, NameError, Pid, report};
use noex_gen_server::detailed::Addressee;
use noex_gen_server::{Address, Dest, GenServer, HolderChange, Name, Whereis};

use crate::holder_check::check_holder;
use crate::published::PublishedName;
use crate::standby::Standby;
use crate::{Detour, ItemRouter, Refusal, Registry};

/// How long a call waits before it tries the same holder again, after the connection to the
/// holder's node was lost, or while its store is not known.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

/// A cluster-wide name. Use it to register a server when it starts, or to call the process that is
/// currently registered under the name. That process is called the name's *holder*.
///
/// If the holder's node is shutting down and rejects a call, the call waits until another process
/// takes over the name. The call fails with [`CallError::Draining`] if no new holder appears before
/// the call's deadline.
///
/// While a local `Supervisor` restarts the holder, the name is unregistered, and a call fails with
/// [`CallError::NoProcess`]. Use [`wait_for_holder`](Self::wait_for_holder) to wait for the new
/// process. A call to a child of a `DistributedSupervisor` waits for the restart automatically. So
/// does a call to a worker in that child's supervision tree, except that callers on the
/// worker's node get `NoProcess` while it backs off.
///
/// # Name conflicts
/// If two processes have registered the same name, one exits with `NameConflict`:
///
/// - After a partition, the process on the side with more nodes wins. You can exclude a node,
///   such as a canary, from this count.
/// - A node that was frozen (its whole program paused) for more than 3 s, or has not reached
///   its seeds yet, is treated as if it had been on the smaller side of a partition.
/// - If the sides are equal, or there was no partition, the process that registered first wins.
///
/// # When a name is free again
/// A process's names and group memberships are gone by the time your code observes its exit, so
/// you can reuse a name immediately, even on another node. You have observed the exit when
/// `stop` or `ended` has returned, when a `Down` or a link's exit signal has arrived, or when a
/// call has failed with `Exited` because the process has exited.
///
/// The exit reasons `NoConnection` and `Moved` don't mean that the server is gone. It may still
/// be running, and hold its names and group memberships.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Counter(u64);
///
/// #[noex::server]
/// impl Counter {
///     fn init(start: u64) -> Self {
///         Self(start)
///     }
///
///     #[call]
///     fn get(&self) -> u64 {
///         self.0
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// Counter::start(42).name(Global("counter")).await?;
/// assert_eq!(Global("counter").get().await?, 42); // on any node of the cluster
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct Global<N: AsRef<str>>(pub N);

impl<N: AsRef<str>> Global<N> {
    /// Waits until the current node sees a process registered under this name, and returns that
    /// process's pid. Use [`tokio::time::timeout`] to limit the wait.
    ///
    /// # Errors
    /// Returns [`CallError::NoNode`] outside of a node, and [`CallError::NoProcess`] if the node
    /// has no registry.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    ///
    /// # Examples
    /// `Printer` can be any server.
    /// ```
    /// use noex::prelude::*;
    /// # struct Printer;
    /// # #[noex::server]
    /// # impl Printer {
    /// #     fn init() -> Self { Self }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let (found, printer) = tokio::join!(
    ///     Global("printer").wait_for_holder(),
    ///     Printer::start(()).name(Global("printer")),
    /// );
    /// assert_eq!(found?, printer?.pid());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_for_holder(self) -> Result<Pid, CallError> {
        let (_, registry) = current_registry()?;
        Ok(registry.wait_for_holder(self.0.as_ref(), None).await)
    }
}

impl<S: GenServer, N: AsRef<str>> Dest<S> for Global<N> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        let registry = borrow_registry(&node).ok_or(CallError::NoProcess)?;
        let found = registry.find(self.0.as_ref());
        address_of(node, self.0.as_ref(), found)
    }

    fn route(&self) -> Result<Address<S>, CallError> {
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        let registry = borrow_registry(&node).ok_or(CallError::NoProcess)?;
        let name = self.0.as_ref();
        let found = registry.find(name);
        if found.follows_item
            && !found.is_finished()
            && let Some(router) = registry.router.get()
        {
            address_of_item(&node, &**router, name, found)
        } else {
            address_of(node, name, found)
        }
    }

    fn addressee(&self) -> Addressee {
        let name = self.0.as_ref();
        let node = match current_registry() {
            Ok((_, registry)) => registry.find(name).node,
            Err(_) => None,
        };
        Addressee::on_run(Global(name), node)
    }

    fn can_move(&self) -> bool {
        true
    }

    fn to_boxed(&self) -> Option<Box<dyn Dest<S> + Send + Sync>> {
        Some(Box::new(Global(self.0.as_ref().to_owned())))
    }

    fn holder_change(&self, error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        let node = LocalNode::current()?;
        let registry = registry_of(&node)?;
        let name = self.0.as_ref().to_owned();

        // Wait for another holder only if one is expected: either the last holder's node is
        // stopping, or the name belongs to a child of a distributed supervisor (an item), which
        // will be restarted.
        let found = registry.find(&name);
        if found.refuses_calls || waits_for_sender(&node, &found) {
            return None;
        }
        if *error != CallError::Draining && !found.is_item && !found.is_awaited {
            return None;
        }
        if *error == CallError::NoProcess && (found.is_finished() || Refusal::applies(&node, &name))
        {
            return None;
        }

        let may_refuse_again = refused_by.is_none() && found.is_item && found.holder.is_some();
        if may_refuse_again || check_holder(&node, &name, found.holder).is_err() {
            return Some(Box::pin(sleep(RECONNECT_DELAY)));
        }

        let can_reconnect = matches!(error, CallError::NoConnection { .. });
        Some(Box::pin(async move {
            let next = async {
                tokio::select! {
                    biased;
                    () = registry.holder_change(&name, refused_by) => {}
                    () = registry.published().refusal(&name) => {}
                }
            };
            if can_reconnect {
                // If only the connection was lost, the holder may not change. In that case, call
                // the same holder again after the delay.
                let _same_holder = timeout(RECONNECT_DELAY, next).await;
            } else {
                next.await;
            }
        }))
    }
}

impl<N: AsRef<str>> Whereis for Global<N> {
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        let holder = borrow_registry(node)?.whereis(self.0.as_ref());
        match check_holder(node, self.0.as_ref(), holder) {
            Ok(()) => holder,
            Err(_) => None,
        }
    }
}

impl<N: AsRef<str> + fmt::Debug + Send + 'static> Name for Global<N> {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        register_on(node, self.0.as_ref(), pid)
    }

    fn as_key(&self) -> Option<&str> {
        Some(self.0.as_ref())
    }

    fn global_name(&self) -> Option<&str> {
        Some(self.0.as_ref())
    }

    fn released(&self, node: &LocalNode, holder: Pid) -> Option<HolderChange> {
        released(node, self.0.as_ref(), holder)
    }
}

impl<N: AsRef<str>> fmt::Display for Global<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_ref())
    }
}

fn address_of<S: GenServer>(
    node: LocalNode,
    name: &str,
    found: PublishedName,
) -> Result<Address<S>, CallError> {
    check_holder(&node, name, found.holder)?;
    match found.holder {
        Some(holder) => Address::of_pid(node, holder),
        None if found.is_awaited => Err(CallError::Draining),
        None => Err(CallError::NoProcess),
    }
}

fn address_of_item<S: GenServer>(
    node: &LocalNode,
    router: &dyn ItemRouter,
    name: &str,
    found: PublishedName,
) -> Result<Address<S>, CallError> {
    if check_holder(node, name, found.holder) == Err(CallError::NoHost) {
        return Err(CallError::NoHost);
    }

    let detour = match router.detour(node, name, found.holder) {
        None => match address_of(node.clone(), name, found) {
            // The process has just ended, so the message waits for the next one.
            Ok(Address::Local(ended)) if ended.mailbox().is_sealed() => {
                router.detour(node, name, None)
            }
            Err(CallError::NoProcess) => router.detour(node, name, None),
            address => return address,
        },
        detour => detour,
    };

    match detour.ok_or(CallError::NoProcess)? {
        Detour::Encoded(target) => Ok(Address::Remote {
            node: node.clone(),
            target,
        }),
        Detour::Held(table) => Ok(Address::Unplaced(table)),
    }
}

/// Returns `true` if the holder only exits after the running process, its owned child, has stopped.
/// That child would wait for the next holder in vain.
fn waits_for_sender(node: &LocalNode, found: &PublishedName) -> bool {
    found
        .holder
        .is_some_and(|holder| node.is_stopping_current_process(holder))
}

fn register_on(node: &LocalNode, name: &str, pid: Pid) -> Result<(), NameError> {
    registry_of(node)
        .ok_or(NameError::NoProcess)?
        .register(name, pid)
}

/// Returns the current node and its registry.
pub(crate) fn current_registry() -> Result<(LocalNode, Arc<Registry>), CallError> {
    let node = LocalNode::current().ok_or(CallError::NoNode)?;
    let registry = registry_of(&node).ok_or(CallError::NoProcess)?;
    Ok((node, registry))
}

fn released(node: &LocalNode, name: &str, holder: Pid) -> Option<HolderChange> {
    Some(Standby::wait(registry_of(node)?, name, holder))
}

/// Like [`borrow_registry`], for code that keeps the registry.
pub(crate) fn registry_of(node: &LocalNode) -> Option<Arc<Registry>> {
    borrow_registry(node)?;
    Registry::of(node)
}

/// Returns the registry of `node`. If the node has none, logs a warning once, because callers would
/// otherwise only see that no process has the name.
pub(crate) fn borrow_registry(node: &LocalNode) -> Option<&Registry> {
    static WARNED: AtomicBool = AtomicBool::new(false);
    let registry = node.permanent_extension::<Registry>();
    if registry.is_none() && !WARNED.swap(true, Ordering::Relaxed) {
        report!(
            warn, EventKind::ProgrammingError, node = %node.id(),
            "no registry on this node: names and groups do not work; call Registry::start"
        );
    }
    registry
}
