//! `SerdeAttributes`: the `#[serde(…)]` of a handler or of a parameter.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Attribute, Error, Expr, ExprLit, FnArg, Lit, LitStr, Meta, Signature, Token, Type};

use super::handler::camel_case;
use super::owned_type::replace_self;

/// The options of a parameter that leave the structure of its message as it is.
const OPTIONS: [&str; 5] = [
    "default",
    "with",
    "serialize_with",
    "deserialize_with",
    "skip_serializing_if",
];

/// The parsed attributes. Names are in the form in which they are sent.
#[derive(Default)]
pub(crate) struct SerdeAttributes {
    rename: Option<LitStr>,
    aliases: Vec<LitStr>,
    options: Vec<TokenStream>,
    /// The names as they are written.
    pub(super) written_rename: Option<String>,
    pub(super) written_aliases: Vec<String>,
}

impl SerdeAttributes {
    /// Parses the attributes of a handler. Its names are converted like that of the method.
    pub(crate) fn of_handler(attrs: &[Attribute]) -> syn::Result<Self> {
        let mut read = Self::default();
        for meta in metas(attrs)? {
            if !read.add_name(&meta, camel_case)? {
                let hint = "a handler can only have `rename = \"old_name\"` and \
                            `alias = \"other_name\"`";
                return Err(Error::new_spanned(meta, hint));
            }
        }
        Ok(read)
    }

    /// Parses the attributes of a parameter.
    pub(crate) fn of_parameter(attrs: &[Attribute], server: &Type) -> syn::Result<Self> {
        let mut read = Self::default();
        for meta in metas(attrs)? {
            if OPTIONS.iter().any(|option| meta.path().is_ident(option)) {
                read.options.push(without_self(&meta, server)?);
            } else if !read.add_name(&meta, str::to_owned)? {
                let hint = "a parameter can only have `default`, `rename`, `alias`, `with`, \
                            `serialize_with`, `deserialize_with` and `skip_serializing_if`: for \
                            other attributes, put the value into a struct";
                return Err(Error::new_spanned(meta, hint));
            }
        }
        Ok(read)
    }

    /// Returns the name that is sent for the variant or field `own`, and its aliases.
    pub(crate) fn names(&self, own: &Ident) -> Vec<LitStr> {
        let own = || LitStr::new(&own.unraw().to_string(), own.span());
        let sent = self.rename.clone().unwrap_or_else(own);
        [sent].into_iter().chain(self.aliases.clone()).collect()
    }

    /// Returns `true` if there is an attribute that is not about names.
    pub(crate) const fn has_options(&self) -> bool {
        !self.options.is_empty()
    }

    /// Returns `true` if there is a `default` without a function.
    pub(crate) fn has_plain_default(&self) -> bool {
        let mut options = self.options.iter();
        options.any(|option| option.to_string() == "default")
    }

    /// Returns `false` if `meta` is neither a `rename` nor an `alias`.
    fn add_name(&mut self, meta: &Meta, convert: fn(&str) -> String) -> syn::Result<bool> {
        let is_alias = meta.path().is_ident("alias");
        if !is_alias && !meta.path().is_ident("rename") {
            return Ok(false);
        }
        let written = text_of(meta).map(LitStr::value).unwrap_or_default();
        let written = written.trim_start_matches("r#");
        let name = text_of(meta).map(|text| LitStr::new(&convert(written), text.span()));
        let Some(name) = name.filter(|name| !name.value().is_empty()) else {
            let hint = "expected a name: write `rename = \"old_name\"` or `alias = \"other_name\"`";
            return Err(Error::new_spanned(meta, hint));
        };
        if is_alias {
            self.aliases.push(name);
            self.written_aliases.push(written.into());
        } else if self.rename.replace(name).is_some() {
            let hint = "only one name can be sent: make this one an `alias`";
            return Err(Error::new_spanned(meta, hint));
        } else {
            self.written_rename = Some(written.into());
        }
        Ok(true)
    }
}

impl ToTokens for SerdeAttributes {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let rename = self.rename.iter();
        let aliases = &self.aliases;
        let options = &self.options;
        tokens.extend(quote! {
            #(#[serde(rename = #rename)])*
            #(#[serde(alias = #aliases)])*
            #(#[serde(#options)])*
        });
    }
}

/// Rejects a name that two handlers or two parameters have. serde would silently take the first.
pub(crate) fn check_distinct(owners: impl Iterator<Item = Vec<LitStr>>) -> syn::Result<()> {
    let mut taken = Vec::new();
    for names in owners {
        if let Some(name) = names.iter().find(|name| taken.contains(&name.value())) {
            let hint = format!(
                "the name `{}` is used twice in the messages: change a `rename` or an `alias`",
                name.value()
            );
            return Err(Error::new(name.span(), hint));
        }
        taken.extend(names.iter().map(LitStr::value));
    }
    Ok(())
}

/// Rejects the attribute in a place where it has no effect.
pub(crate) fn reject(attrs: &[Attribute], hint: &str) -> syn::Result<()> {
    match attrs.iter().find(|attr| is_serde(attr)) {
        Some(attr) => Err(Error::new_spanned(attr, hint)),
        None => Ok(()),
    }
}

/// Removes the attributes from a handler and its parameters, where the compiler doesn't know them.
pub(crate) fn remove(attrs: &mut Vec<Attribute>, signature: &mut Signature) {
    attrs.retain(|attr| !is_serde(attr));
    for input in &mut signature.inputs {
        if let FnArg::Typed(input) = input {
            input.attrs.retain(|attr| !is_serde(attr));
        }
    }
}

fn is_serde(attr: &Attribute) -> bool {
    attr.path().is_ident("serde")
}

fn metas(attrs: &[Attribute]) -> syn::Result<Vec<Meta>> {
    let mut metas = Vec::new();
    for attr in attrs.iter().filter(|attr| is_serde(attr)) {
        metas.extend(attr.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?);
    }
    Ok(metas)
}

/// Returns the string of `name = "text"`.
fn text_of(meta: &Meta) -> Option<&LitStr> {
    let mut value = &meta.require_name_value().ok()?.value;
    while let Expr::Group(group) = value {
        value = &group.expr;
    }
    match value {
        Expr::Lit(ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text),
        _ => None,
    }
}

/// Replaces `Self` in an option such as `default = "Self::limit"`, because it moves to the enum.
fn without_self(meta: &Meta, server: &Type) -> syn::Result<TokenStream> {
    let Some(text) = text_of(meta).filter(|text| text.value().starts_with("Self::")) else {
        return Ok(meta.to_token_stream());
    };
    let path = replace_self(text.parse()?, server).to_string();
    let option = meta.path();
    let path = LitStr::new(&path, text.span());
    Ok(quote! { #option = #path })
}
