//! `Server`: the parsed impl block.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::{
    Error, Generics, ImplItem, ImplItemFn, ItemImpl, Type, Visibility, WhereClause, parse_quote,
    parse2,
};

use super::arguments::{Arguments, NO_NAME};
use super::events::Events;
use super::handler::{Handler, Kind};
use super::history::History;
use super::init::Init;
use super::jobs::{self, JobFunction};
use super::migration::{self, Migration};
use super::owned_type::{lifetimes_of, replace_self};
use super::{blocking, connections, parameters};
use crate::conditions::is_removed;

const NO_INIT: &str = "a server needs an `init` function that creates its state: write \
    `fn init(start: u64) -> Self { … }`; it can be async, and can return \
    `Result<Self, ExitReason>`. If another block has `init`, move these handlers there: a server \
    has one block with #[noex::server], whose handlers can call the methods of plain impl blocks";

/// The parsed impl block and arguments.
pub(crate) struct Server {
    pub(crate) ty: Type,
    pub(crate) name: Ident,
    /// The generics of the block. In the where clause, `Self` is replaced with the type of the
    /// server.
    pub(crate) generics: Generics,
    pub(crate) vis: Visibility,
    pub(crate) arguments: Arguments,
    pub(crate) migrations: Vec<Migration>,
    pub(crate) history: History,
    pub(crate) jobs: Vec<JobFunction>,
    pub(crate) init: Init,
    pub(crate) handlers: Vec<Handler>,
    pub(crate) events: Option<Events>,
    /// Whether the enum of continuations is generated.
    pub(crate) has_continues: bool,
    /// Identifies this release of a durable server.
    pub(crate) source_hash: u64,
}

impl Server {
    /// Parses the block. The error contains all errors that were found.
    pub(crate) fn read(arguments: Arguments, block: &ItemImpl) -> syn::Result<Self> {
        let name = name_of(block)?;
        let mut errors = Vec::new();
        let migrations = migration::read_all(&arguments, block, &mut errors);
        let history = History::read(&arguments, block, &mut errors);
        let jobs = jobs::read_all(&arguments, block, &mut errors);
        if arguments.blocking {
            blocking::check(&arguments, block, &mut errors);
        }

        let ty = (*block.self_ty).clone();

        if let Err(error) = check_protocol(&arguments, &block.generics) {
            errors.push(error);
        }

        let init = match functions(block).find(|function| function.sig.ident == "init") {
            Some(init) => Init::read(init, &ty),
            None => Err(Error::new_spanned(&block.self_ty, NO_INIT)),
        };
        if let Err(error) = &init {
            errors.push(error.clone());
        }

        let mut handlers = Vec::new();
        for function in functions(block).filter(|function| function.sig.ident != "init") {
            match Handler::read(&function.attrs, &function.sig, &ty, arguments.local) {
                Ok(handler) => handlers.extend(handler),
                Err(error) => errors.push(error),
            }
        }
        reject_duplicates(&handlers, &mut errors);
        let events = Events::read(&arguments, block);
        if let Err(error) = &events {
            errors.push(error.clone());
        }
        // The cast may be among the handlers that have errors.
        if errors.is_empty() {
            jobs::check_then(&jobs, &handlers, &mut errors);
            connections::check(&handlers, arguments.durable.is_some(), &mut errors);
        }

        if let Some(errors) = combine(errors) {
            return Err(errors);
        }
        let source_hash = match arguments.durable {
            Some(_) => parameters::source_hash(block),
            None => 0,
        };
        Ok(Self {
            source_hash,
            generics: own_generics(block, &ty)?,
            ty,
            name,
            vis: arguments.vis.clone().unwrap_or_else(|| parse_quote!(pub)),
            arguments,
            migrations,
            history,
            jobs,
            init: init?,
            handlers,
            events: events?,
            has_continues: has_continues(block),
        })
    }

    /// Returns the type that implements `GenServer`.
    pub(crate) fn process_type(&self) -> TokenStream {
        let ty = &self.ty;
        if self.arguments.blocking {
            quote! { __noex::blocking::OnThread<#ty> }
        } else {
            quote! { #ty }
        }
    }

    /// Returns the handlers of one kind.
    pub(crate) fn handlers(&self, kind: Kind) -> impl Iterator<Item = &Handler> {
        self.handlers
            .iter()
            .filter(move |handler| handler.kind == kind)
    }

    /// Returns the name of the enum for calls, casts or continuations.
    pub(crate) fn messages(&self, kind: Kind) -> Ident {
        let suffix = match kind {
            Kind::Cast => "Cast",
            Kind::Continue => "Continue",
            Kind::Call | Kind::Info | Kind::Terminate => "Call",
        };
        format_ident!("{}{suffix}", self.name, span = self.name_span())
    }

    /// Returns the name of the trait with the typed calls.
    pub(crate) fn client(&self) -> Ident {
        format_ident!("{}Client", self.name, span = self.name_span())
    }

    /// Returns `true` if the server has type parameters. The message enums then need an additional
    /// variant that uses all of them, because it is possible that no message does.
    pub(crate) fn has_types(&self) -> bool {
        self.generics.type_params().next().is_some()
    }

    /// Returns the attribute that disables lints in generated code, because users can't change this
    /// code.
    pub(crate) fn allow_attribute() -> TokenStream {
        quote! {
            #[allow(
                dead_code, missing_debug_implementations, private_bounds,
                private_interfaces, unconditional_recursion, unnameable_types, unreachable_code,
                unreachable_pub, unused_imports, unused_parens, unused_qualifications,
                unused_variables, clippy::all, clippy::pedantic, clippy::nursery, clippy::restriction
            )]
        }
    }

