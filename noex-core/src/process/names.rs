//! Pure: `Names`, the local names of one process.

use std::mem;
use std::sync::Arc;

use crate::sorted::{SortedMap, sort};

/// Up to this many names, searching a list is cheaper than a map.
const FEW_MAX: usize = 16;

/// The local names of one process, in the order of their registration. It is no larger than a
/// `Vec`. The parameter lets a test count comparisons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Names<N = Arc<str>> {
    Few(Vec<N>),
    Many(Box<Numbered<N>>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Numbered<N> {
    numbers: SortedMap<N, u64>,
    next: u64,
}

impl<N> Default for Names<N> {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl<N: Ord + Clone> Names<N> {
    pub(super) fn push(&mut self, name: N) {
        match self {
            Self::Few(names) if names.len() < FEW_MAX => names.push(name),
            Self::Few(names) => {
                let numbers = SortedMap::from_iter(names.drain(..).chain([name]).zip(0..));
                let next = numbers.len() as u64;
                *self = Self::Many(Box::new(Numbered { numbers, next }));
            }
            Self::Many(many) => {
                many.numbers.insert(name, many.next);
                many.next += 1;
            }
        }
    }

    pub(super) fn remove(&mut self, name: &N) {
        match self {
            Self::Few(names) => names.retain(|held| held != name),
            Self::Many(many) => {
                many.numbers.remove(name);
            }
        }
    }

    /// Removes all names, and returns them.
    pub(super) fn take(&mut self) -> Vec<N> {
        match mem::take(self) {
            Self::Few(names) => names,
            many @ Self::Many(_) => many.to_vec(),
        }
    }

    pub(super) fn to_vec(&self) -> Vec<N> {
        match self {
            Self::Few(names) => names.clone(),
            Self::Many(many) => {
                let numbered = many.numbers.iter().map(|(name, number)| (*number, name));
                let mut numbered = Vec::from_iter(numbered);
                sort(&mut numbered);
                numbered.into_iter().map(|(_, name)| name.clone()).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Ordering;

    use super::*;

    thread_local! {
        static COMPARISONS: Cell<usize> = const { Cell::new(0) };
    }

    #[derive(Clone, Eq)]
    struct Counted(usize);

    impl Ord for Counted {
        fn cmp(&self, other: &Self) -> Ordering {
            COMPARISONS.set(COMPARISONS.get() + 1);
            self.0.cmp(&other.0)
        }
    }

    impl PartialOrd for Counted {
        fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
            Some(self.cmp(other))
        }
    }

    impl PartialEq for Counted {
        fn eq(&self, other: &Self) -> bool {
            self.cmp(other).is_eq()
        }
    }

    #[test]
    fn a_name_costs_about_the_same_among_ten_times_as_many() {
        let [few, many] = [1_000, 10_000].map(|count| {
            COMPARISONS.set(0);
            let mut names = Names::default();
            for number in 0..count {
                names.push(Counted(number));
            }
            for number in 0..count {
                names.remove(&Counted(number));
            }
            assert!(names.take().is_empty());
            COMPARISONS.get() / count
        });
        assert!(many < 2 * few, "{few} and {many} comparisons");
    }

    #[test]
    fn any_number_of_names_keeps_its_order() {
        for count in [3, FEW_MAX, FEW_MAX + 1, 100] {
            let mut names = Names::default();
            let mut expected = Vec::from_iter((0..count).rev());
            for name in &expected {
                names.push(*name);
            }
            let first = expected.remove(0);
            names.remove(&first);
            names.push(first);
            expected.push(first);
            assert_eq!(names.to_vec(), expected);
            assert_eq!(names.take(), expected);
            assert!(names.to_vec().is_empty());
        }
    }

    #[test]
    fn the_names_are_no_larger_than_a_list() {
        assert_eq!(size_of::<Names>(), size_of::<Vec<Arc<str>>>());
    }
}
