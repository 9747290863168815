//! Combines the parts of the expansion, or returns the errors.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, Error, ImplItem, Item, ItemImpl, parse_quote, parse2};

use super::arguments::Arguments;
use super::block::Server;
use super::handler::Kind;
use super::{
    blocking, casts, client, connections, dispatch, entity, events, flow, history, jobs, messages,
    migration, moving_timers, registration, stub, waiting_casts,
};

/// Returns the expansion, or the errors and a stub of the server.
pub(crate) fn expand(arguments: &TokenStream, item: &TokenStream) -> TokenStream {
    let mut block = match impl_block(item.clone()) {
        Ok(block) => block,
        Err(error) => {
            let error = error.to_compile_error();
            return quote! { #error #item };
        }
    };

    let server = parse2::<Arguments>(arguments.clone())
        .and_then(|arguments| Server::read(arguments, &block))
        .and_then(|server| Ok((entity::expand(&server)?, server)));
    let generated = match server {
        Ok((entity, server)) => {
            if server.arguments.movable.is_some() || server.arguments.durable.is_some() {
                moving_timers::mark(&server, &mut block);
            }
            let messages = messages::expand(&server);
            let mut client = client::expand(&server);
            client.extend(waiting_casts::expand(&server));
            client.extend(connections::expand(&server));
            if server.arguments.blocking {
                client.extend(blocking::functions_of_type(&server));
                blocking::adapt_contexts(&mut block);
            }
            let dispatch = dispatch::expand(&server);
            let events = events::expand(&server);
            let casts = casts::expand(&server);
            // Each protocol has a macro of the same name, which generates `impl Accepts` for this
            // server.
            let carriers = server.arguments.implements.iter().map(|path| {
                let root = &path.leading_colon;
                let names = path.segments.iter().map(|segment| &segment.ident);
                quote! { #root #(#names)::*! { {__noex} {#path} {#arguments} {#item} } }
            });
            let flow = flow::checks(&server);
            let registration = registration::expand(&server);
            let history = history::expand(&server);
            let jobs = jobs::expand(&server);

            quote! {
                #flow #messages #dispatch #events #client #casts #entity #history #jobs
                #registration #(#carriers)*
            }
        }
        Err(errors) => stub::expand(errors, arguments, &block),
    };

    let block = without_markers(block);
    let module = imports();
    quote! { #block #generated #module }
}

/// Generates the import that `Probe` needs, and a dummy use of the prelude. Without this use, a
/// module that contains only the annotated item would get an unused-import warning for the prelude.
pub(crate) fn imports() -> TokenStream {
    quote! {
        #[allow(unused_imports)]
        use __noex::__private::OtherType as _;
        const _: fn() = || __noex::__private::Module.uses_prelude();
    }
}

fn impl_block(item: TokenStream) -> syn::Result<ItemImpl> {
    match parse2(item)? {
        Item::Impl(block) => Ok(block),
        other => {
            let hint = "#[noex::server] can only be used on the impl block with the handlers: \
                        write `#[noex::server] impl Counter { … }`";
            Err(Error::new_spanned(other, hint))
        }
    }
}

/// Returns the original block without the markers. Handlers are exempt from lints about their
/// signature, because the macro determines it.
fn without_markers(mut block: ItemImpl) -> ItemImpl {
    let original = block.clone();
    let event_handlers = events::handler_names(&block);
    for item in &mut block.items {
        let ImplItem::Fn(function) = item else {
            continue;
        };

        let signature = function.sig.clone();
        let is_marker = |attr: &Attribute| {
            Kind::of(attr).is_some()
                || migration::is_marker(attr)
                || history::is_marker(attr)
                || events::is_marker(attr)
                || jobs::is_marker(attr, &signature, &original)
        };
        let marked = function.attrs.iter().any(is_marker);
        function.attrs.retain(|attr| !is_marker(attr));
        if marked {
            super::serde_attributes::remove(&mut function.attrs, &mut function.sig);
        }

        let name = &function.sig.ident;
        if marked || name == "init" || event_handlers.contains(name) {
            function.attrs.push(parse_quote! {
                #[allow(
                    clippy::needless_pass_by_ref_mut, clippy::needless_pass_by_value,
                    clippy::trivially_copy_pass_by_ref, clippy::unused_async, clippy::unused_self
                )]
            });
        }
    }
    block
}
