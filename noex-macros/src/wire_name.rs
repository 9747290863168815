//! `WireName`: the name that identifies a server or a protocol on the wire.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::parse::ParseStream;
use syn::{Error, ExprPath, Generics, LitStr};

/// The value of the argument `protocol` of a server, or of the argument `name` of a protocol.
pub(crate) enum WireName {
    Literal(LitStr),
    /// An associated constant such as `T::NAME`, which names each concrete type of a generic item.
    Constant(ExprPath),
}

impl WireName {
    /// Parses a non-empty string or a path, and fails with `hint` on anything else.
    pub(crate) fn read(input: ParseStream<'_>, hint: &str) -> syn::Result<Self> {
        if !input.peek(LitStr) {
            let constant = input
                .parse()
                .map_err(|other| Error::new(other.span(), hint))?;
            return Ok(Self::Constant(constant));
        }

        let literal: LitStr = input.parse()?;
        if literal.value().is_empty() {
            return Err(Error::new(literal.span(), hint));
        }
        Ok(Self::Literal(literal))
    }

    /// Returns the name as an expression. An empty constant fails to compile where it is used.
    pub(crate) fn expression(&self) -> TokenStream {
        match self {
            Self::Literal(literal) => quote! { #literal },
            Self::Constant(constant) => quote! {
                const {
                    ::core::assert!(!#constant.is_empty(), "the name of a protocol is empty");
                    #constant
                }
            },
        }
    }

    /// Returns `true` for a string without `generics`, or a constant that mentions all of them.
    /// Otherwise, concrete types with different messages would share one name.
    pub(crate) fn fits(&self, generics: &Generics) -> bool {
        let constant = match self {
            Self::Literal(_) => return generics.params.is_empty(),
            Self::Constant(constant) => constant.to_token_stream().to_string(),
        };
        let words = Vec::from_iter(constant.split(|c: char| !c.is_alphanumeric() && c != '_'));

        let types = generics.type_params().map(|parameter| &parameter.ident);
        let constants = generics.const_params().map(|parameter| &parameter.ident);
        let mut parameters = types.chain(constants);
        !generics.params.is_empty() && parameters.all(|name| words.iter().any(|word| name == word))
    }
}

impl ToTokens for WireName {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        match self {
            Self::Literal(literal) => literal.to_tokens(tokens),
            Self::Constant(constant) => constant.to_tokens(tokens),
        }
    }
}

#[cfg(test)]
mod tests {
    use syn::parse::Parser;

    use super::*;

    fn fits(name: &str, generics: &str) -> bool {
        let read = |input: ParseStream<'_>| WireName::read(input, "not a name");
        let name = read.parse_str(name).unwrap();
        name.fits(&syn::parse_str(generics).unwrap())
    }

    #[test]
    fn a_string_only_names_an_item_without_parameters() {
        assert!(fits("\"cart\"", ""));
        assert!(!fits("\"T\"", "<T>"));
    }

    #[test]
    fn a_constant_must_mention_every_parameter() {
        assert!(fits("T::NAME", "<T>"));
        assert!(fits("<(K, V)>::NAME", "<K, V>"));
        assert!(!fits("K::NAME", "<K, V>"));
        assert!(!fits("T::NAME", "<T, const N: usize>"));
        assert!(!fits("cart", ""));
    }
}
