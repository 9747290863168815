//! The names of the queues of a function, in the store and in the registry.

use noex_core::{LocalNode, Pid, Target};
use noex_gen_server::durable::{WakeUp, wake_up};
use noex_registry::Registry;

use crate::backend::Key;
use crate::backend::auxiliary::{JOB_KINDS, Receiver, ReceiverSlot};

/// Returns the kind under which the jobs of a `function` are stored. `owner` is a protocol name.
#[must_use]
pub fn job_kind(owner: &str, function: &str) -> String {
    format!("{JOB_KINDS}{owner}.{function}")
}

/// Returns `OWNER.FUNCTION` if `kind` is that of jobs.
#[must_use]
pub fn job_function_of(kind: &str) -> Option<&str> {
    kind.strip_prefix(JOB_KINDS)
}

/// Returns the name of the distributed supervisor that runs the queues of the type `owner`.
#[must_use]
pub fn job_host_name(owner: &str) -> String {
    format!("{JOB_KINDS}{owner}")
}

/// Returns the id of a queue among the children of that supervisor.
#[must_use]
pub fn job_queue_name(function: &str, queue: u8) -> String {
    format!("{function}/{queue}")
}

/// Returns `true` if some node runs the function whose jobs have this `kind`.
#[must_use]
pub fn has_queue(node: &LocalNode, kind: &str) -> bool {
    let names = kind.strip_prefix(JOB_KINDS);
    let Some((owner, function)) = names.and_then(|names| names.rsplit_once('.')) else {
        return false;
    };
    let address = QueueAddress {
        owner,
        function,
        number: 0,
    };
    holder(node, &address.item()).is_some()
}

/// One queue of a function.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueAddress<'a> {
    pub(crate) owner: &'a str,
    pub(crate) function: &'a str,
    pub(crate) number: u8,
}

impl QueueAddress<'_> {
    pub(crate) fn receiver(self) -> Receiver {
        let kind = job_kind(self.owner, self.function);
        // A small number is its own MessagePack.
        let key = Key::new(kind, [self.number][..].into());
        let slot = ReceiverSlot::of_queue(&key.key);
        Receiver { key, slot }
    }

    pub(crate) fn item(self) -> String {
        let child = job_queue_name(self.function, self.number);
        format!("{}/{child}", job_host_name(self.owner))
    }

    pub(crate) fn wake_up(self, node: &LocalNode) -> WakeUp {
        let node = node.clone();
        let item = self.item();
        WakeUp::Named(Box::new(move || {
            if let Some(pid) = holder(&node, &item) {
                let _found_by_polling = node.send_message(&Target::Process(pid), wake_up());
            }
        }))
    }
}

fn holder(node: &LocalNode, item: &str) -> Option<Pid> {
    Registry::of(node)?.whereis(item)
}
