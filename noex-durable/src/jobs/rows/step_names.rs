//! Pure: `StepNames`, the step names of the release that has run a job. With them, another release
//! notices that it would repeat a finished step under a new name.
//!
//! A declared name can be a text for `format!`, such as `charge {card}`. It stands for all names
//! that begin with the part before the brace.
//!
//! The macro lists the names, unless the function uses its `Job` in a way that could hide one. Such
//! a release removes the names from the row, or a step that has moved into a helper function would
//! look lost. An operator's retry does not override the check, because retrying all parked jobs
//! could then charge cards twice.

use bytes::Bytes;
use noex_gen_server::durable::JobOptions;
use serde::{Deserialize, Serialize};

use super::row::Step;

/// Has a [hash](Pattern::hash) of each name. It is empty if the names are not known.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct StepNames(Bytes);

/// A finished step that the function lacks, although it has a step with a new name.
#[derive(Debug)]
pub(crate) struct LostStep {
    name: String,
    earlier: StepNames,
    options: JobOptions,
}

/// What a declared name stands for.
#[derive(Clone, Copy)]
enum Pattern<'a> {
    Exact(&'a str),
    Prefix(&'a str),
}

impl StepNames {
    /// Removed steps count, so that a rollback does not take them for new ones.
    fn of(options: &JobOptions) -> Self {
        let mut hashes = Vec::new();
        if !options.step_names.is_empty() {
            for name in options.step_names.iter().chain(options.removed_steps) {
                hashes.extend(Pattern::of(name).hash());
            }
        }
        Self(hashes.into())
    }

    /// Takes the names of the function that continues a job with these finished `steps`. Keeps the
    /// earlier names if one of the steps may be renamed, because all releases must then see that.
    pub(crate) fn update(&mut self, options: &JobOptions, steps: &[Step]) {
        let is_renamed = self.new_names(options).next().is_some()
            && steps.iter().any(|(name, _)| self.is_lost(name, options));
        if !is_renamed {
            *self = Self::of(options);
        }
    }

    /// Returns a finished step that the function may repeat under another name.
    pub(crate) fn lost_step(&self, options: &JobOptions, steps: &[Step]) -> Option<LostStep> {
        self.new_names(options)
            .find(|name| !is_new_name_declared(name, options))?;
        let (name, _) = steps.iter().find(|(name, _)| {
            let mut renamed = options.renamed_steps.iter();
            self.is_lost(name, options) && !renamed.any(|(old, _)| Pattern::of(old).matches(name))
        })?;
        Some(LostStep {
            name: name.clone(),
            earlier: self.clone(),
            options: *options,
        })
    }

    /// Returns the declared names of the function that the earlier release lacks.
    fn new_names(&self, options: &JobOptions) -> impl Iterator<Item = &'static str> {
        let names = options.step_names.iter().copied();
        names.filter(|name| !self.0.is_empty() && !self.has(Pattern::of(name)))
    }

    /// Returns `true` if the earlier release has this step, and the function neither has it nor
    /// declares it as removed.
    fn is_lost(&self, step: &str, options: &JobOptions) -> bool {
        let mut known = options.step_names.iter().chain(options.removed_steps);
        !known.any(|name| Pattern::of(name).matches(step)) && self.matches(step)
    }

    fn matches(&self, step: &str) -> bool {
        let mut prefixes = (1..=step.len()).filter_map(|end| step.get(..end));
        self.has(Pattern::Exact(step)) || prefixes.any(|prefix| self.has(Pattern::Prefix(prefix)))
    }

    fn has(&self, pattern: Pattern<'_>) -> bool {
        self.0.as_chunks().0.contains(&pattern.hash())
    }
}

impl LostStep {
    /// Returns the reason why the step with this name must not run, if it may be the lost one.
    pub(crate) fn refusal(&self, step: &str) -> Option<String> {
        if self.earlier.matches(step) || is_new_name_declared(step, &self.options) {
            return None;
        }
        let lost = &self.name;
        Some(format!(
            "the job has finished the step {lost:?}, which this release lacks, so the new step \
             {step:?} could repeat its effect; if the step was renamed, restore its name, or add \
             `renamed_steps = [({lost:?}, {step:?})]` to `#[job]`; if the two are unrelated, add \
             `removed_steps = [{lost:?}]`"
        ))
    }

    /// Returns the refusal of the first new step of the function.
    pub(crate) fn first_refusal(&self) -> Option<String> {
        let mut names = self.earlier.new_names(&self.options);
        names.find_map(|name| self.refusal(name))
    }
}

impl<'a> Pattern<'a> {
    fn of(declared: &'a str) -> Self {
        match declared.split_once(['{', '}']) {
            Some((prefix, _)) => Self::Prefix(prefix),
            None => Self::Exact(declared),
        }
    }

