//! The arguments that select messages.

use std::str::FromStr;

use clap::{Arg, ArgAction, ArgMatches};
use noex_durable::{Conditions, JobId, KeyPattern, MessageFilter};

const VALUES: [&str; 7] = [
    "receiver",
    "sender",
    "sender-key",
    "timer",
    "cast",
    "error",
    "job",
];
const FLAGS: [&str; 3] = ["parked", "running", "retried"];

pub(crate) fn arguments() -> Vec<Arg> {
    let value = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .value_name(value)
            .allow_negative_numbers(true)
            .help(help)
    };
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);

    let conditions = [
        value(
            "receiver",
            "KEY",
            "Those for this key or name; text needs no quotes",
        ),
        value(
            "sender",
            "KIND",
            "Those from the servers with this protocol name",
        ),
        value("sender-key", "KEY", "Those from this key or name"),
        value("timer", "NAME", "The timers with this name"),
        value("cast", "METHOD", "Those with this cast, such as send_mail"),
        value(
            "error",
            "TEXT",
            "Those with this last error, apart from its numbers and ids",
        )
        .allow_hyphen_values(true),
        value("job", "ID", "The job with this id").value_parser(JobId::from_str),
        flag("parked").help("Those that are parked"),
        flag("running").help("The jobs that are running"),
        flag("retried").help("Those that have failed, and wait for another attempt"),
    ];
    conditions
        .map(|argument| argument.help_heading("Filters"))
        .into()
}

pub(crate) fn is_given(given: &ArgMatches) -> bool {
    VALUES.into_iter().any(|name| given.contains_id(name))
        || FLAGS.into_iter().any(|name| given.get_flag(name))
}

pub(crate) fn parse(kind: &str, given: &ArgMatches) -> MessageFilter {
    let text = |name| given.get_one::<String>(name).cloned();
    let conditions = Conditions {
        kind: kind.into(),
        receiver: text("receiver"),
        sender: text("sender"),
        sender_key: text("sender-key"),
        timer: text("timer"),
        cast: text("cast"),
        error: text("error"),
        job: given.get_one("job").map(JobId::to_string),
        parked: given.get_flag("parked"),
        running: given.get_flag("running"),
        retried: given.get_flag("retried"),
        ..Conditions::default()
    };
    conditions
        .filter(KeyPattern::written)
        .expect("clap has parsed the id of the job")
}
