//! The commands and their arguments.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command};
use noex_core::setting::{NotText, clean, variable};
use noex_durable::backend::auxiliary_tables::Verdict;
use noex_durable::{Adjustment, MessageRef};

use crate::change::Change;
use crate::messages::Query;
use crate::{job_settings, message_filter};

const ADDRESS: &str =
    "The HTTP port of any node, as PORT, HOST:PORT or a URL. The default is NOEX_HTTP, or 9464";
const TOKEN: &str = "\
If the node needs a token, set NOEX_HTTP_TOKEN.
The URL of a proxy is http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH]. If it has a password, put it
into NOEX_HTTP, because other users can see arguments. For a private CA, set SSL_CERT_FILE.";
const STATUS: &str =
    "Exits with 0 if nothing has failed, with 1 if something has, and with 2 if it can't tell.";
const STORE: &str = "\
A store is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.
TO is created if necessary, and must have no states. Nodes refuse it until the copy is finished.
After an interruption, run the same command again.

Exits with 0 if TO has all states of FROM, and with 2 otherwise.";
const STATES: &str = "\
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.
Nodes can use it meanwhile. Nothing is changed. Each result is one line of JSON.

Exits with 0, with 1 if KIND or KEY has no state, and with 2 if the store can't be read.";
const MESSAGES: &str = "\
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.
Nodes can use it meanwhile. Nothing is changed. Each result is one line of JSON.

Exits with 0, with 1 if no message is selected, and with 2 if the store can't be read.";
const JOBS: &str = "\
With KIND or a filter, prints the jobs with their steps. The sender of a job is its owner.
`park`, `retry` and `discard` take the same KIND and filters.
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.

Exits with 0, with 1 if no job is selected, and with 2 if the store can't be read.";
const CHANGE: &str = "\
Give an ID, or --all, or filters. A message must match all filters.
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.
Nodes can use a database meanwhile. While a node has a file open, use its dashboard instead.

Exits with 0, with 1 if no message was changed, and with 2 if the store can't be changed.";
const PATCHES: &str = "\
STORE is written as in NOEX_STORE, with the owner of the tables as its user. Nodes can use it meanwhile.
While patches are on, earlier releases of noex refuse the store. `off` stores each state whole again.
After an interruption, run the same command again.

Exits with 0, and with 2 if the store can't be changed.";

