//! The arguments of `#[noex::server(…)]`.

use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::token::Paren;
use syn::{Error, Expr, ExprArray, Ident, Path, Token, Type, Visibility, parenthesized};

use crate::wire_name::WireName;

/// The hint for a value of `protocol` that is no name.
pub(super) const NO_NAME: &str =
    "the name of a protocol must be a non-empty string: write `protocol = \"counter\"`";

/// The arguments of the attribute.
#[derive(Default)]
pub(crate) struct Arguments {
    /// The keyword `local`: messages stay on this node, so they don't have to be serializable.
    pub(crate) local: bool,
    /// The keyword `blocking`: the server has a thread of its own.
    pub(crate) blocking: bool,
    /// The keyword `debug`, which makes `describe` return the `Debug` output of the state.
    pub(crate) debug: Option<Ident>,
    /// The keyword `entity`: there is one server for each key.
    pub(crate) entity: Option<Ident>,
    /// The time after which an idle entity stops.
    pub(crate) idle_timeout: Option<Expr>,
    /// The time limit for the handler of a durable message.
    pub(crate) message_timeout: Option<Expr>,
    /// The keyword `movable`: the state can move to another node.
    pub(crate) movable: Option<Ident>,
    /// The keyword `durable`: the state is kept in the store.
    pub(crate) durable: Option<Ident>,
    /// The format number of the state.
    pub(crate) format: Option<Expr>,
    /// The paths of the fields that the state has lost.
    pub(crate) removed: Option<ExprArray>,
    /// The type of the entries of the log.
    pub(crate) log: Option<Type>,
    /// The name that identifies the messages of this server on the wire.
    pub(crate) protocol: Option<WireName>,
    /// The protocols that the server accepts.
    pub(crate) implements: Vec<Path>,
    /// The visibility of the generated items, instead of `pub`.
    pub(crate) vis: Option<Visibility>,
}

impl Parse for Arguments {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let mut arguments = Self::default();
        while !input.is_empty() {
            let key: Ident = input.parse()?;
            match key.to_string().as_str() {
                "local" => arguments.local = true,
                "blocking" => arguments.blocking = true,
                "debug" => arguments.debug = Some(key),
                "entity" => arguments.entity = Some(key),
                "movable" => arguments.movable = Some(key),
                "durable" => arguments.durable = Some(key),
                "format" => arguments.format = Some(value(input)?.parse()?),
                "removed" => arguments.removed = Some(removed(&key, input)?),
                "log" => arguments.log = Some(value(input)?.parse()?),
                "idle_timeout" => arguments.idle_timeout = Some(value(input)?.parse()?),
                "message_timeout" => arguments.message_timeout = Some(value(input)?.parse()?),
                "protocol" => arguments.protocol = Some(WireName::read(value(input)?, NO_NAME)?),
                "implements" => arguments.implements.extend(protocols(&key, input)?),
                "vis" => arguments.vis = Some(value(input)?.parse()?),
                _ => {
                    let hint = "unknown argument; write `local`, `blocking`, `debug`, `entity`, \
                                `movable`, `durable`, `format = 1`, `removed = [\"field\"]`, \
                                `log = Entry`, `idle_timeout = Duration::from_secs(60)`, \
                                `message_timeout = Duration::from_secs(60)`, \
                                `protocol = \"name\"`, `implements(Store)`, \
                                `vis = pub(crate)`, `crate = actors`, or no argument";
                    return Err(Error::new(key.span(), hint));
                }
            }

            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }

        check_durable(&arguments)?;
        Ok(arguments)
    }
}

/// Skips the `=` after a key, and returns the input with its value.
fn value(input: ParseStream<'_>) -> syn::Result<ParseStream<'_>> {
    input.parse::<Token![=]>()?;
    Ok(input)
}

fn removed(key: &Ident, input: ParseStream<'_>) -> syn::Result<ExprArray> {
    let hint = "`removed` needs a list of stored field names: write \
                `removed = [\"nick\", \"address.zip\"]`";
    value(input)
        .and_then(ExprArray::parse)
        .map_err(|_other| Error::new(key.span(), hint))
}

fn check_durable(arguments: &Arguments) -> syn::Result<()> {
    if let (None, Some(removed)) = (&arguments.durable, &arguments.removed) {
        let hint = "only a stored state declares its removed fields: add `durable`";
        return Err(Error::new_spanned(removed, hint));
    }
    if let (None, Some(timeout)) = (&arguments.durable, &arguments.message_timeout) {
        let hint = "only durable messages and timers have this time limit: add `durable`";
        return Err(Error::new_spanned(timeout, hint));
    }
    match (&arguments.durable, &arguments.format) {
        (Some(durable), _) if arguments.protocol.is_none() => {
            let hint = "stored states are found by the name of the protocol, which must never \
                        change: add `protocol = \"cart\"`";
            Err(Error::new(durable.span(), hint))
        }
        (None, Some(format)) if arguments.movable.is_none() => {
            let hint = "only a state that is stored or moves has a format: add `durable` or \
                        `movable`";
            Err(Error::new_spanned(format, hint))
        }
        _ => Ok(()),
    }
}

fn protocols(key: &Ident, input: ParseStream<'_>) -> syn::Result<Punctuated<Path, Token![,]>> {
    let hint = "`implements` needs at least one protocol: write `implements(Store)`, with the name \
                of a trait that is marked `#[noex::protocol]`";
    if !input.peek(Paren) {
        return Err(Error::new(key.span(), hint));
    }
    let content;
    parenthesized!(content in input);
    if content.is_empty() {
        return Err(Error::new(key.span(), hint));
    }
    content.parse_terminated(Path::parse, Token![,])
}
