//! Generates the reference to servers that accept the protocol, with one method for each message.

use proc_macro2::{Ident, Span, TokenStream};
use quote::quote;

use super::declaration::Declaration;
use crate::server::block::Server;
use crate::server::handler::{Handler, Kind};

/// Generates `StoreRef`.
pub(super) fn expand(declaration: &Declaration) -> TokenStream {
    let vis = &declaration.vis;
    let protocol = &declaration.name;
    let name = declaration.named("Ref");
    let methods = declaration
        .handlers
        .iter()
        .map(|handler| method(declaration, handler));
    let allow_attribute = Server::allow_attribute();
    let doc = format!(
        "A reference to a server of any type that accepts the protocol [`{protocol}`], here or on \
         another node.\n\nIt can be created from a `ServerRef`, a pid or a name. It is cheap to \
         clone, and serialized as the pid. It wraps a `noex::gen_server::ProtocolRef<dyn {protocol}>`, and has \
         one method for each message of the protocol."
    );
    let conversions = conversions(declaration, &name);
    quote! {
        #[doc = #doc]
        #[derive(
            ::core::clone::Clone, ::core::fmt::Debug, ::core::cmp::PartialEq, ::core::cmp::Eq,
            ::core::hash::Hash, __noex::__private::serde::Serialize,
            __noex::__private::serde::Deserialize
        )]
        #[serde(crate = "__noex::__private::serde", transparent)]
        #allow_attribute
        #vis struct #name(__noex::gen_server::ProtocolRef<dyn #protocol>);
        #allow_attribute
        impl #name {
            #(#methods)*

            /// Creates a reference to the server `pid`, here or on another node. The protocol is
            /// not checked: if the server does not accept it, calls fail with
            /// `CallError::WrongServer`.
            #[must_use]
            pub fn from_pid(pid: __noex::Pid) -> Self {
                Self(__noex::gen_server::ProtocolRef::from_pid(pid))
            }

            /// Creates a reference to the server that is currently registered as `name`. Fails with
            /// `CallError::NoProcess` if no process has the name. Like `from_pid`, this does not
            /// check the protocol.
            pub fn named(
                name: impl __noex::gen_server::Whereis,
            ) -> ::core::result::Result<Self, __noex::CallError> {
                __noex::gen_server::ProtocolRef::named(name).map(Self)
            }
        }
        #conversions
    }
}

fn method(declaration: &Declaration, handler: &Handler) -> TokenStream {
    let protocol = &declaration.name;
    let name = &handler.name;
    let calls = declaration.named("Call");
    let casts = declaration.named("Cast");
    let handle = Ident::new("handle", Span::mixed_site());
    let names: Vec<_> = handler.caller_inputs().map(|input| &input.name).collect();
    let types = handler.caller_inputs().map(|input| &input.ty);
    let docs = handler.documentation();
    let head = quote! { #docs pub fn #name(&self, #(#names: #types),*) };

    let reply = if handler.kind == Kind::Call {
        handler.outcome.reply()
    } else {
        None
    };
    let Some(reply) = reply else {
        let message = handler.message(&casts, &names, &handle);
        return quote! {
            #head -> ::core::result::Result<(), __noex::CastError<#casts>> {
                self.0.cast(#message)
            }
        };
    };

    let message = handler.message(&calls, &names, &handle);
    quote! {
        #head -> __noex::gen_server::ProtocolCall<
            '_,
            dyn #protocol,
            #reply,
            impl ::core::ops::FnOnce(__noex::ReplyTo<#reply>) -> #calls + ::core::marker::Send,
        > {
            self.0.call(move |#handle| #message)
        }
    }
}

fn conversions(declaration: &Declaration, name: &Ident) -> TokenStream {
    let protocol = &declaration.name;
    let general = quote! { __noex::gen_server::ProtocolRef<dyn #protocol> };
    let from = quote! { ::core::convert::From };
    quote! {
        #[automatically_derived]
        impl<__S: __noex::gen_server::Accepts<dyn #protocol>> #from<&__noex::ServerRef<__S>> for #name {
            fn from(server: &__noex::ServerRef<__S>) -> Self {
                Self(#from::from(server))
            }
        }
        #[automatically_derived]
        impl<__S: __noex::gen_server::Accepts<dyn #protocol>> #from<__noex::ServerRef<__S>> for #name {
            fn from(server: __noex::ServerRef<__S>) -> Self {
                Self(#from::from(server))
            }
        }
        #[automatically_derived]
        impl #from<#general> for #name {
            fn from(general: #general) -> Self {
                Self(general)
            }
        }
        #[automatically_derived]
        impl #from<#name> for #general {
            fn from(reference: #name) -> Self {
                reference.0
            }
        }
        /// Gives access to the methods of `ProtocolRef`, such as `pid` and `call`.
        #[automatically_derived]
        impl ::core::ops::Deref for #name {
            type Target = #general;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }
    }
}
