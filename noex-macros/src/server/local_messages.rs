//! Generates `HAS_LOCAL_MESSAGES`, for a server with messages that can't move to another node.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};

use super::block::Server;
use super::handler::Kind;

pub(super) fn constant(server: &Server) -> TokenStream {
    let mut has_local = server.arguments.local;
    for handler in &server.handlers {
        if let Kind::Call | Kind::Cast = handler.kind {
            for input in &handler.inputs {
                has_local |= names_node_local(input.ty.to_token_stream());
            }
        }
    }
    if !has_local || server.arguments.blocking {
        return TokenStream::new();
    }
    quote! { const HAS_LOCAL_MESSAGES: ::core::primitive::bool = true; }
}

fn names_node_local(ty: TokenStream) -> bool {
    ty.into_iter().any(|token| match token {
        TokenTree::Ident(name) => name == "NodeLocal",
        TokenTree::Group(group) => names_node_local(group.stream()),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}
