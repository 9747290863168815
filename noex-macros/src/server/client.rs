//! Generates the trait with typed calls: one method for each call and cast.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote};
use syn::ext::IdentExt;

use super::block::Server;
use super::connections;
use super::handler::{Handler, Kind};
use super::messages::{has_wrapped_reply, reply_type};

/// Generates `trait CounterClient`, and implements it for references to the server, `Global` names,
/// and `At`.
///
/// Strings and pids are addresses too, but don't get the methods. Otherwise every `String` would
/// have the methods of all servers in scope.
pub(crate) fn expand(server: &Server) -> TokenStream {
    let name = server.client();
    let ty = server.process_type();
    let vis = &server.vis;
    let generics = &server.generics;
    let clause = &server.generics.where_clause;
    let (impl_generics, types, _) = generics.split_for_impl();
    let parameters: Vec<_> = generics.params.iter().collect();
    let predicates = clause.iter().flat_map(|clause| &clause.predicates);

    let methods = server
        .handlers
        .iter()
        .map(|handler| method(server, handler));
    let closures = server
        .handlers(Kind::Call)
        .map(|handler| closure_trait(server, handler));
    let allow_attribute = Server::allow_attribute();
    let doc = format!(
        "The calls and casts of [`{}`], as methods of `ServerRef`, `Global` and `At`.",
        server.name
    );

    quote! {
        #(#closures)*
        #[doc = #doc]
        #allow_attribute
        #vis trait #name #generics: __noex::gen_server::Dest<#ty> #clause {
            #(#methods)*
        }
        #[automatically_derived]
        #allow_attribute
        impl #impl_generics #name #types for __noex::ServerRef<#ty> #clause {}
        #[automatically_derived]
        #allow_attribute
        impl<#(#parameters,)* __To: __noex::gen_server::Dest<#ty>> #name #types for __noex::gen_server::At<#ty, __To>
            #clause {}
        #[automatically_derived]
        #allow_attribute
        impl<#(#parameters,)* __Name: ::core::convert::AsRef<str>> #name #types
            for __noex::Global<__Name>
        where
            Self: __noex::gen_server::Dest<#ty>, #(#predicates,)* {}
    }
}

fn method(server: &Server, handler: &Handler) -> TokenStream {
    if let Some(connect) = connections::connect_of(handler) {
        return connections::method(server, handler, connect);
    }
    let name = &handler.name;
    let ty = server.process_type();
    let enumeration = server.messages(handler.kind);
    let (_, types, _) = server.generics.split_for_impl();
    let docs = handler.documentation();

    let handle = Ident::new("handle", Span::mixed_site());
    let names: Vec<_> = handler.caller_inputs().map(|input| &input.name).collect();
    let given = handler.caller_inputs().map(|input| &input.ty);
    let head = quote! { #docs fn #name(&self, #(#names: #given),*) };
    let message = handler.built_message(&enumeration, &names, &handle);

    match (handler.kind, reply_type(handler, server.arguments.local)) {
        (Kind::Call, Some(reply)) => {
            let closure = closure_trait_name(server, handler);
            let make = quote! { impl #closure #types };
            let call = quote! {
                <#ty as __noex::GenServer>::call(
                    self,
                    move |#handle| #message,
                )
            };
            let future = quote! { __noex::gen_server::Call<#ty, #reply, &Self, #make> };
            if has_wrapped_reply(handler, server.arguments.local) {
                quote! {
                    #head -> __noex::gen_server::LocalCall<#future> {
                        ::core::convert::From::from(#call)
                    }
                }
            } else {
                quote! { #head -> #future { #call } }
            }
        }
        (Kind::Cast, _) => quote! {
            #head -> ::core::result::Result<(), __noex::CastError<#enumeration #types>> {
                <#ty as __noex::GenServer>::cast(self, #message)
            }
        },
        _ => TokenStream::new(),
    }
}

/// Generates an alias for the bounds of the closure that builds the message of a call.
///
/// The method can't return `impl FnOnce(ReplyTo<Reply>)` itself. Since Rust 1.96, that is an error
/// in a trait that is more visible than `Reply`.
fn closure_trait(server: &Server, handler: &Handler) -> Option<TokenStream> {
    let reply = reply_type(handler, server.arguments.local)?;
    let name = closure_trait_name(server, handler);
    let vis = &server.vis;
    let generics = &server.generics;
    let clause = &server.generics.where_clause;
    let (_, types, _) = generics.split_for_impl();
    let parameters = generics.params.iter();
    let calls = server.messages(Kind::Call);
    let allow_attribute = Server::allow_attribute();
    let bounds = quote! {
        ::core::ops::FnOnce(__noex::ReplyTo<#reply>) -> #calls #types + ::core::marker::Send
    };
    Some(quote! {
        #[doc(hidden)]
        #[allow(non_camel_case_types)]
        #allow_attribute
        #vis trait #name #generics: #bounds #clause {}
        #[automatically_derived]
        #allow_attribute
        impl<#(#parameters,)* __Closure: #bounds> #name #types for __Closure #clause {}
    })
}

fn closure_trait_name(server: &Server, handler: &Handler) -> Ident {
    let client = server.client();
    let method = handler.name.unraw();
    format_ident!("__{client}_{method}", span = Span::call_site())
}
