//! Generates `impl GenServer`, which passes each message to its handler.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::Ident;
use syn::spanned::Spanned;

use super::block::Server;
use super::connections;
use super::flow::split;
use super::handler::{Handler, Kind};
use super::messages::checks;
use super::outcome::Outcome;

/// Generates `impl GenServer for Counter`.
pub(crate) fn expand(server: &Server) -> TokenStream {
    let ty = &server.ty;
    let (parameters, types, clause) = server.generics.split_for_impl();
    let calls = server.messages(Kind::Call);
    let casts = server.messages(Kind::Cast);
    let arguments = server.init.arguments();

    let parts = [
        init(server),
        movable(server).unwrap_or_default(),
        handle_messages(server, Kind::Call),
        handle_messages(server, Kind::Cast),
        handle_info(server),
        handle_continue(server),
        terminate(server),
        describe(server).unwrap_or_default(),
        protocol(server).unwrap_or_default(),
        protocols(server),
        message_name(server, Kind::Call, "call_name"),
        cast_name(server),
        mutating_calls(server),
        connect_call(server).unwrap_or_default(),
        super::events::constant(server).unwrap_or_default(),
        super::entity::key_codec(server),
        super::casts::has_casts(server),
        super::local_messages::constant(server),
        super::casts::message_timeout(server),
        super::parameters::constant(server),
    ];

    let allow_attribute = Server::allow_attribute();
    let is_local = server.arguments.local;
    let server_trait = if server.arguments.blocking {
        quote! { __noex::blocking::BlockingServer }
    } else {
        quote! { __noex::GenServer }
    };
    quote! {
        #[automatically_derived]
        #allow_attribute
        impl #parameters #server_trait for #ty #clause {
            type Args = #arguments;
            type Call = #calls #types;
            type Cast = #casts #types;
            const IS_LOCAL: ::core::primitive::bool = #is_local;
            #(#parts)*
        }
    }
}

/// Returns an identifier for the generated code that can't conflict with the user's names.
pub(crate) fn local(name: &str) -> Ident {
    Ident::new(name, Span::mixed_site())
}

