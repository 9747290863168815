//! `Entered`: the nodes that a program has entered, whose guards it can drop in any order.

use std::fmt;
use std::marker::PhantomData;
use std::mem::take;
use std::sync::{Arc, Weak};

use super::scope::{Scope, change_scope};
use crate::node::LocalNode;

/// A guard that keeps a node as the thread's current node until it is dropped. Created by
/// [`LocalNode::enter`].
pub struct EnterGuard {
    /// Shared by the guards of one [`Entry`].
    token: Option<Arc<()>>,
    _not_send: PhantomData<*const ()>,
}

impl EnterGuard {
    pub(crate) fn new(node: &LocalNode) -> Self {
        Self {
            token: change_scope(|scope| Entered::add(scope, node)),
            _not_send: PhantomData,
        }
    }
}

impl Drop for EnterGuard {
    fn drop(&mut self) {
        self.token = None;
        // If the guard belongs to another scope, that one is pruned when it becomes current again.
        change_scope(Entered::prune);
    }
}

impl fmt::Debug for EnterGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EnterGuard")
    }
}

/// The nodes that were entered on top of another scope.
#[derive(Debug)]
pub(crate) struct Entered {
    base: Scope,
    /// The oldest comes first.
    earlier: Vec<Entry>,
    last: Entry,
}

/// A node that was entered one or more times in a row.
#[derive(Debug)]
struct Entry {
    node: LocalNode,
    guards: Weak<()>,
}

impl Entered {
    /// Removes the nodes whose guards were dropped, if `scope` has any.
    #[cold]
    pub(super) fn prune(scope: &mut Scope) {
        let Scope::Entered(entered) = scope else {
            return;
        };
        entered.earlier.retain(Entry::has_guard);
        if entered.last.has_guard() {
            return;
        }
        match entered.earlier.pop() {
            Some(entry) => entered.last = entry,
            None => Self::leave_all(scope),
        }
    }

    /// Removes all entered nodes from `scope`, even those that still have guards.
    #[cold]
    pub(super) fn leave_all(scope: &mut Scope) {
        if let Scope::Entered(entered) = scope {
            *scope = take(&mut entered.base);
        }
    }

    pub(super) const fn node(&self) -> &LocalNode {
        &self.last.node
    }

    /// Enters `node` in `scope`, and returns the token for its guard.
    fn add(scope: &mut Scope, node: &LocalNode) -> Arc<()> {
        if let Scope::Entered(entered) = scope
            && entered.last.node.is(node)
            && let Some(token) = entered.last.guards.upgrade()
        {
            return token;
        }

        let token = Arc::new(());
        let entry = Entry {
            node: node.clone_for_thread(),
            guards: Arc::downgrade(&token),
        };
        if let Scope::Entered(entered) = scope {
            let previous = std::mem::replace(&mut entered.last, entry);
            entered.earlier.push(previous);
        } else {
            *scope = Scope::Entered(Box::new(Self {
                base: take(scope),
                earlier: Vec::new(),
                last: entry,
            }));
        }
        token
    }
}

impl Entry {
    fn has_guard(&self) -> bool {
        self.guards.strong_count() > 0
    }
}
