//! `implement!`: matches each message of a protocol with the server's handler of the same name.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::{Parse, ParseStream};
use syn::spanned::Spanned;
use syn::{Error, ItemImpl, ItemTrait, Path, braced, parse2};

use super::declaration::Declaration;
use crate::server::block::{Server, functions};
use crate::server::dispatch::local;
use crate::server::handler::{Handler, Kind};
use crate::server::messages::reply_type;
use crate::server::owned_type::type_source;

/// The input of `implement!`, which the carrier macro of the trait provides.
struct Parts {
    declaration: Declaration,
    /// The path of the protocol, as written in the server's attribute.
    path: Path,
    block: ItemImpl,
    server: Server,
}

impl Parse for Parts {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let group = || -> syn::Result<TokenStream> {
            let content;
            braced!(content in input);
            content.parse()
        };
        let protocol_arguments = parse2(group()?)?;
        let item: ItemTrait = parse2(group()?)?;
        let path = parse2(group()?)?;
        let arguments = parse2(group()?)?;
        let block: ItemImpl = parse2(group()?)?;
        // Ignore errors in the trait, because `#[noex::protocol]` reports them.
        let (declaration, _errors) = Declaration::read(protocol_arguments, &item);
        Ok(Self {
            declaration,
            path,
            server: Server::read(arguments, &block)?,
            block,
        })
    }
}

/// Generates `impl Accepts<dyn Store> for MemoryStore`. If there are errors, returns them with an
/// implementation that does nothing.
pub(crate) fn implement(input: TokenStream) -> TokenStream {
    let parts = match parse2::<Parts>(input) {
        Ok(parts) => parts,
        Err(error) => return error.to_compile_error(),
    };
    let mut errors = Vec::new();
    let mut pairs = Vec::new();
    for message in &parts.declaration.handlers {
        match parts.handler_of(message) {
            Ok(handler) => pairs.push(Pair { message, handler }),
            Err(error) => errors.push(error.into_compile_error()),
        }
    }
    let (wrap_call, wrap_cast, unwrap_cast) = if errors.is_empty() {
        (
            parts.wrap(&pairs, Kind::Call),
            parts.wrap(&pairs, Kind::Cast),
            parts.unwrap(&pairs),
        )
    } else {
        let nothing = quote! { ::core::unreachable!() };
        (nothing.clone(), nothing.clone(), nothing)
    };
    let ty = &parts.server.ty;
    let path = &parts.path;
    let message = local("message");
    let (parameters, _, clause) = parts.server.generics.split_for_impl();
    let allow_attribute = Server::allow_attribute();
    let accepts = if parts.server.arguments.blocking {
        quote! { __noex::blocking::AcceptsOnThread }
    } else {
        quote! { __noex::gen_server::Accepts }
    };
    quote! {
        #(#errors)*
        #[automatically_derived]
        #allow_attribute
        #[allow(unreachable_patterns)]
        impl #parameters #accepts<dyn #path> for #ty #clause {
            fn wrap_call(#message: <dyn #path as __noex::gen_server::Protocol>::Call) -> Self::Call {
                #wrap_call
            }

            fn wrap_cast(#message: <dyn #path as __noex::gen_server::Protocol>::Cast) -> Self::Cast {
                #wrap_cast
            }

            fn unwrap_cast(
                #message: Self::Cast,
            ) -> ::core::option::Option<<dyn #path as __noex::gen_server::Protocol>::Cast> {
                #unwrap_cast
            }
        }
    }
}

/// A message of the protocol and its handler.
struct Pair<'a> {
    message: &'a Handler,
    handler: &'a Handler,
}

impl Parts {
    /// Returns the handler of a message. If there is none, the error says which one to write.
    fn handler_of(&self, message: &Handler) -> syn::Result<&Handler> {
        let protocol = &self.declaration.name;
        let name = &message.name;
        let marker = marker(message.kind);
        let same_name = |handler: &&Handler| handler.name == *name;
        let Some(handler) = self.server.handlers.iter().find(same_name) else {
            let mut functions = functions(&self.block).map(|function| &function.sig.ident);
            if let Some(unmarked) = functions.find(|function| *function == name) {
                let hint = format!("`{protocol}` has a message `{name}`: add `{marker}` here");
                return Err(Error::new(unmarked.span(), hint));
            }
            let hint = format!(
                "`{}` has no handler for a message of `{protocol}`: add `{marker} {}` to this \
                 block",
                self.server.name,
                signature(message),
            );
            return Err(Error::new_spanned(&self.path, hint));
        };

        if handler.kind != message.kind {
            let hint = format!(
                "`{name}` is another kind of message in `{protocol}`: mark it with `{marker}`"
            );
            return Err(Error::new(handler.name.span(), hint));
        }
        if handler.caller_inputs().count() != message.caller_inputs().count() {
            let hint = format!(
                "`{protocol}` declares `{}`: use the same parameters",
                signature(message)
            );
            return Err(Error::new(handler.name.span(), hint));
        }
        if handler.added_reply_field().is_some()
            && message.added_reply_field().is_some()
            && self.server.arguments.local != self.declaration.local
        {
            let hint = format!(
                "`{protocol}` has the call `{name}`, so the protocol and this server must both be \
                 `local`, or neither: write `#[noex::protocol(local)]` and `#[noex::server(local)]`"
            );
            return Err(Error::new(handler.name.span(), hint));
        }

        Ok(handler)
    }

