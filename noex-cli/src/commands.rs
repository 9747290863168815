//! The commands, their arguments and their help.

use clap::{Arg, ArgAction, Command};

use crate::{children, job_settings, message_filter, share};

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
const TIMERS: &str = "\
The timers of each kind are printed in the order in which they ring. `since` is the time for which a
timer is set. A recurring one also has `every`, and its `last_run` once it has rung.
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.

Exits with 0, with 1 if there is no such timer, and with 2 if the store can't be read.";
const DELETE: &str = "\
It removes the state, the view, the log, the timers, the messages for the key, its jobs and their
summaries, and ends the server. First it prints what it would remove and what would stay, and asks.
STORE is written as in NOEX_STORE: file:data.redb, or postgres://user@host/database.
Nodes can use a database meanwhile. While a node has a file open, use its dashboard instead.

With --all, it removes a type that the program no longer has, with its stored replies too. It refuses
while a node hosts the type, or has the file open. After an interruption, run it again.

Exits with 0, with 1 if there is nothing to remove or something is stored again afterwards, and with
2 if the store can't be changed.";
const USAGE: &str = "\
The largest type is first. The bytes are those of keys and values, without indexes and free space.
This reads all rows. STORE is written as in NOEX_STORE. Nodes can use it meanwhile.

Exits with 0, and with 2 if the store can't be read.";
const MIGRATE: &str = "\
STORE is written as in NOEX_STORE, with the owner of the tables as its user. Nodes can use it meanwhile.
New tables go into the first schema of this user's search_path. The command can be repeated.

Exits with 0, and with 2 if the store can't be read or changed.";
const PATCHES: &str = "\
STORE is written as in NOEX_STORE, with the owner of the tables as its user. Nodes can use it meanwhile.
While patches are on, earlier releases of noex refuse the store. `off` stores each state whole again.
After an interruption, run the same command again.

Exits with 0, and with 2 if the store can't be changed.";

pub(crate) fn command() -> Command {
    let address = Arg::new("ADDRESS").help(ADDRESS);
    let json = Arg::new("json").long("json").action(ArgAction::SetTrue);
    let top = Command::new("top")
        .about("Shows nodes, processes and supervision trees, live")
        .arg(&address)
        .after_help(TOKEN);
    let share = share::command(&address);
    let children = children::command(&address);
    let status = Command::new("status")
        .about("Prints nodes and problems, once")
        .args([address, json.clone().help("Prints JSON")])
        .arg(flag(
            "fail-on-jobs",
            "Also exits with 1 while the jobs of a function mostly fail, or are paused",
        ))
        .after_help(format!("{TOKEN}\n\n{STATUS}"));
    Command::new("noex")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Creates a project, shows a running noex cluster, and reads or copies its store")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(crate::project::command())
        // The flag of `status` can also come before the command.
        .arg(json.hide(true))
        .subcommands([top, status, share, children, store_command()])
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
        .help("The key as any tool prints it; text needs no quotes");
    let one_kind = kind.clone().required(true);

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
        .arg(
            Arg::new("by")
                .long("by")
                .value_name("error|key")
                .value_parser(["error", "key"])
                .help("Counts the jobs with each error or each key, the largest group first"),
        )
        .args(message_filter::arguments())
        .after_help(JOBS);
    let within = Arg::new("within").long("within").value_name("TIME");
    let timers = read("timers", "Prints the timers that ring next")
        .args([
            kind.clone(),
            within.help("Only those that ring within this time, such as 12h"),
        ])
        .after_help(TIMERS);
    let delete = read(
        "delete",
        "Removes all that is stored for a key, or for a retired type",
    )
    .args([
        one_kind.clone(),
        key.clone().required_unless_present("all"),
        flag("all", "Removes all keys of KIND, which no node may host").conflicts_with("KEY"),
        flag("yes", "Does not ask"),
    ])
    .after_help(DELETE);
    let all = flag(
        "all",
        "Prints all that is stored for KEY, also its jobs, ordered by time",
    );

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

    let migrate = Command::new("migrate")
        .about("Creates the tables in PostgreSQL, or migrates them to this release")
        .args([
            store.clone(),
            Arg::new("grant")
                .long("grant")
                .value_name("ROLE")
                .action(ArgAction::Append)
                .help("Gives this role the rights of a node on the tables; can be repeated"),
            flag("print", "Only prints the SQL that this store needs"),
        ])
        .after_help(MIGRATE);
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
        .about("Reads, copies, backs up or migrates a store, and changes its messages and jobs")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands([
            read("list", "Prints the keys of the stored states").arg(&kind),
            read("show", show).args([&one_kind, &key, &all.requires("KEY")]),
            read("log", "Prints the whole log of a server")
                .args([one_kind.clone(), key.required(true)]),
            read("parked", "Prints the parked messages and timers").arg(&kind),
            messages,
            jobs,
            timers,
            read("usage", "Prints the rows and bytes of each type").after_help(USAGE),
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
            ))
            .arg(flag(
                "now",
                "Also retries what has failed, and waits for its next attempt",
            )),
            discard,
            delete,
        ])
        .subcommands(job_settings::commands(&store))
        .subcommands([
            transfer("copy", "Copies a store whose nodes are stopped"),
            transfer("backup", "Copies a file to a new file while its node runs"),
            migrate,
            patches,
        ])
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}
