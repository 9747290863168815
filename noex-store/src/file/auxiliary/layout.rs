//! Pure: the names and the values of auxiliary rows, as bytes. This is a stored format.
//!
//! A name begins with its [`Section`], and names sort like their fields. A value ends with a checksum
//! of the name and the value.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use noex_durable::backend::auxiliary::{
    Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot, View,
};
use noex_durable::backend::auxiliary_tables::MessageList;
use noex_durable::backend::{Key, StoredTime};
use redb::Error;

/// The room that [`Fields`] leaves when it grows, which is enough for a few numbers and a checksum.
const SPARE_BYTES: usize = 32;

/// A part of the table. The comments give the fields of the name, and then those of the value. A
/// *server* is a kind and a key.
#[derive(Clone, Copy)]
pub(super) enum Section {
    /// None → the highest number that a message has had.
    Sequence = 0,
    /// Server, id, part → digest, expires, reply.
    Receipts = 1,
    /// Server, lane, number → slot, due, since, failures, error, data.
    Messages = 2,
    /// An index of the ready messages. Kind, slot, due, key, number, lane → since, failures.
    Ready = 3,
    /// An index of the ready messages that wait for a time. Server, due, lane, number → none.
    Timed = 4,
    /// An index of the messages that have failed or are not ready. Server, lane, number → due, since,
    /// failures.
    Stuck = 5,
    /// Server, or the [remnant](Key::remnant) of its log → first.
    Trims = 6,
    /// An index of the logs that may have trimmed entries. Server → none.
    Trimmed = 7,
    /// Server, number, and perhaps a time and the number again → data. Release 0.1.2 writes no
    /// time, and reads the number at the end.
    Entries = 8,
    /// Server → digest, JSON.
    Views = 9,
    /// Server → version, lease, expires.
    Deleted = 10,
    /// An index of `Receipts` and `Deleted`. Expires, the name of the row → when it was written.
    /// Release 0.1.1 writes no value, and reads none.
    Expiries = 11,
    /// The lanes that `Ready`, `Timed` and `Stuck` may be outdated for. Server, lane → the number from
    /// which they are.
    Unfinished = 12,
}

impl Section {
    pub(super) fn name(self) -> Fields {
        let mut bytes = Vec::with_capacity(64);
        bytes.push(self as u8);
        Fields(bytes)
    }

    pub(super) fn of_kind(self, kind: &str) -> Fields {
        self.name().text(kind.as_bytes())
    }

    pub(super) fn of(self, server: &Key) -> Fields {
        self.of_kind(&server.kind).text(&server.key.0)
    }

    pub(super) fn of_message(self, server: &Key, id: &MessageId) -> Fields {
        self.of(server).text(&id.lane).message_number(id.number)
    }

    /// Returns where the names of the messages in a `list` begin and end.
    pub(super) fn names_of(self, list: &MessageList) -> (Fields, Fields) {
        let kind = self.of_kind(&list.kind);
        let start = match &list.after {
            Some((key, id)) => {
                let lane = kind.clone().text(&key.0).text(&id.lane);
                lane.message_number(id.number).end()
            }
            None => kind.clone(),
        };
        (start, kind.end())
    }
}

/// A name, the beginning of some names, or a value without its checksum.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fields(pub(crate) Vec<u8>);

impl Fields {
    pub(super) fn number(self, number: u64) -> Self {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn time(self, time: StoredTime) -> Self {
        self.number(time.as_millis())
    }

    pub(super) fn message_number(self, number: MessageNumber) -> Self {
        self.number(number.to_stored())
    }

    pub(super) fn due(self, due: NextAttempt) -> Self {
        self.number(due.to_stored())
    }

    /// Adds a slot. Its sign bit is flipped, so that the bytes sort like the slots.
    pub(super) fn slot(self, slot: ReceiverSlot) -> Self {
        self.raw(&(slot.to_stored() ^ i16::MIN).to_be_bytes())
    }

    /// Adds bytes of any length. They end with two zeros, so each zero in them is followed by 0xff.
    pub(super) fn text(mut self, text: &[u8]) -> Self {
        for piece in text.split_inclusive(|byte| *byte == 0) {
            self = self.raw(piece);
            if piece.last() == Some(&0) {
                self.0.push(0xff);
            }
        }
        self.raw(&[0, 0])
    }

    /// Adds bytes of a fixed length, or the last field.
    pub(super) fn raw(mut self, bytes: &[u8]) -> Self {
        if self.0.capacity() - self.0.len() < bytes.len() {
            self.0.reserve(bytes.len() + SPARE_BYTES);
        }
        self.0.extend_from_slice(bytes);
        self
    }

    /// Returns the lowest name that is above all names with this beginning.
    pub(super) fn end(mut self) -> Self {
        while self.0.pop_if(|byte| *byte == 0xff).is_some() {}
        *self.0.last_mut().expect("no section is 0xff") += 1;
        self
    }

    /// Returns this value as it is stored under `name`.
    pub(super) fn sealed(self, name: &Self) -> Vec<u8> {
        let sum = checksum(&name.0, &self.0);
        self.raw(&sum).0
    }

    pub(super) fn is_in(&self, section: Section) -> bool {
        self.0.first() == Some(&(section as u8))
    }

    /// Reads the fields of a name that follow its section.
    pub(super) fn parse(&self) -> Parser<'_> {
        Parser(&self.0[1..])
    }

