//! Generates the reference to servers that accept the protocol, with one method for each message.

use proc_macro2::{Ident, Span, TokenStream};
use quote::quote;

use super::declaration::Declaration;
use crate::server::block::Server;
use crate::server::handler::Handler;
use crate::server::messages::{has_wrapped_reply, reply_type};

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
    let traits = traits(declaration, &name);
    let ty = declaration.ty();
    let (parameters, types, clause) = declaration.generics.split_for_impl();
    quote! {
        #[doc = #doc]
        #[derive(__noex::__private::serde::Serialize, __noex::__private::serde::Deserialize)]
        #[serde(crate = "__noex::__private::serde", transparent, bound = "")]
        #allow_attribute
        #vis struct #name #parameters(__noex::gen_server::ProtocolRef<#ty>) #clause;
        #allow_attribute
        impl #parameters #name #types #clause {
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

            /// Creates a reference that looks `name` up for each message, so that it also reaches a
            /// server that was restarted. `name` can also be a pool. The reference has no pid, and
            /// can't leave its node.
            #[must_use]
            pub fn at(
                name: impl __noex::gen_server::Whereis
                    + ::core::marker::Send + ::core::marker::Sync + 'static,
            ) -> Self {
                Self(__noex::gen_server::ProtocolRef::at(name))
            }
        }
        #traits
    }
}

fn method(declaration: &Declaration, handler: &Handler) -> TokenStream {
    let protocol = declaration.ty();
    let name = &handler.name;
    let calls = declaration.named("Call");
    let casts = declaration.named("Cast");
    let handle = Ident::new("handle", Span::mixed_site());
    let names: Vec<_> = handler.caller_inputs().map(|input| &input.name).collect();
    let types = handler.caller_inputs().map(|input| &input.ty);
    let docs = handler.documentation();
    let head = quote! { #docs pub fn #name(&self, #(#names: #types),*) };

    let (_, types, _) = declaration.generics.split_for_impl();
    let Some(reply) = reply_type(handler, declaration.local) else {
        let message = handler.message(&casts, &names, &handle);
        return quote! {
            #head -> ::core::result::Result<(), __noex::CastError<#casts #types>> {
                self.0.cast(#message)
            }
        };
    };

    let message = handler.built_message(&calls, &names, &handle);
    let call = quote! { self.0.call(move |#handle| #message) };
    let make = quote! {
        impl ::core::ops::FnOnce(__noex::ReplyTo<#reply>) -> #calls #types + ::core::marker::Send
    };
    if has_wrapped_reply(handler, declaration.local) {
        return quote! {
            #head -> __noex::gen_server::LocalCall<
                __noex::gen_server::ProtocolCall<'_, #protocol, #reply, #make>,
            > {
                ::core::convert::From::from(#call)
            }
        };
    }
    quote! {
        #head -> __noex::gen_server::ProtocolCall<'_, #protocol, #reply, #make> { #call }
    }
}

/// Generates the standard traits and the conversions. Derives would require these traits of the type
/// parameters too.
fn traits(declaration: &Declaration, name: &Ident) -> TokenStream {
    let protocol = declaration.ty();
    let (parameters, types, clause) = declaration.generics.split_for_impl();
    let list = &declaration.generics.params;
    let general = quote! { __noex::gen_server::ProtocolRef<#protocol> };
    let from = quote! { ::core::convert::From };
    let head = quote! { #[automatically_derived] impl #parameters };
    let server_head = quote! {
        #[automatically_derived] impl<__S: __noex::gen_server::Accepts<#protocol>, #list>
    };
    let own = quote! { #name #types #clause };

    quote! {
        #head ::core::clone::Clone for #own {
            fn clone(&self) -> Self { Self(::core::clone::Clone::clone(&self.0)) }
        }
        #head ::core::fmt::Debug for #own {
            fn fmt(&self, __f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                __f.debug_tuple(::core::stringify!(#name)).field(&self.0).finish()
            }
        }
        #head ::core::cmp::PartialEq for #own {
            fn eq(&self, __other: &Self) -> ::core::primitive::bool { self.0 == __other.0 }
        }
        #head ::core::cmp::Eq for #own {}
        #head ::core::hash::Hash for #own {
            fn hash<__H: ::core::hash::Hasher>(&self, __state: &mut __H) {
                ::core::hash::Hash::hash(&self.0, __state);
            }
        }

        #server_head #from<&__noex::ServerRef<__S>> for #own {
            fn from(server: &__noex::ServerRef<__S>) -> Self { Self(#from::from(server)) }
        }
        #server_head #from<__noex::ServerRef<__S>> for #own {
            fn from(server: __noex::ServerRef<__S>) -> Self { Self(#from::from(server)) }
        }
        #head #from<#general> for #own {
            fn from(general: #general) -> Self { Self(general) }
        }
        #head #from<#name #types> for #general #clause {
            fn from(reference: #name #types) -> Self { reference.0 }
        }
        /// Gives access to the methods of `ProtocolRef`, such as `pid` and `cast_wait`.
        #head ::core::ops::Deref for #own {
            type Target = #general;

            fn deref(&self) -> &Self::Target { &self.0 }
        }
    }
}
