//! `noex share`: sets the share of nodes, and waits until their keys have moved.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::ErrorKind;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command};
use hyper::Method;
use noex_core::Share;
use noex_core::setting::clean;
use noex_core::units::parse_duration;
use serde::Deserialize;

use crate::client::{Client, FetchError, escape};
use crate::format::span;
use crate::output::print_line;
use crate::remainder::{Holding, Remainder};
use crate::share_survey::Survey;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PRINT_INTERVAL: Duration = Duration::from_secs(2);

const HELP: &str = "\
This command requires NOEX_HTTP_TOKEN. When a node restarts, its share is reset to NOEX_SHARE.
Each selected node needs NOEX_HTTP. If two programs have the version, write --version 'shop 1.5.0'.
Unless the share is `off`, a version that all nodes, or all ordinary nodes, run is rejected.

--wait waits for entities and jobs, but not for singletons, or for the rebalancing after `off`.
Only at 0% does it wait for slots that can't move, or that no ordinary node can run. A host requests
slots once it has run for 10 s, and gets none from a host with a newer state format. The wait can
overrun --timeout by about 5 s if a node stops answering, and fails if a node stops or gets another
share meanwhile. It is safe to repeat the command.

Exit status: 0 on success, 1 if --wait fails, 2 if a share could not be set.";

const OFF_NOTE: &str = "note: `off` makes a node ordinary, so it gets a full part of the keys, \
    jobs and children; to take them away from a canary, set 0%";

const NO_ORDINARY_NODE: &str = "warning: no ordinary node is left, so the nodes with a share run \
    all keys, jobs and children, even at 0%; set a share to `off`, or start another node";

pub(crate) struct Order {
    share: Share,
    target: Target,
    /// `None` without `--wait`.
    wait_timeout: Option<Duration>,
    /// Whether each node of the version must have the share, or must have ended.
    is_strict: bool,
    /// Whether the wait ignores what no other node can take.
    unless_last: bool,
}

enum Target {
    Node(String),
    Version(String),
}

#[derive(Deserialize)]
struct Outcome {
    id: String,
    name: String,
    #[serde(flatten)]
    answer: Answer,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    State {
        share: Share,
        before: Share,
        holdings: Option<Vec<Holding>>,
        #[serde(default)]
        singletons: Vec<String>,
        #[serde(default)]
        lacks_ordinary_nodes: bool,
    },
    Failed {
        error: String,
    },
}

impl Order {
    /// Returns `true` if a node that ends is as good as one that gives its keys back.
    fn accepts_ended_nodes(&self) -> bool {
        self.is_strict && self.share.slots() == Some(0)
    }
}

impl Target {
    fn query(&self) -> String {
        match self {
            Self::Node(name) => format!("node={}", escape(name)),
            Self::Version(version) => format!("version={}", escape(version)),
        }
    }
}

pub(crate) fn command(address: &Arg) -> Command {
    let option =
        |name: &'static str, value: &'static str| Arg::new(name).long(name).value_name(value);
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    Command::new("share")
        .about("Assign a share of the entity keys to a version, or drain a node")
        .args([
            Arg::new("SHARE")
                .required(true)
                .allow_hyphen_values(true)
                .help("A percentage such as 1% or 0.5%, or `off` for an ordinary node"),
            address.clone(),
            option("version", "VERSION").help("Select the nodes that run this program version"),
            option("node", "NODE").help("Select the node with this name or ID"),
            flag("wait").help("Wait until the keys have moved, and list what remains"),
            option("timeout", "TIME")
                .default_value("5min")
                .requires("wait")
                .help("The timeout for --wait"),
            flag("strict")
                .requires("wait")
                .conflicts_with("node")
                .help("Fail --wait if a node of this version is frozen or has a different share"),
            flag("unless-last")
                .requires("wait")
                .help("Don't wait for work that no other node can take over"),
        ])
        .group(
            ArgGroup::new("target")
                .args(["version", "node"])
                .required(true),
        )
        .after_help(HELP)
}

pub(crate) fn parse(given: &ArgMatches) -> Result<Order, String> {
    let text = |name: &str| given.get_one::<String>(name).expect("it has a value");
    let share = text("SHARE")
        .parse()
        .map_err(|error| format!("invalid share: {error}"))?;
    let timeout = parse_duration(clean(text("timeout")))
        .ok_or("`--timeout` takes a time such as 90s or 10min")?;
    let kind = if given.contains_id("node") {
        "node"
    } else {
        "version"
    };
    if clean(text(kind)).is_empty() {
        return Err(format!("the value of `--{kind}` is empty"));
    }
    Ok(Order {
        share,
        target: if given.contains_id("node") {
            Target::Node(text(kind).clone())
        } else {
            Target::Version(text(kind).clone())
        },
        wait_timeout: if given.get_flag("wait") {
            Some(timeout)
        } else {
            None
        },
        is_strict: given.get_flag("strict"),
        unless_last: given.get_flag("unless-last"),
    })
}