/// Generates the signature of a callback without its result. `cx` follows the `inputs`.
fn callback(server: &Server, name: &str, inputs: &TokenStream) -> TokenStream {
    let name = format_ident!("{name}");
    let cx = local("cx");
    if server.arguments.blocking {
        quote! { fn #name(#inputs, #cx: &mut __noex::blocking::BlockingContext<Self>) }
    } else {
        quote! { async fn #name(#inputs, #cx: &mut __noex::Context<Self>) }
    }
}

fn init(server: &Server) -> TokenStream {
    let cx = local("cx");
    let arguments = local("arguments");
    let names: Vec<Ident> = (0..server.init.inputs.len())
        .map(|index| local(&format!("argument_{index}")))
        .collect();
    let pattern = match names.as_slice() {
        [name] => quote! { #name },
        names => quote! { (#(#names),*) },
    };

    let context = if server.init.takes_context {
        quote! { #cx }
    } else {
        TokenStream::new()
    };
    let mut made = quote! { Self::init(#(#names,)* #context) };
    if server.init.is_async {
        made.extend(quote! { .await });
    }
    let made = if server.init.is_fallible {
        let error = local("error");
        quote! { #made.map_err(|#error| __noex::__private::exit_reason(#error).reason()) }
    } else {
        quote! { ::core::result::Result::Ok(#made) }
    };

    let continues = first_continuation(server);
    let head = callback(server, "init", &quote! { #arguments: Self::Args });
    quote! {
        #head -> ::core::result::Result<Self, __noex::ExitReason> {
            let #pattern = #arguments;
            #continues
            #made
        }
    }
}

/// Generates the requests to run the `#[continue_]` handler without parameters, and to wait for the
/// clients of a `#[connect]` handler, if the server has these.
fn first_continuation(server: &Server) -> TokenStream {
    let cx = local("cx");
    let mut requests: TokenStream = server
        .handlers(Kind::Continue)
        .filter(|handler| handler.inputs.is_empty())
        .map(|handler| {
            let variant = &handler.variant;
            let enumeration = server.messages(Kind::Continue);
            let (_, types, _) = server.generics.split_for_impl();
            let types = types.as_turbofish();
            quote! { #cx.continue_with(#enumeration #types::#variant); }
        })
        .collect();
    let mut calls = server.handlers(Kind::Call);
    if calls.any(|call| connections::connect_of(call).is_some()) {
        requests.extend(quote! { __noex::__private::connections::begin(#cx); });
    }
    requests
}

/// Generates the items for a state that can move. If the state can't be encoded, the compiler
/// reports that at the keyword `movable` or `durable`.
fn movable(server: &Server) -> Option<TokenStream> {
    let arguments = &server.arguments;
    let keyword = arguments.durable.as_ref().or(arguments.movable.as_ref())?;
    let span = keyword.span();
    let codec = super::migration::state_codec(server, span);
    let codec = server.history.extend_codec(codec);
    let cx = local("cx");
    let continues = first_continuation(server);
    Some(quote! {
        const STATE_CODEC: ::core::option::Option<__noex::gen_server::StateCodec<Self>> = #codec;
        fn after_move(&mut self, #cx: &mut __noex::Context<Self>) {
            #continues
        }
    })
}

fn handle_messages(server: &Server, kind: Kind) -> TokenStream {
    let is_call = kind == Kind::Call;
    if !is_call && server.handlers(kind).next().is_none() {
        return TokenStream::new();
    }

    let (method, ty) = if is_call {
        ("handle_call", quote! { Self::Call })
    } else {
        ("handle_cast", quote! { Self::Cast })
    };

    let message = local("message");
    let checks = if is_call && !server.arguments.local {
        let is_entity = server.arguments.entity.is_some();
        checks(&server.handlers, &server.generics, is_entity)
    } else {
        TokenStream::new()
    };
    let arms = server.handlers(kind).map(|handler| arm(server, handler));
    let never = unused_arm(server, kind);

    let head = callback(server, method, &quote! { &mut self, #message: #ty });
    quote! {
        #head -> __noex::Flow {
            use __noex::__private::NoMessage as _;
            #checks
            match #message { #(#arms)* #never }
        }
    }
}

/// Generates a `method` that returns the name of a message's handler, for metrics and stories.
fn message_name(server: &Server, kind: Kind, method: &str) -> TokenStream {
    let method = format_ident!("{method}");
    let message = local("message");
    let enumeration = server.messages(kind);
    let (_, types, _) = server.generics.split_for_impl();
    let arms = server.handlers(kind).map(|handler| {
        let variant = &handler.variant;
        let name = handler.name.to_string();
        quote! { #enumeration::#variant { .. } => #name, }
    });
    let never = unused_arm(server, kind);
    quote! {
        fn #method(#message: &#enumeration #types) -> &'static ::core::primitive::str {
            match *#message { #(#arms)* #never }
        }
    }
}

/// Other servers get the names of their casts from serde.
fn cast_name(server: &Server) -> TokenStream {
    if server.arguments.local && !server.arguments.blocking {
        message_name(server, Kind::Cast, "__cast_name")
    } else {
        TokenStream::new()
    }
}

/// Generates `MUTATING_CALLS`, so that `until` can refuse such a call before it is sent.
fn mutating_calls(server: &Server) -> TokenStream {
    let calls = server.handlers(Kind::Call).filter(|call| call.is_mut);
    let names = calls.map(|call| call.name.to_string());
    quote! { const MUTATING_CALLS: &'static [&'static ::core::primitive::str] = &[#(#names),*]; }
}

/// Generates `CONNECT_CALL`, so that an overloaded server refuses no request for a snapshot.
fn connect_call(server: &Server) -> Option<TokenStream> {
    if server.arguments.blocking {
        return None;
    }
    let mut calls = server.handlers(Kind::Call);
    let handler = calls.find(|call| connections::connect_of(call).is_some())?;
    let name = handler.name.to_string();
    Some(quote! { const CONNECT_CALL: &'static ::core::primitive::str = #name; })
}

fn arm(server: &Server, handler: &Handler) -> TokenStream {
    let names: Vec<Ident> = (0..handler.inputs.len())
        .map(|index| local(&format!("input_{index}")))
        .collect();
    let reply = local("reply");
    let bound: Vec<&Ident> = names.iter().chain([&reply]).collect();
    let enumeration = server.messages(handler.kind);
    let pattern = handler.fill(&enumeration, &bound[..handler.fields().len()]);

    let handled = handled(handler, &names);
    let answer = local("answer");
    let flow = local("flow");
    let sent = if server.arguments.local {
        quote! { __noex::gen_server::NodeLocal(#answer) }
    } else {
        quote! { #answer }
    };
    let body = match &handler.outcome {
        Outcome::Reply(_) if let Some(connect) = connections::connect_of(handler) => {
            connections::answer(connect, &names, &handled)
        }
        Outcome::Reply(_) => quote! {
            let #answer = #handled;
            #reply.send(#sent);
            __noex::Flow::Continue
        },
        Outcome::ReplyAndFlow { flow: second, .. } => {
            let split = split(second, &handled);
            quote! {
                let (#answer, #flow) = #split;
                #reply.send(#sent);
                #flow
            }
        }
        Outcome::Nothing | Outcome::Flow | Outcome::Fallible(_) | Outcome::DeferredReply { .. } => {
            flow_of(handler, &handled)
        }
    };

    let cx = local("cx");
    if server.arguments.durable.is_some() && !handler.is_mut {
        quote! { #pattern => { #cx.set_read_only(); #body } }
    } else {
        quote! { #pattern => { #body } }
    }
}

/// Generates the call of the handler with `inputs`. If its future is not `Send`, the compiler
/// reports that at the name of the handler.
pub(super) fn handled(handler: &Handler, inputs: &[Ident]) -> TokenStream {
    let cx = local("cx");
    let name = &handler.name;
    let inputs = handler.parameters(inputs);
    let context = if handler.takes_context {
        quote! { #cx }
    } else {
        TokenStream::new()
    };
    if handler.is_async {
        quote_spanned! { name.span()=>
            __noex::__private::require_send(Self::#name(self, #(#inputs,)* #context)).await
        }
    } else {
        quote! { Self::#name(self, #(#inputs,)* #context) }
    }
}

/// Generates the call of the handler, with a `Flow` as its result.
pub(super) fn flow_of(handler: &Handler, handled: &TokenStream) -> TokenStream {
    match &handler.outcome {
        Outcome::Flow
        | Outcome::DeferredReply {
            gives_flow: true, ..
        } => handled.clone(),
        Outcome::Fallible(span) => {
            let cx = local("cx");
            let value = Ident::new("__value", *span);
            quote_spanned! { *span=>
                match #handled {
                    ::core::result::Result::Ok(#value) => {
                        __noex::__private::NoReply::into_flow(#value)
                    }
                    ::core::result::Result::Err(#value) => __noex::__private::failed(
                        #cx,
                        __noex::__private::exit_reason(#value).reason(),
                    ),
                }
            }
        }
        Outcome::Nothing
        | Outcome::DeferredReply { .. }
        | Outcome::Reply(_)
        | Outcome::ReplyAndFlow { .. } => {
            quote! { #handled; __noex::Flow::Continue }
        }
    }
}

fn handle_info(server: &Server) -> TokenStream {
    if server.handlers(Kind::Info).next().is_none() {
        return TokenStream::new();
    }

    let cx = local("cx");
    let info = local("info");
    let message = local("message");
    let next = local("next");

    let arm = |handler: &Handler, select: &str| {
        let ty = &handler.inputs[0].ty;
        let select = Ident::new(select, ty.span());
        let flow = flow_of(handler, &handled(handler, std::slice::from_ref(&message)));
        let flow = quote! { let #next = { #flow }; return #next; };
        quote_spanned! { ty.span()=>
            let #info = match __noex::__private::#select::<#ty>(#info) {
                ::core::result::Result::Ok(#message) => { #flow }
                ::core::result::Result::Err(#next) => #next,
            };
        }
    };

    // A type named `Info` is either the user's, or that of noex, which takes all that is left.
    let handlers = || server.handlers(Kind::Info);
    let typed = handlers().map(|handler| {
        if is_named_info(handler) {
            arm(handler, "own_info_as")
        } else {
            arm(handler, "info_as")
        }
    });
    let others = handlers()
        .filter(|handler| is_named_info(handler))
        .map(|handler| arm(handler, "any_info_as"));

    let head = callback(
        server,
        "handle_info",
        &quote! { &mut self, #info: __noex::Info },
    );
    quote! {
        #head -> __noex::Flow {
            #(#typed)*
            #(#others)*
            __noex::__private::unhandled(#cx, &#info)
        }
    }
}

fn is_named_info(handler: &Handler) -> bool {
    super::owned_type::last_segment(&handler.inputs[0].ty).is_some_and(|(name, _)| name == "Info")
}

fn handle_continue(server: &Server) -> TokenStream {
    if server.handlers(Kind::Continue).next().is_none() {
        return TokenStream::new();
    }

    let cx = local("cx");
    let value = local("value");
    let message = local("message");
    let enumeration = server.messages(Kind::Continue);
    let (_, types, _) = server.generics.split_for_impl();
    let arms = server
        .handlers(Kind::Continue)
        .map(|handler| arm(server, handler));
    let never = unused_arm(server, Kind::Continue);

    let boxed = quote! { ::std::boxed::Box<dyn ::core::any::Any + ::core::marker::Send> };
    let head = callback(
        server,
        "handle_continue",
        &quote! { &mut self, #value: #boxed },
    );
    quote! {
        #head -> __noex::Flow {
            let #message: #enumeration #types = match #value.downcast() {
                ::core::result::Result::Ok(#message) => *#message,
                ::core::result::Result::Err(_) => {
                    return __noex::__private::unhandled_continue(#cx.pid());
                }
            };
            match #message { #(#arms)* #never }
        }
    }
}

/// Generates the match arm for the `__Unused` variant, which can't be constructed.
fn unused_arm(server: &Server, kind: Kind) -> TokenStream {
    if !server.has_types() {
        return TokenStream::new();
    }
    let never = local("never");
    let enumeration = server.messages(kind);
    quote! { #enumeration::__Unused(#never, _) => match #never {}, }
}

fn terminate(server: &Server) -> TokenStream {
    let Some(handler) = server.handlers(Kind::Terminate).next() else {
        return TokenStream::new();
    };
    let reason = local("reason");
    let reasons = vec![reason.clone(); handler.inputs.len()];
    let handled = handled(handler, &reasons);
    let head = callback(
        server,
        "terminate",
        &quote! { &mut self, #reason: &__noex::ExitReason },
    );
    quote! {
        const HAS_TERMINATE: ::core::primitive::bool = true;
        #head {
            #handled
        }
    }
}

/// Generates `describe`. If the state does not implement `Debug`, the compiler reports that at the
/// keyword `debug`.
fn describe(server: &Server) -> Option<TokenStream> {
    let debug = server.arguments.debug.as_ref()?;
    let state = quote_spanned! { debug.span()=> __noex::__private::debug_text(self) };
    Some(quote! {
        fn describe(&self) -> ::core::option::Option<::std::string::String> {
            ::core::option::Option::Some(#state)
        }
    })
}

fn protocol(server: &Server) -> Option<TokenStream> {
    let name = server.arguments.protocol.as_ref()?.expression();
    Some(quote! {
        fn protocol() -> &'static str {
            #name
        }
    })
}

fn protocols(server: &Server) -> TokenStream {
    if server.arguments.implements.is_empty() {
        return quote! { const __MAY_HAVE_PROTOCOLS: ::core::primitive::bool = false; };
    }
    let accepted = server.arguments.implements.iter().map(
        |path| quote_spanned! { path.span()=> __noex::gen_server::Accepted::of::<dyn #path>() },
    );
    let process = server.process_type();
    quote! {
        fn protocols() -> &'static [__noex::gen_server::Accepted<#process>] {
            const { &[#(#accepted),*] }
        }
    }
}
