//! Generates the message types of a protocol, and `impl Protocol`.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::declaration::{Declaration, NO_FLOW};
use crate::server::block::Server;
use crate::server::flow::refuse;
use crate::server::handler::Kind;
use crate::server::messages::{checks, enum_of};
use crate::server::outcome::Outcome;
use crate::server::owned_type::is_flow;

/// Generates `StoreCall`, `StoreCast`, and `impl Protocol for dyn Store`.
pub(super) fn expand(declaration: &Declaration) -> TokenStream {
    let name = &declaration.name;
    let calls = declaration.named("Call");
    let casts = declaration.named("Cast");
    let vis = &declaration.vis;
    let generics = &declaration.generics;
    let handlers = &declaration.handlers;
    let is_local = declaration.local;

    // The enums are exhaustive, because servers that accept the protocol must handle all messages.
    let message_enum = |enumeration: &Ident, kind, what: &str| {
        let doc = format!("The {what} of the protocol [`{name}`].");
        let head = quote! { #[doc = #doc] #vis };
        enum_of(&head, enumeration, generics, handlers, kind, is_local)
    };
    let call_enum = message_enum(&calls, Kind::Call, "calls");
    let cast_enum = message_enum(&casts, Kind::Cast, "casts");

    let wire_name = match &declaration.wire_name {
        Some(wire_name) => wire_name.expression(),
        None => quote! {
            ::core::concat!(::core::module_path!(), "::", ::core::stringify!(#name))
        },
    };

    let checks = if is_local {
        TokenStream::new()
    } else {
        checks(handlers, generics, false)
    };
    let flows = handlers
        .iter()
        .filter_map(|handler| match &handler.outcome {
            Outcome::Reply(reply) if is_flow(reply) => Some(refuse(reply, NO_FLOW)),
            Outcome::ReplyAndFlow { flow, .. } => Some(refuse(flow, NO_FLOW)),
            _ => None,
        });

    let protocol = declaration.ty();
    let (parameters, types, clause) = generics.split_for_impl();
    let is_named_by_type = !generics.params.is_empty() && declaration.wire_name.is_none();
    let allow_attribute = Server::allow_attribute();
    quote! {
        #(#flows)*
        #call_enum
        #cast_enum
        #allow_attribute
        const _: () = { fn __check #parameters() #clause { #checks } };
        #[automatically_derived]
        impl #parameters __noex::gen_server::Protocol for #protocol #clause {
            type Call = #calls #types;
            type Cast = #casts #types;
            const NAME: &'static str = #wire_name;
            const IS_GENERIC: ::core::primitive::bool = #is_named_by_type;
            const IS_LOCAL_PROTOCOL: ::core::primitive::bool = #is_local;
        }
    }
}
