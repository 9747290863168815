//! Generates a stub of the server if its block has errors. Code that uses the server then causes no
//! further errors.
//!
//! The errors are emitted in a module of their own. The compiler does not report a name that such a
//! module lacks, and says nothing more about a type with that name. So the stub uses this type for
//! all arguments, replies and keys.

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{format_ident, quote};
use syn::{Error, FnArg, ImplItemFn, ItemImpl};

use super::block::{Server, functions, name_of};
use super::handler::Kind;
use super::jobs;
use super::owned_type::{is_context, reply_to_argument};

pub(super) fn expand(errors: Error, arguments: &TokenStream, block: &ItemImpl) -> TokenStream {
    let Ok(name) = name_of(block) else {
        return errors.into_compile_error();
    };
    let errors = errors.into_compile_error();
    let module = format_ident!("__errors_of_{name}");
    let span = name.span().resolved_at(Span::call_site());
    let [unknown, client, call, cast, continuation] =
        ["__Error", "Client", "Call", "Cast", "Continue"]
            .map(|suffix| format_ident!("{name}{suffix}", span = span));

    let ty = &block.self_ty;
    let (parameters, _, clause) = block.generics.split_for_impl();
    let allow_attribute = Server::allow_attribute();
    let head = quote! { #allow_attribute impl #parameters };
    let methods = functions(block).filter_map(|function| method(function, &unknown));

    let mut entity = TokenStream::new();
    let is_job = |function: &ImplItemFn| {
        let mut attrs = function.attrs.iter();
        attrs.any(|attr| jobs::is_marker(attr, &function.sig, block))
    };
    if has_word(arguments, "entity") || functions(block).any(is_job) {
        entity = quote! {
            #head __noex::entity::Entity for #ty #clause {
                type Key = #unknown;
                type Shared = #unknown;
                fn init_args(_: #unknown, _: #unknown) -> #unknown { loop {} }
            }
            #head #module::#client for __noex::entity::EntityRef<#ty> #clause {}
        };
    }

    // A block without `init` is probably a second one, whose impl would conflict with the first.
    let mut waiting_casts = TokenStream::new();
    if functions(block).any(|function| function.sig.ident == "init") {
        waiting_casts = quote! {
            #head __noex::__private::HasWaitingCasts for #ty #clause {
                type WaitingCasts<__To> = #unknown;
                fn waiting_casts<__To>(_: __To) -> #unknown { loop {} }
            }
        };
    }
    let generics = Vec::from_iter(&block.generics.params);

    quote! {
        #allow_attribute
        #[allow(non_snake_case, non_camel_case_types, missing_docs)]
        mod #module {
            #errors
            pub type #unknown = self::Unknown;
            pub type #call = #unknown;
            pub type #cast = #unknown;
            pub type #continuation = #unknown;
            pub trait #client { #(#methods)* }
        }
        // The names of another block for the same type hide these, and don't collide with them.
        #[allow(unused_imports)]
        pub use #module::*;

        #head #module::#client for __noex::ServerRef<#ty> #clause {}
        #allow_attribute
        impl<#(#generics,)* __To> #module::#client
            for __noex::gen_server::At<#ty, __To> #clause {}
        #allow_attribute
        impl<__Name: ::core::convert::AsRef<str>> #module::#client for __noex::Global<__Name> {}
        #entity
        #waiting_casts

        #head __noex::GenServer for #ty #clause {
            type Args = #unknown;
            type Call = #unknown;
            type Cast = #unknown;
            async fn init(
                _: #unknown,
                _: &mut __noex::Context<Self>,
            ) -> ::core::result::Result<Self, __noex::ExitReason> { loop {} }
            async fn handle_call(
                &mut self,
                _: #unknown,
                _: &mut __noex::Context<Self>,
            ) -> __noex::Flow { loop {} }
        }
        #head __noex::store::Durable for #ty #clause {
            type Casts<'__a> = #unknown;
            fn casts(_: __noex::store::Delivery<'_, Self>) -> #unknown { loop {} }
        }
        #head __noex::job::HasJobs for #ty #clause {
            type Jobs<'__a> = #unknown;
            const JOB_OPTIONS: &'static [__noex::__private::JobOptions] = &[];
            fn jobs(_: __noex::__private::NewJob<'_>) -> #unknown { loop {} }
        }
        #head __noex::store::HasLog for #ty #clause { type Entry = #unknown; }
        #head __noex::store::HasView for #ty #clause {
            type Key = #unknown;
            type View = #unknown;
            fn view(&self) -> #unknown { loop {} }
        }
        #head __noex::gen_server::HasKey for #ty #clause { type Key = #unknown; }
    }
}

/// Generates the method of a call or a cast, with as many parameters as its callers pass.
fn method(function: &ImplItemFn, unknown: &Ident) -> Option<TokenStream> {
    let mut kinds = function.attrs.iter().filter_map(Kind::of);
    let kind = kinds.find(|kind| matches!(kind, Kind::Call | Kind::Cast))?;

    let mut parameters = Vec::new();
    for input in &function.sig.inputs {
        if let FnArg::Typed(input) = input
            && !is_context(&input.ty)
            && (kind == Kind::Cast || reply_to_argument(&input.ty).is_none())
        {
            parameters.push(quote! { _: #unknown });
        }
    }
    let name = &function.sig.ident;
    Some(quote! { fn #name(&self, #(#parameters),*) -> #unknown { loop {} } })
}

fn has_word(tokens: &TokenStream, word: &str) -> bool {
    let mut tokens = tokens.clone().into_iter();
    tokens.any(|token| matches!(token, TokenTree::Ident(ident) if ident == word))
}
