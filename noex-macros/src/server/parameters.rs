//! Generates the list of the parameters that the casts and the jobs of a durable server take.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ItemImpl;

use super::block::Server;
use super::handler::{Handler, Kind};
use super::owned_type::last_segment;

/// Generates the constant of `impl GenServer`.
pub(super) fn constant(server: &Server) -> TokenStream {
    if server.arguments.durable.is_none() {
        return TokenStream::new();
    }
    let jobs = server.jobs.iter().map(|job| &job.call);
    let mut handlers = TokenStream::new();
    for handler in server.handlers(Kind::Cast).chain(jobs) {
        let parameters = parameters_of(handler);
        for name in handler.serde.names(&handler.variant) {
            handlers.extend(quote! { (#name, &[#parameters]), });
        }
    }
    let release = server.source_hash;
    quote! {
        const __PARAMETERS: &'static __noex::__private::Parameters =
            &__noex::__private::Parameters { release: #release, handlers: &[#handlers] };
    }
}

/// Returns FNV-1a of the `block`, without its white space.
pub(super) fn source_hash(block: &ItemImpl) -> u64 {
    let source = block.to_token_stream().to_string();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in source.bytes().filter(|byte| !byte.is_ascii_whitespace()) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash
}

fn parameters_of(handler: &Handler) -> TokenStream {
    let mut parameters = TokenStream::new();
    for input in &handler.inputs {
        let is_option = last_segment(&input.ty).is_some_and(|(name, _)| name == "Option");
        let has_plain_default = input.serde.has_plain_default() && !is_option;
        for name in input.serde.names(&input.name) {
            let name = name.value();
            let name = name.trim_matches('_');
            parameters.extend(quote! {
                __noex::__private::Parameter { name: #name, has_plain_default: #has_plain_default },
            });
        }
    }
    parameters
}
