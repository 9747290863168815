//! The commands, their arguments and their help.

use clap::{Arg, ArgAction, Command};

use crate::{children, job_settings, message_filter, share};

const ADDRESS: &str = "\
The HTTP address of any node: PORT, HOST:PORT or a URL. Defaults to NOEX_HTTP, or else 9464";
const TOKEN: &str = "\
Set NOEX_HTTP_TOKEN to the token of the node. Without it, only a node on loopback shows its counts.
To connect through a proxy, use http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH]. If the URL contains a
password, put the URL in NOEX_HTTP, because other users can see command-line arguments.
To trust a private CA, set SSL_CERT_FILE.";
const STATUS: &str = "\
Exit status: 0 if nothing has failed, 1 if something has failed, 2 if the status is unknown.";
const STORE: &str = "\
FROM and TO have the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.
TO is created if necessary, and must not contain any states. Nodes refuse to use it until the copy
is complete. If the command is interrupted, run it again.

Exit status: 0 if TO contains all the states of FROM, 2 otherwise.";
const STATES: &str = "\
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.
This command is read-only, and nodes can keep running. It prints one line of JSON per result.

Exit status: 0 on success, 1 if KIND or KEY has no state, 2 if the store can't be read.";
const MESSAGES: &str = "\
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.
This command is read-only, and nodes can keep running. It prints one line of JSON per result.

Exit status: 0 on success, 1 if no message matches, 2 if the store can't be read.";
const JOBS: &str = "\
Pass KIND or a filter to list individual jobs with their steps. In the filters, a job's sender is
the server that owns the job. `park`, `retry` and `discard` accept the same KIND and filters.
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.

Exit status: 0 on success, 1 if no job matches, 2 if the store can't be read.";
const CHANGE: &str = "\
Select messages with an ID, with --all, or with filters. A message must match every filter.
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.
With PostgreSQL, nodes can keep running. If a node has the store file open, use that node's
dashboard instead.

Exit status: 0 on success, 1 if no message was changed, 2 if the store can't be changed.";
const TIMERS: &str = "\
Within each kind, timers are listed in the order they fire. `since` is the time when a timer is due.
A recurring timer also shows `every`, and `last_run` once it has fired.
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.

Exit status: 0 on success, 1 if no timer matches, 2 if the store can't be read.";
const DELETE: &str = "\
This command deletes the key's state, view, log, timers, incoming messages, jobs and job summaries,
and stops its server. It first shows what would be deleted and kept, and asks for confirmation.
STORE has the same format as NOEX_STORE: file:data.redb or postgres://user@host/database.
With PostgreSQL, nodes can keep running. If a node has the store file open, use that node's
dashboard instead.

Use --all to delete a type that you have removed from your program, including its stored replies.
This is refused while a node hosts the type or has the store file open. If the command is
interrupted, run it again.

Exit status: 0 on success, 1 if there is nothing to delete or new data is stored afterwards,
2 if the store can't be changed.";
const USAGE: &str = "\
The largest type is listed first. Sizes include keys and values, but not indexes or free space.
This command reads every row. Nodes can keep running. STORE has the same format as NOEX_STORE.

Exit status: 0 on success, 2 if the store can't be read.";
const SHAPES: &str = "\
A shape is the layout of a type's key and state. A program does not start if one of its types would
misread the states that were stored with a recorded shape. Its error ends with an ID for --accept.
Accepting a shape converts no state: the program reads the stored data with its own types.
STORE has the same format as NOEX_STORE. Nodes can keep running, except that --accept needs a store
file that no node has open.

Exit status: 0 on success, 1 if KIND has no recorded shape, 2 if the store can't be used.";
const MIGRATE: &str = "\
STORE has the same format as NOEX_STORE. Connect as the user that owns the tables.
Nodes can keep running. New tables are created in the first schema of the user's search_path.
It is safe to run this command more than once.

Exit status: 0 on success, 2 if the store can't be read or changed.";
const PATCHES: &str = "\
STORE has the same format as NOEX_STORE. Connect as the user that owns the tables.
Nodes can keep running. While patches are on, earlier releases of noex refuse to use the store.
`off` rewrites each state in full. If the command is interrupted, run it again.

