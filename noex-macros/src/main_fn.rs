//! `#[noex::main]`: turns an async function into the entry point of a node.

use proc_macro2::TokenStream;
use quote::quote;
use syn::parse::{Parse, ParseStream};
use syn::{Error, Ident, ItemFn, LitInt, Path, Token, parse2};

/// The arguments of the attribute.
#[derive(Default)]
struct Arguments {
    worker_threads: Option<LitInt>,
    /// The function that sets up logging.
    logging: Option<Path>,
    /// The function that returns the configuration of the node.
    config: Option<Path>,
}

impl Parse for Arguments {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let mut arguments = Self::default();
        while !input.is_empty() {
            let key: Ident = input.parse()?;
            if key == "worker_threads" {
                input.parse::<Token![=]>()?;
                arguments.worker_threads = Some(parse_threads(input)?);
            } else if key == "logging" {
                input.parse::<Token![=]>()?;
                arguments.logging = Some(input.parse().map_err(|error| {
                    let hint = "`logging` names a function that sets up `tracing` and returns a \
                                `Result`: write `logging = set_up_logging`";
                    Error::new(error.span(), hint)
                })?);
            } else if key == "config" {
                input.parse::<Token![=]>()?;
                arguments.config = Some(parse_config(input)?);
            } else {
                let hint = "unknown argument; write `worker_threads = 4`, `logging = set_up`, \
                            `config = cluster_config`, `crate = actors`, or no argument";
                return Err(Error::new(key.span(), hint));
            }

            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        Ok(arguments)
    }
}

fn parse_threads(input: ParseStream<'_>) -> syn::Result<LitInt> {
    let value: LitInt = input.parse()?;
    if value.base10_parse::<usize>()? == 0 {
        let hint = "`worker_threads` must be at least 1";
        return Err(Error::new(value.span(), hint));
    }
    Ok(value)
}

fn parse_config(input: ParseStream<'_>) -> syn::Result<Path> {
    let span = input.span();
    if let Ok(function) = input.parse()
        && (input.is_empty() || input.peek(Token![,]))
    {
        return Ok(function);
    }
    let hint = "`config` names a function that returns a `ClusterConfig`, or a `Result` with one: \
                write `config = cluster_config`";
    Err(Error::new(span, hint))
}

/// Returns the expansion, or the errors and the original function.
pub(crate) fn expand(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let original = function.clone();
    parse2(arguments)
        .and_then(|arguments| rewrite(&arguments, function))
        .unwrap_or_else(|error| {
            let error = error.to_compile_error();
            let original = wrap_invalid(original);
            quote! { #error #original }
        })
}

/// Moves an invalid function into a valid one of the same name. Otherwise the compiler would report
/// more errors, such as an async `main`.
fn wrap_invalid(function: TokenStream) -> TokenStream {
    let Ok(mut function) = parse2::<ItemFn>(function.clone()) else {
        return function;
    };
    let name = function.sig.ident;
    function.sig.ident = Ident::new("body", name.span());
    quote! {
        fn #name() {
            #[allow(dead_code)]
            #function
        }
    }
}

fn rewrite(arguments: &Arguments, function: TokenStream) -> syn::Result<TokenStream> {
    let ItemFn {
        attrs,
        vis,
        sig,
        block,
        ..
    } = parse2(function)?;
    if sig.asyncness.is_none() {
        let hint = "#[noex::main] can only be used on an async function: write `async fn`";
        return Err(Error::new_spanned(sig.fn_token, hint));
    }
    if !sig.inputs.is_empty() {
        let hint = "the entry point takes no arguments: write `async fn main()`, and use \
                    `noex::Node::current()` to get the node";
        return Err(Error::new_spanned(&sig.inputs, hint));
    }
    if !sig.generics.params.is_empty() {
        let hint = "the entry point can't be generic: write `async fn main()`";
        return Err(Error::new_spanned(&sig.generics, hint));
    }

    let name = &sig.ident;
    let output = &sig.output;
    let threads = match &arguments.worker_threads {
        Some(threads) => quote! { ::core::option::Option::Some(#threads) },
        None => quote! { ::core::option::Option::None },
    };
    let config = match &arguments.config {
        Some(config) => quote! {
            ::core::option::Option::Some(|| __noex::__private::IntoConfig::into_config(#config()))
        },
        None => quote! { ::core::option::Option::None },
    };
    let run = match &arguments.logging {
        Some(logging) => {
            quote! { __noex::__private::run_with_logging(#threads, #config, #logging, body) }
        }
        None => quote! { __noex::__private::run(#threads, #config, body) },
    };

    Ok(quote! {
        #(#attrs)*
        #vis fn #name() -> ::std::process::ExitCode {
            async fn body() #output #block
            __noex::__private::name_program(
                ::core::option_env!("CARGO_PKG_NAME").zip(::core::option_env!("CARGO_PKG_VERSION")),
            );
            #run
        }
    })
}
