//! `Outcome`: the result of a handler.

use proc_macro2::{Ident, Span};
use syn::spanned::Spanned;
use syn::{Error, ReturnType, Signature, Type, parse2};

use super::flow;
use super::handler::{Inputs, Kind};
use super::owned_type::{
    self, Usage, is_flow, is_result, local_reply_to_argument, replace_self_type, reply_to_argument,
};

/// The result of a handler. In its types, `Self` is replaced with the type of the server.
pub(crate) enum Outcome {
    /// Nothing. The server continues.
    Nothing,
    /// `Flow`.
    Flow,
    /// A `Result` with nothing or `Flow`. An error ends the server.
    Fallible(Span),
    /// The reply. The server continues.
    Reply(Type),
    /// A pair whose second type is named `Flow`. If this is a type of the user, `reply` is the
    /// whole pair.
    ReplyAndFlow { reply: Type, flow: Box<Type> },
    /// The handler has a parameter for the reply handle, and replies through it.
    DeferredReply {
        /// The name of this parameter, and of its field in the message.
        field: Ident,
        reply: Type,
        gives_flow: bool,
        /// Whether the handle is a `LocalReplyTo`.
        is_local: bool,
    },
}

impl Outcome {
    pub(crate) fn read(
        inputs: &Inputs<'_>,
        signature: &Signature,
        kind: Kind,
        server: &Type,
    ) -> syn::Result<Self> {
        let output = output_of(signature);
        match kind {
            Kind::Call => Self::of_call(inputs, output, signature, server),
            Kind::Cast | Kind::Info | Kind::Continue | Kind::Terminate => match output {
                None => Ok(Self::Nothing),
                Some(output) if is_flow(output) && kind != Kind::Terminate => Ok(Self::Flow),
                Some(output) if is_result(output) && kind != Kind::Terminate => {
                    Ok(Self::Fallible(output.span()))
                }
                Some(output) => Err(Error::new_spanned(output, without_reply(kind))),
            },
        }
    }

    /// Reads a call that replies through its `LocalReplyTo`. That needs `#[call(reply_later)]`,
    /// because such a parameter is otherwise the handle of another call, which this one passes on.
    pub(crate) fn with_local_handle(
        inputs: &Inputs<'_>,
        signature: &Signature,
        server: &Type,
    ) -> syn::Result<Self> {
        let output = output_of(signature);
        let mut handles = inputs
            .named
            .iter()
            .filter_map(|input| local_reply_to_argument(&input.ty).map(|reply| (input, reply)));
        if output.is_none_or(is_flow)
            && let Some((input, reply)) = handles.next()
            && handles.next().is_none()
        {
            return Ok(Self::DeferredReply {
                field: input.name.clone(),
                reply: replace_self_type(reply, server)?,
                gives_flow: output.is_some(),
                is_local: true,
            });
        }
        let hint = "a call with `reply_later` takes exactly one `LocalReplyTo<T>`, and returns \
                    nothing or `Flow`";
        Err(Error::new_spanned(&signature.ident, hint))
    }

    /// Returns the type of the reply.
    pub(crate) const fn reply(&self) -> Option<&Type> {
        match self {
            Self::Reply(reply)
            | Self::ReplyAndFlow { reply, .. }
            | Self::DeferredReply { reply, .. } => Some(reply),
            Self::Nothing | Self::Flow | Self::Fallible(_) => None,
        }
    }

    /// Returns `true` if the handler replies through a `LocalReplyTo`.
    pub(crate) const fn has_local_handle(&self) -> bool {
        matches!(self, Self::DeferredReply { is_local: true, .. })
    }

    fn of_call(
        inputs: &Inputs<'_>,
        output: Option<&Type>,
        signature: &Signature,
        server: &Type,
    ) -> syn::Result<Self> {
        let reply_to = inputs
            .named
            .iter()
            .find_map(|input| reply_to_argument(&input.ty).map(|reply| (input, reply)));
        if let Some((input, reply)) = reply_to {
            return match output {
                Some(output) if !is_flow(output) => {
                    let hint = "a call can't have two replies: remove either the return type or \
                                the `ReplyTo`; if this is your own type, give it another name with \
                                `use … as`";
                    Err(Error::new_spanned(output, hint))
                }
                _ => Ok(Self::DeferredReply {
                    field: input.name.clone(),
                    reply: replace_self_type(reply, server)?,
                    gives_flow: output.is_some(),
                    is_local: false,
                }),
            };
        }

        let Some(output) = output else {
            // If a protocol requires a reply of another type, the compiler reports the error at the
            // span of `()`. Use the span of the handler's name, because there is no return type.
            let nothing = syn::parse_quote_spanned!(signature.ident.span()=> ());
            return Ok(Self::Reply(nothing));
        };

        owned_type::check(output, Usage::Reply)?;
        match output {
            Type::Tuple(pair) if pair.elems.len() == 2 && is_flow(&pair.elems[1]) => {
                let first = replace_self_type(&pair.elems[0], server)?;
                let flow = Box::new(replace_self_type(&pair.elems[1], server)?);
                let reply = parse2(flow::reply_of_pair(&first, &flow))?;
                Ok(Self::ReplyAndFlow { reply, flow })
            }
            _ => Ok(Self::Reply(replace_self_type(output, server)?)),
        }
    }
}

fn output_of(signature: &Signature) -> Option<&Type> {
    match &signature.output {
        ReturnType::Type(_, output) if !is_unit(output) => Some(&**output),
        ReturnType::Type(..) | ReturnType::Default => None,
    }
}

fn is_unit(ty: &Type) -> bool {
    matches!(ty, Type::Tuple(tuple) if tuple.elems.is_empty())
}

const fn without_reply(kind: Kind) -> &'static str {
    match kind {
        Kind::Cast => {
            "a cast has no reply: make this a #[call], or return nothing, `Flow` or a `Result`"
        }
        Kind::Terminate => "a #[terminate] handler can't return a value: remove the return type",
        Kind::Call | Kind::Info | Kind::Continue => {
            "this message has no reply: return nothing, `Flow` or a `Result`"
        }
    }
}
