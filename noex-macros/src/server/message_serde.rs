//! `MessageSerde`: generates `Serialize` and `Deserialize` for an enum of messages.
//!
//! Most enums get a table of their names, and short functions around `noex_core::codec::by_table`.
//! If a parameter has an option such as `with` or `default`, the enum gets serde's derives, which
//! behave the same and take longer to compile.

use std::collections::BTreeSet;

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::{Generics, LitStr};

use super::block::Server;
use super::handler::{Handler, Kind};
use super::messages::Shape;

/// An enum of messages that can leave their node.
pub(crate) struct MessageSerde<'a> {
    name: &'a Ident,
    generics: &'a Generics,
    handlers: Vec<&'a Handler>,
}

impl<'a> MessageSerde<'a> {
    pub(crate) fn new(
        name: &'a Ident,
        generics: &'a Generics,
        handlers: impl IntoIterator<Item = &'a Handler>,
    ) -> Self {
        Self {
            name,
            generics,
            handlers: Vec::from_iter(handlers),
        }
    }

    /// Returns `true` if the enum needs serde's derives.
    pub(crate) fn is_derived(&self) -> bool {
        let mut inputs = self.handlers.iter().flat_map(|handler| &handler.inputs);
        inputs.any(|input| input.serde.has_options())
    }

