//! Finds the `cast_after` statements whose timers can move with the state.
//!
//! A statement is marked if it drops the `TimerRef`. A skipped field with that reference would be
//! empty after the move, so the timer could not be cancelled.
//!
//! A timer must not be one round of a loop: if a skipped flag guards the loop, each move adds
//! another one. So these must hold too:
//!
//! - The timer's handler does not pass on its context, makes no reference to its own type, and
//!   begins no task and no unmarked timer.
//! - Unless a call sets the timer, its handler calls no free function, which could cast to the
//!   server.
//! - No function that makes a reference to its own type calls the handler that sets the timer.
//!
//! A branch, a loop, a `?` or a helper method makes no difference, or a reservation that is checked
//! first would never expire.

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};
use quote::quote;
use syn::{Expr, FnArg, ImplItem, ImplItemFn, ItemImpl, Pat, Stmt};

use super::block::Server;
use super::handler::Kind;
use super::owned_type::is_context;

/// The methods of the context with which a handler can cause a later message to its own process.
const ACTIVE_METHODS: [&str; 11] = [
    "attach",
    "cast_after",
    "cast_interval",
    "cast_when",
    "continue_with",
    "pid",
    "send_after",
    "send_after_to",
    "send_interval",
    "spawn",
    "this",
];

/// The functions that are known to send no message.
const PLAIN_FUNCTIONS: [&str; 6] = ["drop", "max", "min", "replace", "swap", "take"];

/// Makes each such statement call the method for a timer that moves.
pub(super) fn mark(server: &Server, block: &mut ItemImpl) {
    let mut functions = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(function) = item {
            functions.push(function);
        }
    }
    let mut self_senders = TokenStream::new();
    for function in &functions {
        if addresses_itself(body_of(function), &server.name) {
            self_senders.extend(body_of(function));
        }
    }
    let (after_call, after_cast) = casts_outside_loops(server, &functions);

    for function in functions {
        let variants = match function.attrs.iter().find_map(Kind::of) {
            Some(Kind::Call) => &after_call,
            Some(Kind::Cast | Kind::Info | Kind::Continue) | None => &after_cast,
            Some(Kind::Terminate) => continue,
        };
        let Some(context) = context_of(function) else {
            continue;
        };
        if calls_handler(self_senders.clone(), &function.sig.ident) {
            continue;
        }
        let mut marker = Marker {
            context,
            variants,
            body: body_of(function),
            count: 0,
        };
        let marked = marker.mark(body_of(function), Delimiter::Brace, false);
        if marker.count > 0 {
            function.block.stmts = vec![Stmt::Expr(Expr::Verbatim(marked), None)];
        }
    }
}

/// Returns the variants of the casts that can't lead to their own timer again, if a call has set that
/// timer, and if anything else has. Any function can cast to the server, but a call needs a task.
fn casts_outside_loops<'a>(
    server: &'a Server,
    functions: &[&mut ImplItemFn],
) -> (Vec<&'a Ident>, Vec<&'a Ident>) {
    let mut after_call = Vec::new();
    let mut after_cast = Vec::new();
    // Each round adds the handlers that only set timers for those of earlier rounds.
    loop {
        let count = after_call.len();
        for cast in server.handlers(Kind::Cast) {
            let mut candidates = functions.iter();
            let Some(function) = candidates.find(|function| function.sig.ident == cast.name) else {
                continue;
            };
            let body = body_of(function);
            let is_active = |context| begins_work(body.clone(), &context, &after_cast);
            if after_call.contains(&&cast.variant)
                || addresses_itself(body.clone(), &server.name)
                || context_of(function).is_some_and(is_active)
            {
                continue;
            }
            after_call.push(&cast.variant);
            if !calls_free_function(body) {
                after_cast.push(&cast.variant);
            }
        }
        if after_call.len() == count {
            return (after_call, after_cast);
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

/// Marks the statements of one function that set a timer with one of `variants`.
struct Marker<'a> {
    context: Ident,
    variants: &'a [&'a Ident],
    body: TokenStream,
    /// The number of the statements that were marked.
    count: usize,
}

impl Marker<'_> {
    /// Marks the content of a group. It `is_guarded` if an enclosing block sets a flag.
    fn mark(&mut self, stream: TokenStream, delimiter: Delimiter, is_guarded: bool) -> TokenStream {
        let mut tokens = Vec::from_iter(stream);
        let is_guarded = is_guarded || self.sets_flag(&tokens);
        let name = if is_guarded {
            "__cast_after_guarded"
        } else {
            "__cast_after_moving"
        };
        for index in 0..tokens.len() {
            let previous = tokens[..index].last();
            if delimiter == Delimiter::Brace
                && previous.is_none_or(ends_statement)
                && let Some(method) =
                    find_dropped_timer(&tokens[index..], &self.context, self.variants)
            {
                let span = tokens[index + method].span();
                tokens[index + method] = Ident::new(name, span).into();
                self.count += 1;
            } else if let TokenTree::Group(group) = &tokens[index]
                // The input of a macro need not be Rust.
                && !previous.is_some_and(|previous| is_punct(previous, '!'))
            {
                let count = self.count;
                let stream = self.mark(group.stream(), group.delimiter(), is_guarded);
                if self.count > count {
                    let mut marked = Group::new(group.delimiter(), stream);
                    marked.set_span(group.span());
                    tokens[index] = marked.into();
                }
            }
        }
        TokenStream::from_iter(tokens)
    }

    /// Returns `true` if a block sets a field of the server to `true` that the function also reads. A
    /// flag in an item of a collection only guards the timer of that item.
    fn sets_flag(&self, block: &[TokenTree]) -> bool {
        (0..block.len()).any(|index| match &block[index..] {
            [name, TokenTree::Group(arguments), ..] if is_word(name, &["replace"]) => {
                has(arguments.stream(), &|tokens| flag_of(tokens, ',').is_some())
            }
            tokens => flag_of(tokens, '=').is_some_and(|field| self.reads(field)),
        })
    }

    fn reads(&self, field: &Ident) -> bool {
        has(self.body.clone(), &|tokens| match tokens {
            [dot, TokenTree::Ident(name), rest @ ..] if is_punct(dot, '.') && name == field => {
                !rest.first().is_some_and(|next| is_punct(next, '='))
            }
            _ => false,
        })
    }
}

