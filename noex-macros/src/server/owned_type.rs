//! Checks the types in messages, and replaces `Self` in them.

use proc_macro2::{Group, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{
    Error, GenericArgument, Lifetime, PathArguments, Type, TypeParamBound, TypeReference, parse2,
};

/// Where a type is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    /// In a message that can be sent to other nodes.
    Message,
    /// In a message that stays on its node, or in the arguments of `init`.
    Local,
    /// In the parameter of an `#[info]` handler.
    Info,
    /// In a reply.
    Reply,
}

/// Rejects types that can't be sent: references, other types that borrow, and `impl Trait`.
pub(crate) fn check(ty: &Type, usage: Usage) -> syn::Result<()> {
    match ty {
        Type::Reference(reference) => check_reference(reference, usage),
        Type::ImplTrait(_) => {
            let hint = match usage {
                Usage::Message | Usage::Local | Usage::Info => {
                    "a message can't contain `impl Trait`: use a concrete type, or a parameter of \
                     the server, `impl<T: Wire> Cache<T>`"
                }
                Usage::Reply => "a reply can't be `impl Trait`: use a type such as `Vec<u64>`",
            };
            Err(Error::new_spanned(ty, hint))
        }
        Type::Group(group) => check(&group.elem, usage),
        Type::Paren(paren) => check(&paren.elem, usage),
        Type::Array(array) => check(&array.elem, usage),
        Type::Slice(slice) => check(&slice.elem, usage),
        Type::Tuple(tuple) => tuple.elems.iter().try_for_each(|elem| check(elem, usage)),
        Type::Path(path) => {
            let arguments = path.path.segments.iter().map(|segment| &segment.arguments);
            arguments
                .clone()
                .flat_map(types_of)
                .try_for_each(|ty| check(ty, usage))?;
            arguments
                .flat_map(lifetimes_of)
                .try_for_each(|lifetime| check_lifetime(lifetime, usage))
        }
        Type::TraitObject(object) => object.bounds.iter().try_for_each(|bound| match bound {
            TypeParamBound::Lifetime(lifetime) => check_lifetime(lifetime, usage),
            _ => Ok(()),
        }),
        _ => Ok(()),
    }
}

fn check_reference(reference: &TypeReference, usage: Usage) -> syn::Result<()> {
    if is_static(reference) && matches!(usage, Usage::Local | Usage::Info) {
        return Ok(());
    }
    let elem = &reference.elem;
    let owned = owned(&reference.elem);
    let hint = match usage {
        Usage::Reply => format!("a reply can't borrow from the server: return `{owned}`"),
        Usage::Message | Usage::Local | Usage::Info => format!(
            "a message must own its data: use `{owned}` instead of `&{}`",
            type_source(elem),
        ),
    };
    Err(Error::new_spanned(reference, hint))
}

fn is_static(reference: &TypeReference) -> bool {
    reference
        .lifetime
        .as_ref()
        .is_some_and(|lifetime| lifetime.ident == "static")
}

fn check_lifetime(lifetime: &Lifetime, usage: Usage) -> syn::Result<()> {
    // The type of an `#[info]` parameter is only named in an expression, where `'_` is inferred.
    if lifetime.ident == "static" || (lifetime.ident == "_" && usage == Usage::Info) {
        return Ok(());
    }
    let hint = "messages and replies must own their data: write `'static` here, as in \
                `Cow<'static, str>`, or use a type without a lifetime, such as `String`";
    Err(Error::new_spanned(lifetime, hint))
}

/// Returns the owned type to use instead of a reference to `borrowed`.
fn owned(borrowed: &Type) -> String {
    match borrowed {
        Type::Slice(slice) => format!("Vec<{}>", type_source(&slice.elem)),
        other => match type_source(other).as_str() {
            "str" => "String".to_owned(),
            "Path" => "PathBuf".to_owned(),
            other => other.to_owned(),
        },
    }
}