pub(crate) enum Task {
    /// Prints the help or the version.
    Print(String),
    Top {
        address: Option<String>,
    },
    Status {
        address: Option<String>,
        is_json: bool,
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
    Patches {
        store: String,
        are_on: bool,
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
    if is_shown {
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
        }),
        _ if is_json => Err("only `status` has the flag `--json`".into()),
        ("top", top) => Ok(Task::Top {
            address: text(top, "ADDRESS"),
        }),
        (_store, store) => {
            let (name, given) = store.subcommand().expect("a command is required");
            let required = |name| text(given, name).expect("it is required");
            Ok(match name {
                "list" => Task::List {
                    store: required("STORE"),
                    kind: text(given, "KIND"),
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
                        "park" => Verdict::Park,
                        "retry" => Verdict::Retry,
                        _discard => Verdict::Discard,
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
                "patches" => Task::Patches {
                    store: required("STORE"),
                    are_on: required("SWITCH") == "on",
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

fn change(kind: String, verdict: Verdict, given: &ArgMatches) -> Result<Change, &'static str> {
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
        Verdict::Park => {}
        Verdict::Discard if has_filters || given.get_flag("waiting") => is_drastic = true,
        Verdict::Retry | Verdict::Discard | Verdict::GiveUp => filter = filter.parked(),
    }

    Ok(Change {
        kind,
        filter,
        verdict,
        is_drastic,
        is_confirmed: verdict != Verdict::Park && given.get_flag("yes"),
    })
}

fn command() -> Command {
    let address = Arg::new("ADDRESS").help(ADDRESS);
    let json = Arg::new("json").long("json").action(ArgAction::SetTrue);
    let top = Command::new("top")
        .about("Shows nodes, processes and supervision trees, live")
        .arg(&address)
        .after_help(TOKEN);
    let status = Command::new("status")
        .about("Prints nodes and problems, once")
        .args([address, json.clone().help("Prints JSON")])
        .after_help(format!("{TOKEN}\n\n{STATUS}"));
    Command::new("noex")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Shows a running noex cluster, and reads or copies its store")
        .subcommand_required(true)
        .arg_required_else_help(true)
        // The flag of `status` can also come before the command.
        .arg(json.hide(true))
        .subcommands([top, status, store_command()])
}

fn store_command() -> Command {
    let transfer = |name: &'static str, about: &'static str| {
        let from = Arg::new("FROM").required(true).help("The store to read");
        let to = Arg::new("TO").required(true).help("The store to fill");
        Command::new(name)
            .about(about)
            .args([from, to])
            .after_help(STORE)
    };

    let store = Arg::new("STORE")
        .required(true)
        .help("The store; leave it out to use NOEX_STORE");
    let read = |name: &'static str, about: &'static str| {
        Command::new(name)
            .about(about)
            .arg(&store)
            .after_help(STATES)
    };

    let kind = Arg::new("KIND").help("The protocol name of the servers");
    let key = Arg::new("KEY")
        .allow_negative_numbers(true)
        .help("The key as `list` prints it; text needs no quotes");
    let one_kind = kind.clone().required(true);
    let flag = |name: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .action(ArgAction::SetTrue)
            .help(help)
    };

    let change = |name: &'static str, about: &'static str, all: &'static str| {
        let id = Arg::new("ID").help("The `id` of the message, as `messages` prints it");
        Command::new(name)
            .about(about)
            .after_help(CHANGE)
            .args([store.clone(), one_kind.clone(), id, flag("all", all)])
            .args(message_filter::arguments())
    };

    let messages = read(
        "messages",
        "Prints the messages and timers that wait, parked or not",
    )
    .args([
        kind.clone(),
        flag("count", "Prints their number for each kind"),
    ])
    .args(message_filter::arguments())
    .after_help(MESSAGES);
    let jobs = read("jobs", "Prints jobs, or their number for each function")
        .arg(Arg::new("KIND").help("The kind of a function, such as noex.job:order.checkout"))
        .args(message_filter::arguments())
        .after_help(JOBS);

    let all_parked = "Selects all parked messages of KIND";
    let discard = change("discard", "Removes messages permanently", all_parked).args([
        flag(
            "waiting",
            "Lets ID and --all also select messages that are not parked",
        ),
        flag(
            "yes",
            "Does not ask before it removes what filters or --waiting select",
        ),
    ]);

    let patches = Command::new("patches")
        .about("Lets PostgreSQL store only the changed bytes of large states")
        .args([
            store.clone(),
            Arg::new("SWITCH")
                .required(true)
                .value_parser(["on", "off"]),
        ])
        .after_help(PATCHES);

    let show = "Prints stored states; with a key, also the view, the log and the messages";
    Command::new("store")
        .about("Reads, copies or backs up a store, and changes its messages and jobs")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands([
            read("list", "Prints the keys of the stored states").arg(&kind),
            read("show", show).args([&one_kind, &key]),
            read("log", "Prints the whole log of a server")
                .args([one_kind.clone(), key.required(true)]),
            read("parked", "Prints the parked messages and timers").arg(&kind),
            messages,
            jobs,
            change(
                "park",
                "Stops the handling of messages",
                "Selects all messages of KIND",
            ),
            change(
                "retry",
                "Lets the receivers try parked messages again",
                all_parked,
            )
            .arg(flag(
                "yes",
                "Does not ask before it retries a job that can repeat an effect",
            )),
            discard,
        ])
        .subcommands(job_settings::commands(&store))
        .subcommands([
            transfer("copy", "Copies a store whose nodes are stopped"),
            transfer("backup", "Copies a file to a new file while its node runs"),
            patches,
        ])
}
