//! Lets the compiler evaluate `cfg` and `cfg_attr` on handlers and their parameters.
//!
//! An attribute macro gets them unevaluated, and can't evaluate them. So it returns the item twice,
//! once for each value of the first condition, and each with the attribute again:
//!
//! ```text
//!   #[cfg(unix)]      #[noex::server] impl Counter { as if `unix` were true }
//!   #[cfg(not(unix))] #[noex::server] impl Counter { as if `unix` were false }
//! ```
//!
//! The compiler drops one of them, and expands the other. When no condition is left, the rest of
//! the macro sees exactly the handlers and parameters that exist. A function that does not exist
//! stays in the item with `#[cfg(false)]`.

use proc_macro2::{TokenStream, TokenTree};
use quote::quote;
use syn::parse::Parser;
use syn::punctuated::Punctuated;
use syn::{
    Attribute, FnArg, ImplItem, ImplItemFn, Item, Meta, Signature, Token, TraitItem, TraitItemFn,
    parse_quote, parse2,
};

use crate::server::handler::Kind;
use crate::server::{events, migration};

/// Returns the two versions of the item, each with `attribute`, or `None` if it has no condition.
pub(crate) fn split(attribute: &TokenStream, item: &TokenStream) -> Option<TokenStream> {
    let mut item: Item = parse2(item.clone()).ok()?;
    let condition = functions(&mut item).into_iter().find_map(first_condition)?;
    let [if_true, if_false] = [true, false].map(|is_true| {
        let mut item = item.clone();
        let text = condition.to_string();
        let assumption = Assumption { text, is_true };
        for function in functions(&mut item) {
            assumption.apply_to_function(function);
        }
        item
    });
    Some(quote! {
        #[cfg(#condition)] #attribute #if_true
        #[cfg(not(#condition))] #attribute #if_false
    })
}

/// Returns `true` if these attributes remove their function or parameter.
pub(crate) fn is_removed(attrs: &[Attribute]) -> bool {
    attrs.iter().any(|attr| {
        attr.path().is_ident("cfg")
            && parts(&attr.meta).is_some_and(|(condition, _)| condition.to_string() == "false")
    })
}

/// The parts of a function, in an impl block or a trait, that can have conditions.
struct Function<'a> {
    attrs: &'a mut Vec<Attribute>,
    signature: &'a mut Signature,
}

/// The value of one condition.
struct Assumption {
    text: String,
    is_true: bool,
}

impl Assumption {
    fn apply_to_function(&self, Function { attrs, signature }: Function<'_>) {
        self.apply(attrs);
        for mut input in std::mem::take(&mut signature.inputs) {
            let attrs = attributes_of(&mut input);
            self.apply(attrs);
            if !is_removed(attrs) {
                signature.inputs.push(input);
            }
        }
    }

    fn apply(&self, attrs: &mut Vec<Attribute>) {
        for attr in std::mem::take(attrs) {
            match parts(&attr.meta).filter(|(condition, _)| condition.to_string() == self.text) {
                None => attrs.push(attr),
                Some((_, metas)) if self.is_true => {
                    attrs.extend(metas.into_iter().map(|meta| Attribute {
                        meta,
                        ..attr.clone()
                    }));
                }
                Some(_) if attr.path().is_ident("cfg") => attrs.push(parse_quote!(#[cfg(false)])),
                Some(_) => {}
            }
        }
    }
}

/// Returns the functions that the macros read, and that are not removed.
fn functions(item: &mut Item) -> Vec<Function<'_>> {
    let mut functions = Vec::new();
    match item {
        Item::Impl(block) => {
            let event_handlers = events::handler_names(block);
            for item in &mut block.items {
                if let ImplItem::Fn(ImplItemFn { attrs, sig, .. }) = item
                    && (sig.ident == "init"
                        || event_handlers.contains(&sig.ident)
                        || attrs.iter().any(|attr| may_mark(&attr.meta)))
                {
                    functions.push(Function {
                        attrs,
                        signature: sig,
                    });
                }
            }
        }
        Item::Trait(protocol) => {
            for item in &mut protocol.items {
                if let TraitItem::Fn(TraitItemFn { attrs, sig, .. }) = item {
                    functions.push(Function {
                        attrs,
                        signature: sig,
                    });
                }
            }
        }
        _ => {}
    }

    functions.retain(|function| !is_removed(function.attrs));
    functions
}

/// Returns `true` if the attribute is a marker such as `#[call]`, or a `cfg_attr` with one.
fn may_mark(meta: &Meta) -> bool {
    let attr = parse_quote!(#[#meta]);
    Kind::of(&attr).is_some()
        || migration::is_marker(&attr)
        || crate::server::history::is_marker(&attr)
        || events::is_marker(&attr)
        || parts(meta).is_some_and(|(_, metas)| metas.iter().any(may_mark))
}

fn first_condition(Function { attrs, signature }: Function<'_>) -> Option<TokenStream> {
    let inputs = signature.inputs.iter_mut().flat_map(attributes_of);
    let (condition, _metas) = attrs
        .iter_mut()
        .chain(inputs)
        .find_map(|attr| parts(&attr.meta))?;
    Some(condition)
}

const fn attributes_of(input: &mut FnArg) -> &mut Vec<Attribute> {
    match input {
        FnArg::Receiver(receiver) => &mut receiver.attrs,
        FnArg::Typed(typed) => &mut typed.attrs,
    }
}

/// Returns the condition of a `cfg` or `cfg_attr`, and the attributes that follow it.
fn parts(meta: &Meta) -> Option<(TokenStream, Punctuated<Meta, Token![,]>)> {
    let list = meta.require_list().ok()?;
    if !list.path.is_ident("cfg") && !list.path.is_ident("cfg_attr") {
        return None;
    }
    let is_comma =
        |token: &TokenTree| matches!(token, TokenTree::Punct(punct) if punct.as_char() == ',');
    let mut tokens = list.tokens.clone().into_iter();
    let condition = tokens
        .by_ref()
        .take_while(|token| !is_comma(token))
        .collect();
    let metas = Punctuated::parse_terminated.parse2(tokens.collect());
    Some((condition, metas.ok()?))
}
