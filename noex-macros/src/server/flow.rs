//! Tells `noex::Flow` from a type of the user with the same name.
//!
//! A macro sees only the name of a type. So it generates code in which the compiler decides.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Generics, Type, parse_quote_spanned};

use super::block::Server;
use super::outcome::Outcome;
use super::owned_type::is_flow;

/// Returns the reply type of a call that returns `(first, second)`, where `second` is named `Flow`:
/// `first` if this is `noex::Flow`, and otherwise the pair.
pub(crate) fn reply_of_pair(first: &Type, second: &Type) -> TokenStream {
    let is_flow = is_noex_flow(second);
    quote_spanned! { first.span()=> __noex::__private::ReplyOf<#first, #second, { #is_flow }> }
}

/// Generates the expression that splits such a `pair` into the reply and a `noex::Flow`.
pub(crate) fn split(second: &Type, pair: &TokenStream) -> TokenStream {
    let is_flow = is_noex_flow(second);
    quote! { __noex::__private::Pair::<{ #is_flow }>::split(#pair) }
}

/// Generates an error for each call of the server that returns only a `noex::Flow`.
pub(crate) fn checks(server: &Server) -> TokenStream {
    let hint = "a call needs a reply: return `((), Flow)`, in which `()` is the reply, or make \
                this a #[cast]";
    server
        .handlers
        .iter()
        .filter_map(|handler| match &handler.outcome {
            Outcome::Reply(reply) if may_be_flow(reply, &server.generics) => {
                Some(refuse(reply, hint))
            }
            _ => None,
        })
        .collect()
}

/// Generates an item that fails to compile with `hint` if `ty` is `noex::Flow`.
pub(crate) fn refuse(ty: &Type, hint: &str) -> TokenStream {
    let is_flow = is_noex_flow(ty);
    quote_spanned! { ty.span()=> const _: () = ::core::assert!(!#is_flow, #hint); }
}

/// Returns a type that can be sent if `reply` can, or if it is `noex::Flow`, which [`refuse`]
/// reports with a better hint.
pub(crate) fn unless_flow(reply: &Type, generics: &Generics) -> TokenStream {
    if may_be_flow(reply, generics) {
        return reply_of_pair(&parse_quote_spanned!(reply.span()=> ()), reply);
    }
    reply.to_token_stream()
}

fn may_be_flow(ty: &Type, generics: &Generics) -> bool {
    is_flow(ty)
        && generics
            .type_params()
            .all(|parameter| parameter.ident != "Flow")
}

fn is_noex_flow(ty: &Type) -> TokenStream {
    quote! { __noex::__private::Probe::<#ty>::IS_FLOW }
}
