//! Generates `impl CastWaitDest`: the methods of `noex::cast_wait(&reference)`.

use proc_macro2::TokenStream;
use quote::quote;

use super::declaration::Declaration;
use crate::server::block::Server;
use crate::server::handler::{Handler, Kind};

/// The methods are inherent methods of a struct without a path, so that no name can clash.
pub(super) fn expand(declaration: &Declaration) -> TokenStream {
    let reference = declaration.named("Ref");
    let (impl_generics, types, clause) = declaration.generics.split_for_impl();
    let parameters = &declaration.generics.params;
    let allow_attribute = Server::allow_attribute();
    let methods = declaration
        .handlers
        .iter()
        .filter(|handler| handler.kind == Kind::Cast)
        .map(|handler| method(declaration, handler));
    quote! {
        #allow_attribute
        const _: () = {
            /// The receiver of a cast that waits for room.
            #[must_use = "nothing is sent until the method of a cast is called and awaited"]
            pub struct __WaitingCasts<'__a, __To>(&'__a __To);

            impl<'__a, #parameters> __WaitingCasts<'__a, #reference #types> #clause {
                #(#methods)*
            }

            #[automatically_derived]
            impl #impl_generics __noex::gen_server::CastWaitDest for #reference #types #clause {
                type Casts<'__a> = __WaitingCasts<'__a, Self>;
                #[inline]
                fn waiting_casts(__to: &Self) -> __WaitingCasts<'_, Self> {
                    __WaitingCasts(__to)
                }
            }
        };
    }
}

/// The method is `inline`, so that it is only compiled if a program uses it.
fn method(declaration: &Declaration, handler: &Handler) -> TokenStream {
    let name = &handler.name;
    let protocol = declaration.ty();
    let docs = handler.documentation();
    let names: Vec<_> = handler.caller_inputs().map(|input| &input.name).collect();
    let types = handler.caller_inputs().map(|input| &input.ty);
    let message = handler.message(&declaration.named("Cast"), &names, &TokenStream::new());
    quote! {
        #docs
        #[inline]
        pub fn #name(
            self,
            #(#names: #types),*
        ) -> __noex::gen_server::ProtocolCastWait<'__a, #protocol> {
            __noex::gen_server::ProtocolRef::cast_wait(&(self.0).0, #message)
        }
    }
}
