//! `Options`: what `#[job(…)]` says.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::meta::ParseNestedMeta;
use syn::parse::ParseStream;
use syn::spanned::Spanned;
use syn::{Attribute, Error, Expr, ExprArray, Lit, LitStr, Meta, Token, parenthesized, token};

use super::handler::Input;

pub(super) const OPTIONS: &str = "unknown option; write `timeout = Duration::from_secs(30)`, \
    `then = finished`, `give_up_after = Duration::from_hours(6)`, `attempts = 3`, `limit = 5`, \
    `rate = \"10/s\"`, `per(tenant, limit = 3)`, `limit_per_node = 4`, \
    `keep = Duration::from_hours(72)`, `abortable`, `removed_steps = [\"name\"]` or \
    `renamed_steps = [(\"old\", \"new\")]`";

pub(super) const NO_TIMEOUT: &str = "a job needs a time limit for an attempt that stores no step: \
    write `#[job(timeout = Duration::from_secs(30))]`";

pub(super) const PER: &str = "`per` takes one parameter of the function, or `job.key()` for the \
    owner, and then perhaps a limit and a rate: write `per(tenant, limit = 3, rate = \"1/s\")`";

const RATE: &str = "a rate is text, and needs a unit: write `rate = \"10/s\"`, `\"600/min\"` or \
    `\"50/h\"`";

#[derive(Default)]
pub(super) struct Options {
    timeout: Option<Expr>,
    pub(super) then: Option<Ident>,
    limit: Option<Expr>,
    rate: Option<TokenStream>,
    pub(super) per: Option<Per>,
    limit_per_node: Option<Expr>,
    attempts: Option<Expr>,
    give_up_after: Option<Expr>,
    keep: Option<Expr>,
    is_abortable: bool,
    removed_steps: Option<ExprArray>,
    renamed_steps: Option<ExprArray>,
}

pub(super) struct Per {
    /// `None` for the key of the owner.
    parameter: Option<Ident>,
    limit: Option<Expr>,
    rate: Option<TokenStream>,
}

impl Options {
    pub(super) fn read(marker: &Attribute) -> syn::Result<Self> {
        let mut options = Self::default();
        if !matches!(marker.meta, Meta::Path(_)) {
            marker.parse_nested_meta(|option| {
                let name = option.path.get_ident().map(Ident::to_string);
                match name.as_deref() {
                    Some("timeout") => options.timeout = Some(option.value()?.parse()?),
                    Some("then") => options.then = Some(option.value()?.parse()?),
                    Some("limit") => options.limit = Some(option.value()?.parse()?),
                    Some("rate") => options.rate = Some(rate(option.value()?)?),
                    Some("per") if options.per.is_none() => options.per = Some(Per::read(&option)?),
                    Some("per") => return Err(option.error("a function can have only one `per`")),
                    Some("attempts") => options.attempts = Some(option.value()?.parse()?),
                    Some("limit_per_node") => {
                        options.limit_per_node = Some(option.value()?.parse()?);
                    }
                    Some("give_up_after") => options.give_up_after = Some(option.value()?.parse()?),
                    Some("keep") => options.keep = Some(option.value()?.parse()?),
                    Some("abortable") => options.is_abortable = true,
                    Some("removed_steps") => options.removed_steps = Some(option.value()?.parse()?),
                    Some("renamed_steps") => options.renamed_steps = Some(option.value()?.parse()?),
                    _ => return Err(option.error(OPTIONS)),
                }
                Ok(())
            })?;
        }
        if options.timeout.is_none() {
            return Err(Error::new_spanned(marker, NO_TIMEOUT));
        }
        Ok(options)
    }

