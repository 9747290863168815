//! `JobFunction`: a function with `#[job]`. Generates `impl HasJobs`, and a type for the arguments of
//! each function.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{
    Attribute, Error, FnArg, Generics, ImplItemFn, ItemImpl, LitStr, ReturnType, Signature, Type,
    parse_quote,
};

use super::arguments::Arguments;
use super::block::{Server, functions};
use super::handler::{Handler, Kind};
use super::job_names::{self, StoredNames};
use super::job_options::{Options, Per};
use super::message_serde::MessageSerde;
use super::owned_type::{is_context, last_segment, replace_self_type};
use super::{job_steps, messages};

const SIGNATURE: &str = "a job runs outside of its entity, so it has no `self` and no context: write \
    `async fn work(argument: String, job: Job<Self>) -> Result<T, Failure>`";

const NO_JOB: &str = "a job takes `job: Job<Self>` as its last parameter, also if it does not use it: \
    write it exactly so, and import `noex::job::Job`";

const THEN: &str = "`then` must name a cast of this block: write \
    `#[cast] fn finished(&mut self, id: JobId, result: Result<T, JobError>)`";

/// A function with `#[job]`.
pub(crate) struct JobFunction {
    /// The arguments, as if they were those of a cast.
    pub(super) call: Handler,
    result: Type,
    options: Options,
    /// The method that returns the types of its steps, if any is known.
    step_types: Option<TokenStream>,
    /// Empty unless all names are known.
    step_names: Vec<LitStr>,
}

/// Returns `true` for `#[job]` on a function with a parameter `Job<Self>`, or on one that the
/// `block` uses as a job. On other functions, it is an attribute of another crate.
pub(crate) fn is_marker(attr: &Attribute, signature: &Signature, block: &ItemImpl) -> bool {
    attr.path().is_ident("job")
        && (signature.inputs.iter().any(is_job)
            || is_started(&signature.ident, block)
            || has_own_then(attr, block))
}

/// Returns `true` if a handler calls `.job().name` on its context.
fn is_started(name: &Ident, block: &ItemImpl) -> bool {
    let compact = |tokens: TokenStream| tokens.to_string().replace(char::is_whitespace, "");
    functions(block).any(|function| {
        let Some(FnArg::Typed(cx)) = function.sig.inputs.last() else {
            return false;
        };
        let start = format!("{}.job().{name}(", compact(cx.pat.to_token_stream()));
        is_context(&cx.ty) && compact(function.block.to_token_stream()).contains(&start)
    })
}

/// Returns `true` if the attribute has noex's options, and its `then` names a cast of the block.
fn has_own_then(attr: &Attribute, block: &ItemImpl) -> bool {
    let Ok(Options {
        then: Some(then), ..
    }) = Options::read(attr)
    else {
        return false;
    };
    let is_cast = |attr| Kind::of(attr) == Some(Kind::Cast);
    functions(block).any(|cast| cast.sig.ident == then && cast.attrs.iter().any(is_cast))
}

/// Parses the jobs of a block, and adds their mistakes to `errors`.
pub(super) fn read_all(
    arguments: &Arguments,
    block: &ItemImpl,
    errors: &mut Vec<Error>,
) -> Vec<JobFunction> {
    let mut jobs = Vec::new();
    for function in functions(block) {
        let Some(marker) = function
            .attrs
            .iter()
            .find(|attr| is_marker(attr, &function.sig, block))
        else {
            continue;
        };
        if arguments.durable.is_none() || arguments.entity.is_none() {
            let hint = "only a durable entity can have jobs: write \
                        `#[noex::server(entity, durable, protocol = \"order\")]`";
            errors.push(Error::new_spanned(marker, hint));
            continue;
        }

        match JobFunction::read(marker, function, block) {
            Ok(job) => jobs.push(job),
            Err(error) => errors.push(error),
        }
    }
    job_names::check_distinct(&Vec::from_iter(jobs.iter().map(|job| &job.call)), errors);
    jobs
}

