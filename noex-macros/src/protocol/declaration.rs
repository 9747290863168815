//! `Declaration`: the parsed trait.

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::parse::{Parse, ParseStream};
use syn::{
    Attribute, Error, FnArg, GenericParam, Generics, ItemTrait, Signature, Token, TraitItem,
    TraitItemFn, Visibility, parse_quote,
};

use crate::conditions::is_removed;
use crate::server::block::combine;
use crate::server::connections::is_connect;
use crate::server::handler::{Handler, Kind};
use crate::server::outcome::Outcome;
use crate::server::owned_type::is_context;
use crate::server::serde_attributes;
use crate::wire_name::WireName;

/// The hint for a method that returns `noex::Flow`.
pub(super) const NO_FLOW: &str = "a protocol can't decide whether a server stops: remove `Flow`; \
                                  the handler of the server can still return it";

/// The arguments of the attribute.
#[derive(Default)]
pub(super) struct Arguments {
    /// The name of the protocol on the wire.
    pub(super) name: Option<WireName>,
    /// The keyword `local`: messages stay on their node.
    pub(super) local: bool,
}

impl Parse for Arguments {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let hint = "expected `local`, `name = \"store\"` (the name of the protocol on the wire), \
                    `crate = actors`, or no argument";
        let with_hint = |other: Error| Error::new(other.span(), hint);

        let mut arguments = Self::default();
        while !input.is_empty() {
            let key: Ident = input.parse().map_err(with_hint)?;
            if key == "local" {
                arguments.local = true;
            } else if key == "name" {
                input.parse::<Token![=]>()?;
                arguments.name = Some(WireName::read(input, hint)?);
            } else {
                return Err(Error::new(key.span(), hint));
            }
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        Ok(arguments)
    }
}

/// The parsed trait.
pub(super) struct Declaration {
    pub(super) name: Ident,
    pub(super) vis: Visibility,
    pub(super) wire_name: Option<WireName>,
    pub(super) local: bool,
    pub(super) generics: Generics,
    pub(super) handlers: Vec<Handler>,
}

impl Declaration {
    /// Parses the trait. Returns all errors, and the methods without errors. If the trait itself
    /// can't be a protocol, there are no methods.
    pub(super) fn read(arguments: Arguments, item: &ItemTrait) -> (Self, Option<Error>) {
        let mut errors: Vec<Error> = check_trait(item, &arguments).err().into_iter().collect();
        let is_protocol = errors.is_empty();
        let mut handlers = Vec::new();
        for item in &item.items {
            if let TraitItem::Fn(function) = item
                && is_removed(&function.attrs)
            {
                continue;
            }
            match method(item, arguments.local) {
                Ok(handler) if is_protocol => handlers.push(handler),
                Ok(_) => {}
                Err(error) => errors.push(error),
            }
        }

        let generics = if is_protocol {
            bounded_generics(item, arguments.local)
        } else {
            Generics::default()
        };
        // A constant refers to the parameters, which a trait with errors doesn't keep.
        let wire_name = if is_protocol { arguments.name } else { None };
        let declaration = Self {
            name: item.ident.clone(),
            vis: item.vis.clone(),
            wire_name,
            local: arguments.local,
            generics,
            handlers,
        };
        (declaration, combine(errors))
    }

