//! Finds the `cast_after` statements whose timers can move with the state. The rules, and their
//! reasons, are in `docs/design/open-work.md`.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::quote;
use syn::{Expr, FnArg, ImplItem, ImplItemFn, ItemImpl, Pat, Stmt};

use super::block::Server;
use super::handler::Kind;
use super::owned_type::is_context;

/// The methods of the context with which a handler can't begin further work.
const PASSIVE_METHODS: [&str; 4] = ["key", "now", "node", "delete_state"];

/// The macros that are known not to return from their function.
const PLAIN_MACROS: [&str; 13] = [
    "assert",
    "assert_eq",
    "debug_assert",
    "eprintln",
    "format",
    "matches",
    "println",
    "vec",
    "trace",
    "debug",
    "info",
    "warn",
    "error",
];

/// Makes each such statement call the method for a timer that moves.
pub(super) fn mark(server: &Server, block: &mut ItemImpl) {
    let mut after_call = Vec::new();
    let mut after_cast = Vec::new();
    let mut all_bodies = TokenStream::new();
    for item in &block.items {
        let ImplItem::Fn(function) = item else {
            continue;
        };
        let body = body_of(function);
        let mut casts = server.handlers(Kind::Cast);
        if let Some(cast) = casts.find(|cast| cast.name == function.sig.ident)
            && !context_of(function).is_some_and(|context| begins_work(body.clone(), &context))
        {
            after_call.push(&cast.variant);
            if !calls_anything(body.clone()) {
                after_cast.push(&cast.variant);
            }
        }
        all_bodies.extend(body);
    }

    for item in &mut block.items {
        let ImplItem::Fn(function) = item else {
            continue;
        };
        let variants = match function.attrs.iter().find_map(Kind::of) {
            Some(Kind::Call) => &after_call,
            Some(Kind::Cast) => &after_cast,
            Some(Kind::Info | Kind::Continue | Kind::Terminate) | None => continue,
        };
        if let Some(context) = context_of(function)
            && let Some(marked) = mark_statements(body_of(function), &context, variants)
            && !calls_handler(all_bodies.clone(), &function.sig.ident)
        {
            function.block.stmts = vec![Stmt::Expr(Expr::Verbatim(marked), None)];
        }
    }
}

