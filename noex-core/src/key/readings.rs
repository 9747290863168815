//! Pure: other ways to read the bytes of a key, if they decode to a key that has other bytes.
//!
//! In the compact form, `{ tenant: None, name: "ann" }` is `["ann"]` if the first field is left out.
//! Read by position, that is `{ tenant: Some("ann"), name: "" }`, which has other bytes. So the bytes
//! can only stem from the first key, and they are read as `{ name: "ann" }`.

use super::tree::{Group, Tree};

/// The maximum number of readings that are tried. It is part of the meaning of encoded keys.
const READINGS_MAX: usize = 256;

/// Returns the trees that give names to the values in `written`. `typed` is a key of the right
/// type, which supplies the names. Readings with earlier fields come first.
pub(super) fn readings(typed: &Tree, written: &Tree) -> Vec<Tree> {
    if let Tree::Text(_) = typed
        && let Tree::Bytes(bytes) = written
    {
        // A `String` in an untagged enum has taken a byte string. It can't take a list.
        let numbers = bytes.iter().map(|byte| Tree::Integer((*byte).into()));
        return vec![Tree::Group(Group::List, numbers.collect())];
    }

    let Tree::Group(group, types) = typed else {
        return vec![written.clone()];
    };
    let values = written.children();
    match (group, &types[..], written) {
        (Group::Some | Group::Newtype(_) | Group::Field(_), [inner], _) => readings(inner, written),
        (Group::Variant(_), [inner], Tree::Group(Group::Map, _))
            if let [entry] = values
                && let [_name, fields] = entry.children() =>
        {
            let variant = |fields| Tree::Group(*group, vec![fields]);
            readings(inner, fields).into_iter().map(variant).collect()
        }
        (Group::Struct, _, Tree::Group(Group::List, _)) => groups(*group, assign(types, values)),
        (Group::Struct, ..) => vec![written.clone()],
        (_, _, Tree::Group(own, _)) if types.len() == values.len() => {
            let mut lists = vec![Vec::new()];
            for (typed, value) in types.iter().zip(values).rev() {
                lists = prepend(&readings(typed, value), &lists);
            }
            groups(*own, lists)
        }
        _unknown => vec![written.clone()],
    }
}

/// Returns the ways to assign `values` to `fields`, in their order.
fn assign(fields: &[Tree], values: &[Tree]) -> Vec<Vec<Tree>> {
    let Some(left_out) = fields.len().checked_sub(values.len()) else {
        return Vec::new();
    };
    // `ways[gaps]` are the ways to assign the later values, if `gaps` fields were left out before.
    let mut ways = vec![vec![Vec::new()]; left_out + 1];
    for (index, value) in values.iter().enumerate().rev() {
        for gaps in (0..=left_out).rev() {
            let field @ Tree::Group(name, _) = &fields[index + gaps] else {
                return Vec::new();
            };
            let named = |value| Tree::Group(*name, vec![value]);
            let firsts: Vec<_> = readings(field, value).into_iter().map(named).collect();
            let mut here = prepend(&firsts, &ways[gaps]);
            if let Some(with_gap) = ways.get(gaps + 1) {
                here.extend_from_slice(with_gap);
            }
            here.truncate(READINGS_MAX);
            ways[gaps] = here;
        }
    }
    ways.swap_remove(0)
}

/// Returns each of `rests` after each of `firsts`.
fn prepend(firsts: &[Tree], rests: &[Vec<Tree>]) -> Vec<Vec<Tree>> {
    let mut lists = Vec::new();
    for first in firsts {
        for rest in rests {
            if lists.len() == READINGS_MAX {
                return lists;
            }
            lists.push([std::slice::from_ref(first), rest].concat());
        }
    }
    lists
}

fn groups(group: Group, lists: Vec<Vec<Tree>>) -> Vec<Tree> {
    lists
        .into_iter()
        .take(READINGS_MAX)
        .map(|children| Tree::Group(group, children))
        .collect()
}
