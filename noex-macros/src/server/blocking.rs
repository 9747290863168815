//! What differs for a server with a thread of its own.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Error, FnArg, ImplItem, ItemImpl, Type, parse_quote};

use super::arguments::Arguments;
use super::block::{Server, functions};
use super::handler::Kind;
use super::owned_type::{last_segment, replace_self, type_source};

/// Reports the arguments and the handlers that a blocking server can't have.
pub(super) fn check(arguments: &Arguments, block: &ItemImpl, errors: &mut Vec<Error>) {
    let moving = [&arguments.entity, &arguments.durable, &arguments.movable];
    if let Some(keyword) = moving.into_iter().flatten().next() {
        let hint = "the state of a blocking server stays on its thread: remove `blocking`, and call \
                    a second, blocking server from this one";
        errors.push(Error::new(keyword.span(), hint));
    }

    for function in functions(block) {
        let is_handler = function.attrs.iter().any(|attr| Kind::of(attr).is_some());
        if let Some(token) = &function.sig.asyncness
            && (is_handler || function.sig.ident == "init")
        {
            let hint = "a blocking server can't await: remove `async`, and use \
                        `noex::blocking::call` or `cx.spawn`";
            errors.push(Error::new_spanned(token, hint));
        }
    }
}

/// Changes each parameter `&mut Context<Self>` to the context of the server's process.
pub(super) fn adapt_contexts(block: &mut ItemImpl) {
    let process = parse_quote!(__noex::blocking::OnThread<Self>);
    for item in &mut block.items {
        let ImplItem::Fn(function) = item else {
            continue;
        };
        for input in &mut function.sig.inputs {
            if let FnArg::Typed(input) = input
                && let Type::Reference(reference) = &mut *input.ty
                && let Some((name, types)) = last_segment(&reference.elem)
                && name == "Context"
                && matches!(types[..], [server] if type_source(server) == "Self")
            {
                let context = &reference.elem;
                *reference.elem = Type::Verbatim(replace_self(quote! { #context }, &process));
            }
        }
    }
}

/// Generates the functions that other servers have from `GenServer`, which is in the prelude.
pub(super) fn functions_of_type(server: &Server) -> TokenStream {
    let ty = &server.ty;
    let process = server.process_type();
    let arguments = server.init.arguments();
    let (parameters, _, clause) = server.generics.split_for_impl();
    let allow_attribute = Server::allow_attribute();
    quote! {
        #allow_attribute
        impl #parameters #ty #clause {
            /// Starts the server and its thread; see `GenServer::start`.
            pub fn start(args: #arguments) -> __noex::gen_server::Start<#process> {
                __noex::GenServer::start(args)
            }

            /// Like `start`, and links the server to the calling process.
            pub fn start_link(args: #arguments) -> __noex::gen_server::Start<#process> {
                __noex::GenServer::start_link(args)
            }

            /// Returns a typed address for the server at `to`; see `GenServer::at`.
            pub fn at<__To: __noex::gen_server::Dest<#process>>(
                to: __To,
            ) -> __noex::gen_server::At<#process, __To> {
                __noex::GenServer::at(to)
            }
        }
    }
}
