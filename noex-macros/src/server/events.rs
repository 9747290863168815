//! `Events`: the method with `#[next(then = handler)]`, and that handler.

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::{quote, quote_spanned};
use syn::{
    Attribute, Error, ImplItemFn, ItemImpl, ReceiverKind, ReturnType, Token, Type, parse_quote,
};

use super::arguments::Arguments;
use super::block::{Server, functions};
use super::dispatch::{flow_of, handled, local};
use super::handler::{Handler, Kind};
use super::owned_type::{self, Usage, replace_self_type};

const SIGNATURE: &str = "a #[next] method is async, takes only `&mut self`, and returns the event: \
                         write `async fn next_event(&mut self) -> Event`; its handler can take the \
                         context";

/// The events that a server waits for in its own state.
pub(crate) struct Events {
    next: Ident,
    ty: Type,
    handler: Handler,
    mailbox_first: bool,
}

/// The arguments of `#[next(…)]`.
struct Marker {
    handler: Ident,
    mailbox_first: bool,
}

/// Returns `true` for `#[next(then …)]`. Any other `next` may be the attribute of another crate.
pub(crate) fn is_marker(attr: &Attribute) -> bool {
    let Ok(list) = attr.meta.require_list() else {
        return false;
    };
    let first = list.tokens.clone().into_iter().next();
    list.path.is_ident("next") && matches!(first, Some(TokenTree::Ident(key)) if key == "then")
}

/// Returns the names of the methods that handle events.
pub(crate) fn handler_names(block: &ItemImpl) -> Vec<Ident> {
    let attrs = functions(block).flat_map(|function| &function.attrs);
    attrs
        .filter(|attr| is_marker(attr))
        .filter_map(|attr| read_marker(attr).ok())
        .map(|marker| marker.handler)
        .collect()
}

impl Events {
    /// Parses the `#[next]` method of a block, if it has one.
    pub(super) fn read(arguments: &Arguments, block: &ItemImpl) -> syn::Result<Option<Self>> {
        let mut marked = functions(block).flat_map(|function| {
            let markers = function.attrs.iter().filter(|attr| is_marker(attr));
            markers.map(move |marker| (function, marker))
        });
        let Some((next, marker)) = marked.next() else {
            return Ok(None);
        };
        if let Some((_, second)) = marked.next() {
            let hint = "a server has one #[next] method: wait for all sources in one \
                        `tokio::select!`, and return an enum";
            return Err(Error::new_spanned(second, hint));
        }
        if arguments.blocking {
            let hint =
                "a blocking server can't await events: use `cx.attach`, or remove `blocking`";
            return Err(Error::new_spanned(marker, hint));
        }

        let marker = read_marker(marker)?;
        Ok(Some(Self {
            next: next.sig.ident.clone(),
            ty: replace_self_type(&event_type(next)?, &block.self_ty)?,
            handler: read_handler(&marker.handler, block)?,
            mailbox_first: marker.mailbox_first,
        }))
    }
}

/// Generates `OWN_EVENTS`, which turns the events on.
pub(super) fn constant(server: &Server) -> Option<TokenStream> {
    let event = &server.events.as_ref()?.ty;
    Some(quote! {
        const OWN_EVENTS: ::core::option::Option<__noex::gen_server::OwnEvents<Self>> =
            ::core::option::Option::Some(__noex::gen_server::OwnEvents::of::<#event>());
    })
}

/// Generates `impl HasEvents<Event>`.
pub(super) fn expand(server: &Server) -> Option<TokenStream> {
    let Events {
        next,
        ty: event_type,
        handler,
        mailbox_first,
    } = server.events.as_ref()?;
    let ty = &server.ty;
    let (parameters, _, clause) = server.generics.split_for_impl();
    let allow_attribute = Server::allow_attribute();

    let cx = local("cx");
    let event = local("event");
    let future = quote_spanned! { next.span()=>
        __noex::__private::require_send(Self::#next(self))
    };
    let flow = flow_of(handler, &handled(handler, std::slice::from_ref(&event)));
    Some(quote! {
        #[automatically_derived]
        #allow_attribute
        impl #parameters __noex::gen_server::HasEvents<#event_type> for #ty #clause {
            const MAILBOX_FIRST: bool = #mailbox_first;

            fn next_event(
                &mut self,
            ) -> impl ::core::future::Future<Output = #event_type> + ::core::marker::Send {
                #future
            }

            async fn handle_event(
                &mut self,
                #event: #event_type,
                #cx: &mut __noex::Context<Self>,
            ) -> __noex::Flow {
                #flow
            }
        }
    })
}

fn read_marker(attr: &Attribute) -> syn::Result<Marker> {
    let marker = attr.parse_args_with(|input: syn::parse::ParseStream<'_>| {
        input.parse::<Ident>()?;
        input.parse::<Token![=]>()?;
        let handler = input.parse()?;
        let mailbox_first = input.parse::<Option<Token![,]>>()?.is_some();
        if mailbox_first && input.parse::<Ident>()? != "mailbox_first" {
            return Err(input.error("unknown option"));
        }
        Ok(Marker {
            handler,
            mailbox_first,
        })
    });
    let hint = "name the method that handles the events: write `#[next(then = handle_event)]`, or \
                `#[next(then = handle_event, mailbox_first)]`";
    marker.map_err(|_malformed| Error::new_spanned(attr, hint))
}

fn event_type(next: &ImplItemFn) -> syn::Result<Type> {
    let signature = &next.sig;
    let borrows_self = signature
        .receiver()
        .is_some_and(|receiver| matches!(receiver.kind, ReceiverKind::Reference(..)));
    if signature.asyncness.is_none()
        || !borrows_self
        || signature.inputs.len() != 1
        || signature.generics.type_params().next().is_some()
        || next.attrs.iter().any(|attr| Kind::of(attr).is_some())
    {
        return Err(Error::new_spanned(&signature.ident, SIGNATURE));
    }

    let ty = match &signature.output {
        ReturnType::Type(_, ty) => (**ty).clone(),
        ReturnType::Default => parse_quote!(()),
    };
    if owned_type::check(&ty, Usage::Local).is_err() {
        let hint = "an event can't borrow from the server, or be `impl Trait`: return an owned \
                    value of a named type";
        return Err(Error::new_spanned(ty, hint));
    }
    Ok(ty)
}

fn read_handler(name: &Ident, block: &ItemImpl) -> syn::Result<Handler> {
    let Some(function) = functions(block).find(|function| function.sig.ident == *name) else {
        let hint = format!(
            "this block has no method `{name}`: add `fn {name}(&mut self, event: Event)` to it"
        );
        return Err(Error::new(name.span(), hint));
    };

    // It has the signature of an `#[info]` handler, and may also be one.
    let info: Attribute = parse_quote!(#[info]);
    if let Ok(Some(handler)) = Handler::read(&[info], &function.sig, &block.self_ty, true) {
        return Ok(handler);
    }
    let hint = "the handler of events takes `&mut self`, the event, and optionally \
                `cx: &mut Context<Self>`; it returns nothing, `Flow` or a `Result`";
    Err(Error::new_spanned(&function.sig.ident, hint))
}
