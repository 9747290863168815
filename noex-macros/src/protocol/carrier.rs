//! Generates the carrier: a helper macro with the same name as the protocol trait. A server that
//! implements the protocol invokes it to pass the trait's definition to `implement!`.

use std::hash::{DefaultHasher, Hash, Hasher};

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::{ItemTrait, Visibility};

use super::declaration::Declaration;

/// Generates `macro Store!`. Macros have their own namespace, so it can have the same name as the
/// trait, and one `use` imports both.
pub(super) fn expand(declaration: &Declaration, item: &ItemTrait) -> TokenStream {
    let name = &declaration.name;
    let vis = &declaration.vis;
    let carrier = format_ident!("__noex_protocol_{}_{:016x}", name, source_position());
    // The macro of a public trait must be usable in other crates. `#[macro_export]` puts it at the
    // root of the crate, so its name must be unique there.
    let export = match vis {
        Visibility::Public(_) => quote! { #[macro_export] },
        _ => TokenStream::new(),
    };
    let arguments = if declaration.local {
        quote! { local }
    } else {
        TokenStream::new()
    };

    quote! {
        #[doc(hidden)]
        #[allow(unused_macros, non_local_definitions)]
        #export
        macro_rules! #carrier {
            // The server passes the path of noex, which can differ from crate to crate.
            ({ $($noex:tt)* } $($server:tt)*) => {
                $($noex)*::__private::implement! {
                    crate = $($noex)*, { #arguments } { #item } $($server)*
                }
            };
        }
        #[doc(hidden)]
        #[allow(unused_imports)]
        #vis use #carrier as #name;
    }
}

/// Returns a number that identifies the position of the attribute in the source.
fn source_position() -> u64 {
    let start = Span::call_site().unwrap();
    let mut hasher = DefaultHasher::new();
    (start.file(), start.line(), start.column()).hash(&mut hasher);
    hasher.finish()
}