#[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
pub(crate) fn run(client: &Client, order: &Order) -> Result<ExitCode, Box<dyn Error>> {
    let began = Instant::now();
    let mut answer = set(client, order);
    // A busy node must not cut a drain short.
    while is_unanswered(&answer) && began.elapsed() < order.wait_timeout.unwrap_or_default() {
        std::thread::sleep(POLL_INTERVAL);
        answer = set(client, order);
    }

    // The request is refused if all nodes of the version are down.
    if let Err(FetchError::Refused(_)) = &answer
        && let Some(Ok(survey)) = survey(client, order)
        && survey.is_version_down()
    {
        if order.accepts_ended_nodes() {
            print_line("no node of this version is up")?;
            return conclude(order, Some(Ok(survey)));
        }
        print_lines(&survey.strays(order.share))?;
    }
    let nodes = print_changes(answer)?;

    if let Some(timeout) = order.wait_timeout
        && !wait(client, order, &nodes, began, timeout)?
    {
        return Ok(ExitCode::FAILURE);
    }
    // The survey comes last, because nodes can freeze or wake up during the wait.
    conclude(order, survey(client, order))
}

/// Prints what is left on `nodes` while it changes. Returns `true` when nothing is awaited any more.
#[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
fn wait(
    client: &Client,
    order: &Order,
    nodes: &[Outcome],
    began: Instant,
    timeout: Duration,
) -> Result<bool, Box<dyn Error>> {
    let mut printed = Vec::new();
    let mut print_at = Duration::ZERO;
    let mut was_done = false;
    loop {
        let left = remainder(client, nodes, order)?;
        let elapsed = began.elapsed();
        let is_over = elapsed >= timeout || left.is_overruled;
        // A slot that has just left can come back for a state, so the end is checked twice.
        let is_done = !left.is_pending && (was_done || is_over);
        was_done = !left.is_pending;

        if left.lines != printed && (is_done || is_over || elapsed >= print_at) {
            print_lines(&left.lines)?;
            printed = left.lines;
            print_at = elapsed + PRINT_INTERVAL;
        }
        if is_done {
            return Ok(true);
        }
        if is_over {
            if !left.is_overruled {
                let time = span(elapsed.as_millis() as u64);
                print_line(&format!(
                    "not done after {time}; the share stays set, and nothing was ended"
                ))?;
            }
            return Ok(false);
        }
        std::thread::sleep(POLL_INTERVAL.min(timeout - elapsed));
    }
}

/// Names the nodes of the version that may not have the share, and ends the command.
fn conclude(
    order: &Order,
    survey: Option<Result<Survey, FetchError>>,
) -> Result<ExitCode, Box<dyn Error>> {
    let doubt = match survey {
        None => None,
        Some(Ok(survey)) => {
            let strays = survey.strays(order.share);
            print_lines(&strays)?;
            if strays.is_empty() {
                None
            } else {
                Some("not every node of this version has the share".to_owned())
            }
        }
        Some(Err(error)) => Some(format!("a node may be frozen; {error}")),
    };

    if order.is_strict
        && let Some(doubt) = doubt
    {
        print_line(&format!("not done: {doubt}"))?;
        return Ok(ExitCode::FAILURE);
    }
    if order.wait_timeout.is_some() {
        print_line("done")?;
    }
    Ok(ExitCode::SUCCESS)
}

fn print_lines(lines: &[String]) -> Result<(), Box<dyn Error>> {
    for line in lines {
        print_line(line)?;
    }
    Ok(())
}

/// Returns `None` if the command is for a single node.
fn survey(client: &Client, order: &Order) -> Option<Result<Survey, FetchError>> {
    match order.target {
        Target::Version(_) => Some(client.fetch(&format!("shares?{}", order.target.query()))),
        Target::Node(_) => None,
    }
}

fn set(client: &Client, order: &Order) -> Result<Vec<Outcome>, FetchError> {
    let share = escape(&order.share.to_string());
    let route = format!("share?share={share}&{}", order.target.query());
    client.send(&Method::POST, &route)
}