Exit status: 0 on success, 2 if the store can't be changed.";
const KEEP_PRIMARY: &str = "\
If a standby is promoted while the old primary keeps running, nodes hold their commits. This command
lets them continue on the old primary. Their changes are lost if that server is rewound, so make
sure that your failover manager treats it as the leader. To use the promoted server instead, stop
the old primary. STORE has the same format as NOEX_STORE.

Exit status: 0 on success, 1 if there is no promoted standby, 2 if the store can't be changed.";
const OUTPUT: &str = r#"Output:
Each result is one line of JSON. Sizes are in bytes, and times are milliseconds since 1970.
A state's `version` counts how often it was written. `show` with a key adds the `view`, the `log`
with its 20 `newest` entries, and up to 256 `waiting` timers and messages (see `more_waiting`).
`show --all` prints up to 256 lines for each `what`, and its first line's `more` says what is left out.
A message's `since` is when it was sent or is due, and `failures` is 0 if an operator parked it.
`retry_at` equals `since` if the backoff was skipped, or a job only waits for the turn of its key.
A job has its entity in `sender` and its arguments in `cast`. In a count, each job has one status.
A `shape` is null if it was accepted, but has not started yet.

Values that JSON can't represent:
  {"$bytes":"00ff"}             bytes, a UUID, a big-endian 128-bit number, or invalid UTF-8;
                                a state with unusual values may show an array of numbers instead
  {"$map":[[1,"a"],[2,"b"]]}    a map with non-string or duplicate keys, or one key that starts with $
  {"$float":"NaN"}              NaN, and likewise "inf" and "-inf"
  {"$some":null}                Some(None) or Some(())
  {"$ext":[5,{"$bytes":"01"}]}  a MessagePack extension
  {"$invalid":"c1"}             bytes that are not one value, or more than 128 levels of nesting

Keys:
Write an entity key or a `per` key as any noex tool prints it, or a UUID or IP address as its usual
string. Other types that are only strings in JSON work as strings only in a `per` key.
A struct that is written as an object can be ambiguous. `show` and `log` try up to 256 orders of its
fields, but `delete` and message filters need the array.
Write an empty Option as null. Write a 128-bit number as {"$bytes":"..."} in an entity key, and never
like a UUID in a `per` key. To resume, set or reset a key, spell it as when you paused or limited it."#;

pub(crate) fn command() -> Command {
    let address = Arg::new("ADDRESS").help(ADDRESS);
    let json = Arg::new("json").long("json").action(ArgAction::SetTrue);
    let top = Command::new("top")
        .about("Show a live view of nodes, processes and supervision trees")
        .arg(&address)
        .after_help(TOKEN);
    let share = share::command(&address);
    let children = children::command(&address);
    let status = Command::new("status")
        .about("Print the cluster's nodes and current problems")
        .args([address, json.clone().help("Print the status as JSON")])
        .arg(flag(
            "fail-on-jobs",
            "Also exit with 1 if a job function is paused or most of its jobs are failing",
        ))
        .after_help(format!("{TOKEN}\n\n{STATUS}"));
    Command::new("noex")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Create a noex project, inspect a running cluster, or manage its store")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(crate::project::command())
        // The flag of `status` can also come before the command.
        .arg(json.hide(true))
        .subcommands([top, status, share, children, store_command()])
}