fn body_of(function: &ImplItemFn) -> TokenStream {
    let statements = &function.block.stmts;
    quote! { #(#statements)* }
}

/// Returns the name of the parameter that is the context.
fn context_of(function: &ImplItemFn) -> Option<Ident> {
    for input in &function.sig.inputs {
        if let FnArg::Typed(input) = input
            && let Pat::Ident(parameter) = &*input.pat
            && is_context(&input.ty)
        {
            return Some(parameter.ident.clone());
        }
    }
    None
}

/// Marks the statements that each run of a handler executes, and that set a timer with one of
/// `variants`. Returns `None` if there are none.
fn mark_statements(body: TokenStream, context: &Ident, variants: &[&Ident]) -> Option<TokenStream> {
    let mut tokens = Vec::from_iter(body);
    let mut is_marked = false;
    for index in 0..tokens.len() {
        let rest = &tokens[index..];
        if (index == 0 || ends_statement(&tokens[index - 1]))
            && let Some(method) = find_dropped_timer(rest, context, variants)
        {
            let span = rest[method].span();
            tokens[index + method] = Ident::new("__cast_after_moving", span).into();
            is_marked = true;
        } else if may_return(rest) || has(rest[0].clone().into(), &may_return) {
            break;
        }
    }
    if is_marked {
        Some(TokenStream::from_iter(tokens))
    } else {
        None
    }
}

/// Returns the index of the method, if `tokens` begin with `cx.cast_after(…);` or
/// `let _ = cx.cast_after(…);`, and the cast is one of `variants`.
fn find_dropped_timer(tokens: &[TokenTree], context: &Ident, variants: &[&Ident]) -> Option<usize> {
    let start = match tokens {
        [keyword, name, equals, ..]
            if is_word(keyword, &["let"]) && is_word(name, &["_"]) && is_punct(equals, '=') =>
        {
            3
        }
        _ => 0,
    };
    let [
        TokenTree::Ident(receiver),
        dot,
        method,
        TokenTree::Group(arguments),
        end,
        ..,
    ] = &tokens[start..]
    else {
        return None;
    };
    let is_timer = receiver == context
        && is_punct(dot, '.')
        && is_word(method, &["cast_after"])
        && is_punct(end, ';');
    if is_timer
        && variants.contains(&&last_variant(arguments.stream())?)
        && !has(arguments.stream(), &may_return)
    {
        Some(start + 2)
    } else {
        None
    }
}

/// Returns `Ring` if the last of the `arguments` is `…::Ring` or `…::Ring { … }`.
fn last_variant(arguments: TokenStream) -> Option<Ident> {
    let mut tokens = Vec::from_iter(arguments);
    tokens.pop_if(|last| is_punct(last, ','));
    tokens.pop_if(|last| is_group(last, Delimiter::Brace));
    match &tokens[..] {
        [.., colon, TokenTree::Ident(variant)] if is_punct(colon, ':') => Some(variant.clone()),
        _ => None,
    }
}

/// Returns `true` if `body` does more with the context than to call the [`PASSIVE_METHODS`].
fn begins_work(body: TokenStream, context: &Ident) -> bool {
    has(body, &|tokens| match tokens {
        [TokenTree::Ident(_), dot, method, ..]
            if is_punct(dot, '.') && is_word(method, &PASSIVE_METHODS) =>
        {
            false
        }
        [TokenTree::Ident(word), ..] => word == context,
        _ => false,
    })
}

/// Returns `true` if `body` may call a function, and so may send a message.
fn calls_anything(body: TokenStream) -> bool {
    has(body, &|tokens| match tokens {
        [name, arguments, ..] if is_group(arguments, Delimiter::Parenthesis) => {
            !matches!(name, TokenTree::Punct(punct) if punct.as_char() != '>')
                && !is_word(name, &["Some", "Ok", "Err"])
        }
        _ => is_unknown_macro(tokens),
    })
}

/// Returns `true` if `bodies` may run `handler`, directly or by a message. A method of a field with
/// the same name does not count.
fn calls_handler(bodies: TokenStream, handler: &Ident) -> bool {
    let tokens = Vec::from_iter(bodies);
    for (index, token) in tokens.iter().enumerate() {
        let TokenTree::Group(group) = token else {
            continue;
        };
        let is_call = match &tokens[..index] {
            [.., this, _, _field, dot, _method]
                if is_word(this, &["self"]) && is_punct(dot, '.') =>
            {
                false
            }
            [.., TokenTree::Punct(_), TokenTree::Ident(name)] => name == handler,
            _ => false,
        };
        if is_call || calls_handler(group.stream(), handler) {
            return true;
        }
    }
    false
}

/// Returns `true` if `tokens` begin with something that may return from the function.
fn may_return(tokens: &[TokenTree]) -> bool {
    is_word(&tokens[0], &["return"]) || is_punct(&tokens[0], '?') || is_unknown_macro(tokens)
}

fn is_unknown_macro(tokens: &[TokenTree]) -> bool {
    let [name @ TokenTree::Ident(_), bang, TokenTree::Group(_), ..] = tokens else {
        return false;
    };
    is_punct(bang, '!') && !is_word(name, &PLAIN_MACROS)
}

/// Returns `true` if the tokens from some position on, at any depth, are a `pattern`.
fn has(stream: TokenStream, pattern: &dyn Fn(&[TokenTree]) -> bool) -> bool {
    let tokens = Vec::from_iter(stream);
    for (index, token) in tokens.iter().enumerate() {
        if pattern(&tokens[index..])
            || matches!(token, TokenTree::Group(group) if has(group.stream(), pattern))
        {
            return true;
        }
    }
    false
}

fn ends_statement(token: &TokenTree) -> bool {
    is_punct(token, ';') || is_group(token, Delimiter::Brace)
}

fn is_group(token: &TokenTree, delimiter: Delimiter) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == delimiter)
}

fn is_word(token: &TokenTree, words: &[&str]) -> bool {
    matches!(token, TokenTree::Ident(ident) if words.iter().any(|word| ident == word))
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}