/// Returns the source of a type for error messages.
pub(crate) fn type_source(ty: &impl ToTokens) -> String {
    ty.to_token_stream().to_string().replace(' ', "")
}

pub(super) fn lifetimes_of(arguments: &PathArguments) -> Vec<&Lifetime> {
    let PathArguments::AngleBracketed(list) = arguments else {
        return Vec::new();
    };
    list.args
        .iter()
        .filter_map(|argument| match argument {
            GenericArgument::Lifetime(lifetime) => Some(lifetime),
            _ => None,
        })
        .collect()
}

fn types_of(arguments: &PathArguments) -> Vec<&Type> {
    let PathArguments::AngleBracketed(list) = arguments else {
        return Vec::new();
    };
    list.args
        .iter()
        .filter_map(|argument| match argument {
            GenericArgument::Type(ty) => Some(ty),
            _ => None,
        })
        .collect()
}

/// Returns the last segment of a type's path, and the types in its angle brackets.
pub(crate) fn last_segment(ty: &Type) -> Option<(String, Vec<&Type>)> {
    match ty {
        Type::Group(group) => last_segment(&group.elem),
        Type::Path(path) => {
            let last = path.path.segments.last()?;
            Some((last.ident.to_string(), types_of(&last.arguments)))
        }
        _ => None,
    }
}

/// Returns `R` if the type is `ReplyTo<R>`.
pub(crate) fn reply_to_argument(ty: &Type) -> Option<&Type> {
    match last_segment(ty)? {
        (name, types) if name == "ReplyTo" => types.first().copied(),
        _ => None,
    }
}

/// Returns `R` if the type is `LocalReplyTo<R>`.
pub(crate) fn local_reply_to_argument(ty: &Type) -> Option<&Type> {
    match last_segment(ty)? {
        (name, types) if name == "LocalReplyTo" => types.first().copied(),
        _ => None,
    }
}

/// Returns `true` if the type is `&mut Context<…>`. A `&'static Context` is a type of the user.
pub(crate) fn is_context(ty: &Type) -> bool {
    let Type::Reference(reference) = ty else {
        return false;
    };
    !is_static(reference)
        && last_segment(&reference.elem)
            .is_some_and(|(name, _)| name == "Context" || name == "BlockingContext")
}

/// Returns `true` if the type is named `Flow`, and can be that of noex.
pub(crate) fn is_flow(ty: &Type) -> bool {
    last_segment(ty).is_some_and(|(name, types)| name == "Flow" && types.is_empty())
}

/// Returns `true` if the type is named like a `Result` or an alias of it, such as `AppResult`.
pub(crate) fn is_result(ty: &Type) -> bool {
    last_segment(ty).is_some_and(|(name, _)| name.ends_with("Result"))
}

/// Returns `ty` for use outside of the impl block, where `Self` is another type.
pub(crate) fn replace_self_type(ty: &Type, server: &Type) -> syn::Result<Type> {
    parse2(replace_self(ty.to_token_stream(), server))
}

/// Replaces `Self` with the server's type.
pub(crate) fn replace_self(tokens: TokenStream, server: &Type) -> TokenStream {
    let mut named = TokenStream::new();
    let mut tokens = tokens.into_iter().peekable();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Group(group) => {
                let inside = replace_self(group.stream(), server);
                let mut renamed = Group::new(group.delimiter(), inside);
                renamed.set_span(group.span());
                named.extend([TokenTree::Group(renamed)]);
            }
            TokenTree::Ident(ident) if ident == "Self" => {
                let leads = matches!(tokens.peek(), Some(TokenTree::Punct(next))
                    if next.as_char() == ':' && next.spacing() == proc_macro2::Spacing::Joint);
                named.extend(if leads {
                    quote! { <#server> }
                } else {
                    server.to_token_stream()
                });
            }
            other => named.extend([other]),
        }
    }
    named
}
