//! Pure: the values of members.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::Pid;

use crate::proto::entries::entry::Entry;
use crate::proto::event::Output;
use crate::proto::machine::Machine;

impl Entry {
    pub(in crate::proto) const fn value(&self) -> Option<&Bytes> {
        match self {
            Self::Member { value, .. } => value.as_ref(),
            Self::Claim { .. } | Self::Rank { .. } => None,
        }
    }
}

impl Machine {
    pub(in crate::proto) fn enter(&mut self, group: Arc<str>, pid: Pid, value: Bytes) {
        if self.is_draining {
            return;
        }
        let value = Some(value);
        let entry = Entry::Member { group, pid, value };
        self.publish_value(&entry);
        self.add_local(entry);
    }

    /// Changes the value of a member of this node, unless it has left.
    pub(in crate::proto) fn set_value(&mut self, group: Arc<str>, pid: Pid, value: Bytes) {
        let value = Some(value);
        let entry = Entry::Member { group, pid, value };
        let before = self.table.value(&entry.key());
        if before.is_some() && before != entry.value() {
            self.publish_value(&entry);
            self.table.insert(&entry);
            self.local.add(entry);
        }
    }

    /// Must be called before a new member is published, so that it is never seen without its value.
    pub(in crate::proto) fn publish_value(&mut self, entry: &Entry) {
        if let Entry::Member { group, pid, value } = entry
            && let Some(value) = value
        {
            self.outputs.push_back(Output::PublishValue {
                group: Arc::clone(group),
                pid: *pid,
                value: value.clone(),
            });
        }
    }
}
