//! Generates the enums for calls, casts and continuations.

use std::collections::BTreeSet;

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Error, Generics, Type};

use super::block::Server;
use super::flow::unless_flow;
use super::handler::{Handler, Kind};
use super::message_serde::{MessageSerde, impl_local_serde};
use super::outcome::Outcome;
use super::serde_attributes::check_distinct;

/// Generates `CounterCall`, `CounterCast`, and `CounterContinue` if there is a `#[continue_]`
/// handler.
pub(crate) fn expand(server: &Server) -> TokenStream {
    let calls = message_enum(
        server,
        Kind::Call,
        "The calls that a server of this type handles.",
    );
    let casts = message_enum(
        server,
        Kind::Cast,
        "The casts that a server of this type handles.",
    );
    let mut enums = quote! { #calls #casts };
    if server.has_continues {
        let doc = "The values that a server of this type can pass to `Context::continue_with`.";
        enums.extend(message_enum(server, Kind::Continue, doc));
    }
    enums
}

/// Returns the type of the reply in the message, which local servers wrap in `NodeLocal`.
pub(crate) fn reply_type(handler: &Handler, local: bool) -> Option<TokenStream> {
    let reply = handler.outcome.reply()?;
    Some(if has_wrapped_reply(handler, local) {
        quote! { __noex::gen_server::NodeLocal<#reply> }
    } else {
        quote! { #reply }
    })
}

/// Returns `true` if generated code or a `LocalReplyTo` wraps the reply in `NodeLocal`.
pub(crate) fn has_wrapped_reply(handler: &Handler, local: bool) -> bool {
    let is_returned = handler.role.is_none() && handler.added_reply_field().is_some();
    (local && is_returned) || handler.outcome.has_local_handle()
}

fn message_enum(server: &Server, kind: Kind, doc: &str) -> TokenStream {
    // `non_exhaustive` is written as a raw identifier, so that serde does not recognise it.
    // Otherwise the code that serde derives for a `remote` enum would need `Debug`.
    let vis = &server.vis;
    let head = quote! { #[doc = #doc] #[r#non_exhaustive] #vis };
    let name = server.messages(kind);
    enum_of(
        &head,
        &name,
        &server.generics,
        &server.handlers,
        kind,
        server.arguments.local,
    )
}

/// Generates an enum with the messages of one `kind`. `head` is its attributes and its visibility.
pub(crate) fn enum_of(
    head: &TokenStream,
    name: &Ident,
    generics: &Generics,
    handlers: &[Handler],
    kind: Kind,
    local: bool,
) -> TokenStream {
    let handlers = handlers.iter().filter(|handler| handler.kind == kind);
    let clause = &generics.where_clause;
    let serde = MessageSerde::new(name, generics, handlers.clone());
    let is_serializable = !local && kind != Kind::Continue;
    let is_derived = is_serializable && serde.is_derived();
    let variants = handlers.map(|handler| variant(handler, local, is_derived));

    let unused = if generics.type_params().next().is_some() {
        unused_variant(generics, is_derived)
    } else {
        TokenStream::new()
    };
    let allow_attribute = Server::allow_attribute();
    let (derives, impls) = match kind {
        Kind::Continue => (None, None),
        _ if local => (None, Some(impl_local_serde(generics, name))),
        _ => (Some(serde.derives()), Some(serde.impls())),
    };

    quote! {
        #derives
        #allow_attribute
        #head enum #name #generics #clause {
            #(#variants,)*
            #unused
        }
        #impls
    }
}

/// Generates the variant for one message, with the attributes of serde if its enum `is_derived`.
pub(super) fn variant(handler: &Handler, local: bool, is_derived: bool) -> TokenStream {
    let Handler {
        variant, inputs, ..
    } = handler;
    let shape = Shape::of(handler);
    let name = |name: &Ident| match shape {
        Shape::Named => quote! { #name: },
        Shape::Unit | Shape::OfReply => TokenStream::new(),
    };
    // The decoder of noex-core recognizes the reply handle by this alias, because the sender may
    // use another name for it.
    let handle = if is_derived && shape == Shape::Named {
        quote! { #[serde(alias = "")] }
    } else {
        TokenStream::new()
    };

    let mut fields: Vec<TokenStream> = inputs
        .iter()
        .map(|input| {
            let ty = &input.ty;
            let doc = format!("The parameter `{}`.", input.name);
            let name = name(&input.name);
            let serde = if handler.kind == Kind::Call && input.name == handler.reply_field() {
                handle.clone()
            } else if is_derived {
                input.serde.to_token_stream()
            } else {
                TokenStream::new()
            };
            quote! { #[doc = #doc] #serde #name #ty }
        })
        .collect();
    if let Some(field) = handler.added_reply_field()
        && let Some(reply) = reply_type(handler, local)
    {
        let name = name(&field);
        fields.push(quote! { #[doc = "Answers the call."] #handle #name __noex::ReplyTo<#reply> });
    }

    let fields = match shape {
        Shape::Unit => TokenStream::new(),
        Shape::OfReply => quote! { (#(#fields),*) },
        Shape::Named => quote! { { #(#fields),* } },
    };
    let docs = handler.documentation();
    let serde = if is_derived {
        handler.serde.to_token_stream()
    } else {
        TokenStream::new()
    };
    quote! { #docs #serde #variant #fields }
}

/// Generates a variant that can't be constructed. It uses all type parameters of the server,
/// because the compiler rejects unused ones, and it is possible that no message uses them.
fn unused_variant(generics: &Generics, is_derived: bool) -> TokenStream {
    let types = generics.type_params().map(|parameter| &parameter.ident);
    let skip = if is_derived {
        quote! { #[serde(skip)] }
    } else {
        TokenStream::new()
    };
    quote! {
        #[doc(hidden)]
        #skip
        __Unused(
            ::core::convert::Infallible,
            ::core::marker::PhantomData<fn() -> (#(::core::marker::PhantomData<#types>,)*)>,
        ),
    }
}

/// Generates calls that do nothing. They make the compiler report each type that can't be sent, at
/// the first place where it is written. Also reports a name that two messages have.
pub(crate) fn checks(handlers: &[Handler], generics: &Generics, is_entity: bool) -> TokenStream {
    let sent = |handler: &&Handler| matches!(handler.kind, Kind::Call | Kind::Cast);
    let checks = handlers.iter().filter(sent).flat_map(|handler| {
        let inputs = handler
            .caller_inputs()
            .map(|input| (input.ty.span(), input.ty.to_token_stream()));
        let is_sent = |_: &&Type| !handler.outcome.has_local_handle();
        let reply = handler
            .outcome
            .reply()
            .filter(is_sent)
            .map(|ty| match handler.outcome {
                Outcome::Reply(_) => (ty.span(), unless_flow(ty, generics)),
                _ => (ty.span(), ty.to_token_stream()),
            });
        let types = inputs.chain(reply);
        types.map(move |(span, ty)| {
            if is_entity {
                quote_spanned! { span=> __noex::__private::is_entity_message::<#ty>(); }
            } else {
                quote_spanned! { span=> __noex::__private::is_message::<#ty>(); }
            }
        })
    });
    let duplicates = [Kind::Call, Kind::Cast].into_iter().filter_map(|kind| {
        let handlers = handlers.iter().filter(|handler| handler.kind == kind);
        check_distinct(handlers.map(|handler| handler.serde.names(&handler.variant))).err()
    });

    let mut known = BTreeSet::new();
    let mut tokens = TokenStream::new();
    for check in checks {
        if known.insert(check.to_string()) {
            tokens.extend(check);
        }
    }
    tokens.extend(duplicates.map(Error::into_compile_error));
    tokens
}

/// The syntax of a message's variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// `Poke`: a message without fields.
    Unit,
    /// `Get(reply)`: a call without arguments. `CounterCall::Get` can then be passed as the
    /// function that builds the message from the reply handle.
    OfReply,
    /// `Add { by }`.
    Named,
}

impl Shape {
    pub(crate) fn of(handler: &Handler) -> Self {
        match (handler.fields().len(), handler.kind) {
            (0, _) => Self::Unit,
            (1, Kind::Call) => Self::OfReply,
            _ => Self::Named,
        }
    }
}
