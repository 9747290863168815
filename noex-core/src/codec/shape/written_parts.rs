//! Finds out which fields and variants of a key are written, by encoding samples of it.
//!
//! `Deserialize` does not show `skip_serializing_if`, or which name of a variant is the alias. Both
//! decide the bytes of a key.

use super::description::{Field, Shape};
use super::subject::Subject;
use crate::codec::msgpack::token::Token;
use crate::codec::tree::{Shape as Encoded, Tree};

/// Sets [`Field::is_written`] in the structs and enums of `key`, and joins the names of a variant.
pub(super) fn mark_written_parts(subject: &Subject, key: &mut Shape) {
    let whole = key.clone();
    let marker = Marker {
        subject,
        whole: &whole,
    };
    marker.mark(key, &[]);
}

struct Marker<'a> {
    subject: &'a Subject,
    whole: &'a Shape,
}

impl Marker<'_> {
    /// `place` has the indices of the fields and variants that lead to `part`.
    fn mark(&self, part: &mut Shape, place: &[usize]) {
        if let Shape::Tuple(fields) | Shape::Struct(fields) | Shape::Enum(fields) = part {
            for (index, field) in fields.iter_mut().enumerate() {
                self.mark(&mut field.shape, &[place, &[index]].concat());
            }
        }

        if let Shape::Struct(fields) = part {
            let written = self.written_names(place, place).unwrap_or_default();
            for field in fields {
                field.is_written = written.iter().any(|name| field.has_name(name));
            }
        } else if let Shape::Enum(variants) = part {
            *variants = self.marked_variants(variants, place);
        }
    }

    fn marked_variants(&self, listed: &[Field], place: &[usize]) -> Vec<Field> {
        let mut variants: Vec<Field> = Vec::new();
        for (index, variant) in listed.iter().enumerate() {
            let names = self.written_names(place, &[place, &[index]].concat());
            let Some([name]) = names.as_deref() else {
                variants.push(variant.clone());
                continue;
            };

            let aliases = if *name == variant.name {
                Vec::new()
            } else {
                vec![variant.name.clone()]
            };
            match variants.iter_mut().find(|known| known.name == *name) {
                Some(known) => known.aliases.extend(aliases),
                None => variants.push(Field {
                    name: name.clone(),
                    shape: variant.shape.clone(),
                    aliases,
                    is_written: true,
                }),
            }
        }
        variants
    }

    /// Encodes a sample that contains the part at `focus`. Returns the names of the fields, or the
    /// name of the variant, that it has at `place`.
    fn written_names(&self, place: &[usize], focus: &[usize]) -> Option<Vec<String>> {
        let sample = self.subject.sample(&[], self.whole, focus)?;
        let bytes = self.subject.rewrite(&sample)?;
        let tree = Tree::parse(&bytes)?;
        let part = part_at(&tree, self.whole, place)?;
        match &part.shape {
            Encoded::Map(entries) => entries.iter().map(|entry| text(&entry.key)).collect(),
            Encoded::Leaf(_) | Encoded::List(_) => Some(vec![text(part)?]),
        }
    }
}

fn part_at<'a>(tree: &'a Tree<'a>, shape: &Shape, place: &[usize]) -> Option<&'a Tree<'a>> {
    let [index, rest @ ..] = place else {
        return Some(tree);
    };
    let (field, inner) = match (shape, &tree.shape) {
        (Shape::Tuple(fields), Encoded::List(items)) => (&fields[*index], items.get(*index)?),
        (Shape::Enum(variants), Encoded::Map(entries)) => {
            (&variants[*index], &entries.first()?.value)
        }
        (Shape::Struct(fields), Encoded::Map(entries)) => {
            let field = &fields[*index];
            let entry = entries
                .iter()
                .find(|entry| text(&entry.key).is_some_and(|name| field.has_name(&name)))?;
            (field, &entry.value)
        }
        _ => return None,
    };
    part_at(inner, &field.shape, rest)
}

fn text(tree: &Tree<'_>) -> Option<String> {
    let Token::Text(text) = tree.leaf()? else {
        return None;
    };
    String::from_utf8(text.to_vec()).ok()
}
