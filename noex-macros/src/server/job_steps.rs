//! Finds the names of the steps of a job, and their types for `NOEX_CHECK_STORE`.
//!
//! Only the compiler knows the types. So the macro copies the body into a closure that is never
//! called, and passes each `job.step("name", …)` of the copy through a witness, whose type the
//! compiler infers.

use proc_macro2::{Delimiter, Group, Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::{Attribute, FnArg, ImplItemFn, ItemImpl, LitStr, Meta, Pat, Type, parse2};

/// A body with one of these words is not copied. Its items could clash with their copies, or a
/// witness could be out of reach or unused.
const OBSTACLES: [&str; 5] = ["fn", "impl", "macro_rules", "cfg", "cfg_attr"];

/// The macros that are known to evaluate their arguments. The steps within others are left alone.
const MACROS: [&str; 4] = ["join", "try_join", "select", "vec"];

/// The methods of `Job` that can't begin a step.
const OTHER_METHODS: [&str; 6] = ["id", "attempt", "key", "owner", "shared", "draft"];

struct Finder<'a> {
    job: &'a Ident,
    /// The name of each step, or the text from which `format!` makes it.
    names: Vec<LitStr>,
}

/// Generates the method `name`, which returns the types. Returns `None` if none is known.
pub(super) fn method(
    name: &Ident,
    function: &ImplItemFn,
    block: &ItemImpl,
    result: &Type,
) -> Option<TokenStream> {
    let mut patterns = Vec::new();
    let mut types = Vec::new();
    for input in &function.sig.inputs {
        if let FnArg::Typed(input) = input {
            patterns.push(&*input.pat);
            types.push(&input.ty);
        }
    }
    let body = function.block.to_token_stream();
    let Some(Pat::Ident(job)) = patterns.last() else {
        return None;
    };
    let is_plain = function.sig.generics.params.is_empty() && function.attrs.iter().all(is_inert);
    if !is_plain || has_obstacle(body.clone(), &job.ident) {
        return None;
    }

    let mut finder = Finder {
        job: &job.ident,
        names: Vec::new(),
    };
    let body = finder.rewrite(body);
    let names = finder.names;
    if names.is_empty() {
        return None;
    }

    let witnesses = Vec::from_iter((0..names.len()).map(witness));
    let allowed = block.attrs.iter().chain(&function.attrs);
    let allowed = allowed.filter_map(as_allow);
    let value = Ident::new("value", Span::mixed_site());
    Some(quote! {
        #(#allowed)*
        #[allow(warnings)]
        fn #name() -> ::std::vec::Vec<__noex::__private::StepType> {
            use __noex::__private::NoStepType as _;
            #(let #witnesses = __noex::__private::StepWitness::NEW;)*
            let _ = |#(#patterns: #types),*| async move {
                // This gives `?` and `return` their type.
                if let ::core::option::Option::Some(#value) = ::core::option::Option::None::<#result> {
                    return #value;
                }
                let #value: #result = #body;
                #value
            };
            ::std::vec![#(#witnesses.named(#names)),*]
        }
    })
}

/// Returns the names of the steps of `function`, unless it may have others.
pub(super) fn all_names(function: &ImplItemFn) -> Option<Vec<LitStr>> {
    let FnArg::Typed(input) = function.sig.inputs.last()? else {
        return None;
    };
    let Pat::Ident(job) = &*input.pat else {
        return None;
    };
    let mut finder = Finder {
        job: &job.ident,
        names: Vec::new(),
    };
    let is_complete =
        function.attrs.iter().all(is_inert) && finder.find_all(function.block.to_token_stream());
    is_complete.then_some(finder.names)
}

