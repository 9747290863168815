//! Combines the parts of the expansion, or returns the errors.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Error, Item, ItemTrait, parse2};

use super::declaration::{Arguments, Declaration, without_markers};
use super::{carrier, messages, reference, waiting_casts};
use crate::server::imports;

/// Returns the expansion. If there are errors, it also contains everything that can still be
/// generated, so that code that uses the protocol does not cause more errors.
pub(crate) fn expand(arguments: TokenStream, item: &TokenStream) -> TokenStream {
    let item = match trait_item(item.clone()) {
        Ok(item) => item,
        Err(error) => {
            let error = error.to_compile_error();
            return quote! { #error #item };
        }
    };
    let (arguments, misused) = match parse2::<Arguments>(arguments) {
        Ok(arguments) => (arguments, None),
        Err(error) => (Arguments::default(), Some(error)),
    };
    let (declaration, errors) = Declaration::read(arguments, &item);
    let is_sound = errors.is_none();
    let errors = misused
        .into_iter()
        .chain(errors)
        .map(Error::into_compile_error);

    let messages = messages::expand(&declaration);
    let reference = reference::expand(&declaration);
    let waiting_casts = waiting_casts::expand(&declaration);
    let carrier = carrier::expand(&declaration, &item);
    let item = without_markers(item, is_sound, declaration.generics);
    let module = imports();
    quote! { #(#errors)* #item #messages #reference #waiting_casts #carrier #module }
}

fn trait_item(item: TokenStream) -> syn::Result<ItemTrait> {
    match parse2(item)? {
        Item::Trait(item) => Ok(item),
        other => {
            let hint = "#[noex::protocol] can only be used on a trait: write `#[noex::protocol] \
                        trait Store { #[call] fn get(&self, key: String) -> Option<u64>; }`";
            Err(Error::new_spanned(other, hint))
        }
    }
}