/// Returns the field, if `tokens` begin with `self.field`, the `separator` and `true`.
fn flag_of(tokens: &[TokenTree], separator: char) -> Option<&Ident> {
    let [this, _dot, TokenTree::Ident(field), between, value, ..] = tokens else {
        return None;
    };
    if is_word(this, &["self"]) && is_punct(between, separator) && is_word(value, &["true"]) {
        Some(field)
    } else {
        None
    }
}

/// Returns the index of the method, if `tokens` begin with `cx.cast_after(…);`, which may be
/// assigned to `_`, and the cast is one of `variants`.
fn find_dropped_timer(tokens: &[TokenTree], context: &Ident, variants: &[&Ident]) -> Option<usize> {
    let start = match tokens {
        [keyword, name, equals, ..]
            if is_word(keyword, &["let"]) && is_word(name, &["_"]) && is_punct(equals, '=') =>
        {
            3
        }
        [name, equals, ..] if is_word(name, &["_"]) && is_punct(equals, '=') => 2,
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
    if is_timer && variants.contains(&&last_variant(arguments.stream())?) {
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

/// Returns `true` if `body` passes the context on, or calls one of its [`ACTIVE_METHODS`]. A timer with
/// one of `variants` does not count.
fn begins_work(body: TokenStream, context: &Ident, variants: &[&Ident]) -> bool {
    has(body, &|tokens| match tokens {
        [TokenTree::Ident(_), dot, method, ..]
            if is_punct(dot, '.') && !is_word(method, &ACTIVE_METHODS) =>
        {
            false
        }
        _ if find_dropped_timer(tokens, context, variants).is_some() => false,
        [TokenTree::Ident(word), ..] => word == context,
        _ => false,
    })
}

/// Returns `true` if `body` makes a reference to a server of the type `name`, or to its own process.
fn addresses_itself(body: TokenStream, name: &Ident) -> bool {
    has(body, &|tokens| match tokens {
        [dot, method, ..] if is_punct(dot, '.') => is_word(method, &["this"]),
        [TokenTree::Ident(ty), colon, _, function, ..] if is_punct(colon, ':') => {
            (ty == "Self" || ty == name) && is_word(function, &["of", "at"])
        }
        _ => false,
    })
}

/// Returns `true` if `body` calls a function that belongs to no type, and may cast to the server.
fn calls_free_function(body: TokenStream) -> bool {
    let is_capitalized = |name: &Ident| name.to_string().starts_with(char::is_uppercase);
    let tokens = Vec::from_iter(body);
    for (index, token) in tokens.iter().enumerate() {
        let TokenTree::Group(group) = token else {
            continue;
        };
        let is_function = match &tokens[..index] {
            _ if group.delimiter() != Delimiter::Parenthesis => false,
            [.., dot, _method] if is_punct(dot, '.') => false,
            [.., TokenTree::Ident(ty), colon, _, _]
                if is_punct(colon, ':') && is_capitalized(ty) =>
            {
                false
            }
            [.., word @ TokenTree::Ident(name)] => {
                let is_keyword = syn::parse2::<Ident>(word.clone().into()).is_err();
                !is_keyword && !is_capitalized(name) && !is_word(word, &PLAIN_FUNCTIONS)
            }
            _ => false,
        };
        if is_function || calls_free_function(group.stream()) {
            return true;
        }
    }
    false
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