    fn matches(self, step: &str) -> bool {
        match self {
            Self::Exact(name) => step == name,
            Self::Prefix(prefix) => step.starts_with(prefix),
        }
    }

    /// This is a stored format: FNV-1a with 32 bits. A prefix is followed by a brace.
    fn hash(self) -> [u8; 4] {
        let (text, end) = match self {
            Self::Exact(name) => (name, ""),
            Self::Prefix(prefix) => (prefix, "{"),
        };
        let mut hash = 0x811c_9dc5_u32;
        for byte in text.bytes().chain(end.bytes()) {
            hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
        hash.to_be_bytes()
    }
}

/// Returns the names under which other releases store this `step`.
pub(crate) fn other_names(renamed: &[(&str, &str)], step: &str) -> impl Iterator<Item = String> {
    renamed.iter().filter_map(
        move |(old, new)| match (Pattern::of(old), Pattern::of(new)) {
            (Pattern::Prefix(old), Pattern::Prefix(new)) => {
                Some(format!("{old}{}", step.strip_prefix(new)?))
            }
            (_, Pattern::Exact(new)) if new == step => Some((*old).to_owned()),
            _ => None,
        },
    )
}

fn is_new_name_declared(step: &str, options: &JobOptions) -> bool {
    other_names(options.renamed_steps, step).next().is_some()
}

#[cfg(test)]
mod tests {
    use super::super::row::tests::OPTIONS;
    use super::*;

    const fn with(step_names: &'static [&'static str]) -> JobOptions {
        JobOptions {
            step_names,
            ..OPTIONS
        }
    }

    /// Lets each release finish a step. Returns `true` if the last one is refused.
    fn is_refused(releases: &[(JobOptions, &str)]) -> bool {
        let mut names = StepNames::default();
        let mut steps = Vec::new();
        let mut refusal = None;
        for (options, step) in releases {
            assert_eq!(refusal, None);
            names.update(options, &steps);
            let lost = names.lost_step(options, &steps);
            refusal = lost.and_then(|lost| lost.refusal(step));
            steps.push(((*step).to_owned(), Bytes::new()));
        }
        refusal.is_some()
    }

    #[test]
    fn only_a_new_step_beside_a_lost_finished_one_is_refused() {
        let first = (with(&["a", "b"]), "a");
        assert!(is_refused(&[first, (with(&["x", "b"]), "x")]));
        for next in [
            (with(&["x", "b"]), "b"),
            (with(&["a", "x"]), "x"),
            (with(&["a", "x", "b"]), "x"),
            (with(&["b"]), "b"),
            (with(&[]), "x"),
        ] {
            assert!(!is_refused(&[first, next]), "{next:?}");
        }
        assert!(!is_refused(&[(with(&[]), "a"), (with(&["x"]), "x")]));
    }

    #[test]
    fn each_release_is_compared_with_the_last_one_that_has_run_the_job() {
        let first = (with(&["a", "b"]), "a");
        let shorter = (with(&["b"]), "b");
        assert!(!is_refused(&[first, shorter, (with(&["b", "c"]), "c")]));
        assert!(is_refused(&[
            first,
            (with(&["a", "x"]), "x"),
            (first.0, "b")
        ]));
    }

    #[test]
    fn a_formatted_name_stands_for_all_names_with_its_prefix() {
        let first = (with(&["a {n}"]), "a 1");
        assert!(is_refused(&[first, (with(&["x {n}"]), "x 1")]));
        assert!(!is_refused(&[first, (with(&["a {i}", "x"]), "x")]));
        assert!(!is_refused(&[first, (with(&["a 1", "x"]), "x")]));
        let other = Vec::from_iter(other_names(&[("a {n}", "x {n}"), ("b", "c")], "x 7"));
        assert_eq!(other, ["a 7"]);
    }

    #[test]
    fn a_declared_removal_also_holds_after_a_rollback() {
        let first = with(&["a", "b"]);
        let second = JobOptions {
            removed_steps: &["a"],
            ..with(&["x", "b"])
        };
        assert!(!is_refused(&[(first, "a"), (second, "x")]));
        assert!(!is_refused(&[(second, "x"), (first, "a")]));
    }

    #[test]
    fn a_release_that_lacks_the_declaration_of_a_new_name_still_refuses() {
        let plain = with(&["x", "b"]);
        let declared = JobOptions {
            renamed_steps: &[("a", "x")],
            ..plain
        };
        let first = (with(&["a", "b"]), "a");
        assert!(!is_refused(&[first, (declared, "x")]));
        assert!(is_refused(&[first, (declared, "b"), (plain, "x")]));
    }

    #[test]
    fn the_names_have_a_fixed_format() {
        assert_eq!(StepNames::of(&with(&["a"])).0, b"\xe4\x0c\x29\x2c"[..]);
    }
}
