//! `#[connect]` and `#[presence]`. The first is a call with one more field, and the second is an
//! `#[info]` handler for a message of noex.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::{Attribute, Error, Meta, Type, parse_quote};

use super::block::Server;
use super::handler::{Handler, Input, Kind};
use super::outcome::Outcome;
use super::owned_type::{is_result, last_segment};

/// What a handler does for connections. Its last input is then not a parameter of its method.
pub(crate) enum Role {
    Connect(Box<Connect>),
    Presence,
}

pub(crate) struct Connect {
    is_uncommitted: bool,
    value: Type,
    /// The error, if the handler returns a `Result`.
    refusal: Option<Type>,
}

pub(crate) fn is_connect(attr: &Attribute) -> bool {
    attr.path().is_ident("connect")
}

pub(crate) fn is_presence(attr: &Attribute) -> bool {
    attr.path().is_ident("presence")
}

/// Returns the message of a `#[presence]` handler that has these parameters.
pub(super) fn presence_input(inputs: &[Input]) -> syn::Result<Input> {
    if let Some(input) = inputs.first() {
        let hint = "a #[presence] handler only takes `cx: &mut Context<Self>`: get the labels from \
                    `cx.connections()`";
        return Err(Error::new_spanned(&input.ty, hint));
    }
    let ty = parse_quote!(__noex::__private::connections::PresenceChanged);
    Ok(Input::added("__changed", ty))
}

/// Turns a call into the handler of this `#[connect]`.
pub(super) fn make_connect(handler: &mut Handler, marker: &Attribute) -> syn::Result<()> {
    let is_uncommitted = match &marker.meta {
        Meta::Path(_) => false,
        Meta::List(list) if list.tokens.to_string() == "uncommitted" => true,
        other => {
            let hint = "write `#[connect]` or `#[connect(uncommitted)]`";
            return Err(Error::new_spanned(other, hint));
        }
    };
    let Outcome::Reply(reply) = &mut handler.outcome else {
        let hint = "a #[connect] handler returns its snapshot, or a `Result` with it: remove the \
                    `ReplyTo` or the `Flow`";
        return Err(Error::new(handler.name.span(), hint));
    };

    let private = quote! { __noex::__private::connections };
    let mut value = reply.clone();
    let mut refusal = None;
    if is_result(reply) && last_segment(reply).is_some_and(|(_, types)| !types.is_empty()) {
        value = parse_quote!(<#reply as #private::Refusable>::Value);
        refusal = Some(parse_quote!(<#reply as #private::Refusable>::Error));
    } else {
        *reply = parse_quote!(::core::result::Result<#value, #private::NoRefusal>);
    }

    // No call has this variant, so an older version of the program does not take it for one.
    handler.variant = format_ident!("Connect_");
    handler
        .inputs
        .push(Input::added("__client", parse_quote!(#private::ClientId)));
    handler.role = Some(Role::Connect(Box::new(Connect {
        is_uncommitted,
        value,
        refusal,
    })));
    Ok(())
}

/// Reports the handlers that don't fit the others, or the server.
pub(super) fn check(handlers: &[Handler], is_durable: bool, errors: &mut Vec<Error>) {
    let first = handlers
        .iter()
        .position(|handler| connect_of(handler).is_some());
    for (index, handler) in handlers.iter().enumerate() {
        let hint = match &handler.role {
            Some(Role::Connect(_)) if first != Some(index) => {
                "a server has one #[connect] handler: merge the handlers, and let an argument choose"
            }
            Some(Role::Connect(connect)) if connect.is_uncommitted && !is_durable => {
                "only a durable server has commits: remove `uncommitted`"
            }
            Some(Role::Presence) if first.is_none() => {
                "#[presence] runs when the connections change: add a #[connect] handler"
            }
            Some(_) | None => continue,
        };
        errors.push(Error::new(handler.name.span(), hint));
    }
}

pub(super) fn connect_of(handler: &Handler) -> Option<&Connect> {
    match &handler.role {
        Some(Role::Connect(connect)) => Some(connect),
        Some(Role::Presence) | None => None,
    }
}

fn has_presence(server: &Server) -> bool {
    let mut handlers = server.handlers.iter();
    handlers.any(|handler| matches!(handler.role, Some(Role::Presence)))
}

/// Generates `impl HasConnections`.
pub(super) fn expand(server: &Server) -> Option<TokenStream> {
    let mut handlers = server.handlers.iter();
    let handler = handlers.find(|handler| connect_of(handler).is_some())?;
    let Connect {
        is_uncommitted,
        value,
        ..
    } = connect_of(handler)?;
    let label = match handler.parameters(&handler.inputs) {
        [first, ..] => first.ty.clone(),
        [] => parse_quote!(()),
    };
    let ty = &server.ty;
    let (parameters, _, clause) = server.generics.split_for_impl();
    let has_presence = has_presence(server);
    let allow_attribute = Server::allow_attribute();
    Some(quote! {
        #[automatically_derived]
        #allow_attribute
        impl #parameters __noex::gen_server::HasConnections for #ty #clause {
            type Label = #label;
            type Value = #value;
            const IS_UNCOMMITTED: ::core::primitive::bool = #is_uncommitted;
            const HAS_PRESENCE: ::core::primitive::bool = #has_presence;
        }
    })
}

/// Generates the code that answers the call. `handled` runs the handler with the `inputs`.
pub(super) fn answer(connect: &Connect, inputs: &[Ident], handled: &TokenStream) -> TokenStream {
    let [cx, reply, label, answer] =
        ["cx", "reply", "label", "answer"].map(|name| Ident::new(name, Span::mixed_site()));
    let client = inputs.last();
    let first = match inputs {
        [first, _, ..] => quote! { #first },
        _ => quote! { () },
    };
    let snapshot = match connect.refusal {
        Some(_) => quote! { #answer },
        None => quote! { ::core::result::Result::Ok(#answer) },
    };
    quote! {
        let #label = __noex::__private::connections::prepare(#cx, &#first);
        let #answer = #handled;
        __noex::__private::connections::answer(#cx, #client, #label, #reply, #snapshot);
        __noex::Flow::Continue
    }
}

/// Generates the method of the client trait.
pub(super) fn method(server: &Server, handler: &Handler, connect: &Connect) -> TokenStream {
    let name = &handler.name;
    let docs = handler.documentation();
    let process = server.process_type();
    let value = &connect.value;
    let (function, output) = match &connect.refusal {
        None => (quote! { connect::<#process, _, _, _> }, quote! { #value }),
        Some(error) => (
            quote! { connect_or_refusal::<#process, _, _, _, _> },
            quote! { #value, ::core::result::Result<__noex::Connection<#value>, #error> },
        ),
    };

    let handle = Ident::new("handle", Span::mixed_site());
    let fields: Vec<_> = handler.inputs.iter().map(|input| &input.name).collect();
    let message = handler.message(&server.messages(Kind::Call), &fields, &handle);
    let client = fields.last();
    let names = handler.parameters(&fields);
    let types = handler
        .parameters(&handler.inputs)
        .iter()
        .map(|input| &input.ty);
    // If an argument is not `Clone`, the compiler reports that at the handler.
    let arguments = quote_spanned! { name.span()=> (#(#names,)*) };
    quote! {
        #docs
        fn #name(&self, #(#names: #types),*) -> __noex::gen_server::Connect<#output>
        where
            Self: ::core::clone::Clone + ::core::marker::Send + ::core::marker::Sync + 'static,
        {
            __noex::__private::connections::#function(
                ::core::clone::Clone::clone(self),
                #arguments,
                |(#(#names,)*), #client, #handle| #message,
            )
        }
    }
}
