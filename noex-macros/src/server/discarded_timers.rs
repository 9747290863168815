//! Finds the `cast_after` statements whose `TimerRef` is dropped. The program can't cancel such a
//! timer, so it can move with the state.

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{Expr, FnArg, ImplItem, ImplItemFn, ItemImpl, Pat, Stmt, Type};

use super::dispatch::local;
use super::handler::Kind;
use super::owned_type::last_segment;

/// Makes each such statement tell the context. Call it while the block has its markers.
pub(super) fn mark(block: &mut ItemImpl) {
    for item in &mut block.items {
        let ImplItem::Fn(function) = item else {
            continue;
        };
        let Some(context) = context_of(function) else {
            continue;
        };
        let is_handler = function.attrs.iter().any(|attr| Kind::of(attr).is_some());
        let mut marker = Marker {
            context,
            may_have_returned: false,
            count: 0,
        };
        let statements = &function.block.stmts;
        let marked = marker.statements(quote! { #(#statements)* }, !is_handler);
        if marker.count > 0 {
            function.block.stmts = vec![Stmt::Expr(Expr::Verbatim(marked), None)];
        }
    }
}

/// Returns the name of the parameter that is the context.
fn context_of(function: &ImplItemFn) -> Option<Ident> {
    for input in &function.sig.inputs {
        if let FnArg::Typed(input) = input
            && let Pat::Ident(parameter) = &*input.pat
            && let Type::Reference(reference) = &*input.ty
            && let Some((name, _)) = last_segment(&reference.elem)
            && name == "Context"
        {
            return Some(parameter.ident.clone());
        }
    }
    None
}

struct Marker {
    context: Ident,
    may_have_returned: bool,
    /// The number of the statements that were marked.
    count: usize,
}

impl Marker {
    /// Marks the statements of a block. A statement `is_conditional` unless each message of its
    /// handler runs it.
    fn statements(&mut self, block: TokenStream, is_conditional: bool) -> TokenStream {
        let tokens = Vec::from_iter(block);
        let mut marked = TokenStream::new();
        let mut index = 0;
        while let Some(token) = tokens.get(index) {
            let previous = index.checked_sub(1).map(|index| &tokens[index]);
            if previous.is_none_or(ends_statement)
                && let Some((call, length)) = self.discarded_call(&tokens[index..])
            {
                let context = &call[0];
                let timer = local("timer");
                let is_conditional = is_conditional || self.may_have_returned;
                marked.extend(quote! {
                    let #timer = #(#call)*;
                    #context.__discard_timer(#timer, #is_conditional);
                });
                self.count += 1;
                index += length;
            } else {
                self.token(token, previous).to_tokens(&mut marked);
                index += 1;
            }
        }
        marked
    }

    /// Returns the call, and the length of its statement, if `tokens` begin with
    /// `cx.cast_after(…);` or `let _ = cx.cast_after(…);`.
    fn discarded_call<'a>(&self, tokens: &'a [TokenTree]) -> Option<(&'a [TokenTree], usize)> {
        let start = match tokens {
            [
                TokenTree::Ident(keyword),
                TokenTree::Ident(name),
                equals,
                ..,
            ] if keyword == "let" && name == "_" && is_punct(equals, '=') => 3,
            _ => 0,
        };
        match &tokens[start..] {
            [
                TokenTree::Ident(context),
                dot,
                TokenTree::Ident(method),
                TokenTree::Group(_),
                end,
                ..,
            ] if *context == self.context
                && is_punct(dot, '.')
                && method == "cast_after"
                && is_punct(end, ';') =>
            {
                Some((&tokens[start..start + 4], start + 5))
            }
            _ => None,
        }
    }

    /// Marks the statements within a token.
    fn token(&mut self, token: &TokenTree, previous: Option<&TokenTree>) -> TokenTree {
        let TokenTree::Group(group) = token else {
            self.may_have_returned |= matches!(token, TokenTree::Ident(word) if word == "return");
            return token.clone();
        };
        // The input of a macro need not be Rust.
        if previous.is_some_and(|previous| is_punct(previous, '!')) {
            return token.clone();
        }

        let count = self.count;
        let stream = if group.delimiter() == Delimiter::Brace {
            self.statements(group.stream(), true)
        } else {
            let mut stream = TokenStream::new();
            let mut previous = None;
            for token in group.stream() {
                self.token(&token, previous.as_ref()).to_tokens(&mut stream);
                previous = Some(token);
            }
            stream
        };
        if self.count == count {
            return token.clone();
        }
        let mut marked = Group::new(group.delimiter(), stream);
        marked.set_span(group.span());
        marked.into()
    }
}

fn ends_statement(token: &TokenTree) -> bool {
    is_punct(token, ';')
        || matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}