    pub(super) fn expand(&self, name: &str, step_names: &[LitStr]) -> TokenStream {
        let Self {
            timeout,
            is_abortable,
            ..
        } = self;
        let values = [
            &self.limit,
            &self.limit_per_node,
            &self.attempts,
            &self.give_up_after,
            &self.keep,
        ];
        let [limit, limit_per_node, attempts, give_up_after, keep] =
            values.map(|value| optional(value.as_ref()));
        let rate = optional(self.rate.as_ref());
        let per = optional(self.per.as_ref().map(Per::expand));
        let removed_steps = self.removed_steps.iter().map(|list| &list.elems);
        let renamed_steps = self.renamed_steps.iter().map(|list| &list.elems);
        quote! {
            __noex::__private::JobOptions {
                name: #name,
                alias_of: ::core::option::Option::None,
                timeout: #timeout,
                limit: #limit,
                rate: #rate,
                per: #per,
                limit_per_node: #limit_per_node,
                give_up_after: #give_up_after,
                attempts: #attempts,
                keep: #keep,
                is_abortable: #is_abortable,
                step_names: &[#(#step_names),*],
                removed_steps: &[#(#removed_steps)*],
                renamed_steps: &[#(#renamed_steps)*],
            }
        }
    }
}

impl Per {
    /// Fails if the function has no such parameter.
    pub(super) fn check(&self, inputs: &[Input]) -> syn::Result<()> {
        let name = match &self.parameter {
            Some(name) if self.index(inputs).is_none() => name,
            Some(_) | None => return Ok(()),
        };
        let mut hint = format!("this function has no parameter `{name}`: write ");
        for input in inputs.iter().filter(|input| input.pattern.is_none()) {
            hint.extend(["`per(", &input.name.to_string(), ")`, or "]);
        }
        hint.push_str("`per(job.key())` for the owner of the job");
        Err(Error::new(name.span(), hint))
    }

    /// Returns the position of its parameter.
    pub(super) fn index(&self, inputs: &[Input]) -> Option<usize> {
        let name = self.parameter.as_ref()?;
        inputs.iter().position(|input| input.name == *name)
    }

    fn read(option: &ParseNestedMeta<'_>) -> syn::Result<Self> {
        if !option.input.peek(token::Paren) {
            return Err(option.error(PER));
        }
        let content;
        parenthesized!(content in option.input);

        let key: Expr = content.parse().map_err(|_unhelpful| option.error(PER))?;
        let parameter = match &key {
            Expr::Path(path) if path.path.get_ident().is_some() => path.path.get_ident().cloned(),
            Expr::MethodCall(call) if is_key_of_job(call) => None,
            _ => return Err(Error::new_spanned(key, PER)),
        };
        let mut per = Self {
            parameter,
            limit: None,
            rate: None,
        };

        while content.parse::<Option<Token![,]>>()?.is_some() && !content.is_empty() {
            let name: Ident = content.parse().map_err(|_unhelpful| content.error(PER))?;
            let has_value = content.parse::<Option<Token![=]>>()?.is_some();
            match name.to_string().as_str() {
                "limit" if has_value => per.limit = Some(content.parse()?),
                "rate" if has_value => per.rate = Some(rate(&content)?),
                _ => return Err(Error::new(name.span(), PER)),
            }
        }
        if content.is_empty() {
            Ok(per)
        } else {
            Err(content.error(PER))
        }
    }

    fn expand(&self) -> TokenStream {
        let limit = optional(self.limit.as_ref());
        let rate = optional(self.rate.as_ref());
        let name = self.parameter.as_ref().map(Ident::to_string);
        let name = name
            .as_deref()
            .unwrap_or("job.key()")
            .trim_start_matches('_');
        quote! { __noex::__private::Per { name: #name, limit: #limit, rate: #rate } }
    }
}

/// The text can be a constant, so the compiler parses it.
fn rate(input: ParseStream<'_>) -> syn::Result<TokenStream> {
    match input.parse()? {
        Expr::Lit(value) if !matches!(value.lit, Lit::Str(_)) => {
            Err(Error::new_spanned(value, RATE))
        }
        Expr::Binary(value) => Err(Error::new_spanned(value, RATE)),
        text => Ok(quote_spanned! { text.span()=> __noex::__private::Rate::declared(#text) }),
    }
}

fn is_key_of_job(call: &syn::ExprMethodCall) -> bool {
    let receiver = call.receiver.to_token_stream().to_string();
    receiver.trim_start_matches('_') == "job" && call.method == "key" && call.args.is_empty()
}

fn optional(value: Option<impl ToTokens>) -> TokenStream {
    match value {
        Some(value) => quote! { ::core::option::Option::Some(#value) },
        None => quote! { ::core::option::Option::None },
    }
}
