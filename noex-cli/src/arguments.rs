//! `Task`: what the arguments of the program ask for.

use std::ffi::OsString;
use std::time::Duration;

use clap::ArgMatches;
use clap::error::{ContextKind, ErrorKind};
use noex_core::setting::{NotText, clean, variable};
use noex_core::units::parse_duration;
use noex_durable::backend::auxiliary_tables::RowVerdict;
use noex_durable::{Adjustment, MessageRef};

use crate::change::Change;
use crate::commands::command;
use crate::messages::Query;
use crate::{job_settings, message_filter, share};

const NO_STORE: &str = "The first argument is no STORE, and `NOEX_STORE` is not set.";
const WITHIN: &str = "`--within` takes a time such as 90s, 30min, 12h or 7d";

pub(crate) enum Task {
    /// Prints the help or the version.
    Print(String),
    New(crate::project::Project),
    Top {
        address: Option<String>,
    },
    Status {
        address: Option<String>,
        is_json: bool,
        fails_on_jobs: bool,
    },
    Share {
        address: Option<String>,
        order: share::Order,
    },
    Children {
        address: Option<String>,
        store: Option<String>,
        supervisor: String,
        /// The id of the child to terminate. Without it, the children are listed.
        terminated: Option<String>,
    },
    List {
        store: String,
        kind: Option<String>,
    },
    Show {
        store: String,
        kind: String,
        key: Option<String>,
    },
    Dossier {
        store: String,
        kind: String,
        key: String,
    },
    Delete {
        store: String,
        kind: String,
        /// `None` selects the whole type.
        key: Option<String>,
        is_confirmed: bool,
    },
    Timers {
        store: String,
        kind: Option<String>,
        within: Option<Duration>,
    },
    Usage {
        store: String,
    },
    Shapes {
        store: String,
        kind: Option<String>,
    },
    Accept {
        store: String,
        kind: String,
        id: String,
    },
    JobGroups {
        store: String,
        query: Query,
        is_by_error: bool,
    },
    Log {
        store: String,
        kind: String,
        key: String,
    },
    Parked {
        store: String,
        kind: Option<String>,
    },
    Messages {
        store: String,
        query: Query,
    },
    JobCounts {
        store: String,
    },
    Jobs {
        store: String,
        query: Query,
    },
    Change {
        store: String,
        change: Box<Change>,
    },
    Adjust {
        store: String,
        change: Adjustment,
    },
    Settings {
        store: String,
    },
    Copy {
        from: String,
        to: String,
    },
    Backup {
        from: String,
        to: String,
    },
    Migrate {
        store: String,
        roles: Vec<String>,
        is_dry_run: bool,
    },
    Patches {
        store: String,
        are_on: bool,
    },
    KeepPrimary {
        store: String,
    },
}

/// Inserts the value of `NOEX_STORE` if the command takes a `STORE`, and the arguments have none.
pub(crate) fn add_default_store(arguments: &mut Vec<OsString>) -> Result<(), NotText> {
    if lacks_store(arguments)
        && let Some(store) = variable("NOEX_STORE")?
    {
        // It follows `noex store COMMAND`.
        arguments.insert(3, store.into());
    }
    Ok(())
}

/// Joins the two arguments that a shell makes of the share `1 %`.
pub(crate) fn join_percent_sign(arguments: &mut Vec<OsString>) {
    if arguments.get(1).is_some_and(|command| command == "share")
        && let Some(index @ 3..) = arguments
            .iter()
            .position(|argument| argument.to_str().map(clean) == Some("%"))
    {
        arguments.remove(index);
        arguments[index - 1].push("%");
    }
}

/// Parses the arguments, which begin with the name of the program.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Task, String> {
    let error = match command().try_get_matches_from(arguments) {
        Ok(matches) => return task(&matches),
        Err(error) => error,
    };

    let wants_help = arguments
        .iter()
        .any(|argument| argument == "-h" || argument == "--help");
    match (error.kind(), error.get(ContextKind::Usage)) {
        _ if !error.use_stderr() => Ok(Task::Print(error.to_string())),
        _ if wants_help => Ok(Task::Print(command().render_help().to_string())),
        (ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand, _) => {
            Err(format!("expected one of these commands\n\n{error}"))
        }
        (ErrorKind::MissingRequiredArgument, Some(usage)) if lacks_store(arguments) => {
            Err(format!(
                "{}\n{NO_STORE}\n\n{usage}\n\n`--help` has the details.",
                describe(&error)
            ))
        }
        (_, Some(usage)) => Err(format!(
            "{}\n\n{usage}\n\n`--help` has the details.",
            describe(&error)
        )),
        (_, None) => Err(format!(
            "{}\n\n{}",
            describe(&error),
            command().render_help()
        )),
    }
}

