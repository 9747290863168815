//! Pure: `Plan`, the seed and the faults of one run, and its text in `NOEX_EXPLORE`.

use std::fmt;
use std::time::Duration;

/// No time in a plan is longer. It is far from where an `Instant` overflows.
pub(super) const TIME_MAX: Duration = Duration::from_hours(24 * 365 * 10);

/// A slow connection leads to one of this many nodes.
pub(super) const LAGS_MAX: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Chooses the delays of the network and of the store.
    pub(super) seed: u64,
    pub(super) faults: Vec<Strike>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Strike {
    pub(super) point: Point,
    pub(super) harm: Harm,
}

/// A moment in the user's terms, such as the second time that order 1 runs the step "charge".
/// Unlike a time, it stays the same if another fault is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    /// The hash of what happens, and to which server.
    pub(super) label: u32,
    /// Counted from 1.
    pub(super) nth: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    /// The node crashes instead of a commit.
    CrashBefore,
    /// The node crashes before it learns that a commit is stored.
    CrashAfter,
    /// This happens to the node after this time.
    Node(NodeFault, Duration),
    /// One server ends.
    Kill,
    Delay(Duration),
    /// A request fails in this way, and the retries of the burst fail without an effect.
    Fail(Failing, Burst),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeFault {
    Crash,
    /// It stops gracefully, and starts again.
    Deploy,
    /// It reaches neither the other nodes nor the store for some seconds.
    Split,
    Freeze,
    /// Its messages to one of the other nodes wait for a moment.
    Lag(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failing {
    Refused,
    ReplyLost,
    /// It fails at once, and takes effect after this time.
    Late(Duration),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Burst {
    Once,
    Thrice,
    UntilGivenUp,
    /// It fails once, and its job is tried again after this time.
    RetryAfter(Duration),
}

impl Plan {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        Some(Self {
            seed: parts.next()?.parse().ok()?,
            faults: parts.map(Strike::parse).collect::<Option<_>>()?,
        })
    }

    /// Returns this plan with one more fault.
    pub(super) fn with(&self, point: Point, harm: Harm) -> Self {
        let mut plan = self.clone();
        plan.faults.push(Strike { point, harm });
        plan
    }

    /// Returns the plans with one fault less, and then those with one milder fault.
    pub(super) fn simpler(&self) -> Vec<Self> {
        let mut plans = Vec::new();
        for index in 0..self.faults.len() {
            let mut plan = self.clone();
            plan.faults.remove(index);
            plans.push(plan);
        }
        for (index, fault) in self.faults.iter().enumerate() {
            for harm in fault.harm.milder() {
                let mut plan = self.clone();
                plan.faults[index].harm = harm;
                plans.push(plan);
            }
        }
        plans
    }
}

impl Strike {
    fn parse(text: &str) -> Option<Self> {
        let [label, nth, name, millis] = Vec::from_iter(text.split('.'))[..] else {
            return None;
        };
        let time = Duration::from_millis(millis.parse().ok()?);
        let is_named = |harm: &Harm| harm.name() == name && time <= TIME_MAX;
        Some(Self {
            point: Point {
                label: u32::from_str_radix(label, 16).ok()?,
                nth: nth.parse().ok()?,
            },
            harm: Harm::all(time).into_iter().find(is_named)?,
        })
    }
}

impl Harm {
    /// How long the shortest delay of a stored row is. Receivers look for such rows each second.
    pub(super) const SHORT_DELAY: Duration = Duration::from_secs(2);

    /// For how long the messages of a slow connection wait.
    pub(super) const LAG: Duration = Duration::from_millis(400);

    /// Returns `true` if a server or a node is gone for a while.
    pub(super) const fn is_outage(self) -> bool {
        !matches!(
            self,
            Self::Node(NodeFault::Lag(_), _) | Self::Delay(_) | Self::Fail(..)
        )
    }

    pub(super) const fn is_lag(self) -> bool {
        matches!(self, Self::Node(NodeFault::Lag(_), _))
    }

    pub(super) const fn hits_node(self) -> bool {
        matches!(self, Self::CrashBefore | Self::CrashAfter | Self::Node(..))
    }

    /// Returns the time that this harm has, or else zero.
    pub(super) const fn time(self) -> Duration {
        match self {
            Self::Node(_, time)
            | Self::Delay(time)
            | Self::Fail(Failing::Late(time), _)
            | Self::Fail(_, Burst::RetryAfter(time)) => time,
            Self::CrashBefore | Self::CrashAfter | Self::Kill | Self::Fail(..) => Duration::ZERO,
        }
    }

    /// Returns the name without the time.
    fn name(self) -> String {
        let (name, burst) = match self {
            Self::CrashBefore => ("before", Burst::Once),
            Self::CrashAfter => ("after", Burst::Once),
            Self::Node(NodeFault::Crash, _) => ("crash", Burst::Once),
            Self::Node(NodeFault::Deploy, _) => ("deploy", Burst::Once),
            Self::Node(NodeFault::Split, _) => ("split", Burst::Once),
            Self::Node(NodeFault::Freeze, _) => ("freeze", Burst::Once),
            Self::Node(NodeFault::Lag(to), _) => return format!("lag{to}"),
            Self::Kill => ("kill", Burst::Once),
            Self::Delay(_) => ("delay", Burst::Once),
            Self::Fail(Failing::Refused, burst) => ("fail", burst),
            Self::Fail(Failing::ReplyLost, burst) => ("lose", burst),
            Self::Fail(Failing::Late(_), burst) => ("late", burst),
        };
        match burst {
            Burst::Once => name.into(),
            Burst::Thrice => format!("{name}3"),
            Burst::UntilGivenUp => format!("{name}_all"),
            Burst::RetryAfter(_) => format!("{name}_wait"),
        }
    }

    fn all(time: Duration) -> Vec<Self> {
        use NodeFault::{Crash, Deploy, Freeze, Split};
        let mut all = vec![
            Self::CrashBefore,
            Self::CrashAfter,
            Self::Kill,
            Self::Delay(time),
        ];
        all.extend((0..LAGS_MAX).map(|to| Self::Node(NodeFault::Lag(to), time)));
        all.extend([Crash, Deploy, Split, Freeze].map(|fault| Self::Node(fault, time)));
        for failing in [Failing::Refused, Failing::ReplyLost, Failing::Late(time)] {
            let bursts = [Burst::Once, Burst::Thrice, Burst::UntilGivenUp];
            all.extend(bursts.map(|burst| Self::Fail(failing, burst)));
        }
        for failing in [Failing::Refused, Failing::ReplyLost] {
            all.push(Self::Fail(failing, Burst::RetryAfter(time)));
        }
        all
    }

    /// Returns harms that are easier to understand, the easiest first.
    fn milder(self) -> Vec<Self> {
        match self {
            Self::Delay(time) if time > Self::SHORT_DELAY => vec![Self::Delay(Self::SHORT_DELAY)],
            Self::Fail(failing, burst) => {
                let mut milder = Vec::new();
                if burst != Burst::Once {
                    milder.push(Self::Fail(failing, Burst::Once));
                }
                match failing {
                    Failing::Late(_) => milder.push(Self::Fail(Failing::ReplyLost, burst)),
                    Failing::ReplyLost => milder.push(Self::Fail(Failing::Refused, burst)),
                    Failing::Refused => {}
                }
                milder
            }
            Self::CrashBefore | Self::CrashAfter | Self::Node(..) | Self::Kill | Self::Delay(_) => {
                Vec::new()
            }
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.seed)?;
        for Strike { point, harm } in &self.faults {
            let Point { label, nth } = point;
            let millis = harm.time().as_millis();
            write!(f, "-{label:x}.{nth}.{}.{millis}", harm.name())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_plan_is_read_as_it_was_written() {
        let point = Point { label: 255, nth: 2 };
        let harms = Harm::all(Duration::from_millis(1_500)).into_iter();
        let plan = Plan {
            seed: u64::MAX,
            faults: harms.map(|harm| Strike { point, harm }).collect(),
        };
        assert_eq!(Plan::parse(&plan.to_string()), Some(plan));
    }

    #[test]
    fn other_texts_are_no_plans() {
        let too_long = "7-ff.1.delay.18446744073709551615";
        for text in ["", "x", "7-", "7-ff.1.delay", "7-ff.1.hurt.0", too_long] {
            assert_eq!(Plan::parse(text), None, "{text}");
        }
    }
}