    fn flag(self, is_set: bool) -> Self {
        self.raw(&[is_set.into()])
    }
}

/// Returns a stored value without its checksum. redb verifies its own checksums only when it opens
/// the file.
pub(crate) fn verified<'a>(name: &[u8], stored: &'a [u8]) -> Result<&'a [u8], Error> {
    match stored.split_last_chunk() {
        Some((value, sum)) if checksum(name, value) == *sum => Ok(value),
        _ => Err(Error::Corrupted(
            "wrong checksum of a receipt, a message, an entry or a view".into(),
        )),
    }
}

fn checksum(name: &[u8], value: &[u8]) -> [u8; 4] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(name);
    sum.update(value);
    sum.finalize().to_le_bytes()
}

/// Reads [`Fields`]. It panics if one is missing, which a row with the right checksum rules out.
pub(super) struct Parser<'a>(pub(super) &'a [u8]);

impl Parser<'_> {
    pub(super) fn number(&mut self) -> u64 {
        self.0.get_u64()
    }

    pub(super) fn time(&mut self) -> StoredTime {
        StoredTime::from_millis(self.number())
    }

    pub(super) fn message_number(&mut self) -> MessageNumber {
        MessageNumber::from_stored(self.number())
    }

    pub(super) fn due(&mut self) -> NextAttempt {
        NextAttempt::from_stored(self.number())
    }

    pub(super) fn slot(&mut self) -> ReceiverSlot {
        ReceiverSlot::from_stored(self.0.get_i16() ^ i16::MIN)
    }

    pub(super) fn text(&mut self) -> Vec<u8> {
        let mut text = Vec::new();
        loop {
            let length = self.0.iter().take_while(|byte| **byte != 0).count();
            text.extend_from_slice(&self.0[..length]);
            self.0.advance(length + 1);
            if self.0.get_u8() == 0 {
                return text;
            }
            text.push(0);
        }
    }

    pub(super) fn string(&mut self) -> Arc<str> {
        String::from_utf8_lossy(&self.text()).into()
    }

    pub(super) fn server(&mut self) -> Key {
        Key::new(self.string(), self.text()[..].into())
    }

    pub(super) fn message_id(&mut self) -> MessageId {
        MessageId {
            lane: self.text().into(),
            number: self.message_number(),
        }
    }

    fn flag(&mut self) -> bool {
        self.0.get_u8() != 0
    }
}

/// A row with the right checksum.
pub(super) struct VerifiedRow {
    pub(super) name: Fields,
    pub(super) value: Bytes,
}

impl VerifiedRow {
    pub(super) fn fields(&self) -> Parser<'_> {
        Parser(&self.value)
    }

    pub(super) fn receipt(&self) -> Receipt {
        let mut name = self.name.parse();
        let mut value = self.fields();
        let _server = name.server();
        Receipt {
            id: name.0.get_u128().to_be_bytes(),
            part: name.0.get_u8(),
            digest: value.number(),
            expires: value.time(),
            reply: if value.flag() {
                Some(self.value.slice_ref(value.0))
            } else {
                None
            },
        }
    }

    pub(super) fn message(&self) -> (Receiver, Message) {
        let mut name = self.name.parse();
        let mut value = self.fields();
        let key = name.server();
        let slot = value.slot();
        let message = Message {
            id: name.message_id(),
            due: value.due(),
            since: value.time(),
            failures: value.0.get_u32(),
            error: if value.flag() {
                Some(value.string())
            } else {
                None
            },
            data: self.value.slice_ref(value.0),
        };
        (Receiver { key, slot }, message)
    }

    /// Returns the number and the data of an entry.
    pub(super) fn entry(self) -> (u64, Bytes) {
        let name = &self.name.0;
        (Parser(&name[name.len() - 8..]).number(), self.value)
    }

    /// Returns when an entry was stored, if its name has that.
    pub(super) fn entry_time(&self) -> Option<StoredTime> {
        let mut name = self.name.parse();
        let _server = name.server();
        let _number = name.number();
        (!name.0.is_empty()).then(|| name.time())
    }

    pub(super) fn view(&self) -> View {
        let mut value = self.fields();
        View {
            digest: value.number(),
            json: String::from_utf8_lossy(value.0).into(),
        }
    }
}

