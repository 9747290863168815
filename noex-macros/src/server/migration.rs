//! `Migration`: a function with `#[migrate(from = 0)]` or `#[migrate(to = 0)]`.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::parse::ParseStream;
use syn::spanned::Spanned;
use syn::{
    Attribute, Error, Expr, ExprLit, FnArg, ImplItemFn, ItemImpl, Lit, LitInt, ReturnType,
    Signature, Token, Type,
};

use super::arguments::Arguments;
use super::block::{Server, functions};
use super::handler::Kind;

const USAGE: &str = "write `#[migrate(from = 0)]` on a function that reads format 0, or \
                     `#[migrate(to = 0)]` on a method that writes it";
const FROM_SIGNATURE: &str = "a migration from an older format takes the old state by value, and \
                              returns the new one: write `fn upgrade(old: WalletV0) -> Self`";
const TO_SIGNATURE: &str = "a migration to an older format takes only `&self`, and returns the old \
                            state: write `fn downgrade(&self) -> WalletV0`";

/// A function between the state and an older format of it.
pub(crate) struct Migration {
    direction: Direction,
    format: u32,
    /// The span of the format number.
    span: Span,
    name: Ident,
    old: Type,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    From,
    To,
}

/// Returns `true` for `#[migrate]`.
pub(crate) fn is_marker(attr: &Attribute) -> bool {
    attr.path().is_ident("migrate")
}

/// Parses the migrations of a block, and adds their mistakes to `errors`.
pub(super) fn read_all(
    arguments: &Arguments,
    block: &ItemImpl,
    errors: &mut Vec<Error>,
) -> Vec<Migration> {
    let mut all: Vec<Migration> = Vec::new();
    for function in functions(block) {
        let Some(marker) = function.attrs.iter().find(|attr| is_marker(attr)) else {
            continue;
        };
        match Migration::read(marker, function).and_then(|read| read.checked(arguments, &all)) {
            Ok(migration) => all.push(migration),
            Err(error) => errors.push(error),
        }
    }
    all
}

