//! Pure: `Versions`, what has passed between the old and the new program, and which rules that breaks.
//!
//! A host keeps its version when it restarts. If old hosts came back upgraded, it would take two
//! specific faults for an entity to meet the old code again.
//!
//! Data that a decoder rejects fails the run immediately, because a dropped cast would go
//! unnoticed. Calls are the exception, because the caller may expect the error. A state with a
//! higher format fails the run even if a newer host could take it, because after a real rollback,
//! there would be none.

use noex_core::CallError;
use noex_core::explorer::Data;
use noex_core::sorted::{SortedMap, SortedSet};

use super::rules::{self, Version};
use super::story::Who;
use super::warnings::Warnings;

#[derive(Debug, Clone, Default)]
pub(super) struct Versions {
    /// Empty in a search of one version.
    hosts: SortedMap<String, Version>,
    /// The protocols and job functions that have worked in each version.
    servers: SortedSet<(String, Version)>,
    /// The groups that each version has used.
    groups: SortedSet<(String, Version)>,
    /// The names of the steps that each job has reached in each version.
    steps: SortedMap<(String, Version), SortedSet<String>>,
    has_state_crossed: bool,
    /// The values that a version has dropped.
    dropped: Warnings,
    /// The rules that the last error of a decoder points to.
    broken: Vec<&'static str>,
    /// Those that a dropped value points to, which can be intended.
    suspected: SortedSet<&'static str>,
}

impl Versions {
    pub(super) fn new(hosts: SortedMap<String, Version>) -> Self {
        Self {
            hosts,
            ..Self::default()
        }
    }

    pub(super) fn handle_work(&mut self, protocol: &str, node: &str) {
        self.servers
            .extend(self.of(node).map(|version| (protocol.into(), version)));
    }

    pub(super) fn handle_group(&mut self, name: &str, node: &str) {
        self.groups
            .extend(self.of(node).map(|version| (name.into(), version)));
    }

    pub(super) fn handle_move(&mut self, from: &str, to: &str) {
        self.has_state_crossed |= self.of(from) != self.of(to);
    }

    pub(super) fn handle_step(&mut self, job: String, step: &str, node: &str) {
        if let Some(version) = self.of(node) {
            self.steps
                .entry((job, version))
                .or_default()
                .insert(step.into());
        }
    }

    pub(super) fn handle_undecodable(&mut self, data: Data, reader: Version, error: &str) {
        self.broken = rules::broken_by(data, reader, error);
    }

    pub(super) fn handle_call_error(&mut self, error: &CallError) {
        match error {
            _ if self.hosts.is_empty() => {}
            CallError::Forwarded(cause) if self.broken.is_empty() => self.handle_call_error(cause),
            CallError::Codec(cause) => self.broken = rules::of_value(cause),
            _ => {}
        }
    }

    pub(super) fn handle_dropped_field(&mut self, who: &Who, path: &str) {
        let Some(version) = self.of(&who.node) else {
            return;
        };
        self.dropped.add_field(who.kind(), version, path);
        self.suspected.insert(rules::RENAME_FIELD);
        if version == Version::Old {
            self.suspected.insert(rules::KEEP_FIELD);
        }
    }

    pub(super) fn handle_skipped_value(&mut self, group: &str, error: &str) {
        if !self.hosts.is_empty() {
            self.suspected.extend(rules::of_value(error));
            self.dropped.add_skipped_value(group, error);
        }
    }

    pub(super) fn handle_dropped_argument(&mut self, handler: &str, argument: &str, node: &str) {
        let Some(version) = self.of(node) else {
            return;
        };
        self.dropped.add_argument(handler, version, argument);
        self.suspected.insert(rules::RENAME_PARAMETER);
        if version == Version::Old {
            self.suspected.insert(rules::IGNORED_ARGUMENT);
        }
    }

    /// Adds what a `run` has seen to what its search has seen.
    pub(super) fn merge(&mut self, run: &Self) {
        self.servers.extend(run.servers.iter().cloned());
        self.groups.extend(run.groups.iter().cloned());
        self.dropped.merge(&run.dropped);
    }

    pub(super) fn of(&self, node: &str) -> Option<Version> {
        self.hosts.get(node).copied()
    }

    pub(super) const fn has_broken_rule(&self) -> bool {
        !self.broken.is_empty()
    }

    pub(super) const fn has_state_crossed(&self) -> bool {
        self.has_state_crossed
    }

    pub(super) fn have_met(&self) -> bool {
        // A common group must not hide that the servers of the versions are unrelated.
        let used = if self.servers.is_empty() {
            &self.groups
        } else {
            &self.servers
        };
        used.iter()
            .any(|(name, version)| used.contains(&(name.clone(), version.other())))
    }

    /// Returns what may be a mistake, although no run has failed, unless its name is `allowed`.
    pub(super) fn warnings(&self, allowed: &[String]) -> Vec<String> {
        let mut warnings = self.dropped.clone();
        for (protocol, version) in &self.servers {
            if !self.servers.contains(&(protocol.clone(), version.other())) {
                warnings.add_only_in(protocol, *version);
            }
        }
        warnings.allow(allowed);
        warnings.texts()
    }

    /// Returns what the guide says about a run that has failed.
    pub(super) fn hint(&self) -> Option<String> {
        let mut broken = self.broken.clone();
        if broken.is_empty() {
            if self.has_renamed_step() {
                broken.push(rules::RENAME_STEP);
            }
            broken.extend(&self.suspected);
        }
        if !broken.is_empty() && !self.hosts.is_empty() {
            return Some(rules::quote(broken));
        }
        // This rule is left if nothing else explains a failure.
        if self.has_state_crossed {
            return Some(format!(
                "A state has passed between the versions. Do its fields mean the same in both? {}",
                rules::quote(vec![rules::CHANGE_FIELD])
            ));
        }
        None
    }

    /// Returns `true` if each version has reached a step of one job that the other has not.
    fn has_renamed_step(&self) -> bool {
        self.steps.iter().any(|((job, version), own)| {
            let other = self.steps.get(&(job.clone(), version.other()));
            other.is_some_and(|other| !own.is_subset(other) && !other.is_subset(own))
        })
    }
}
