//! Generates the message types of a protocol, and `impl Protocol`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::Generics;

use super::declaration::{Declaration, NO_FLOW};
use crate::server::block::Server;
use crate::server::flow::refuse;
use crate::server::handler::Kind;
use crate::server::message_serde::MessageSerde;
use crate::server::messages::{checks, variant};
use crate::server::outcome::Outcome;
use crate::server::owned_type::is_flow;

/// Generates `StoreCall`, `StoreCast`, and `impl Protocol for dyn Store`.
pub(super) fn expand(declaration: &Declaration) -> TokenStream {
    let name = &declaration.name;
    let calls = declaration.named("Call");
    let casts = declaration.named("Cast");
    let doc = format!("The calls of the protocol [`{name}`].");
    let call_enum = message_enum(declaration, Kind::Call, &doc);
    let doc = format!("The casts of the protocol [`{name}`].");
    let cast_enum = message_enum(declaration, Kind::Cast, &doc);

    let wire_name = match &declaration.wire_name {
        Some(wire_name) => quote! { #wire_name },
        None => quote! {
            ::core::concat!(::core::module_path!(), "::", ::core::stringify!(#name))
        },
    };

    let checks = checks(&declaration.handlers, &Generics::default());
    let flows = declaration
        .handlers
        .iter()
        .filter_map(|handler| match &handler.outcome {
            Outcome::Reply(reply) if is_flow(reply) => Some(refuse(reply, NO_FLOW)),
            Outcome::ReplyAndFlow { flow, .. } => Some(refuse(flow, NO_FLOW)),
            _ => None,
        });

    quote! {
        #(#flows)*
        #call_enum
        #cast_enum
        const _: () = { #checks };
        #[automatically_derived]
        impl __noex::gen_server::Protocol for dyn #name {
            type Call = #calls;
            type Cast = #casts;
            const NAME: &'static str = #wire_name;
        }
    }
}

/// Generates the enum for calls or casts. It is exhaustive, because servers that accept the
/// protocol must handle all messages.
fn message_enum(declaration: &Declaration, kind: Kind, doc: &str) -> TokenStream {
    let name = match kind {
        Kind::Cast => declaration.named("Cast"),
        Kind::Call | Kind::Info | Kind::Continue | Kind::Terminate => declaration.named("Call"),
    };
    let generics = Generics::default();
    let serde = MessageSerde::new(&name, &generics, declaration.handlers(kind));
    let variants = declaration
        .handlers(kind)
        .map(|handler| variant(handler, false, serde.is_derived()));
    let vis = &declaration.vis;
    let allow_attribute = Server::allow_attribute();
    let derives = serde.derives();
    let impls = serde.impls();
    quote! {
        #[doc = #doc]
        #derives
        #allow_attribute
        #vis enum #name { #(#variants,)* }
        #impls
    }
}