/// Generates the value of `GenServer::STATE_CODEC`. If the state can't be encoded, the compiler
/// reports that at `span`.
pub(crate) fn state_codec(server: &Server, span: Span) -> TokenStream {
    let format = match &server.arguments.format {
        Some(format) => quote! { #format },
        None => quote! { 0 },
    };
    let all = server.migrations.iter().map(Migration::expand);
    let all = quote! { const { &[#(#all),*] } };
    let codec = if server.arguments.durable.is_some() {
        quote_spanned! { span=> __noex::__private::durable_codec::<Self, _>(#format, #all) }
    } else {
        quote_spanned! { span=> __noex::__private::state_codec::<Self, _>(#format, #all) }
    };
    match &server.arguments.removed {
        Some(paths) => quote! { ::core::option::Option::Some(#codec.unwrap().removed(&#paths)) },
        None => codec,
    }
}

impl Migration {
    fn read(marker: &Attribute, function: &ImplItemFn) -> syn::Result<Self> {
        let signature = &function.sig;
        let is_any_marker = |attr: &&Attribute| is_marker(attr) || Kind::of(attr).is_some();
        if function.attrs.iter().filter(is_any_marker).count() > 1 || signature.ident == "init" {
            let hint = "a migration is a function of its own, for one format and one direction: \
                        move this attribute to a new function, which can call this one";
            return Err(Error::new_spanned(marker, hint));
        }

        let (direction, number) = marker
            .parse_args_with(direction_and_format)
            .map_err(|_other| Error::new_spanned(marker, USAGE))?;
        if let Some(keyword) = &signature.asyncness {
            let hint = "a migration can't be async, because it runs while a state is decoded or \
                        encoded: remove `async`, and do other work in a #[continue_] handler";
            return Err(Error::new(keyword.span, hint));
        }

        let (old, hint) = match direction {
            Direction::From => (parameter_of_upgrade(signature), FROM_SIGNATURE),
            Direction::To => (result_of_downgrade(signature), TO_SIGNATURE),
        };
        let old = match old {
            Some(old) if is_owned(old) && signature.generics.params.is_empty() => Ok(old.clone()),
            Some(_) | None => Err(Error::new_spanned(signature, hint)),
        };

        Ok(Self {
            direction,
            format: number.base10_parse()?,
            span: number.span(),
            name: signature.ident.clone(),
            old: old?,
        })
    }

    fn checked(self, arguments: &Arguments, earlier: &[Self]) -> syn::Result<Self> {
        let own = match &arguments.format {
            None => Some(0),
            Some(Expr::Lit(ExprLit {
                lit: Lit::Int(number),
                ..
            })) => number.base10_parse::<u32>().ok(),
            // `StateCodec::migrations` checks other expressions.
            Some(_) => None,
        };

        let mut same = earlier
            .iter()
            .filter(|other| other.direction == self.direction);
        let hint = if arguments.durable.is_none() && arguments.movable.is_none() {
            "only a state that is stored or moves has formats: add `durable` or `movable` to \
             #[noex::server]"
                .to_owned()
        } else if own.is_some_and(|own| own <= self.format) {
            let next = self.format.saturating_add(1);
            format!(
                "a migration must name an older format than that of the server: write \
                 `format = {next}` in #[noex::server]"
            )
        } else if self.direction == Direction::To && same.next().is_some() {
            "there is already a migration to an older format: keep only the one for the program \
             that you may go back to"
                .to_owned()
        } else if same.any(|other| other.format == self.format) {
            "there is already a migration from this format: remove one of them".to_owned()
        } else {
            return Ok(self);
        };
        Err(Error::new(self.span, hint))
    }

    fn expand(&self) -> TokenStream {
        let Self {
            format, name, old, ..
        } = self;
        let value = Ident::new("value", Span::mixed_site());
        match self.direction {
            Direction::From => {
                let upgrade = quote_spanned! { name.span()=>
                    <::core::result::Result<#old, _>>::map::<Self, fn(#old) -> Self>(
                        __noex::__private::decode_state::<#old>(#value),
                        Self::#name,
                    )
                };
                quote! { __noex::gen_server::Migration::<Self>::decoding::<#old>(#format, |#value| #upgrade) }
            }
            Direction::To => {
                let downgrade = quote_spanned! { old.span()=>
                    __noex::__private::encode_state::<#old>(&Self::#name(#value))
                };
                quote! { __noex::gen_server::Migration::<Self>::encoding(#format, |#value| #downgrade) }
            }
        }
    }
}

fn direction_and_format(input: ParseStream<'_>) -> syn::Result<(Direction, LitInt)> {
    let direction = match input.parse::<Ident>()?.to_string().as_str() {
        "from" => Direction::From,
        "to" => Direction::To,
        _ => return Err(input.error(USAGE)),
    };
    input.parse::<Token![=]>()?;
    Ok((direction, input.parse()?))
}

fn parameter_of_upgrade(signature: &Signature) -> Option<&Type> {
    match (signature.inputs.first()?, &signature.output) {
        (FnArg::Typed(old), ReturnType::Type(_, new))
            if signature.inputs.len() == 1 && !is_wrapped(new) =>
        {
            Some(&old.ty)
        }
        _ => None,
    }
}

fn result_of_downgrade(signature: &Signature) -> Option<&Type> {
    match (signature.inputs.first()?, &signature.output) {
        (FnArg::Receiver(receiver), ReturnType::Type(_, old))
            if signature.inputs.len() == 1 && takes_shared(receiver) && !is_wrapped(old) =>
        {
            Some(old)
        }
        _ => None,
    }
}

pub(super) fn takes_shared(receiver: &syn::Receiver) -> bool {
    quote! { #receiver }.to_string().replace(' ', "") == "&self"
}

pub(super) const fn is_owned(ty: &Type) -> bool {
    !matches!(ty, Type::Reference(_) | Type::ImplTrait(_))
}

/// Returns `true` for a `Result` or an `Option`. The wrapper would be stored as a part of the state.
fn is_wrapped(ty: &Type) -> bool {
    let Type::Path(path) = ty else { return false };
    path.path
        .segments
        .last()
        .is_some_and(|segment| segment.ident == "Result" || segment.ident == "Option")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::expand;

    /// Checks the error for a server with these arguments and these functions besides `init`.
    #[track_caller]
    fn assert_refused(arguments: &str, functions: &str, hint: &str) {
        let block = format!("impl Wallet {{ fn init() -> Self {{}} {functions} }}");
        let expanded = expand(&arguments.parse().unwrap(), &block.parse().unwrap()).to_string();
        assert!(
            expanded.contains("compile_error") && expanded.contains(hint),
            "{expanded}"
        );
    }

    #[test]
    fn a_migration_needs_a_state_with_a_higher_format() {
        let from = "#[migrate(from = 1)] fn up(old: Old) -> Self {}";
        assert_refused("", from, "add `durable` or `movable`");
        assert_refused("format = 2", from, "add `durable` or `movable`");
        assert_refused("movable", from, "`format = 2`");
        assert_refused("movable, format = 1", from, "`format = 2`");
    }

    #[test]
    fn removed_fields_need_a_list_and_a_durable_state() {
        assert_refused("movable, removed = [\"nick\"]", "", "add `durable`");
        assert_refused("durable, removed = \"nick\"", "", "needs a list");
        assert_refused("durable, removed(nick)", "", "needs a list");
    }

    #[test]
    fn each_mistake_in_a_migration_is_reported_with_a_hint() {
        let from = "#[migrate(from = 0)] fn up(old: Old) -> Self {}";
        let to = "#[migrate(to = 0)] fn down(&self) -> Old {}";
        let mistakes = [
            (from.replace("(from = 0)", ""), USAGE),
            (from.replace("from", "since"), USAGE),
            (from.replace('0', "OLD"), USAGE),
            (from.replace('0', "0, to = 0"), USAGE),
            (from.replace("fn", "async fn"), "remove `async`"),
            (from.replace("fn", "#[call] fn"), "a function of its own"),
            (from.replace("old: Old", "&self"), FROM_SIGNATURE),
            (from.replace("Old", "&Old"), FROM_SIGNATURE),
            (from.replace("Self", "Result<Self, E>"), FROM_SIGNATURE),
            (to.replace("&self", "self"), TO_SIGNATURE),
            (to.replace("&self", "&mut self"), TO_SIGNATURE),
            (to.replace("Old", "Option<Old>"), TO_SIGNATURE),
            (from.repeat(2), "already a migration from this format"),
            (to.repeat(2), "already a migration to an older format"),
        ];
        for (functions, hint) in mistakes {
            assert_refused("movable, format = 2", &functions, hint);
        }
    }
}