    /// Returns the type that names the protocol, such as `dyn Sink<T>`.
    pub(super) fn ty(&self) -> TokenStream {
        let name = &self.name;
        let (_, types, _) = self.generics.split_for_impl();
        quote! { dyn #name #types }
    }

    /// Returns the name of a generated type: `StoreCall`, `StoreCast` or `StoreRef`. Its span is
    /// that of the trait's name, with the hygiene of the macro call.
    pub(super) fn named(&self, suffix: &str) -> Ident {
        let span = self.name.span().resolved_at(proc_macro2::Span::call_site());
        format_ident!("{}{suffix}", self.name, span = span)
    }
}

/// Returns the trait without markers such as `#[call]`. If the trait has errors, its methods and
/// supertraits are removed as well, and it gets `generics`, so that `dyn Store` is still a valid type.
pub(super) fn without_markers(
    mut item: ItemTrait,
    is_sound: bool,
    generics: Generics,
) -> ItemTrait {
    if !is_sound {
        item.items.clear();
        item.supertraits.clear();
        item.colon_token = None;
        item.generics = generics;
    }
    for method in &mut item.items {
        if let TraitItem::Fn(method) = method {
            method.attrs.retain(|attr| Kind::of(attr).is_none());
            serde_attributes::remove(&mut method.attrs, &mut method.sig);
        }
    }
    item.attrs.push(parse_quote! {
        #[allow(dead_code, private_interfaces, clippy::all, clippy::pedantic)]
    });
    item
}

/// Returns the generics of the trait, with the bounds that each type in a message needs.
fn bounded_generics(item: &ItemTrait, local: bool) -> Generics {
    let mut generics = item.generics.clone();
    for parameter in item.generics.type_params() {
        let name = &parameter.ident;
        generics.make_where_clause().predicates.push(if local {
            parse_quote!(#name: ::core::marker::Send + 'static)
        } else {
            parse_quote!(#name: __noex::Wire)
        });
    }
    generics
}

fn check_trait(item: &ItemTrait, arguments: &Arguments) -> syn::Result<()> {
    for parameter in &item.generics.params {
        if !matches!(parameter, GenericParam::Type(ty) if ty.default.is_none()) {
            let hint = "a protocol can only have type parameters without defaults: write \
                        `trait Sink<T>`";
            return Err(Error::new_spanned(parameter, hint));
        }
    }
    if let Some(name) = &arguments.name
        && !name.fits(&item.generics)
    {
        let hint = if item.generics.params.is_empty() {
            "the name of a protocol must be a non-empty string: write `name = \"store\"`"
        } else {
            "each concrete type of a generic protocol needs a different name: remove `name`, or \
             use a constant that depends on all parameters, as in `name = T::PROTOCOL_NAME`"
        };
        return Err(Error::new_spanned(name, hint));
    }
    if !item.supertraits.is_empty() {
        let hint = "a protocol can't have supertraits: remove them; a server can accept several \
                    protocols with `#[noex::server(implements(One, Other))]`";
        return Err(Error::new_spanned(&item.supertraits, hint));
    }
    if let Some(token) = &item.unsafety {
        let hint = "a protocol can't be an unsafe trait: remove `unsafe`";
        return Err(Error::new_spanned(token, hint));
    }
    Ok(())
}

fn method(item: &TraitItem, local: bool) -> syn::Result<Handler> {
    let TraitItem::Fn(method) = item else {
        let hint = "a protocol can only contain messages: write \
                    `#[call] fn get(&self, key: String) -> u64;` or \
                    `#[cast] fn forget(&mut self, key: String);`";
        return Err(Error::new_spanned(item, hint));
    };
    check_attributes(&method.attrs)?;
    check_form(method)?;
    let self_type = parse_quote!(Self);
    let Some(handler) = Handler::read(&method.attrs, &method.sig, &self_type, local)? else {
        let hint = "a message of a protocol needs an attribute: write `#[call]` if it has a reply, \
                    or `#[cast]` if it has none";
        return Err(Error::new(method.sig.ident.span(), hint));
    };
    check_name(&handler)?;
    if let Outcome::Flow = handler.outcome {
        return Err(Error::new_spanned(&method.sig.output, NO_FLOW));
    }
    if let Outcome::Fallible(_) = handler.outcome {
        let hint = "a cast has no reply: remove the return type; the handler of the server can \
                    still return a `Result`";
        return Err(Error::new_spanned(&method.sig.output, hint));
    }
    Ok(handler)
}

fn check_attributes(attrs: &[Attribute]) -> syn::Result<()> {
    for attr in attrs {
        if is_connect(attr)
            || matches!(
                Kind::of(attr),
                Some(Kind::Info | Kind::Continue | Kind::Terminate)
            )
        {
            let hint = "a protocol can only contain calls and casts: write `#[call]` or `#[cast]`, \
                        or move this handler to the server";
            return Err(Error::new_spanned(attr, hint));
        }
    }
    Ok(())
}

fn check_form(method: &TraitItemFn) -> syn::Result<()> {
    let signature = &method.sig;
    if let Some(body) = &method.default {
        let hint = "a protocol only declares messages, and its servers implement them: replace the \
                    body with `;`";
        return Err(Error::new_spanned(body, hint));
    }
    if let Some(token) = &signature.asyncness {
        let hint = "a protocol has no async methods: remove `async`; the handler of the server can \
                    still be async";
        return Err(Error::new_spanned(token, hint));
    }

    for input in &signature.inputs {
        let FnArg::Typed(input) = input else {
            continue;
        };
        if is_context(&input.ty) {
            let hint = "a context is not part of a message: remove it; the handler of the server \
                        can still take it";
            return Err(Error::new_spanned(input, hint));
        }
    }

    match self_in_types(signature) {
        Some(found) => {
            let hint = "`Self` can't be used in a protocol, which has servers of several types: \
                        write a concrete type, such as `StoreRef`";
            Err(Error::new(found.span(), hint))
        }
        None => Ok(()),
    }
}

/// Returns the first `Self` in the types of the signature.
fn self_in_types(signature: &Signature) -> Option<Ident> {
    signature
        .inputs
        .iter()
        .filter_map(|input| match input {
            FnArg::Typed(input) => Some(input.ty.to_token_stream()),
            FnArg::Receiver(_) => None,
        })
        .chain([signature.output.to_token_stream()])
        .find_map(find_self)
}

fn find_self(tokens: TokenStream) -> Option<Ident> {
    tokens.into_iter().find_map(|token| match token {
        TokenTree::Ident(ident) if ident == "Self" => Some(ident),
        TokenTree::Group(group) => find_self(group.stream()),
        TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_) => None,
    })
}

/// Rejects messages with the name of a function that every generated reference, such as `StoreRef`,
/// already has.
fn check_name(handler: &Handler) -> syn::Result<()> {
    let taken = ["eq", "fmt", "from", "from_pid", "hash", "into", "named"];
    let name = &handler.name;
    if taken.iter().any(|taken| name == taken) {
        let hint = format!(
            "every reference already has a `{name}` function: choose another name for this message"
        );
        return Err(Error::new(name.span(), hint));
    }
    Ok(())
}
