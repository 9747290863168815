//! `OwnType`: what a durable type of this program adds to the record of its protocol.

use std::sync::Arc;

use noex_core::codec::shape::Shapes;
use noex_gen_server::durable::{Parameters, ServerType};

use super::arguments;
use super::shape_record::{Entry, ShapeRecord, id_of};

#[derive(Debug, Clone)]
pub(crate) struct OwnType {
    pub(super) protocol: &'static str,
    /// The name of the Rust type.
    pub(super) name: &'static str,
    pub(super) shapes: Arc<Shapes>,
    pub(super) parameters: &'static Parameters,
    /// Those that don't depend on the record.
    pub(super) entries: Vec<Entry>,
}

impl OwnType {
    /// Runs the `Deserialize` implementations of the type, which can take milliseconds.
    pub(crate) fn probe(server_type: &ServerType) -> Self {
        let shapes = server_type.shapes.probe();
        Self {
            protocol: server_type.protocol,
            name: server_type.name,
            parameters: server_type.parameters,
            entries: entries_of(server_type, &shapes),
            shapes: Arc::new(shapes),
        }
    }

    /// Returns the error with which the type is refused, provided that the protocol has states.
    pub(crate) fn refusal(&self, record: &ShapeRecord, siblings: &[Self]) -> Option<String> {
        let siblings = Vec::from_iter(siblings.iter().map(|sibling| &*sibling.shapes));
        let conflict = record.conflict(&self.shapes, &siblings)?;
        let conflict = conflict.trim_end_matches('.');
        let Self { protocol, name, .. } = self;
        let id = id_of(&self.shapes);
        let kind = shell_word(protocol);
        Some(format!(
            "`{name}` would misread the stored states of `{protocol}`: {conflict}. If another \
             program has stored them, choose another `protocol`. If this type is right for them, \
             run `noex store shapes STORE {kind} --accept {id}`"
        ))
    }
}

/// Quotes a name such as `shop::Latest<u64>`, in which a shell would find a redirection.
fn shell_word(name: &str) -> String {
    let is_plain = |char: char| char.is_alphanumeric() || "_-.:/".contains(char);
    if !name.is_empty() && name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("'{}'", name.replace('\'', r"'\''"))
}

fn entries_of(server_type: &ServerType, shapes: &Shapes) -> Vec<Entry> {
    let mut entries = vec![Entry::shape(shapes)];
    for entry in arguments::entries(server_type.parameters) {
        entries.push(Entry::new(arguments::PART, entry));
    }
    entries
}
