//! `Boundary`: marks a process as a remote child, so that `keep_global_names` ends above it.
//!
//! A remote child can run on its supervisor's node. Its next process may run elsewhere, so the
//! names below it must not follow an enclosing distributed child.

use std::collections::BTreeSet;
use std::sync::Arc;

use noex_core::{LocalNode, NameError, Pid};
use noex_gen_server::Name;
use parking_lot::Mutex;

/// A [`Name`], because the mark must be set before `init`. Dropping the last clone removes it.
#[derive(Debug, Clone)]
pub(crate) struct Boundary(Arc<Marks>);

#[derive(Debug)]
struct Marks {
    all: Arc<Marked>,
    /// The process of each attempt to start the child.
    own: Mutex<Vec<Pid>>,
}

/// An extension of a node.
#[derive(Debug, Default)]
struct Marked(Mutex<BTreeSet<Pid>>);

impl Boundary {
    pub(super) fn new(node: &LocalNode) -> Self {
        Self(Arc::new(Marks {
            all: node.extension_or_default(),
            own: Mutex::default(),
        }))
    }

    pub(crate) fn is_at(node: &LocalNode, pid: Pid) -> bool {
        node.extension::<Marked>()
            .is_some_and(|marked| marked.0.lock().contains(&pid))
    }
}

impl Name for Boundary {
    fn register(&self, _node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        self.0.all.0.lock().insert(pid);
        self.0.own.lock().push(pid);
        Ok(())
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        for pid in self.own.get_mut().drain(..) {
            self.all.0.lock().remove(&pid);
        }
    }
}