fn lacks_store(arguments: &[OsString]) -> bool {
    let Ok(matches) = command()
        .ignore_errors(true)
        .try_get_matches_from(arguments)
    else {
        return false;
    };
    match matches
        .subcommand_matches("store")
        .and_then(ArgMatches::subcommand)
    {
        None | Some(("copy" | "backup", _)) => false,
        Some((_, given)) => given
            .get_one::<String>("STORE")
            .is_none_or(|first| !is_store(first)),
    }
}

/// Whether `text` is meant as a store, valid or not, instead of as a kind.
fn is_store(text: &str) -> bool {
    let text = clean(text).to_ascii_lowercase();
    text.starts_with("file:") || text.contains(":/") || text.contains('=')
}

/// Says what is wrong, and with which flag or command. The message of clap would also quote values,
/// which can contain a password.
fn describe(error: &clap::Error) -> String {
    let kind = error.kind();
    let culprit = error
        .get(ContextKind::InvalidArg)
        .or_else(|| error.get(ContextKind::InvalidSubcommand));
    let Some(culprit) = culprit.map(ToString::to_string) else {
        return kind.to_string();
    };
    let is_word = culprit
        .chars()
        .all(|letter| letter.is_ascii_alphabetic() || "-_".contains(letter));
    let is_shown = match kind {
        ErrorKind::UnknownArgument => is_word && culprit.starts_with('-'),
        ErrorKind::InvalidSubcommand => is_word,
        // The other errors name an argument as the help does.
        _ => true,
    };
    if let Some(other) = error.get(ContextKind::PriorArg) {
        format!("{kind}: {culprit} and {other}")
    } else if is_shown {
        format!("{kind}: {culprit}")
    } else {
        kind.to_string()
    }
}

