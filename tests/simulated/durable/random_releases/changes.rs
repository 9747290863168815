//! `Dice`: makes random types, and changes them.

use noex_core::testing::Rng;

use super::release::{Kind, Part, Presence, Release};

const LEAVES: [Kind; 3] = [Kind::Number, Kind::Text, Kind::Flag];
const CONTAINERS: [Kind; 3] = [Kind::Struct, Kind::List, Kind::Map];

pub(super) struct Dice {
    rng: Rng,
    last_number: usize,
}

impl Dice {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            last_number: 0,
        }
    }

    pub(super) const fn below(&mut self, end: usize) -> usize {
        (self.rng.next_u64() % end as u64) as usize
    }

    pub(super) fn first_release(&mut self) -> Release {
        let mut key_fields = vec![self.key_field(), self.key_field()];
        if self.below(2) == 0 {
            let nested = vec![self.key_field(), self.key_field()];
            key_fields.push(self.part(Kind::Struct, Presence::Required, nested));
        }

        let inner = vec![self.named("zip"), self.state_field(1)];
        let inner = Part {
            name: "inner",
            ..self.part(Kind::Struct, Presence::Optional, inner)
        };
        let fields = vec![self.named("nick"), inner, self.state_field(2)];
        Release {
            key: self.part(Kind::Struct, Presence::Required, key_fields),
            state: self.part(Kind::Struct, Presence::Required, fields),
            old: None,
            declares_removals: false,
        }
    }

    /// Returns the release after `running`. It only renames a field that is also in `latest`, the
    /// state of the release that has started last. The store can't know that a canary was
    /// abandoned, so it takes any other rename for a removal by the canary, and a later addition.
    pub(super) fn next_release(
        &mut self,
        running: &Release,
        latest: &Part,
        may_migrate: bool,
    ) -> Release {
        let mut next = running.clone();
        match self.below(12) {
            0..3 => self.change_key(&mut next.key),
            3 => self.toggle_declaration(&mut next),
            4 if may_migrate => {
                next.old = Some(running.state.clone());
                for _change in 0..3 {
                    let before = next.state.clone();
                    self.change_state(&mut next.state, &before);
                }
            }
            _ => self.change_state(&mut next.state, latest),
        }
        next
    }

    fn change_state(&mut self, parent: &mut Part, latest: &Part) {
        let len = parent.fields.len();
        let index = self.below(len);
        let field = &mut parent.fields[index];
        let is_leaf = field.fields.is_empty();
        if !is_leaf && self.below(3) > 0 {
            return self.change_state(field, latest);
        }
        match self.below(12) {
            0..3 if latest.find(field.meaning) == Some(&*field) => field.name = self.name(),
            3 => *field = self.state_field(1),
            4 if is_leaf => field.kind = LEAVES[self.below(3)],
            5 | 6 if len > 1 => drop(parent.fields.remove(index)),
            7 => parent.fields.swap(index, (index + 1) % len),
            _ => parent.fields.insert(index, self.state_field(2)),
        }
    }

    fn change_key(&mut self, parent: &mut Part) {
        let len = parent.fields.len();
        let index = self.below(len);
        let field = &mut parent.fields[index];
        if !field.fields.is_empty() && self.below(2) == 0 {
            return self.change_key(field);
        }
        match self.below(9) {
            0 | 1 => field.name = self.name(),
            2 if field.kind == Kind::Number => field.kind = Kind::Text,
            3 => parent.fields.swap(index, (index + 1) % len),
            4 if len > 1 => drop(parent.fields.remove(index)),
            5 => parent.fields.insert(index, self.key_field()),
            6 => parent.fields.push(self.key_field()),
            _ => parent.fields.push(Part {
                presence: Presence::Skipped,
                ..self.key_field()
            }),
        }
    }

    /// Replaces the fields that can be declared as removed by others of the same kinds.
    fn toggle_declaration(&mut self, release: &mut Release) {
        release.declares_removals = !release.declares_removals;
        for field in &mut release.state.fields {
            self.replace(field, "nick");
            if field.name == "inner" {
                for nested in &mut field.fields {
                    self.replace(nested, "zip");
                }
            }
        }
    }

    fn replace(&mut self, field: &mut Part, name: &str) {
        if field.name == name {
            *field = self.part(field.kind, field.presence, Vec::new());
        }
    }

    fn state_field(&mut self, depth: usize) -> Part {
        if depth > 0 && self.below(3) == 0 {
            let kind = CONTAINERS[self.below(3)];
            let len = 1 + self.below(2);
            let fields = Vec::from_iter((0..len).map(|_| self.state_field(depth - 1)));
            return self.part(kind, Presence::Optional, fields);
        }
        let kind = LEAVES[self.below(3)];
        let presence = [Presence::Optional, Presence::Skipped][self.below(2)];
        self.part(kind, presence, Vec::new())
    }

    fn key_field(&mut self) -> Part {
        let kind = [Kind::Number, Kind::Number, Kind::Text][self.below(3)];
        self.part(kind, Presence::Required, Vec::new())
    }

    fn named(&mut self, name: &'static str) -> Part {
        Part {
            name,
            ..self.state_field(0)
        }
    }

    fn part(&mut self, kind: Kind, presence: Presence, fields: Vec<Part>) -> Part {
        Part {
            name: self.name(),
            meaning: self.last_number,
            kind,
            presence,
            fields,
        }
    }

    fn name(&mut self) -> &'static str {
        self.last_number += 1;
        format!("f{:03}", self.last_number).leak()
    }
}
