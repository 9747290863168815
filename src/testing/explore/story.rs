//! Pure: `Story`, what has happened in a run, and the part of it that a failure shows.

use std::cmp::Reverse;
use std::fmt::{self, Write};
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::sorted::SortedMap;

use super::activity::Action;
use super::fault::Scope;
use super::rules::Version;
use super::words::{clock_time, without_ids, without_random_words};

/// How many lines a failure shows at most, and how many of those that are missing.
const LINES_MAX: usize = 24;
const MISSING_MAX: usize = 3;

/// How many effects a line lists.
const EFFECTS_MAX: usize = 4;

/// Equal lines are folded if less than this time lies between them.
const FOLD_TIME: Duration = Duration::from_millis(500);

/// Of an action with more lines than the first number, only the second number are shown.
const FREQUENT: usize = 12;
const FREQUENT_SHOWN: usize = 2;

/// The column of the actors is no wider.
const ACTOR_WIDTH_MAX: usize = 28;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Story {
    lines: Vec<Line>,
    /// How many lines there were at the end of each `quiet`.
    quiets: Vec<usize>,
    /// The number of each id, for each name that processes or jobs share.
    numbers: SortedMap<String, SortedMap<String, usize>>,
    /// The text of each request id that the program has given, by its hash.
    ids: SortedMap<[u8; 16], String>,
    /// The number of each id that `once` has made, by its hash.
    once_ids: SortedMap<[u8; 16], usize>,
    shows_nodes: bool,
    versions: SortedMap<String, Version>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Who {
    /// A server or a job, such as `order 1` or `checkout of order 1`.
    pub(super) name: String,
    /// The server that has started the job.
    pub(super) owner: Option<String>,
    /// Tells those with the same name apart. Counted from 1.
    number: usize,
    /// It is empty if the line happens in the store.
    pub(super) node: String,
}

impl Who {
    pub(super) fn new(name: impl Into<String>, node: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            owner: None,
            number: 1,
            node: node.into(),
        }
    }

    /// Returns the name without a key or an owner.
    pub(super) fn kind(&self) -> &str {
        self.name.split(' ').next().unwrap_or_default()
    }

    pub(super) fn does(&self, action: &str) -> Action {
        (self.kind().into(), action.into())
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            1 => f.write_str(&self.name),
            number => {
                let (kind, rest) = self.name.split_at(self.kind().len());
                write!(f, "{kind} #{number}{rest}")
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) at: Duration,
    pub(super) who: Who,
    /// The text without arguments and results. It is compared between runs.
    pub(super) action: String,
    pub(super) text: String,
    /// The first effects, and the number of the others.
    pub(super) effects: Vec<String>,
    more_effects: usize,
    pub(super) reply: Option<String>,
    /// The number of the id that `once` has given to its call.
    pub(super) once_id: Option<usize>,
    pub(super) weight: Weight,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    /// It is only shown if it has effects.
    Minor,
    Usual,
    Fault,
}

/// A line, and how often it has happened in a row.
struct Told<'a> {
    line: &'a Line,
    count: usize,
    last_at: Duration,
    /// Whether the run without faults has it less often.
    is_unusual: bool,
}

impl Story {
    pub(super) fn new(scope: &Scope) -> Self {
        Self {
            shows_nodes: scope.reach.has_all_servers() || scope.hosts > 1,
            versions: scope.versions(),
            ..Self::default()
        }
    }

    /// A random id gets a number, which is shorter, and the same when the run is repeated. So does one
    /// whose text is cut, because another id can have the same beginning.
    pub(super) fn add_id(&mut self, hash: [u8; 16], text: &str) {
        let number = self.ids.len() + 1;
        let readable = without_random_words(text);
        let shown = if !readable.contains('…') {
            format!("id {readable}")
        } else if readable.contains(char::is_alphanumeric) {
            format!("id #{number} {readable}")
        } else {
            format!("id #{number}")
        };
        self.ids.entry(hash).or_insert(shown);
    }

    /// Returns the number of an id that `once` has made.
    pub(super) fn number_once_id(&mut self, hash: [u8; 16]) -> usize {
        let next = self.once_ids.len() + 1;
        *self.once_ids.entry(hash).or_insert(next)
    }

    pub(super) fn id(&self, hash: &[u8; 16]) -> Option<String> {
        self.ids.get(hash).cloned()
    }

    /// Returns the number of the line.
    pub(super) fn add(&mut self, line: Line) -> usize {
        self.lines.push(line);
        self.lines.len() - 1
    }