impl Finder<'_> {
    /// Collects the names in `tokens`. Returns `false` if they use the job in any other way that
    /// could begin a step, for example by passing it to a function.
    fn find_all(&mut self, tokens: TokenStream) -> bool {
        let tokens = Vec::from_iter(tokens);
        let mut index = 0;
        while let Some(token) = tokens.get(index) {
            let (before, rest) = tokens.split_at(index);
            index += 1;
            if let TokenTree::Group(group) = token
                && !self.find_all(group.stream())
            {
                return false;
            }
            if !is_word(token, self.job) {
                continue;
            }
            if let Some(name) = self.name_of_step(before, rest) {
                self.names.push(name);
                continue;
            }
            match rest {
                [_, dot, method, ..]
                    if is_punct(dot, '.')
                        && OTHER_METHODS.iter().any(|name| is_word(method, name)) => {}
                // `let job = &job;`
                [_, equals, and, same, end, ..]
                    if is_punct(equals, '=')
                        && is_punct(and, '&')
                        && is_word(same, self.job)
                        && is_punct(end, ';') =>
                {
                    index += 3;
                }
                _ => return false,
            }
        }
        true
    }

    fn rewrite(&mut self, tokens: TokenStream) -> TokenStream {
        let tokens = Vec::from_iter(tokens);
        let mut rewritten = TokenStream::new();
        let mut index = 0;
        while let Some(token) = tokens.get(index) {
            let (before, rest) = tokens.split_at(index);
            if let Some(name) = self.name_of_step(before, rest) {
                let witness = witness(self.names.len());
                self.names.push(name);
                let receiver = &rest[..3];
                let arguments = self.rewrite(rest[3].to_token_stream());
                let step = quote! { #(#receiver)* #arguments };
                rewritten.extend(quote_spanned! { token.span()=> #witness.of(#step) });
                index += 4;
                continue;
            }

            match token {
                TokenTree::Group(group) if !is_unknown_macro(before) => {
                    let mut copy = Group::new(group.delimiter(), self.rewrite(group.stream()));
                    copy.set_span(group.span());
                    rewritten.extend([TokenTree::Group(copy)]);
                }
                _ => rewritten.extend([token.clone()]),
            }
            index += 1;
        }
        rewritten
    }

    /// Returns the name if `rest` begins with `job.step("name", …)` or
    /// `job.step(format!("name"), …)`.
    fn name_of_step(&self, before: &[TokenTree], rest: &[TokenTree]) -> Option<LitStr> {
        let [
            TokenTree::Ident(job),
            dot,
            TokenTree::Ident(step),
            TokenTree::Group(arguments),
            ..,
        ] = rest
        else {
            return None;
        };
        let is_field = before.last().is_some_and(|token| is_punct(token, '.'));
        let is_call = is_punct(dot, '.') && arguments.delimiter() == Delimiter::Parenthesis;
        if job != self.job || step != "step" || !is_call || is_field {
            return None;
        }

        let arguments = Vec::from_iter(arguments.stream());
        let name = match &arguments[..] {
            [name, comma, ..] if is_punct(comma, ',') => name.clone(),
            [
                TokenTree::Ident(format),
                _,
                TokenTree::Group(text),
                comma,
                ..,
            ]
            | [
                _,
                TokenTree::Ident(format),
                _,
                TokenTree::Group(text),
                comma,
                ..,
            ] if format == "format" && is_punct(comma, ',') => text.stream().into_iter().next()?,
            _ => return None,
        };
        // A name that begins with a value could be that of any step.
        let name: LitStr = parse2(name.into()).ok()?;
        Some(name).filter(|name| !name.value().starts_with('{'))
    }
}

fn witness(number: usize) -> Ident {
    format_ident!("step_{number}", span = Span::mixed_site())
}

/// Returns `true` for one of the [`OBSTACLES`], and if the name `job` may get another meaning.
fn has_obstacle(tokens: TokenStream, job: &Ident) -> bool {
    let tokens = Vec::from_iter(tokens);
    let is_job = |token: &TokenTree| matches!(token, TokenTree::Ident(word) if word == job);
    tokens.iter().enumerate().any(|(index, token)| match token {
        TokenTree::Group(group) => has_obstacle(group.stream(), job),
        TokenTree::Ident(word) if word == job => {
            let is_borrowed = index > 0 && is_punct(&tokens[index - 1], '&');
            match &tokens[index + 1..] {
                // `let job = &job;`
                [equals, and, same, end, ..] if is_punct(equals, '=') => {
                    !(is_punct(and, '&') && is_job(same) && is_punct(end, ';'))
                }
                [next, ..] => !is_borrowed && !is_punct(next, '.'),
                [] => !is_borrowed,
            }
        }
        TokenTree::Ident(word) => OBSTACLES.iter().any(|obstacle| word == obstacle),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

/// Returns `true` if the body of a function compiles without this attribute.
fn is_inert(attr: &Attribute) -> bool {
    let known = [
        "job",
        "serde",
        "doc",
        "allow",
        "expect",
        "cfg",
        "instrument",
    ];
    let last = attr.path().segments.last();
    last.is_some_and(|last| known.iter().any(|name| last.ident == name))
}

/// Returns `true` if a group that follows these tokens may be the input of a macro that is not
/// known.
fn is_unknown_macro(before: &[TokenTree]) -> bool {
    let [.., TokenTree::Ident(name), mark] = before else {
        return false;
    };
    is_punct(mark, '!') && name != "if" && !MACROS.iter().any(|known| name == known)
}

fn is_word<T: ?Sized>(token: &TokenTree, word: &T) -> bool
where
    Ident: PartialEq<T>,
{
    matches!(token, TokenTree::Ident(found) if found == word)
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

/// The copy needs the exceptions of the original from lints that a crate denies.
fn as_allow(attr: &Attribute) -> Option<TokenStream> {
    let Meta::List(list) = &attr.meta else {
        return None;
    };
    let lints = &list.tokens;
    let is_exception = list.path.is_ident("allow") || list.path.is_ident("expect");
    is_exception.then(|| quote! { #[allow(#lints)] })
}

#[cfg(test)]
mod tests {
    use syn::parse_quote;

    use super::*;

    /// Returns the names of the steps that are found in a `body`.
    fn found(body: &str) -> Vec<String> {
        let function = format!("async fn pay(job: Job<Self>) -> R {{ {body} }}");
        let function = syn::parse_str(&function).unwrap();
        let block = parse_quote!(impl Order {});
        let method = method(&parse_quote!(types), &function, &block, &parse_quote!(R));
        let text = method.unwrap_or_default().to_string();
        let names = text.split(". named (\"").skip(1);
        Vec::from_iter(names.map(|rest| rest.split('"').next().unwrap().to_owned()))
    }

    #[test]
    fn steps_are_found_by_literals_and_formats_also_in_joins_and_in_other_steps() {
        let body = r#"
            let job = &job;
            try_join!(job.step("a", |_| job.step("b", work)), job.step(&format!("c {n}"), work))?;
            job.step(name, work); log!(job.step("d", work)); other.job.step("e", work); f(&job)"#;
        assert_eq!(found(body), ["a", "b", "c {n}"]);
    }

    #[test]
    fn the_names_are_only_complete_if_the_job_is_used_in_no_other_way() {
        let count = |rest: &str| {
            let function = format!(
                r#"async fn pay(job: Job<Self>) {{ job.step("a", |_| f(job.key())); {rest} }}"#
            );
            all_names(&syn::parse_str(&function).unwrap()).map(|names| names.len())
        };
        let known = r#"let job = &job; any!(job.step(format!("b {n}"), work));"#;
        assert_eq!(count(known), Some(2));
        for unknown in [
            "job.step(NAME, work)",
            r#"job.step(format!("{n}"), work)"#,
            "pay(&job)",
            "job.pay()",
            "let other = &job;",
        ] {
            assert_eq!(count(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn a_body_whose_copy_might_not_compile_is_not_copied() {
        for obstacle in [
            "let job = Traced(job);",
            "run(|job| 1);",
            "impl Order {}",
            "#[cfg(unix)] f();",
        ] {
            let body = format!(r#"{obstacle} job.step("a", work)"#);
            assert_eq!(found(&body), [""; 0], "{obstacle}");
        }
    }
}