    /// Returns the span of the server's name, with the hygiene of the macro call. The user's lints
    /// then don't apply to names with this span.
    fn name_span(&self) -> Span {
        self.name.span().resolved_at(Span::call_site())
    }
}

/// Returns the functions of the block that `cfg` has not removed.
pub(crate) fn functions(block: &ItemImpl) -> impl Iterator<Item = &ImplItemFn> {
    block
        .items
        .iter()
        .filter_map(as_function)
        .filter(|function| !is_removed(&function.attrs))
}

/// Returns `true` if the block has a `#[continue_]` handler, even one that `cfg` has removed.
fn has_continues(block: &ItemImpl) -> bool {
    block
        .items
        .iter()
        .filter_map(as_function)
        .flat_map(|function| &function.attrs)
        .any(|attr| Kind::of(attr) == Some(Kind::Continue))
}

const fn as_function(item: &ImplItem) -> Option<&ImplItemFn> {
    match item {
        ImplItem::Fn(function) => Some(function),
        _ => None,
    }
}

/// Returns the name of the server, or an error if the block can't belong to a server.
pub(super) fn name_of(block: &ItemImpl) -> syn::Result<Ident> {
    if let Some((path, _)) = &block.trait_ {
        let hint = "#[noex::server] can't be used on a trait impl, because it generates \
                    `impl GenServer` itself: put the handlers into `impl Counter { … }`, and list \
                    protocols in `#[noex::server(implements(…))]`";
        return Err(Error::new_spanned(path, hint));
    }

    let borrows = "a server must own its state: remove the lifetime, and use `String` or `Arc<T>` \
                   instead of a reference";
    if let Some(lifetime) = block.generics.lifetimes().next() {
        return Err(Error::new_spanned(lifetime, borrows));
    }

    let last = match &*block.self_ty {
        Type::Path(path) if path.qself.is_none() => path.path.segments.last(),
        _ => None,
    };
    let Some(last) = last else {
        let hint = "a server must be a struct or an enum of this crate: write `impl Counter { … }`";
        return Err(Error::new_spanned(&block.self_ty, hint));
    };

    for lifetime in lifetimes_of(&last.arguments) {
        if lifetime.ident != "static" {
            return Err(Error::new_spanned(lifetime, borrows));
        }
    }
    Ok(last.ident.clone())
}

/// Returns one error that reports all of `errors`.
pub(crate) fn combine(errors: Vec<Error>) -> Option<Error> {
    errors.into_iter().reduce(|mut all, error| {
        all.combine(error);
        all
    })
}

fn reject_duplicates(handlers: &[Handler], errors: &mut Vec<Error>) {
    for (index, handler) in handlers.iter().enumerate() {
        let same = |earlier: &&Handler| earlier.kind == handler.kind;
        let mut earlier = handlers[..index].iter().filter(same);
        let hint = match handler.kind {
            Kind::Info if handler.role.is_some() && earlier.any(|other| other.role.is_some()) => {
                "there is already a #[presence] handler: merge the handlers"
            }
            Kind::Info => {
                let ty = |handler: &Handler| {
                    let message = handler.inputs.first();
                    message.map(|input| input.ty.to_token_stream().to_string())
                };
                if !earlier.any(|earlier| ty(earlier) == ty(handler)) {
                    continue;
                }
                "there is already an #[info] handler for this type: merge the handlers, or wrap \
                 the message in a type of its own"
            }
            Kind::Continue
                if handler.inputs.is_empty() && earlier.any(|other| other.inputs.is_empty()) =>
            {
                "there is already a #[continue_] handler without parameters, which runs after \
                 `init`: merge the handlers, or add a parameter, `step: u32`, and call this one \
                 with `cx.continue_with(…)`"
            }
            Kind::Terminate if earlier.next().is_some() => {
                "there is already a #[terminate] handler: merge the handlers"
            }
            Kind::Continue | Kind::Terminate | Kind::Call | Kind::Cast => continue,
        };
        errors.push(Error::new(handler.name.span(), hint));
    }
}

fn own_generics(block: &ItemImpl, ty: &Type) -> syn::Result<Generics> {
    let mut generics = block.generics.clone();
    if let Some(clause) = &block.generics.where_clause {
        let clause: WhereClause = parse2(replace_self(clause.to_token_stream(), ty))?;
        generics.where_clause = Some(clause);
    }
    Ok(generics)
}

fn check_protocol(arguments: &Arguments, generics: &Generics) -> syn::Result<()> {
    let Some(name) = &arguments.protocol else {
        return Ok(());
    };
    let is_generic = !generics.params.is_empty();
    if is_generic && arguments.durable.is_some() {
        let hint = "a durable server can't be generic: use concrete types";
        return Err(Error::new_spanned(name, hint));
    }
    if name.fits(generics) {
        return Ok(());
    }

    let hint = if is_generic {
        "each concrete type of a generic server needs a different name: remove `protocol`, or use \
         a constant that depends on all parameters, as in `protocol = T::SERVER_NAME`"
    } else {
        NO_NAME
    };
    Err(Error::new_spanned(name, hint))
}
