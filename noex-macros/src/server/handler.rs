//! `Handler`: a method with a marker such as `#[call]`.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::{
    Attribute, Error, FnArg, Meta, Pat, Receiver, ReceiverKind, Safety, Signature, Type,
    TypeReference,
};

use super::connections::{self, Role};
use super::messages::Shape;
use super::outcome::Outcome;
use super::owned_type::{
    self, Usage, is_context, last_segment, replace_self_type, reply_to_argument,
};
use super::reserved_names;
use super::serde_attributes::{self, SerdeAttributes};

/// The kind of message that a method handles, according to its marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Call,
    Cast,
    Info,
    Continue,
    Terminate,
}

/// A method with a marker. In its types, `Self` is replaced with the type of the server.
pub(crate) struct Handler {
    pub(crate) kind: Kind,
    pub(crate) name: Ident,
    /// The name of the message's enum variant.
    pub(crate) variant: Ident,
    pub(crate) docs: Vec<Attribute>,
    pub(crate) serde: SerdeAttributes,
    pub(crate) is_async: bool,
    /// Whether it takes `&mut self`.
    pub(crate) is_mut: bool,
    pub(crate) inputs: Vec<Input>,
    pub(crate) takes_context: bool,
    pub(crate) outcome: Outcome,
    pub(crate) role: Option<Role>,
}

impl Kind {
    /// Returns the kind for a marker, or `None` for other attributes.
    pub(crate) fn of(attr: &Attribute) -> Option<Self> {
        match attr.path().get_ident()?.to_string().as_str() {
            "call" | "connect" => Some(Self::Call),
            "cast" => Some(Self::Cast),
            "info" | "presence" => Some(Self::Info),
            "continue_" => Some(Self::Continue),
            "terminate" => Some(Self::Terminate),
            _ => None,
        }
    }
}

impl Handler {
    /// Parses a method. Returns `None` if it has no marker.
    pub(crate) fn read(
        attrs: &[Attribute],
        signature: &Signature,
        server: &Type,
        local: bool,
    ) -> syn::Result<Option<Self>> {
        let mut marked = attrs
            .iter()
            .filter_map(|attr| Kind::of(attr).map(|kind| (attr, kind)));
        let Some((marker, kind)) = marked.next() else {
            return Ok(None);
        };
        if let Some((second, _)) = marked.next() {
            let hint = "a method can only handle one kind of message: remove one of the \
                        attributes, and call this method from a second handler";
            return Err(Error::new_spanned(second, hint));
        }
        let replies_later = is_reply_later(marker);
        let has_arguments = !matches!(marker.meta, Meta::Path(_));
        if has_arguments && !replies_later && !connections::is_connect(marker) {
            let hint = "this attribute takes no arguments: write it without parentheses; options \
                        belong in `#[noex::server(…)]`";
            return Err(Error::new_spanned(&marker.meta, hint));
        }

        let mut inputs = Inputs::read(signature)?;
        let mut role = None;
        if connections::is_presence(marker) {
            inputs.named = vec![connections::presence_input(&inputs.named)?];
            role = Some(Role::Presence);
        }
        check_receiver(&inputs, signature, kind)?;
        if let Kind::Call | Kind::Cast = kind {
            reserved_names::check(&signature.ident)?;
        }
        let usage = if local { Usage::Local } else { Usage::Message };
        check_inputs(&inputs, signature, kind, usage)?;

        let mut outcome = Outcome::read(&inputs, signature, kind, server)?;
        if replies_later && !matches!(outcome, Outcome::DeferredReply { .. }) {
            outcome = Outcome::with_local_handle(&inputs, signature, server)?;
        }
        let mut named = inputs.named;
        let serde = read_serde(attrs, &mut named, kind, server)?;
        if kind == Kind::Terminate {
            named.truncate(1);
        } else {
            for input in &mut named {
                input.ty = replace_self_type(&input.ty, server)?;
            }
        }

        let docs = attrs.iter().filter(|attr| attr.path().is_ident("doc"));
        let mut handler = Self {
            kind,
            variant: variant(&signature.ident),
            name: signature.ident.clone(),
            docs: docs.cloned().collect(),
            serde,
            is_mut: inputs.receiver.is_some_and(|receiver| {
                matches!(receiver.kind, ReceiverKind::Reference(.., Some(_)))
            }),
            is_async: signature.asyncness.is_some(),
            takes_context: inputs.takes_context,
            inputs: named,
            outcome,
            role,
        };
        if connections::is_connect(marker) {
            connections::make_connect(&mut handler, marker)?;
        }
        Ok(Some(handler))
    }