    pub(super) fn add_quiet(&mut self) {
        self.quiets.push(self.lines.len());
    }

    pub(super) fn line(&mut self, number: usize) -> &mut Line {
        &mut self.lines[number]
    }

    /// Gives `who` the number of the process or the job with this `id`.
    pub(super) fn number(&mut self, who: Who, id: String) -> Who {
        let ids = self.numbers.entry(who.name.clone()).or_default();
        let next = ids.len() + 1;
        let number = *ids.entry(id).or_insert(next);
        Who { number, ..who }
    }

    /// Returns the lines that lead to the failure. `usual` is the story of the run without faults.
    pub(super) fn tell(&self, usual: &Self) -> String {
        let mut left = usual.counts();
        let mut all: Vec<Told<'_>> = Vec::new();
        for line in self.visible() {
            let is_unusual = !take_one(&mut left, line);
            match all.last_mut() {
                Some(last)
                    if last.line.is_repeated_by(line) && line.at < last.last_at + FOLD_TIME =>
                {
                    last.count += 1;
                    last.last_at = line.at;
                }
                Some(_) | None => all.push(Told {
                    line,
                    count: 1,
                    last_at: line.at,
                    is_unusual,
                }),
            }
        }

        let shown = select(&all);
        let widths = shown
            .iter()
            .map(|&index| all[index].line.who.to_string().chars().count());
        let width = widths.max().unwrap_or(0).min(ACTOR_WIDTH_MAX);
        let fault_count = self.visible().filter(|line| line.is_fault()).count();

        let mut text = String::new();
        let mut next = 0;
        for index in shown {
            if index > next {
                let _infallible = writeln!(text, "{:>10}  ({} more)", "…", index - next);
            }
            next = index + 1;
            all[index].write(&mut text, width, self, fault_count);
        }
        text
    }

    /// Returns what the run without faults has done until the `quiet` that this one has reached,
    /// and this one has not done at all.
    pub(super) fn missing(&self, usual: &Self) -> Vec<String> {
        let own = self.counts();
        let reached = usual.quiets.iter().take(self.quiets.len()).next_back();
        let compared = &usual.lines[..reached.copied().unwrap_or(0)];
        let mut missing = Vec::new();
        for line in compared.iter().filter(|line| line.is_visible()) {
            let text = Escaped(format_args!("{}: {}", line.who.name, line.action)).to_string();
            if !own.contains_key(&line.name()) && !missing.contains(&text) {
                missing.push(text);
            }
            if missing.len() == MISSING_MAX {
                break;
            }
        }
        missing
    }

    fn visible(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| line.is_visible())
    }

    /// Returns `true` if the server of `line` has run the same message more than once. Only their ids
    /// then tell a retry from a second call.
    fn has_twin(&self, line: &Line) -> bool {
        let is_same = |other: &&Line| other.who.name == line.who.name && other.text == line.text;
        self.lines.iter().filter(is_same).count() > 1
    }

    fn counts(&self) -> SortedMap<Action, usize> {
        let mut counts = SortedMap::new();
        for line in self.visible() {
            *counts.entry(line.name()).or_default() += 1;
        }
        counts
    }
}

impl Line {
    pub(super) fn new(at: Duration, who: &Who, action: &str, text: String, weight: Weight) -> Self {
        Self {
            at,
            who: who.clone(),
            action: action.into(),
            text,
            effects: Vec::new(),
            more_effects: 0,
            reply: None,
            once_id: None,
            weight,
        }
    }

    pub(super) fn add_effect(&mut self, effect: String) {
        if self.effects.len() < EFFECTS_MAX {
            self.effects.push(effect);
        } else {
            self.more_effects += 1;
        }
    }

    fn name(&self) -> Action {
        (without_ids(&self.who.name), without_ids(&self.action))
    }

    fn is_visible(&self) -> bool {
        self.weight != Weight::Minor || !self.effects.is_empty()
    }

    fn is_fault(&self) -> bool {
        self.weight == Weight::Fault
    }

    fn is_repeated_by(&self, next: &Self) -> bool {
        (&self.who, &self.text, &self.effects) == (&next.who, &next.text, &next.effects)
            && self.reply == next.reply
            && self.once_id == next.once_id
            && !next.is_fault()
    }

    /// Returns the server that the line is about. That of a job is its owner.
    fn server(&self) -> &str {
        self.who.owner.as_ref().unwrap_or(&self.who.name)
    }
}

