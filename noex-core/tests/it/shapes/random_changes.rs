//! Random types change in random ways, and are deployed and rolled back.
//!
//! Each field of the model has a *meaning*, which survives a rename and which shapes don't show.
//! A value is read as it was written if the reader looks for its meaning at the writer's place.

use std::mem::discriminant;

use noex_core::codec::shape::{Field, LaterFields, Shape, Shapes, Step, Verdict, compare};
use noex_core::testing::Rng;
use noex_testkit::seeds;

const LEAVES: [Shape; 3] = [Shape::Bool, Shape::Integer, Shape::Text];

struct Dice {
    rng: Rng,
    last_number: usize,
}

impl Dice {
    const fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            last_number: 0,
        }
    }

    const fn below(&mut self, end: usize) -> usize {
        (self.rng.next_u64() % end as u64) as usize
    }

    fn name(&mut self) -> String {
        self.last_number += 1;
        format!("f{}", self.last_number)
    }

    /// Returns a new field with structs nested up to `depth`.
    fn field(&mut self, depth: usize) -> Part {
        let name = self.name();
        let kind = self.below(LEAVES.len());
        let is_struct = depth > 0 && self.below(2) == 0;
        let len = if is_struct { 1 + self.below(3) } else { 0 };
        Part {
            meaning: name.clone(),
            name,
            kind,
            fields: (0..len).map(|_| self.field(depth - 1)).collect(),
            is_hidden: false,
            is_optional: false,
        }
    }
}

/// A field, or a whole type.
#[derive(Debug, Clone)]
struct Part {
    meaning: String,
    name: String,
    /// The type of a leaf. A struct is plain, within a list, or within a map.
    kind: usize,
    /// Empty for a leaf.
    fields: Vec<Self>,
    /// Whether a probe can't see into it.
    is_hidden: bool,
    /// Whether a key leaves it out.
    is_optional: bool,
}

/// A field of a state that a probe sees.
struct Place {
    meaning: String,
    parent: String,
    path: String,
    /// The steps into a value. `None` leads to an element.
    steps: Vec<Option<String>>,
    shape: Shape,
}

impl Part {
    fn root(dice: &mut Dice, depth: usize) -> Self {
        Self {
            kind: 0,
            fields: (0..3).map(|_| dice.field(depth)).collect(),
            ..dice.field(0)
        }
    }

    fn shape(&self, is_key: bool) -> Shape {
        if self.is_hidden {
            return Shape::Unknown;
        }
        if self.fields.is_empty() {
            return LEAVES[self.kind].clone();
        }
        let field_of = |part: &Self| {
            let mut field = Field::new(&part.name, part.shape(is_key));
            field.is_written = is_key && !part.is_optional;
            field
        };
        let plain = Shape::Struct(self.fields.iter().map(field_of).collect());
        match self.kind {
            0 => plain,
            1 => Shape::List(Box::new(plain)),
            _ => Shape::Map(Box::new(Shape::Integer), Box::new(plain)),
        }
    }

    fn places(&self, steps: &[Option<String>]) -> Vec<Place> {
        let mut places = Vec::new();
        if self.is_hidden {
            return places;
        }
        let path_of =
            |steps: &[Option<String>]| Vec::from_iter(steps.iter().flatten().cloned()).join(".");
        let parent = path_of(steps);
        for field in &self.fields {
            let mut steps = steps.to_vec();
            if self.kind != 0 {
                steps.push(None);
            }
            steps.push(Some(field.name.clone()));
            places.extend(field.places(&steps));
            places.push(Place {
                meaning: field.meaning.clone(),
                parent: parent.clone(),
                path: path_of(&steps),
                steps,
                shape: field.shape(false),
            });
        }
        places
    }

    /// Makes one change in a random struct.
    fn change_state(&mut self, dice: &mut Dice) {
        let index = dice.below(self.fields.len());
        let field = &mut self.fields[index];
        if !field.fields.is_empty() && dice.below(2) == 0 {
            return field.change_state(dice);
        }
        match dice.below(6) {
            0 => self.fields.push(dice.field(1)),
            1 => field.name = dice.name(),
            2 => *field = dice.field(1),
            3 => field.is_hidden = !field.is_hidden,
            4 if self.fields.len() > 1 => drop(self.fields.remove(index)),
            _ => self.fields.swap(0, index),
        }
    }

    fn change_key(&mut self, dice: &mut Dice) {
        let index = dice.below(self.fields.len());
        match dice.below(6) {
            0 => self.fields[index].name = dice.name(),
            1 => self.fields[index].kind = dice.below(LEAVES.len()),
            2 => self.fields.swap(0, index),
            3 => self.fields.insert(index, dice.field(0)),
            4 if self.fields.len() > 1 => drop(self.fields.remove(index)),
            _ => self.fields.push(Self {
                is_optional: dice.below(2) == 0,
                ..dice.field(0)
            }),
        }
    }

    /// Whether each key that both types can make has the same bytes in both.
    fn keeps_keys_of(&self, old: &Self) -> bool {
        (0..self.fields.len().max(old.fields.len())).all(|index| {
            match (old.fields.get(index), self.fields.get(index)) {
                (Some(old), Some(new)) => old.meaning == new.meaning && old.kind == new.kind,
                (old, new) => old.or(new).is_some_and(|only| only.is_optional),
            }
        })
    }
}

struct Release {
    state: Part,
    shapes: Shapes,
}

impl Release {
    fn new(state: Part, format: u32) -> Self {
        let shapes = Shapes {
            key: Shape::Unknown,
            format,
            state: state.shape(false),
            old: Vec::new(),
            removed: Vec::new(),
        };
        Self { state, shapes }
    }