pub(super) fn receipt_name(server: &Key, receipt: &Receipt) -> Fields {
    let call = Section::Receipts.of(server).raw(&receipt.id);
    call.raw(&[receipt.part])
}

pub(super) fn receipt_value(receipt: &Receipt) -> Fields {
    Fields::default()
        .number(receipt.digest)
        .time(receipt.expires)
        .flag(receipt.reply.is_some())
        .raw(receipt.reply.as_deref().unwrap_or_default())
}

pub(super) fn message_value(slot: ReceiverSlot, message: &Message) -> Fields {
    let value = Fields::default()
        .slot(slot)
        .due(message.due)
        .time(message.since)
        .raw(&message.failures.to_be_bytes());
    let value = match &message.error {
        Some(error) => value.flag(true).text(error.as_bytes()),
        None => value.flag(false),
    };
    value.raw(&message.data)
}

pub(super) fn view_value(view: &View) -> Fields {
    Fields::default()
        .number(view.digest)
        .raw(view.json.as_bytes())
}

/// Returns the beginning of the names in `Ready` of one receiver and one `due`.
pub(super) fn ready_name(kind: &str, slot: ReceiverSlot, due: NextAttempt, key: &[u8]) -> Fields {
    Section::Ready.of_kind(kind).slot(slot).due(due).text(key)
}

/// Returns `true` if this message blocks the later ones of its lane.
pub(super) const fn has_failed(message: &Message) -> bool {
    message.failures > 0 || message.due.is_parked()
}

/// Returns the names and values that a message has in the indexes.
pub(super) fn index_rows(
    to: &Receiver,
    message: &Message,
    is_ready: bool,
) -> impl Iterator<Item = (Fields, Fields)> + use<> {
    let Receiver { key, slot } = to;
    let Message { id, due, .. } = message;
    let with_age = |value: Fields| value.time(message.since).number(message.failures.into());

    let mut ready = None;
    if is_ready {
        let name = ready_name(&key.kind, *slot, *due, &key.key.0)
            .message_number(id.number)
            .text(&id.lane);
        ready = Some((name, with_age(Fields::default())));
    }

    let mut timed = None;
    if is_ready && !due.is_at_once() {
        let name = Section::Timed
            .of(key)
            .due(*due)
            .text(&id.lane)
            .message_number(id.number);
        timed = Some((name, Fields::default()));
    }

    let mut stuck = None;
    if !is_ready || has_failed(message) {
        let value = with_age(Fields::default().due(*due));
        stuck = Some((Section::Stuck.of_message(key, id), value));
    }

    [ready, timed, stuck].into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_stored_with_its_zeros_escaped() {
        let cases: [(&[u8], &[u8]); 6] = [
            (b"", b"\0\0"),
            (b"ab", b"ab\0\0"),
            (b"\0", b"\0\xff\0\0"),
            (b"\0\0a", b"\0\xff\0\xffa\0\0"),
            (b"a\0\xffb", b"a\0\xff\xffb\0\0"),
            (b"\xff\0", b"\xff\0\xff\0\0"),
        ];
        for (text, stored) in cases {
            let fields = Fields::default().text(text);
            assert_eq!(fields.0, stored);

            let fields = fields.number(7);
            let mut parser = Parser(&fields.0);
            assert_eq!(parser.text(), text);
            assert_eq!(parser.number(), 7);
        }
    }

    #[test]
    fn a_large_value_has_room_for_its_checksum() {
        let value = Fields::default().number(1).raw(&[1; 1_000]);
        let capacity = value.0.capacity();
        assert_eq!(value.sealed(&Section::Views.name()).capacity(), capacity);
    }
}
