//! `CratePath`: the path of the crate `noex` in the program, which `crate = …` changes.

use proc_macro2::{Group, Span, TokenStream, TokenTree};
use quote::{ToTokens, quote_spanned};
use syn::parse::{ParseStream, Parser};
use syn::{Error, LitStr, Path};

/// The name that stands for the crate in generated code, until [`CratePath::insert`] replaces it.
const PLACEHOLDER: &str = "__noex";

/// The path of the crate `noex` in the program. The default is `::noex`.
#[derive(Default)]
pub(crate) struct CratePath(Option<Path>);

impl CratePath {
    /// Takes `crate = path` or `crate = "path"` out of the arguments of an attribute. Returns the
    /// path and the other arguments.
    pub(crate) fn take(arguments: TokenStream) -> syn::Result<(Self, TokenStream)> {
        let is_comma =
            |token: &TokenTree| matches!(token, TokenTree::Punct(punct) if punct.as_char() == ',');
        let tokens: Vec<TokenTree> = arguments.into_iter().collect();
        let mut path = None;
        let mut others = TokenStream::new();
        for argument in tokens.split_inclusive(is_comma) {
            match argument {
                [TokenTree::Ident(key), rest @ ..] if key == "crate" => {
                    let hint = "`crate` is the path of noex: write `crate = actors`";
                    let parsed = value.parse2(rest.iter().cloned().collect());
                    path = Some(parsed.map_err(|_other| Error::new(key.span(), hint))?);
                }
                other => others.extend(other.iter().cloned()),
            }
        }
        Ok((Self(path), others))
    }

    /// Replaces the placeholder in generated code with the path.
    pub(crate) fn insert(&self, generated: TokenStream) -> TokenStream {
        let replace = |token| match token {
            TokenTree::Ident(ident) if ident == PLACEHOLDER => self.tokens(ident.span()),
            TokenTree::Group(group) => {
                let mut replaced = Group::new(group.delimiter(), self.insert(group.stream()));
                replaced.set_span(group.span());
                replaced.into_token_stream()
            }
            // The attributes of serde have paths in strings.
            TokenTree::Literal(literal) if literal.to_string().contains("__noex::") => {
                let path = self.tokens(literal.span()).to_string();
                match syn::parse2::<LitStr>(literal.to_token_stream()) {
                    Ok(text) => LitStr::new(&text.value().replace(PLACEHOLDER, &path), text.span())
                        .into_token_stream(),
                    Err(_not_a_string) => literal.into_token_stream(),
                }
            }
            other => other.into(),
        };
        generated.into_iter().map(replace).collect()
    }

    /// Returns the path. Errors that involve it are reported at `span`.
    fn tokens(&self, span: Span) -> TokenStream {
        let Some(path) = &self.0 else {
            return quote_spanned! { span=> ::noex };
        };
        path.to_token_stream()
            .into_iter()
            .map(|mut token| {
                token.set_span(token.span().located_at(span));
                token
            })
            .collect()
    }
}

/// Parses `= path` or `= "path"`, and the comma after it.
fn value(input: ParseStream<'_>) -> syn::Result<Path> {
    input.parse::<syn::Token![=]>()?;
    let path = match input.parse::<Option<LitStr>>()? {
        Some(text) => text.parse_with(Path::parse_mod_style)?,
        None => Path::parse_mod_style(input)?,
    };
    input.parse::<Option<syn::Token![,]>>()?;
    Ok(path)
}