/// Checks that each `then` names a cast with two parameters.
pub(super) fn check_then(jobs: &[JobFunction], handlers: &[Handler], errors: &mut Vec<Error>) {
    for job in jobs {
        if let Some(then) = &job.options.then
            && job.then(handlers).is_none()
        {
            errors.push(Error::new(then.span(), THEN));
        }
    }
}

impl JobFunction {
    fn read(marker: &Attribute, function: &ImplItemFn, block: &ItemImpl) -> syn::Result<Self> {
        let server = &block.self_ty;
        let options = Options::read(marker)?;
        let mut signature = function.sig.clone();
        if !signature.inputs.iter().any(is_job) {
            return Err(Error::new(signature.ident.span(), NO_JOB));
        }
        let is_last = signature.inputs.last().is_some_and(is_job);
        let is_plain = is_last
            && signature.receiver().is_none()
            && signature.asyncness.is_some()
            && !function.attrs.iter().any(|attr| Kind::of(attr).is_some());
        let (true, ReturnType::Type(_, result)) = (is_plain, &function.sig.output) else {
            return Err(Error::new(signature.ident.span(), SIGNATURE));
        };

        // The parameters before the `Job` are a message, so they are read like those of a cast.
        signature.inputs.pop();
        signature.inputs.insert(0, parse_quote!(&self));
        signature.output = ReturnType::Default;
        let mut attrs = function.attrs.clone();
        attrs.push(parse_quote!(#[cast]));
        let call = Handler::read(&attrs, &signature, server, false)?;
        let Some(call) = call.filter(|call| !call.takes_context) else {
            return Err(Error::new(signature.ident.span(), SIGNATURE));
        };

        if let Some(per) = &options.per {
            per.check(&call.inputs)?;
        }

        let method = step_types_method(&call.name);
        Ok(Self {
            step_types: job_steps::method(&method, function, block, result),
            step_names: job_steps::all_names(function).unwrap_or_default(),
            call,
            result: replace_self_type(result, server)?,
            options,
        })
    }

    fn then<'a>(&self, handlers: &'a [Handler]) -> Option<&'a Handler> {
        let name = self.options.then.as_ref()?;
        handlers
            .iter()
            .filter(|handler| handler.kind == Kind::Cast)
            .find(|cast| cast.name == *name && cast.inputs.len() == 2)
    }

    /// Returns the name of the enum for its arguments.
    fn arguments(&self) -> Ident {
        format_ident!("__Job_{}", self.call.name.unraw())
    }