    /// Generates the attributes of the enum.
    ///
    /// The name `$noex::Message` tells the decoder of noex-core that the enum may have the
    /// arguments of another version of a handler.
    pub(crate) fn derives(&self) -> TokenStream {
        if !self.is_derived() {
            return TokenStream::new();
        }
        let serialize = self.bounds("Serialize");
        let deserialize = self.bounds("Deserialize<'de>");
        quote! {
            #[derive(__noex::__private::serde::Serialize, __noex::__private::serde::Deserialize)]
            #[serde(
                crate = "__noex::__private::serde", remote = "Self",
                rename(deserialize = "$noex::Message"),
                bound(serialize = #serialize, deserialize = #deserialize)
            )]
        }
    }

    /// Implements the serde traits by calling the enum's own functions `serialize` and
    /// `deserialize`, which have [bounds](Self::bounds) for the types of the parameters.
    ///
    /// If a type is not serializable, those functions don't exist, and each call resolves to the
    /// trait method itself. That avoids follow-up errors. The recursion never runs, because the
    /// type causes an error in the code of [`checks`](super::messages::checks).
    pub(crate) fn impls(&self) -> TokenStream {
        let serialize = quote! {
            use __noex::__private::serde::Serialize as _;
            Self::serialize(self, serializer)
        };
        let deserialize = quote! {
            use __noex::__private::serde::Deserialize as _;
            Self::deserialize(deserializer)
        };
        let traits = serde_traits(self.generics, self.name, &serialize, &deserialize);
        if self.is_derived() {
            return traits;
        }

        let table = self.table();
        let writing = self.writing();
        let reading = self.reading();
        let allow_attribute = Server::allow_attribute();
        quote! {
            #traits
            #allow_attribute
            const _: () = {
                use __noex::__private::{by_table as __by_table, serde as __serde};
                const __TABLE: &__by_table::Enum = &#table;
                #writing
                #reading
            };
        }
    }

    fn table(&self) -> TokenStream {
        let name = self.name.unraw().to_string();
        let variant_names = |handler: &&Handler| texts(&handler.serde.names(&handler.variant));
        let variants = names(self.handlers.iter().map(variant_names));
        let fields = self.handlers.iter().map(|handler| {
            let expecting = format!("struct variant {}::{}", self.name, handler.variant);
            let names = names(field_names(handler));
            let required = handler.fields().len();
            quote! {
                __by_table::Fields { expecting: #expecting, names: #names, required: #required }
            }
        });
        quote! { __by_table::Enum { name: #name, variants: #variants, fields: &[#(#fields),*] } }
    }

    fn writing(&self) -> TokenStream {
        let name = self.name.unraw().to_string();
        let arms = self.handlers.iter().zip(0_u32..).map(|(handler, index)| {
            let values = values(handler);
            let bindings = Vec::from_iter(values.iter().map(|value| quote! { ref #value }));
            let pattern = message(handler, &bindings);
            let variant = handler.serde.names(&handler.variant)[0].value();
            let write = match Shape::of(handler) {
                Shape::Unit => quote! {
                    __serde::Serializer::serialize_unit_variant(
                        __serializer, #name, #index, #variant
                    )
                },
                Shape::OfReply => quote! {
                    __serde::Serializer::serialize_newtype_variant(
                        __serializer, #name, #index, #variant, #(#values)*
                    )
                },
                Shape::Named => quote! {
                    __by_table::write_struct_variant(__serializer, __TABLE, #index, &[#(#values),*])
                },
            };
            quote! { #pattern => #write, }
        });
        let unused = if self.generics.type_params().next().is_some() {
            quote! { Self::__Unused(__never, _) => match __never {}, }
        } else {
            TokenStream::new()
        };

        let parameters = &self.generics.params;
        let bounded = self.bounded_type("Serialize");
        quote! {
            impl<#parameters> #bounded {
                #[doc(hidden)]
                pub fn serialize<__S: __serde::Serializer>(
                    __message: &Self,
                    __serializer: __S,
                ) -> ::core::result::Result<__S::Ok, __S::Error> {
                    match *__message { #(#arms)* #unused }
                }
            }
        }
    }

    fn reading(&self) -> TokenStream {
        let mut variant_arms = Vec::new();
        let mut field_arms = Vec::new();
        for (index, handler) in self.handlers.iter().enumerate() {
            let values = values(handler);
            let (read, content) = match Shape::of(handler) {
                Shape::Unit => (quote! { unit_variant }, quote! { () }),
                Shape::OfReply => (quote! { newtype_variant }, quote! { #(#values)* }),
                Shape::Named => {
                    let read = read_fields(handler, &values);
                    field_arms.push(quote! { #index => { #read } });
                    continue;
                }
            };
            let read = quote! { __serde::de::VariantAccess::#read(__content) };
            let read = map_ok(&read, &content, &message(handler, &values));
            variant_arms.push(quote! { #index => #read, });
        }

        let parameters = &self.generics.params;
        let bounded = self.bounded_type("Deserialize<'de>");
        let mut other_variants = quote! { __by_table::no_variant() };
        let mut from_fields = TokenStream::new();
        if !field_arms.is_empty() {
            other_variants =
                quote! { __by_table::read_struct_variant(__index, __content, __TABLE) };
            from_fields = quote! {
                #[automatically_derived]
                impl<'de, #parameters> __by_table::FromFields<'de> for #bounded {
                    #[inline]
                    fn from_fields<__S: __by_table::Source<'de>>(
                        __index: ::core::primitive::usize,
                        __fields: &'static __by_table::Fields,
                        __source: __S,
                    ) -> ::core::result::Result<Self, __S::Error> {
                        match __index { #(#field_arms)* _ => __by_table::no_variant() }
                    }
                }
            };
        }

        quote! {
            impl<'de, #parameters> #bounded {
                #[doc(hidden)]
                pub fn deserialize<__D: __serde::Deserializer<'de>>(
                    __deserializer: __D,
                ) -> ::core::result::Result<Self, __D::Error> {
                    __by_table::read_enum(__deserializer, __TABLE)
                }
            }
            #[automatically_derived]
            impl<'de, #parameters> __by_table::FromVariant<'de> for #bounded {
                #[inline]
                fn from_variant<__A: __serde::de::VariantAccess<'de>>(
                    __index: ::core::primitive::usize,
                    __content: __A,
                ) -> ::core::result::Result<Self, __A::Error> {
                    match __index { #(#variant_arms)* _ => #other_variants }
                }
            }
            #from_fields
        }
    }

    /// Generates the type of the enum, and a `where` clause with its own bounds and with
    /// [those](Self::bounds) for a trait of serde.
    fn bounded_type(&self, serde_trait: &str) -> TokenStream {
        let name = self.name;
        let (_, types, clause) = self.generics.split_for_impl();
        let own = clause.iter().flat_map(|clause| &clause.predicates);
        let bounds: TokenStream = self
            .bounds(serde_trait)
            .parse()
            .expect("the text of tokens can be parsed again");
        quote! { #name #types where #(#own,)* #bounds }
    }

    /// Returns the bounds that the types of the parameters have a trait of serde.
    fn bounds(&self, serde_trait: &str) -> String {
        let mut bounds = String::new();
        for input in self
            .handlers
            .iter()
            .flat_map(|handler| handler.caller_inputs())
        {
            let ty = input.ty.to_token_stream().to_string();
            if can_be_bounded(&ty, self.generics) {
                // The compiler rejects an unmet bound without a generic parameter: add a lifetime.
                bounds += &format!("for<'__a> {ty}: __noex::__private::serde::{serde_trait},");
            }
        }
        bounds
    }
}

/// Generates the code that reads the named fields of a message into the variables `values`.
fn read_fields(handler: &Handler, values: &[Ident]) -> TokenStream {
    let taken = |value| quote! { __by_table::take_filled(&mut #value) };
    let message = message(handler, &Vec::from_iter(values.iter().map(taken)));
    let fill = quote! { __by_table::Source::fill(__source, __fields, &mut [#(&mut #values),*]) };
    let read = map_ok(&fill, &quote! { () }, &message);
    quote! {
        #(let mut #values = ::core::option::Option::None;)*
        #read
    }
}

/// Generates `result.map(|content| message)` without a closure, which rustc would compile too.
fn map_ok(result: &TokenStream, content: &TokenStream, message: &TokenStream) -> TokenStream {
    quote! {
        match #result {
            ::core::result::Result::Ok(#content) => ::core::result::Result::Ok(#message),
            ::core::result::Result::Err(__error) => ::core::result::Result::Err(__error),
        }
    }
}

/// Generates the variant of `handler`, with a value or a pattern for each field.
fn message(handler: &Handler, values: &[impl ToTokens]) -> TokenStream {
    handler.fill(&quote! { Self }, values)
}

/// Returns a variable for each field.
fn values(handler: &Handler) -> Vec<Ident> {
    let value = |index| format_ident!("__value_{index}", span = Span::mixed_site());
    (0..handler.fields().len()).map(value).collect()
}

/// Returns the name of each field, followed by its aliases. The decoder of noex-core recognizes the
/// reply handle by its empty alias, because the sender may use another name for it.
fn field_names(handler: &Handler) -> Vec<Vec<String>> {
    let mut names = Vec::new();
    for (index, field) in handler.fields().iter().enumerate() {
        let is_handle = handler.kind == Kind::Call && *field == handler.reply_field();
        names.push(match handler.inputs.get(index) {
            Some(input) if !is_handle => texts(&input.serde.names(field)),
            _ => vec![field.unraw().to_string(), String::new()],
        });
    }
    names
}

/// Generates the `Names` of variants or fields, each of which has its name and then its aliases.
fn names(owners: impl IntoIterator<Item = Vec<String>>) -> TokenStream {
    let mut written = Vec::new();
    let mut known = Vec::new();
    let mut indices = Vec::new();
    for (index, names) in owners.into_iter().enumerate() {
        written.push(names[0].clone());
        for name in BTreeSet::from_iter(names) {
            known.push(name);
            indices.push(index);
        }
    }
    quote! {
        __by_table::Names {
            written: &[#(#written),*],
            known: &[#(#known),*],
            indices: &[#(#indices),*],
        }
    }
}

fn texts(literals: &[LitStr]) -> Vec<String> {
    literals.iter().map(LitStr::value).collect()
}

/// Returns whether a serde bound can be generated for `ty`. It can't if `ty` uses a type parameter
/// of the server, because such a type depends on the bounds of the impl block. Nor can it if `ty`
/// contains `$crate`, because serde bounds are strings, in which `$crate` is not valid.
fn can_be_bounded(ty: &str, generics: &Generics) -> bool {
    let mut words = ty.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let is_parameter = |word| generics.type_params().any(|known| known.ident == word);
    !ty.contains('$') && !words.any(is_parameter)
}

/// Implements the serde traits for messages that can't leave their node. They always return an
/// error.
pub(crate) fn impl_local_serde(generics: &Generics, name: &Ident) -> TokenStream {
    let serialize = quote! { __noex::__private::refuse_encode(serializer) };
    let deserialize = quote! { __noex::__private::refuse_decode(deserializer) };
    serde_traits(generics, name, &serialize, &deserialize)
}

fn serde_traits(
    generics: &Generics,
    name: &Ident,
    serialize: &TokenStream,
    deserialize: &TokenStream,
) -> TokenStream {
    let (_, types, clause) = generics.split_for_impl();
    let parameters: Vec<_> = generics.params.iter().collect();
    let allow_attribute = Server::allow_attribute();

    quote! {
        #[automatically_derived]
        #allow_attribute
        impl<#(#parameters),*> __noex::__private::serde::Serialize for #name #types #clause {
            fn serialize<__S: __noex::__private::serde::Serializer>(
                &self,
                serializer: __S,
            ) -> ::core::result::Result<__S::Ok, __S::Error> {
                #serialize
            }
        }
        #[automatically_derived]
        #allow_attribute
        impl<'de, #(#parameters),*> __noex::__private::serde::Deserialize<'de>
            for #name #types #clause
        {
            fn deserialize<__D: __noex::__private::serde::Deserializer<'de>>(
                deserializer: __D,
            ) -> ::core::result::Result<Self, __D::Error> {
                #deserialize
            }
        }
    }
}
