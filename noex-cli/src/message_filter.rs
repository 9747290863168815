//! The arguments that select messages.

use std::str::FromStr;

use clap::{Arg, ArgAction, ArgMatches};
use noex_durable::{JobId, KeyPattern, MessageFilter};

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
    let text = |name| given.get_one::<String>(name);
    let mut filter = MessageFilter::new(kind);

    if let Some(key) = text("receiver") {
        filter = filter.written_receiver(KeyPattern::written(key));
    }
    if let Some(kind) = text("sender") {
        filter = filter.sender_kind(kind);
    }
    if let Some(key) = text("sender-key") {
        filter = filter.written_sender(KeyPattern::written(key));
    }
    if let Some(name) = text("timer") {
        filter = filter.timer(name);
    }
    if let Some(name) = text("cast") {
        filter = filter.cast(name);
    }
    if let Some(error) = text("error") {
        filter = filter.error(error);
    }

    if given.get_flag("parked") {
        filter = filter.parked();
    }
    if given.get_flag("running") {
        filter = filter.running();
    }
    if given.get_flag("retried") {
        filter = filter.retried();
    }
    if let Some(id) = given.get_one::<JobId>("job") {
        filter = filter.job(*id);
    }
    filter
}