    /// Generates the key of `per`. `pattern` gives the arguments the names in `values`.
    fn key(&self, owner: &Type, pattern: &TokenStream, values: &[Ident]) -> TokenStream {
        let owner_type = quote! { <#owner as __noex::entity::Entity>::Key };
        let owner = Ident::new("owner", Span::mixed_site());
        let inputs = &self.call.inputs;
        let (ty, value) = match self.options.per.as_ref().map(|per| Per::index(per, inputs)) {
            None => (quote! { () }, TokenStream::new()),
            Some(None) => (owner_type.clone(), quote! { #owner }),
            Some(Some(index)) => {
                let ty = &inputs[index].ty;
                let value = &values[index];
                (quote! { #ty }, quote! { let #pattern = self; #value })
            }
        };
        quote! {
            type Key = #ty;

            fn key(self, #owner: #owner_type) -> Self::Key {
                #value
            }
        }
    }

    /// Generates that enum, and its `impl JobCall`.
    fn expand(&self, server: &Server, stored_name: &str) -> TokenStream {
        let Self { call, result, .. } = self;
        let ty = &server.ty;
        let name = &call.name;
        let arguments = self.arguments();
        let generics = Generics::default();
        let serde = MessageSerde::new(&arguments, &generics, [call]);
        let derives = serde.derives();
        let variant = messages::variant(call, false, serde.is_derived());
        let serde = serde.impls();
        let checks = messages::checks(std::slice::from_ref(call), &generics, false);
        let value = |index| format_ident!("value_{index}", span = Span::mixed_site());
        let values = Vec::from_iter((0..call.inputs.len()).map(value));
        let pattern = call.message(&arguments, &values, &TokenStream::new());
        let options = self.options.expand(stored_name, &self.step_names);
        let key = self.key(ty, &pattern, &values);
        let (step_types_impl, step_types) = match &self.step_types {
            Some(method) => {
                let name = step_types_method(name);
                (quote! { impl #ty { #method } }, quote! { <#ty>::#name() })
            }
            None => (TokenStream::new(), quote! { ::std::vec::Vec::new() }),
        };
        let [job, id, outcome] =
            ["job", "id", "outcome"].map(|name| Ident::new(name, Span::mixed_site()));
        let then = match self.then(&server.handlers) {
            Some(cast) => {
                let given =
                    [(&id, &cast.inputs[0]), (&outcome, &cast.inputs[1])].map(|(value, input)| {
                        quote_spanned! { input.ty.span()=> __noex::__private::for_then(#value) }
                    });
                let message =
                    cast.message(&server.messages(Kind::Cast), &given, &TokenStream::new());
                quote! { ::core::option::Option::Some(#message) }
            }
            None => quote! { ::core::option::Option::None },
        };
        let result = quote_spanned! { result.span()=> type Result = #result; };
        quote! {
            #derives
            #[allow(non_camel_case_types)]
            enum #arguments { #variant }
            #serde
            #step_types_impl

            impl __noex::__private::JobCall for #arguments {
                type Owner = #ty;
                #result
                const OPTIONS: __noex::__private::JobOptions = #options;
                #key

                fn run(
                    self,
                    #job: __noex::job::Job<#ty>,
                ) -> impl ::core::future::Future<Output = Self::Result> + ::core::marker::Send {
                    #checks
                    let #pattern = self;
                    <#ty>::#name(#(#values,)* #job)
                }

                fn step_types() -> ::std::vec::Vec<__noex::__private::StepType> {
                    #step_types
                }

                fn then(
                    #id: __noex::job::JobId,
                    #outcome: ::core::result::Result<
                        <Self::Result as __noex::__private::JobResult>::Value,
                        __noex::job::JobError,
                    >,
                ) -> ::core::option::Option<<#ty as __noex::GenServer>::Cast> {
                    #then
                }
            }
        }
    }

    /// Generates its method on the result of `cx.job()`.
    fn method(&self) -> TokenStream {
        let name = &self.call.name;
        let docs = self.call.documentation();
        let names = Vec::from_iter(self.call.inputs.iter().map(|input| &input.name));
        let types = self.call.inputs.iter().map(|input| &input.ty);
        let arguments = self.arguments();
        let message = self.call.message(&arguments, &names, &TokenStream::new());
        quote! {
            #docs
            pub fn #name(self, #(#names: #types),*) -> __noex::job::JobId {
                self.0.start(&<#arguments as __noex::__private::JobCall>::OPTIONS, #message)
            }
        }
    }
}

/// The types have no path, so that no name can clash. A durable server is never generic.
pub(super) fn expand(server: &Server) -> TokenStream {
    if server.jobs.is_empty() {
        return TokenStream::new();
    }
    let ty = &server.ty;
    let allow_attribute = Server::allow_attribute();
    let methods = server.jobs.iter().map(JobFunction::method);
    let names = StoredNames::of_all(&Vec::from_iter(server.jobs.iter().map(|job| &job.call)));

    // Each name of a function has queues of its own.
    let mut calls = Vec::new();
    let mut arguments = Vec::new();
    let mut options = Vec::new();
    for (job, StoredNames { main, aliases }) in server.jobs.iter().zip(names) {
        calls.push(job.expand(server, &main));
        let call = job.arguments();
        let own = quote! { <#call as __noex::__private::JobCall>::OPTIONS };
        arguments.extend(vec![call; 1 + aliases.len()]);
        options.push(own.clone());
        options.extend(aliases.iter().map(|alias| {
            quote! {
                __noex::__private::JobOptions {
                    name: #alias,
                    alias_of: ::core::option::Option::Some(#main),
                    ..#own
                }
            }
        }));
    }

    let new = Ident::new("new", Span::mixed_site());
    quote! {
        #allow_attribute
        const _: () = {
            #(#calls)*

            /// A builder that enqueues a job, with a method for each job function.
            #[must_use = "nothing is stored until the method of a job is called"]
            pub struct __Jobs<'__a>(__noex::__private::NewJob<'__a>);

            impl __Jobs<'_> {
                #(#methods)*
            }

            #[automatically_derived]
            impl __noex::job::HasJobs for #ty {
                type Jobs<'__a> = __Jobs<'__a>;
                const JOB_OPTIONS: &'static [__noex::__private::JobOptions] = &[#(#options),*];
                fn jobs(#new: __noex::__private::NewJob<'_>) -> Self::Jobs<'_> {
                    __Jobs(#new)
                }
            }

            impl __noex::__private::JobFunctions for #ty {
                const ALL: &'static [__noex::__private::JobFunction] =
                    &[#(__noex::__private::job_function::<#arguments>(#options)),*];
            }

            __noex::__private::inventory::submit! {
                __noex::__private::JobsOfType(<#ty as __noex::__private::JobFunctions>::ALL)
            }
        };
    }
}

/// Generates the constant of `impl Entity` that has the functions.
pub(super) fn functions_of_entity(server: &Server) -> TokenStream {
    if server.jobs.is_empty() {
        return TokenStream::new();
    }
    quote! {
        const JOB_FUNCTIONS: &'static [__noex::__private::JobFunction] =
            <Self as __noex::__private::JobFunctions>::ALL;
    }
}

fn step_types_method(function: &Ident) -> Ident {
    format_ident!(
        "__step_types_of_{}",
        function.unraw(),
        span = Span::call_site()
    )
}

fn is_job(input: &FnArg) -> bool {
    let FnArg::Typed(input) = input else {
        return false;
    };
    let Some((name, arguments)) = last_segment(&input.ty) else {
        return false;
    };
    let is_self = |ty: &Type| matches!(ty, Type::Path(path) if path.path.is_ident("Self"));
    name == "Job" && matches!(arguments[..], [owner] if is_self(owner))
}

#[cfg(test)]
mod tests {
    use super::super::job_options::{NO_TIMEOUT, OPTIONS, PER};
    use super::*;

    #[test]
    fn each_mistake_in_a_job_is_reported_with_a_hint() {
        let job = "#[job(timeout = T)] async fn pay(job: Job<Self>) -> Result<(), Failure> {}";
        let entity = r#"entity, durable, protocol = "p""#;
        let mistakes = [
            ("entity", job.into(), "only a durable entity"),
            (entity, job.replace("(timeout = T)", ""), NO_TIMEOUT),
            (entity, job.replace("= T", "= T, retries = 1"), OPTIONS),
            (entity, job.replace("= T", "= T, then = paid"), THEN),
            (entity, job.replace("= T", "= T, per = tenant"), PER),
            (entity, job.replace("= T", "= T, per(limit = 3)"), PER),
            (entity, job.replace("= T", "= T, per(a, b)"), PER),
            (entity, job.replace("= T", "= T, per(user.id)"), PER),
            (
                entity,
                job.replace("= T", "= T, per(user)"),
                "no parameter `user`",
            ),
            (entity, job.replace("= T", "= T, rate = 10"), "needs a unit"),
            (
                entity,
                job.replace("= T", "= T, rate = 10/s"),
                "needs a unit",
            ),
            (entity, job.replace("async", ""), SIGNATURE),
            (entity, job.replace("(job", "(&self, job"), SIGNATURE),
            (
                entity,
                job.replace("Self>)", "Self>, cents: u64)"),
                SIGNATURE,
            ),
            (entity, job.replace("(job", "(card: &str, job"), "String"),
        ];
        for (arguments, function, hint) in mistakes {
            let block = format!("impl Order {{ fn init(key: u64) -> Self {{}} {function} }}");
            let arguments = arguments.parse().unwrap();
            let expanded = crate::server::expand(&arguments, &block.parse().unwrap()).to_string();
            assert!(expanded.contains("compile_error"), "{expanded}");
            assert!(expanded.replace('\\', "").contains(hint), "{expanded}");
        }
    }
}