    fn wrap(&self, pairs: &[Pair<'_>], kind: Kind) -> TokenStream {
        let path = &self.path;
        let given = quote! { __Given::<dyn #path> };
        let message = local("message");
        let assoc = match kind {
            Kind::Cast => quote! { Cast },
            Kind::Call | Kind::Info | Kind::Continue | Kind::Terminate => quote! { Call },
        };
        let own = self.server.messages(kind);

        let arms = pairs.iter().filter(|pair| pair.message.kind == kind).map(
            |Pair { message, handler }| {
                let names = names(message);
                let reply = local("reply");
                let inputs: Vec<_> = handler
                    .caller_inputs()
                    .zip(&names)
                    .map(|(input, name)| {
                        let ty = &input.ty;
                        let name = with_span(name, input.ty.span());
                        quote_spanned! { ty.span()=> __noex::__private::same::<_, #ty>(#name) }
                    })
                    .collect();
                let replies = reply_type(handler, self.server.arguments.local).map(|ty| {
                    let reply = with_span(&reply, ty.span());
                    if message.outcome.has_local_handle() {
                        return quote_spanned! { ty.span()=>
                            ::core::convert::Into::<__noex::ReplyTo<#ty>>::into(#reply)
                        };
                    }
                    quote_spanned! { ty.span()=> __noex::__private::same_reply::<_, #ty>(#reply) }
                });

                let pattern = message.message(&given, &names, &reply);
                let wrapped = handler.built_message(&own, &inputs, &replies);
                quote! { #pattern => #wrapped }
            },
        );

        let unused = if self.declaration.generics.params.is_empty() {
            TokenStream::new()
        } else {
            quote! { #given::__Unused(#message, _) => match #message {} }
        };
        quote! {
            type __Given<P> = <P as __noex::gen_server::Protocol>::#assoc;
            match #message { #(#arms,)* #unused }
        }
    }

    fn unwrap(&self, pairs: &[Pair<'_>]) -> TokenStream {
        let path = &self.path;
        let given = quote! { __Given::<dyn #path> };
        let own = self.server.messages(Kind::Cast);
        let casts = pairs.iter().filter(|pair| pair.message.kind == Kind::Cast);
        let arms = casts.map(|Pair { message, handler }| {
            let names = names(message);
            let reply = local("reply");
            let inputs = handler.caller_inputs().zip(&names).map(|(input, name)| {
                let ty = &input.ty;
                quote_spanned! { ty.span()=> __noex::__private::convert_back::<_, #ty>(#name) }
            });
            let inputs: Vec<_> = inputs.collect();
            let pattern = handler.message(&own, &names, &reply);
            let unwrapped = message.message(&given, &inputs, &reply);
            quote! { #pattern => ::core::option::Option::Some(#unwrapped) }
        });
        let message = local("message");
        quote! {
            type __Given<P> = <P as __noex::gen_server::Protocol>::Cast;
            match #message { #(#arms,)* _ => ::core::option::Option::None }
        }
    }
}

/// Returns the same name with another span, at which the compiler then reports errors.
fn with_span(name: &Ident, span: Span) -> Ident {
    Ident::new(&name.to_string(), name.span().located_at(span))
}

fn names(message: &Handler) -> Vec<Ident> {
    let count = message.caller_inputs().count();
    (0..count)
        .map(|index| format_ident!("input_{index}", span = Span::mixed_site()))
        .collect()
}

const fn marker(kind: Kind) -> &'static str {
    match kind {
        Kind::Cast => "#[cast]",
        Kind::Call | Kind::Info | Kind::Continue | Kind::Terminate => "#[call]",
    }
}

/// Returns the signature of the handler that a message needs, for error messages.
fn signature(message: &Handler) -> String {
    let inputs: String = message
        .caller_inputs()
        .map(|input| format!(", {}: {}", input.name, type_source(&input.ty)))
        .collect();
    let reply = match message.outcome.reply().map(type_source) {
        Some(reply) if reply != "()" => format!(" -> {reply}"),
        Some(_) | None => String::new(),
    };
    format!("fn {}(&mut self{inputs}){reply}", message.name)
}
