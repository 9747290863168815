//! `Layout`: which client is on which node. Client `n` has seat `n % SEATS` of room `n / SEATS`.

pub const SEATS: usize = 8;

#[derive(Clone, Copy)]
pub struct Layout {
    /// At least [`SEATS`].
    pub nodes: usize,
    /// The number of rooms for each node.
    pub rooms_each: usize,
}

impl Layout {
    pub fn rooms(self) -> usize {
        self.nodes * self.rooms_each
    }

    pub fn clients(self) -> usize {
        self.rooms() * SEATS
    }

    pub fn clients_each(self) -> usize {
        self.rooms_each * SEATS
    }

    pub fn clients_of(self, node: usize) -> impl Iterator<Item = usize> {
        (node..self.clients()).step_by(self.nodes)
    }

    /// Returns the total length of all clients' lists of people, if `absent` rooms lack one client.
    pub fn people(self, absent: usize) -> usize {
        (self.rooms() - absent) * SEATS.pow(2) + absent * (SEATS - 1).pow(2)
    }
}