    /// Returns those of the `inputs` that are parameters of the method.
    pub(crate) fn parameters<'a, T>(&self, inputs: &'a [T]) -> &'a [T] {
        &inputs[..inputs.len() - usize::from(self.role.is_some())]
    }

    /// Returns the documentation of the method, or a default text if it has none.
    pub(crate) fn documentation(&self) -> TokenStream {
        if self.docs.is_empty() {
            let doc = format!("Handled by the method `{}` of the server.", self.name);
            return quote! { #[doc = #doc] };
        }
        let docs = &self.docs;
        quote! { #(#docs)* }
    }

    /// Returns the names of the message's fields, in order. Calls have a field for the reply
    /// handle.
    pub(crate) fn fields(&self) -> Vec<Ident> {
        self.inputs
            .iter()
            .map(|input| input.name.clone())
            .chain(self.added_reply_field())
            .collect()
    }

    /// Returns the inputs that the caller provides: all except the reply handle.
    pub(crate) fn caller_inputs(&self) -> impl Iterator<Item = &Input> {
        let taken = match &self.outcome {
            Outcome::DeferredReply { field, .. } => Some(field),
            Outcome::Nothing
            | Outcome::Flow
            | Outcome::Fallible(_)
            | Outcome::Reply(_)
            | Outcome::ReplyAndFlow { .. } => None,
        };
        self.inputs
            .iter()
            .filter(move |input| Some(&input.name) != taken)
    }

    /// Generates the message from the `given` inputs and the reply handle. With patterns instead of
    /// values, the result is a pattern.
    pub(crate) fn message(
        &self,
        enumeration: &impl ToTokens,
        given: &[impl ToTokens],
        reply: &impl ToTokens,
    ) -> TokenStream {
        let reply_field = self.reply_field();
        let mut given = given.iter().map(ToTokens::to_token_stream);
        let is_reply = |field: &Ident| self.kind == Kind::Call && *field == reply_field;
        let mut values = Vec::new();
        for field in &self.fields() {
            if is_reply(field) {
                values.push(reply.to_token_stream());
            } else {
                values.push(given.next().unwrap_or_default());
            }
        }
        self.fill(enumeration, &values)
    }

    /// Like [`message`](Self::message), but always an expression, in which `reply` is a `ReplyTo`.
    pub(crate) fn built_message(
        &self,
        enumeration: &impl ToTokens,
        given: &[impl ToTokens],
        reply: &impl ToTokens,
    ) -> TokenStream {
        if self.outcome.has_local_handle() {
            let converted = quote! { ::core::convert::From::from(#reply) };
            return self.message(enumeration, given, &converted);
        }
        self.message(enumeration, given, reply)
    }

    /// Returns the variant as an expression or a pattern, with a value for each of its fields.
    pub(crate) fn fill(&self, ty: &impl ToTokens, values: &[impl ToTokens]) -> TokenStream {
        let variant = &self.variant;
        let fields = self.fields();
        match Shape::of(self) {
            Shape::Unit => quote! { #ty::#variant },
            Shape::OfReply => quote! { #ty::#variant(#(#values),*) },
            Shape::Named => quote! { #ty::#variant { #(#fields: #values),* } },
        }
    }

    /// Returns the name of the field that is added to the message for the reply handle. Returns
    /// `None` if the handler does not reply, or takes the handle as a parameter.
    pub(crate) fn added_reply_field(&self) -> Option<Ident> {
        match self.outcome {
            Outcome::Reply(_) | Outcome::ReplyAndFlow { .. } => Some(self.reply_field()),
            Outcome::Nothing
            | Outcome::Flow
            | Outcome::Fallible(_)
            | Outcome::DeferredReply { .. } => None,
        }
    }

    /// Returns the name of the field that contains the reply handle.
    pub(crate) fn reply_field(&self) -> Ident {
        if let Outcome::DeferredReply { field, .. } = &self.outcome {
            return field.clone();
        }
        let mut name = "reply".to_owned();
        while self.inputs.iter().any(|input| input.has_name(&name)) {
            name.push('_');
        }
        format_ident!("{name}")
    }
}

/// Parses the `#[serde(…)]` of the parameters, and returns that of the handler.
fn read_serde(
    attrs: &[Attribute],
    inputs: &mut [Input],
    kind: Kind,
    server: &Type,
) -> syn::Result<SerdeAttributes> {
    if !matches!(kind, Kind::Call | Kind::Cast) {
        let hint = "only calls and casts are sent to other nodes: remove this attribute";
        serde_attributes::reject(attrs, hint)?;
        for input in &*inputs {
            serde_attributes::reject(&input.attrs, hint)?;
        }
        return Ok(SerdeAttributes::default());
    }
    for input in &mut *inputs {
        if kind == Kind::Call && reply_to_argument(&input.ty).is_some() {
            let hint = "the reply handle is found under any name: remove this attribute";
            serde_attributes::reject(&input.attrs, hint)?;
        }
        input.serde = SerdeAttributes::of_parameter(&input.attrs, server)?;
    }
    serde_attributes::check_distinct(inputs.iter().map(|input| input.serde.names(&input.name)))?;
    SerdeAttributes::of_handler(attrs)
}

/// Returns `true` for `#[call(reply_later)]`.
fn is_reply_later(marker: &Attribute) -> bool {
    let argument = marker.parse_args::<Ident>();
    marker.path().is_ident("call") && argument.is_ok_and(|name| name == "reply_later")
}

fn check_receiver(inputs: &Inputs<'_>, signature: &Signature, kind: Kind) -> syn::Result<()> {
    let Some(receiver) = inputs.receiver else {
        let hint = "a handler needs access to the server: add `&self` or `&mut self`";
        return Err(Error::new_spanned(&signature.ident, hint));
    };
    match &receiver.kind {
        ReceiverKind::Reference(..) => Ok(()),
        _ if kind == Kind::Terminate => {
            let hint = "a handler can't consume the server: write `&mut self`; the server is \
                        dropped after this handler has run";
            Err(Error::new_spanned(receiver, hint))
        }
        _ => {
            let hint = "a handler can't consume the server: write `&self` or `&mut self`, and \
                        return `Flow::Stop(reason)` to stop it";
            Err(Error::new_spanned(receiver, hint))
        }
    }
}

fn check_inputs(
    inputs: &Inputs<'_>,
    signature: &Signature,
    kind: Kind,
    usage: Usage,
) -> syn::Result<()> {
    let named = &inputs.named;
    match kind {
        Kind::Call | Kind::Cast => {
            for input in named {
                check_field(input, usage)?;
            }

            let mut replies = named
                .iter()
                .filter(|input| reply_to_argument(&input.ty).is_some());
            match replies.nth(1) {
                Some(second) if kind == Kind::Call => {
                    let hint = "a call has only one reply: remove one `ReplyTo`, and reply with a \
                                tuple or a struct";
                    Err(Error::new_spanned(&second.ty, hint))
                }
                _ => Ok(()),
            }
        }
        Kind::Info => {
            let [message] = named.as_slice() else {
                let hint = "an #[info] handler takes one message: write `down: Down`, \
                            `exit: Exit`, `event: PeerEvent`, a type that you send yourself, or \
                            `info: Info` for all others";
                return Err(Error::new_spanned(&signature.ident, hint));
            };
            owned_type::check(&message.ty, Usage::Info)
        }
        Kind::Continue => {
            for input in named {
                check_field(input, Usage::Local)?;
            }
            Ok(())
        }
        Kind::Terminate => match named.as_slice() {
            [] => Ok(()),
            [reason] if is_exit_reason(&reason.ty) => Ok(()),
            [other, ..] => {
                let hint = "a #[terminate] handler can only take `reason: &ExitReason` and \
                            `cx: &mut Context<Self>`, which are both optional";
                Err(Error::new_spanned(&other.ty, hint))
            }
        },
    }
}

/// Checks whether a parameter can be a field of a message.
fn check_field(input: &Input, usage: Usage) -> syn::Result<()> {
    if let Some(pattern) = &input.pattern {
        let hint = "a parameter needs a name, which is also used in the message: write \
                    `point: (u64, u64)`, and destructure it in the body";
        return Err(Error::new_spanned(pattern, hint));
    }
    owned_type::check(&input.ty, usage)
}

fn is_exit_reason(ty: &Type) -> bool {
    let Type::Reference(TypeReference { elem, .. }) = ty else {
        return false;
    };
    last_segment(elem).is_some_and(|(name, _)| name == "ExitReason")
}

fn variant(name: &Ident) -> Ident {
    Ident::new(&camel_case(&name.unraw().to_string()), name.span())
}

/// Converts `wait_for` to `WaitFor`, the name of its variant.
pub(super) fn camel_case(name: &str) -> String {
    let mut camel = String::new();
    for word in name.split('_') {
        let mut letters = word.chars();
        camel.extend(letters.next().into_iter().flat_map(char::to_uppercase));
        camel.extend(letters);
    }
    if camel == "Self" || camel.starts_with(|first: char| first.is_ascii_digit()) {
        camel.insert(0, '_');
    }
    camel
}

/// The parameters of a function.
pub(crate) struct Inputs<'a> {
    pub(crate) receiver: Option<&'a Receiver>,
    /// The parameters without `self` and the context.
    pub(crate) named: Vec<Input>,
    pub(crate) takes_context: bool,
}

/// One parameter.
pub(crate) struct Input {
    /// The name, or a placeholder if the parameter is a pattern.
    pub(crate) name: Ident,
    /// The pattern, if the parameter is not a simple name.
    pub(crate) pattern: Option<Pat>,
    pub(crate) ty: Type,
    pub(crate) serde: SerdeAttributes,
    attrs: Vec<Attribute>,
}

impl Input {
    /// Returns a field of the message that is no parameter of the method.
    pub(super) fn added(name: &str, ty: Type) -> Self {
        Self {
            name: format_ident!("{name}"),
            pattern: None,
            ty,
            serde: SerdeAttributes::default(),
            attrs: Vec::new(),
        }
    }

    /// Returns `true` if the parameter has this name, in Rust or in its message.
    fn has_name(&self, name: &str) -> bool {
        let names = self.serde.names(&self.name);
        self.name == name || names.iter().any(|known| known.value() == name)
    }
}

impl<'a> Inputs<'a> {
    /// Parses the parameters. Handlers and `init` can't be unsafe, or have type parameters.
    pub(crate) fn read(signature: &'a Signature) -> syn::Result<Self> {
        // Lifetime parameters are allowed here. A type that uses one is refused with its own hint.
        if signature.generics.params.len() > signature.generics.lifetimes().count() {
            let hint = "this function can't be generic: move the parameter to the server, \
                        `impl<T: Wire> Cache<T>`, or use a concrete type";
            return Err(Error::new_spanned(&signature.generics, hint));
        }
        if let Safety::Unsafe(token) = &signature.safety {
            let hint = "a server can't call unsafe functions: remove `unsafe`";
            return Err(Error::new_spanned(token, hint));
        }

        let mut inputs = Self {
            receiver: signature.receiver(),
            named: Vec::new(),
            takes_context: false,
        };
        for input in &signature.inputs {
            let FnArg::Typed(input) = input else {
                continue;
            };
            if inputs.takes_context {
                let hint = "the context must be the last parameter: move `cx: &mut Context<Self>` \
                            after this one";
                return Err(Error::new_spanned(input, hint));
            }
            if is_context(&input.ty) {
                inputs.takes_context = true;
                continue;
            }

            let (name, pattern) = match &*input.pat {
                Pat::Ident(named) if named.subpat.is_none() => (named.ident.clone(), None),
                pattern => (format_ident!("_pattern"), Some(pattern.clone())),
            };
            let ty = (*input.ty).clone();
            inputs.named.push(Input {
                name,
                pattern,
                ty,
                serde: SerdeAttributes::default(),
                attrs: input.attrs.clone(),
            });
        }
        Ok(inputs)
    }
}