fn task(matches: &ArgMatches) -> Result<Task, String> {
    let text = |matches: &ArgMatches, name| matches.get_one::<String>(name).cloned();
    let is_json = matches.get_flag("json");
    match matches.subcommand().expect("a command is required") {
        ("status", status) => Ok(Task::Status {
            address: text(status, "ADDRESS"),
            is_json: is_json || status.get_flag("json"),
            fails_on_jobs: status.get_flag("fail-on-jobs"),
        }),
        _ if is_json => Err("only `status` has the flag `--json`".into()),
        ("new", given) => crate::project::Project::parse(given).map(Task::New),
        ("top", top) => Ok(Task::Top {
            address: text(top, "ADDRESS"),
        }),
        ("share", given) => Ok(Task::Share {
            address: text(given, "ADDRESS"),
            order: share::parse(given)?,
        }),
        ("children", given) => Ok(Task::Children {
            address: text(given, "ADDRESS"),
            store: text(given, "store"),
            supervisor: text(given, "SUPERVISOR").expect("it is required"),
            terminated: text(given, "terminate"),
        }),
        (_store, store) => {
            let (name, given) = store.subcommand().expect("a command is required");
            let required = |name| text(given, name).expect("it is required");
            Ok(match name {
                "list" => Task::List {
                    store: required("STORE"),
                    kind: text(given, "KIND"),
                },
                "show" if given.get_flag("all") => Task::Dossier {
                    store: required("STORE"),
                    kind: required("KIND"),
                    key: required("KEY"),
                },
                "delete" => Task::Delete {
                    store: required("STORE"),
                    kind: required("KIND"),
                    key: text(given, "KEY"),
                    is_confirmed: given.get_flag("yes"),
                },
                "timers" => Task::Timers {
                    store: required("STORE"),
                    kind: text(given, "KIND"),
                    within: match text(given, "within") {
                        Some(time) => Some(parse_duration(&time).ok_or(WITHIN)?),
                        None => None,
                    },
                },
                "shapes" if given.contains_id("accept") => Task::Accept {
                    store: required("STORE"),
                    kind: required("KIND"),
                    id: required("accept"),
                },
                "shapes" => Task::Shapes {
                    store: required("STORE"),
                    kind: text(given, "KIND"),
                },
                "usage" => Task::Usage {
                    store: required("STORE"),
                },
                "jobs" if given.contains_id("by") => Task::JobGroups {
                    store: required("STORE"),
                    query: query(given.clone(), false),
                    is_by_error: required("by") == "error",
                },
                "show" => Task::Show {
                    store: required("STORE"),
                    kind: required("KIND"),
                    key: text(given, "KEY"),
                },
                "log" => Task::Log {
                    store: required("STORE"),
                    kind: required("KIND"),
                    key: required("KEY"),
                },
                "parked" => Task::Parked {
                    store: required("STORE"),
                    kind: text(given, "KIND"),
                },
                "messages" => Task::Messages {
                    store: required("STORE"),
                    query: query(given.clone(), given.get_flag("count")),
                },
                "jobs" if !given.contains_id("KIND") && !message_filter::is_given(given) => {
                    Task::JobCounts {
                        store: required("STORE"),
                    }
                }
                "jobs" => Task::Jobs {
                    store: required("STORE"),
                    query: query(given.clone(), false),
                },
                "park" | "retry" | "discard" => {
                    let verdict = match name {
                        "park" => RowVerdict::Park,
                        "retry" if given.get_flag("now") => RowVerdict::Hasten,
                        "retry" => RowVerdict::Retry,
                        _discard => RowVerdict::Discard,
                    };
                    Task::Change {
                        store: required("STORE"),
                        change: Box::new(change(required("KIND"), verdict, given)?),
                    }
                }
                "pause" | "resume" | "set" | "reset" => Task::Adjust {
                    store: required("STORE"),
                    change: job_settings::parse(name, given),
                },
                "settings" => Task::Settings {
                    store: required("STORE"),
                },
                "migrate" => Task::Migrate {
                    store: required("STORE"),
                    roles: given
                        .get_many::<String>("grant")
                        .unwrap_or_default()
                        .cloned()
                        .collect(),
                    is_dry_run: given.get_flag("print"),
                },
                "patches" => Task::Patches {
                    store: required("STORE"),
                    are_on: required("SWITCH") == "on",
                },
                "keep-primary" => Task::KeepPrimary {
                    store: required("STORE"),
                },
                "copy" => Task::Copy {
                    from: required("FROM"),
                    to: required("TO"),
                },
                _backup => Task::Backup {
                    from: required("FROM"),
                    to: required("TO"),
                },
            })
        }
    }
}

fn query(given: ArgMatches, is_count: bool) -> Query {
    Query {
        kind: given.get_one("KIND").cloned(),
        is_count,
        filter: Box::new(move |kind| message_filter::parse(kind, &given)),
    }
}

fn change(kind: String, verdict: RowVerdict, given: &ArgMatches) -> Result<Change, &'static str> {
    let id = given.get_one::<String>("ID");
    let has_filters = message_filter::is_given(given);
    let ways = [id.is_some(), given.get_flag("all"), has_filters];
    if ways.into_iter().filter(|is_used| *is_used).count() != 1 {
        return Err("give either an ID or `--all`, or else filters such as `--cast METHOD`");
    }

    let mut filter = message_filter::parse(&kind, given);
    if let Some(id) = id {
        let invalid = "ID is not valid: copy the field `id` that `noex store messages` prints";
        filter = filter.id(MessageRef::parse(id).ok_or(invalid)?);
    }

    let mut is_drastic = false;
    match verdict {
        RowVerdict::Park | RowVerdict::Hasten => {}
        RowVerdict::Discard if has_filters || given.get_flag("waiting") => is_drastic = true,
        RowVerdict::Retry | RowVerdict::Discard | RowVerdict::GiveUp => filter = filter.parked(),
    }

    Ok(Change {
        kind,
        filter,
        verdict,
        is_drastic,
        has_id: id.is_some(),
        is_silent: verdict == RowVerdict::Discard && given.get_flag("silently"),
        is_confirmed: verdict != RowVerdict::Park && given.get_flag("yes"),
    })
}