impl Told<'_> {
    fn write(&self, out: &mut String, width: usize, story: &Story, fault_count: usize) {
        let line = self.line;
        let mut text = line.text.clone();
        if let Some(number) = line.once_id
            && story.has_twin(line)
        {
            let _infallible = write!(text, ", once #{number}");
        }
        for effect in &line.effects {
            let _infallible = write!(text, "; {effect}");
        }
        if line.more_effects > 0 {
            let _infallible = write!(text, "; and {} more", line.more_effects);
        }
        if let Some(reply) = &line.reply {
            let _infallible = write!(text, "; replies {reply}");
        }
        if self.last_at >= line.at + FOLD_TIME {
            let _infallible = write!(
                text,
                " (until {}, {} times)",
                clock_time(self.last_at),
                self.count
            );
        } else if self.count > 1 {
            let _infallible = write!(text, " ({} times)", self.count);
        }

        let mark = match (line.is_fault(), fault_count) {
            (false, _) => "",
            (true, 1) => "   <- the fault",
            (true, _) => "   <- a fault",
        };
        let at = clock_time(line.at);
        let mut actor = Escaped(&line.who).to_string();
        let mut node = String::new();
        if story.shows_nodes {
            node = match story.versions.get(&line.who.node) {
                Some(version) => format!("{} {}  ", line.who.node, version.name()),
                None if story.versions.is_empty() => format!("{:6}  ", line.who.node),
                None => format!("{:9}  ", line.who.node),
            };
            if actor == line.who.node {
                actor.clear();
            }
        }
        let _infallible = writeln!(
            out,
            "{at:>10}  {node}{actor:width$}  {}{mark}",
            Escaped(text)
        );
    }
}

fn take_one(counts: &mut SortedMap<Action, usize>, line: &Line) -> bool {
    match counts.get_mut(&line.name()) {
        Some(count @ 1..) => {
            *count -= 1;
            true
        }
        Some(_) | None => false,
    }
}

/// Returns the positions of the lines to show: the faults and the end, then what only this run
/// does, then the lines of the same servers. Of equal ones, those near a fault or the end win.
fn select(all: &[Told<'_>]) -> Vec<usize> {
    let is_anchor = |index: &usize| all[*index].line.is_fault() || index + 1 == all.len();
    let anchors = Vec::from_iter((0..all.len()).filter(is_anchor));

    let rank = |index: &usize| {
        let Told {
            line, is_unusual, ..
        } = all[*index];
        let distances = anchors.iter().map(|anchor| anchor.abs_diff(*index));
        let distance = distances.min().unwrap_or(0);
        let is_related = |anchor: &usize| all[*anchor].line.server() == line.server();
        let is_related = anchors.iter().any(is_related);
        let score = 2 * u8::from(is_related) + u8::from(is_unusual) + 4 * u8::from(distance < 2);
        (Reverse(score), distance)
    };
    let mut shown = Vec::from_iter(0..all.len());
    shown.sort_by_cached_key(rank);

    // The lines of an interval would leave no room for others.
    let mut counts = SortedMap::<Action, (usize, usize)>::new();
    for Told { line, count, .. } in all {
        counts.entry(line.name()).or_default().0 += count;
    }
    shown.retain(|index| {
        let (total, kept) = counts.entry(all[*index].line.name()).or_default();
        *kept += 1;
        is_anchor(index) || *total <= FREQUENT || *kept <= FREQUENT_SHOWN
    });
    shown.truncate(LINES_MAX);
    shown.sort_unstable();
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(actor: &str, text: &str, weight: Weight) -> Line {
        Line::new(
            Duration::ZERO,
            &Who::new(actor, "host"),
            text,
            text.into(),
            weight,
        )
    }

    #[test]
    fn a_long_story_keeps_the_fault_the_end_and_the_lines_of_the_same_server() {
        let mut story = Story::default();
        story.add(line("order 1", "place", Weight::Usual));
        for number in 2..500 {
            story.add(line(&format!("order {number}"), "place", Weight::Usual));
            if number == 250 {
                let mut fault = line("pay of order 1", "fails\nnow", Weight::Fault);
                fault.who.owner = Some("order 1".into());
                story.add(fault);
            }
        }

        let text = story.tell(&story);
        assert!(text.lines().count() <= LINES_MAX + 3, "{text}");
        for wanted in [
            "order 1   ",
            "fails\\nnow   <- the fault",
            "order 499",
            "more)",
        ] {
            assert!(text.contains(wanted), "{wanted}:\n{text}");
        }
    }
}