/// Whether a repeated request may succeed. Nodes say so in the text of their error.
fn is_unanswered(answer: &Result<Vec<Outcome>, FetchError>) -> bool {
    match answer {
        Ok(nodes) => nodes.iter().any(|node| match &node.answer {
            Answer::Failed { error } => error.ends_with("repeat the request"),
            Answer::State { .. } => false,
        }),
        Err(FetchError::Unreachable(_, error)) => error.kind() == ErrorKind::TimedOut,
        Err(_) => false,
    }
}

fn print_changes(answer: Result<Vec<Outcome>, FetchError>) -> Result<Vec<Outcome>, Box<dyn Error>> {
    let nodes = answer?;
    let mut errors = Vec::new();
    let mut notes = BTreeSet::new();
    for Outcome { name, answer, .. } in &nodes {
        match answer {
            Answer::State {
                share,
                before,
                lacks_ordinary_nodes,
                ..
            } => {
                print_line(&format!("{name}: share {share}, was {before}"))?;
                if *share == Share::OFF && *before != Share::OFF {
                    notes.insert(OFF_NOTE);
                }
                if *lacks_ordinary_nodes {
                    notes.insert(NO_ORDINARY_NODE);
                }
            }
            Answer::Failed { error } => errors.push(format!("{name}: {error}")),
        }
    }
    for note in notes {
        print_line(note)?;
    }
    if errors.is_empty() {
        Ok(nodes)
    } else {
        Err(errors.join("\n").into())
    }
}

fn remainder(client: &Client, nodes: &[Outcome], order: &Order) -> Result<Remainder, FetchError> {
    let wanted = order.share;
    let mut left = Remainder::new(order.unless_last);
    for Outcome { id, name, .. } in nodes {
        let outcome = client.fetch::<[Outcome; 1]>(&format!("share?node={}", escape(id)));
        match outcome.map(|[outcome]| outcome.answer) {
            Ok(Answer::State { share, .. }) if share != wanted => {
                left.overrule(format!(
                    "{name}: the share has changed to {share} meanwhile"
                ));
            }
            Ok(Answer::State {
                holdings: Some(holdings),
                singletons,
                ..
            }) => {
                left.add(name, wanted, &holdings);
                left.add_singletons(name, wanted, &singletons);
            }
            // The survey after the wait tells whether it is frozen or has ended.
            Err(FetchError::Refused(_)) if order.accepts_ended_nodes() => {}
            Err(FetchError::Refused(_)) => {
                left.overrule(format!("{name}: the node is no longer up"));
            }
            Ok(_) | Err(FetchError::Unreachable(..) | FetchError::Status(_, 502..=504)) => {
                left.wait_for(format!("{name}: no answer"));
                // Each further node could take as long, beyond the limit of the wait.
                break;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(left)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::arguments::{self, Task};

    fn order(rest: &str) -> Result<Order, String> {
        let line = format!("noex share {rest}");
        let mut given = Vec::from_iter(line.split(' ').map(OsString::from));
        arguments::join_percent_sign(&mut given);
        match arguments::parse(&given)? {
            Task::Share { order, .. } => Ok(order),
            _ => panic!("another task"),
        }
    }

    #[test]
    fn a_share_can_have_a_blank_quotes_or_a_line_end() {
        for share in ["1%", "1 %", "'1%'", "1%\r\n"] {
            let order = order(&format!("{share} --version 2 9464")).unwrap();
            assert_eq!(
                (order.share, order.wait_timeout),
                (Share::percent(1.0), None)
            );
        }
        let order = order("--wait --node a off").unwrap();
        assert_eq!(order.wait_timeout, Some(Duration::from_mins(5)));
    }

    #[test]
    fn bad_arguments_of_share_are_refused_with_their_cause() {
        for (rest, cause) in [
            ("1 --node a", "percent sign"),
            ("1,5% --node a", "comma"),
            ("150% --node a", "between"),
            ("-1% --node a", "between"),
            ("0.01% --node a", "smaller than one"),
            ("1%", "not provided: <--version"),
            ("1% --node ", "is empty"),
            ("1% --node a --version 2", "cannot be used with"),
            ("1% --node a --timeout 1s", "not provided: --wait"),
            ("0% --version 2 --strict", "not provided: --wait"),
            ("0% --node a --wait --strict", "cannot be used with"),
            ("0% --node a --unless-last", "not provided: --wait"),
            ("1% --node a --wait --timeout 60", "such as 90s"),
        ] {
            let error = order(rest).err().unwrap();
            assert!(error.contains(cause), "{rest}: {error}");
        }
    }
}