fn store_command() -> Command {
    let transfer = |name: &'static str, about: &'static str| {
        let from = Arg::new("FROM").required(true).help("The source store");
        let to = Arg::new("TO").required(true).help("The destination store");
        Command::new(name)
            .about(about)
            .args([from, to])
            .after_help(STORE)
    };

    let store = Arg::new("STORE")
        .required(true)
        .help("The store's address; omit it to use NOEX_STORE");
    let read = |name: &'static str, about: &'static str| {
        Command::new(name)
            .about(about)
            .arg(&store)
            .after_help(STATES)
    };

    let kind = Arg::new("KIND").help("The server type, identified by its protocol name");
    let key = Arg::new("KEY")
        .allow_negative_numbers(true)
        .help("The key, as printed by any noex tool; strings don't need quotes");
    let one_kind = kind.clone().required(true);

    let change = |name: &'static str, about: &'static str, all: &'static str| {
        let id = Arg::new("ID").help("The message's `id`, as printed by `messages`");
        Command::new(name)
            .about(about)
            .after_help(CHANGE)
            .args([store.clone(), one_kind.clone(), id, flag("all", all)])
            .args(message_filter::arguments())
    };

    let messages = read(
        "messages",
        "List pending messages and timers, including parked ones",
    )
    .args([
        kind.clone(),
        flag("count", "Print only a count for each kind"),
    ])
    .args(message_filter::arguments())
    .after_help(MESSAGES);
    let jobs = read("jobs", "List jobs, or count them per function")
        .arg(Arg::new("KIND").help("The job function, such as noex.job:order.checkout"))
        .arg(
            Arg::new("by")
                .long("by")
                .value_name("error|key")
                .value_parser(["error", "key"])
                .help("Count jobs by error or by key, largest group first"),
        )
        .args(message_filter::arguments())
        .after_help(JOBS);
    let within = Arg::new("within").long("within").value_name("TIME");
    let timers = read("timers", "List the timers that fire next")
        .args([
            kind.clone(),
            within.help("Only timers that fire within this time, such as 12h"),
        ])
        .after_help(TIMERS);
    let accept = Arg::new("accept")
        .long("accept")
        .value_name("ID")
        .requires("KIND")
        .help("Let a refused program with this shape start");
    let shapes = read(
        "shapes",
        "List the shapes that each type has had, or accept one",
    )
    .args([kind.clone(), accept])
    .after_help(SHAPES);
    let delete = read(
        "delete",
        "Delete everything stored for a key or a retired type",
    )
    .args([
        one_kind.clone(),
        key.clone().required_unless_present("all"),
        flag("all", "Delete all keys of KIND; no node may be hosting it").conflicts_with("KEY"),
        flag("yes", "Don't ask for confirmation"),
    ])
    .after_help(DELETE);
    let all = flag(
        "all",
        "Print everything stored for KEY, including its jobs, in chronological order",
    );

    let all_parked = "Select all parked messages of KIND";
    let discard = change("discard", "Delete messages permanently", all_parked).args([
        flag(
            "waiting",
            "Allow ID and --all to select messages that are not parked, too",
        ),
        flag(
            "silently",
            "Don't tell the owners of discarded jobs: no `then` handler runs",
        ),
        flag(
            "yes",
            "Don't ask before deleting all jobs, or messages selected by filters or --waiting",
        ),
    ]);

    let migrate = Command::new("migrate")
        .about("Create the PostgreSQL tables, or migrate them to this release")
        .args([
            store.clone(),
            Arg::new("grant")
                .long("grant")
                .value_name("ROLE")
                .action(ArgAction::Append)
                .help("Grant this role the table privileges that a node needs; can be repeated"),
            flag(
                "print",
                "Print the SQL that this store needs, without running it",
            ),
        ])
        .after_help(MIGRATE);
    let patches = Command::new("patches")
        .about("Choose whether PostgreSQL stores only the changed bytes of large states")
        .args([
            store.clone(),
            Arg::new("SWITCH")
                .required(true)
                .value_parser(["on", "off"]),
        ])
        .after_help(PATCHES);
    let keep_primary = Command::new("keep-primary")
        .about("Let nodes continue on their database server, although a standby was promoted")
        .arg(&store)
        .after_help(KEEP_PRIMARY);

    let show = "Print stored states; with a key, also print its view, log and messages";
    Command::new("store")
        .about("Inspect, copy, back up or migrate a store, and manage its messages and jobs")
        .after_long_help(OUTPUT)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands([
            read("list", "List the keys that have a stored state").arg(&kind),
            read("show", show).args([&one_kind, &key, &all.requires("KEY")]),
            read("log", "Print a server's entire log").args([one_kind.clone(), key.required(true)]),
            read("parked", "List parked messages and timers").arg(&kind),
            messages,
            jobs,
            timers,
            shapes,
            read("usage", "Show the row count and size of each type").after_help(USAGE),
            change(
                "park",
                "Set messages aside until you retry them",
                "Select all messages of KIND",
            ),
            change("retry", "Retry parked messages", all_parked)
                .arg(flag(
                    "yes",
                    "Don't ask before retrying a job that could repeat a side effect",
                ))
                .arg(flag(
                    "now",
                    "Also retry failed messages and jobs that are waiting for their next attempt",
                )),
            discard,
            delete,
        ])
        .subcommands(job_settings::commands(&store))
        .subcommands([
            transfer("copy", "Copy a store; stop its nodes first"),
            transfer(
                "backup",
                "Copy a file store to a new file while its node runs",
            ),
            migrate,
            patches,
            keep_primary,
        ])
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}
