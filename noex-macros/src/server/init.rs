//! `Init`: the parsed `init` function.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::{Error, ImplItemFn, ReturnType, Type};

use super::handler::{Input, Inputs, Kind};
use super::owned_type::{self, Usage, is_result, last_segment};

/// The parsed `init` function.
pub(crate) struct Init {
    pub(crate) inputs: Vec<Input>,
    pub(crate) takes_context: bool,
    pub(crate) is_async: bool,
    /// Whether it returns a `Result`.
    pub(crate) is_fallible: bool,
}

impl Init {
    pub(crate) fn read(function: &ImplItemFn, ty: &Type) -> syn::Result<Self> {
        if let Some(marker) = function.attrs.iter().find(|attr| Kind::of(attr).is_some()) {
            let hint = "`init` creates the server and can't handle messages: remove the attribute, \
                        or rename the handler";
            return Err(Error::new_spanned(marker, hint));
        }
        let inputs = Inputs::read(&function.sig)?;
        if let Some(receiver) = inputs.receiver {
            let hint = "`init` creates the server, so it can't take `self`: write \
                        `fn init(start: u64) -> Self`";
            return Err(Error::new_spanned(receiver, hint));
        }
        for input in &inputs.named {
            owned_type::check(&input.ty, Usage::Local)?;
        }
        Ok(Self {
            is_fallible: is_fallible(function, ty)?,
            is_async: function.sig.asyncness.is_some(),
            takes_context: inputs.takes_context,
            inputs: inputs.named,
        })
    }

    /// Returns the type for `GenServer::Args`: the type of the only parameter, or else a tuple.
    pub(crate) fn arguments(&self) -> TokenStream {
        let types = self.inputs.iter().map(|input| &input.ty);
        match self.inputs.as_slice() {
            [input] => input.ty.to_token_stream(),
            _ => quote! { (#(#types),*) },
        }
    }
}

fn is_fallible(function: &ImplItemFn, ty: &Type) -> syn::Result<bool> {
    let hint = "`init` must return the server: write `-> Self` or `-> Result<Self, ExitReason>`";
    let output = match &function.sig.output {
        ReturnType::Type(_, output) => output,
        ReturnType::Default => return Err(Error::new_spanned(&function.sig.ident, hint)),
    };
    match last_segment(output) {
        _ if is_same_type(output, ty) => Ok(false),
        _ if is_result(output) => Ok(true),
        Some((name, _)) if name == "Self" => Ok(false),
        _ => Err(Error::new_spanned(output, hint)),
    }
}

fn is_same_type(one: &Type, other: &Type) -> bool {
    one.to_token_stream().to_string() == other.to_token_stream().to_string()
}