    fn places(&self) -> Vec<Place> {
        self.state.places(&[])
    }

    /// Returns the fields of `old` that this release lacks, in structs that have gained a field of
    /// the same kind.
    fn replaced_fields(&self, old: &Self) -> Vec<String> {
        if self.shapes.format != old.shapes.format {
            return Vec::new();
        }
        let own = self.places();
        let before = old.places();
        let lacks = |all: &[Place], one: &Place| all.iter().all(|place| place.path != one.path);
        let is_replaced = |lost: &&Place| {
            let replaces = |gained: &Place| {
                gained.parent == lost.parent
                    && lacks(&before, gained)
                    && discriminant(&gained.shape) == discriminant(&lost.shape)
            };
            lacks(&own, lost) && own.iter().any(replaces)
        };
        let replaced = before.iter().filter(is_replaced);
        replaced.map(|place| place.path.clone()).collect()
    }
}

fn assert_reads_what_was_written(reader: &Release, writer: &Release, seed: u64) {
    if reader.shapes.format != writer.shapes.format {
        return;
    }
    let read = reader.places();
    for written in writer.places() {
        let is_known = !written.shape.to_string().contains('?');
        // The fields within a renamed one are checked with it.
        let is_same =
            |read: &&Place| read.meaning == written.meaning && read.parent == written.parent;
        if is_known && let Some(read) = read.iter().find(is_same) {
            let is_declared = reader.shapes.removed.contains(&written.path);
            assert!(
                read.path == written.path || is_declared,
                "seed {seed}: {}",
                written.path
            );
        }
    }
}

/// Checks the fields that the release at `own` keeps. `releases` are in the order of the record.
fn assert_keeps_later_fields(releases: &[Release], own: usize, recorded: &[Shapes], seed: u64) {
    let program = &releases[own].shapes;
    let later = LaterFields::of(program, recorded);
    let is_same_format = |release: &&Release| release.shapes.format == program.format;
    let earlier = releases[..=own].iter().filter(is_same_format);
    let known: Vec<Place> = earlier.flat_map(Release::places).collect();
    let own_places = releases[own].places();

    for release in releases.iter().filter(is_same_format) {
        for place in release.places() {
            let is_in_own_struct =
                place.parent.is_empty() || own_places.iter().any(|own| own.parent == place.parent);
            let is_later = is_in_own_struct && known.iter().all(|known| known.path != place.path);
            let is_declared = recorded
                .iter()
                .any(|entry| entry.removed.contains(&place.path));
            let steps = place.steps.iter().map(Option::as_deref);
            let steps = Vec::from_iter(steps.map(|name| name.map_or(Step::Index(0), Step::Name)));
            let is_kept = later.contains(program.format, &steps);
            assert!(
                is_kept == is_later || is_later && is_declared,
                "seed {seed}: {}",
                place.path
            );
        }
    }
}

#[test]
fn contract_c102_a_random_state_is_read_as_it_was_written_or_refused_by_the_rules() {
    let mut refusals = 0;
    let seeds = seeds(0..100);
    for seed in seeds.clone() {
        let dice = &mut Dice::new(seed);
        let mut releases = vec![Release::new(Part::root(dice, 2), 0)];
        let mut recorded = vec![releases[0].shapes.clone()];
        let mut running = 0;
        for _ in 0..12 {
            if dice.below(4) == 0 {
                running = dice.below(releases.len());
                let shapes = &releases[running].shapes;
                if compare(shapes, &recorded) == Verdict::New {
                    recorded.push(shapes.clone());
                }
                assert_eq!(compare(shapes, &recorded), Verdict::Recorded, "seed {seed}");
                assert_keeps_later_fields(&releases, running, &recorded, seed);
                continue;
            }

            let mut state = releases[running].state.clone();
            state.change_state(dice);
            let format = releases[running].shapes.format + u32::from(dice.below(8) == 0);
            let mut next = Release::new(state, format);
            if recorded.contains(&next.shapes) {
                continue;
            }
            if let Verdict::Refused(text) = compare(&next.shapes, &recorded) {
                refusals += 1;
                let replaced = releases.iter().flat_map(|old| next.replaced_fields(old));
                let named = replaced.filter(|path| text.contains(&format!("lost `{path}`")));
                next.shapes.removed = named.collect();
                assert!(!next.shapes.removed.is_empty(), "seed {seed}: {text}");
            }

            assert_eq!(
                compare(&next.shapes, &recorded),
                Verdict::New,
                "seed {seed}"
            );
            assert_reads_what_was_written(&next, &releases[running], seed);
            recorded.push(next.shapes.clone());
            running = releases.len();
            releases.push(next);
        }
    }
    assert!(refusals >= seeds.count() / 2, "{refusals}");
}

#[test]
fn contract_c102_a_random_key_is_refused_exactly_if_it_changes_existing_keys() {
    let shapes_of = |key: &Part| Shapes {
        key: key.shape(true),
        format: 0,
        state: Shape::Unknown,
        old: Vec::new(),
        removed: Vec::new(),
    };
    for seed in seeds(0..300) {
        let dice = &mut Dice::new(seed);
        let mut running = Part::root(dice, 0);
        let mut recorded = vec![shapes_of(&running)];
        for _ in 0..12 {
            let mut next = running.clone();
            next.change_key(dice);
            let shapes = shapes_of(&next);
            if recorded.contains(&shapes) {
                continue;
            }

            let is_allowed = compare(&shapes, &recorded) == Verdict::New;
            assert_eq!(
                is_allowed,
                next.keeps_keys_of(&running),
                "seed {seed}: {shapes}"
            );
            if is_allowed {
                recorded.push(shapes);
                running = next;
            }
        }
    }
}
