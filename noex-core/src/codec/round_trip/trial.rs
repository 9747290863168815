//! The sender of a value with doubts tries out whether it comes back, and chooses its form.

use std::sync::Arc;

use bytes::Bytes;

use super::findings::Findings;
use super::leads::Lead;
use super::loss::changed_tokens;
use crate::codec::erased::{Copier, WirePlace};
use crate::codec::error::Error;
use crate::codec::msgpack::decoder::Decoder;
use crate::codec::msgpack::encoder::Encoder;
use crate::codec::msgpack::form::{Doubts, Form};
use crate::codec::msgpack::token::Reader;
use crate::codec::parts::Payload;
use crate::codec::scope::{on_trial, repeat_handles};
use crate::codec::size_limit::{Excess, SIZE_MARGIN, SizeLimit};
use crate::panic::{catch, drop_silently};

/// The maximum size of a value that is tried in [`Form::Lists`], which can double its size. It
/// can also shorten the value, so the encoding of such a value must not stop at a limit.
const LISTS_SIZE_MAX: usize = SIZE_MARGIN;

/// Serializes one value.
pub(in crate::codec) type Write<'a> = &'a dyn Fn(&mut Encoder) -> Result<(), Error>;

/// Looks at a copy that was just decoded.
type Inspect<'a> = &'a mut dyn FnMut(&Decoder<'_>, Write<'_>);

/// Why a value is not known to come back.
pub(in crate::codec) enum Refusal {
    /// There are no bytes that stand for the value.
    Unwritable(Arc<str>),
    /// The value is over its limit in every form.
    TooLarge(Excess),
    /// The payload has the whole value, but its own type can't decode it.
    Unreadable(Arc<str>),
    /// The type fails here for a reason that has nothing to do with the form. It may need
    /// something that only the receiver has.
    Unknown,
}

/// A value in one form.
pub(in crate::codec) struct Written {
    pub(in crate::codec) payload: Payload,
    doubts: Doubts,
}

/// A form that has not passed its trial.
struct Attempt {
    form: Form,
    payload: Payload,
    outcome: Outcome,
}

/// What became of a value in one form.
enum Outcome {
    Lost(usize),
    LostFragile,
    /// It has become another value with the same text, such as a string for an address.
    Confused(String),
    /// It can't be decoded. The failure is certain if it has to do with the form.
    Failed {
        is_certain: bool,
    },
}

impl Outcome {
    fn of_failure(decoder: &Decoder<'_>, error: &Error) -> Self {
        let is_certain = decoder.has_buffered || error.is_missing_field();
        Self::Failed { is_certain }
    }
}

/// The result of the quick test.
enum Verdict {
    Passed {
        is_decoded: bool,
    },
    /// Has the outcome of the compact form, if the test has shown it.
    Open(Option<Outcome>),
}

/// Decodes a copy, lets `inspect` see it, and drops it. The copy has no reply handles, and the
/// effects that it holds are discarded. `parts` are the shared parts of the decoder's input.
pub(in crate::codec) fn make_copy(
    copy: Copier,
    decoder: &mut Decoder<'_>,
    parts: &[Bytes],
    inspect: Inspect<'_>,
) -> Result<(), Error> {
    let mut copied = Ok(());
    let work = || copy(&mut |place| copied = copy_into(place, decoder, inspect));
    match on_trial(parts, || catch(work)) {
        Ok(()) => copied,
        Err(panic) => Err(Error::foreign(panic)),
    }
}

fn copy_into(
    place: &mut dyn WirePlace,
    decoder: &mut Decoder<'_>,
    inspect: Inspect<'_>,
) -> Result<(), Error> {
    place.fill(decoder)?;
    inspect(decoder, &|out| {
        repeat_handles();
        out.write(place.value())
    });
    // A destructor that panics does not make the value unreadable.
    drop_silently(place);
    Ok(())
}

/// Keeps the compact form, which `encoder` has written to `payload`, if the value comes back from
/// it, or else replaces it. With `findings`, each copy is decoded to its end.
#[inline(never)]
pub(in crate::codec) fn settle(
    payload: &mut Payload,
    encoder: &Encoder,
    write: Write<'_>,
    before_repeat: fn(),
    copy: Copier,
    mut findings: Option<&mut Findings<'_>>,
) -> Result<(), Refusal> {
    let doubts = encoder.doubts();
    let mut compact = None;
    if !doubts.may_hide_scope {
        if let Some(findings) = &mut findings
            && findings.has_passed(payload, doubts)
        {
            return Ok(());
        }
        match test_quickly(payload, encoder, copy, findings.is_some()) {
            Verdict::Passed { is_decoded } => {
                if let Some(findings) = findings {
                    findings.handle_passed(doubts, is_decoded);
                }
                return Ok(());
            }
            Verdict::Open(outcome) => compact = outcome,
        }
    }

    let write_again = |out: &mut Encoder| {
        before_repeat();
        write(out)
    };
    let chosen = choose(payload, doubts, compact, &write_again, copy);
    if let Some(findings) = findings {
        findings.hash = None;
        findings.is_decoded = chosen.is_ok();
    }
    chosen
}

/// Returns `true` if the shortest of the marked forms stays within `limit`.
pub(in crate::codec) fn fits_if_marked(write: Write<'_>, limit: SizeLimit) -> bool {
    let mut encoder = Encoder::new(Form::LikeJson, limit);
    let written = catch(|| write(&mut encoder));
    matches!(written, Ok(Ok(()))) && encoder.out.excess.is_none()
}

/// Writes a value in `form`, whatever its size.
pub(in crate::codec) fn write_as(form: Form, write: Write<'_>) -> Result<Written, String> {
    write_with(Encoder::new(form, SizeLimit::NONE), write)
}

fn write_with(mut encoder: Encoder, write: Write<'_>) -> Result<Written, String> {
    let written = catch(|| write(&mut encoder)).unwrap_or_else(|panic| Err(Error::new(panic)));
    let mut payload = Payload::EMPTY;
    let doubts = encoder.doubts();
    encoder.out.finish(&mut payload);
    match written {
        Ok(()) => Ok(Written { payload, doubts }),
        Err(error) => Err(error.describe_encoding(payload.reader())),
    }
}

/// The quick test of the compact form, which nearly all values pass.
fn test_quickly(payload: &Payload, encoder: &Encoder, copy: Copier, reads_all: bool) -> Verdict {
    let doubts = encoder.doubts();
    let mut decoder = Decoder::probing(payload.reader(), doubts);
    decoder.reads_all = reads_all;
    let mut is_same = false;
    let mut inspect = |decoder: &Decoder<'_>, copy: Write<'_>| {
        let is_typed = !decoder.has_buffered || decoder.settled() == doubts.open;
        is_same = is_typed && !doubts.hides_some
            || write_as(Form::Compact, copy).is_ok_and(|again| {
                again.doubts == doubts
                    && changed_tokens(payload.reader(), again.payload.reader()) == 0
            });
    };
    let (_, shared) = payload.parts();
    let copied = make_copy(copy, &mut decoder, shared, &mut inspect);

    if decoder.has_seen_enough {
        if let Some(lead) = Lead::of(payload, encoder, copy) {
            lead.remember();
        }
        // A type can hide the error that stops a probe, so its success alone proves nothing.
        let is_decoded = reads_all && copied.is_ok();
        return Verdict::Passed { is_decoded };
    }
    match copied {
        Ok(()) if is_same => Verdict::Passed { is_decoded: true },
        Ok(()) => Verdict::Open(None),
        Err(error) => Verdict::Open(Some(Outcome::of_failure(&decoder, &error))),
    }
}

/// Tries each form. The outcome of the `compact` one may be known.
fn choose(
    payload: &mut Payload,
    doubts: Doubts,
    mut compact: Option<Outcome>,
    write: Write<'_>,
    copy: Copier,
) -> Result<(), Refusal> {
    // Only this form shows all differences. A type that can't be written in it has no choice.
    let exact = write_as(Form::Exact, write).map_err(|_cause| Refusal::Unknown)?;

    let tries_lists = doubts.lists > 0 && payload.size() <= LISTS_SIZE_MAX;
    let mut tried = Vec::new();
    for form in [
        Form::Compact,
        Form::Lists,
        Form::Exact,
        Form::ExactOptions,
        Form::LikeJson,
    ] {
        let candidate = match form {
            Form::Compact => payload.clone(),
            Form::Lists if !tries_lists => continue,
            Form::Exact => exact.payload.clone(),
            _ if let Ok(written) = write_as(form, write) => written.payload,
            _ => continue,
        };
        let known = compact.take_if(|_| form == Form::Compact);
        match known.unwrap_or_else(|| try_out(&candidate, payload, &exact, copy)) {
            Outcome::Lost(0) => {
                *payload = candidate;
                return Ok(());
            }
            outcome => tried.push(Attempt {
                form,
                payload: candidate,
                outcome,
            }),
        }
    }

    // What every form loses is meant to change, like a field with `skip_deserializing`.
    let losses = tried.iter().filter_map(|attempt| match attempt.outcome {
        Outcome::Lost(count) => Some((count, &attempt.payload)),
        Outcome::LostFragile | Outcome::Confused(_) | Outcome::Failed { .. } => None,
    });
    if let Some((_, best)) = losses.min_by_key(|(count, _)| *count) {
        *payload = best.clone();
        return Ok(());
    }
    Err(refuse(payload, &tried, write, copy))
}

fn try_out(candidate: &Payload, compact: &Payload, exact: &Written, copy: Copier) -> Outcome {
    let mut decoder = Decoder::new(candidate.reader());
    let mut outcome = Outcome::Lost(usize::MAX);
    let mut inspect = |decoder: &Decoder<'_>, copy: Write<'_>| {
        let Ok(again) = write_as(Form::Exact, copy) else {
            return;
        };
        outcome = if again.doubts.fragile < exact.doubts.fragile && !decoder.has_ignored {
            Outcome::LostFragile
        } else {
            match changed_tokens(exact.payload.reader(), again.payload.reader()) {
                0 if let Some(cause) = confusion(compact, copy) => Outcome::Confused(cause),
                count => Outcome::Lost(count),
            }
        };
    };

    let (_, shared) = candidate.parts();
    match make_copy(copy, &mut decoder, shared, &mut inspect) {
        Ok(()) => outcome,
        Err(error) => Outcome::of_failure(&decoder, &error),
    }
}

/// Decodes a copy from `input` and its shared `parts`. An error includes the path of the field.
pub(in crate::codec) fn check(
    copy: Copier,
    input: Reader<'_>,
    parts: &[Bytes],
) -> Result<(), String> {
    let copied = make_copy(copy, &mut Decoder::new(input), parts, &mut |_, _| {});
    copied.map_err(|error| error.describe_decoding(input))
}

/// Says where the compact form of `copy` differs from that of the original, if it does.
fn confusion(original: &Payload, copy: Write<'_>) -> Option<String> {
    let copy = write_as(Form::Compact, copy).ok()?.payload;
    let mut own = original.reader();
    let mut other = copy.reader();
    if changed_tokens(own, other) == 0 {
        return None;
    }
    let mut position = own.position();
    while own
        .token()
        .is_ok_and(|token| other.token().ok() == Some(token))
    {
        position = own.position();
    }
    let error = Error::new("it would come back as an earlier variant that has the same text");
    Some(error.at(position).describe_encoding(original.reader()))
}

/// Explains why no form works. Leaves the form in `payload` that another version of the type is
/// most likely to read.
#[cold]
fn refuse(payload: &mut Payload, tried: &[Attempt], write: Write<'_>, copy: Copier) -> Refusal {
    if tried
        .iter()
        .any(|attempt| matches!(attempt.outcome, Outcome::LostFragile))
    {
        let mut encoder = Encoder::new(Form::Compact, SizeLimit::NONE);
        encoder.refuses_fragile = true;
        let cause = write_with(encoder, write).err();
        return Refusal::Unwritable(cause.as_deref().unwrap_or("the value changes").into());
    }

    for attempt in tried {
        if let Outcome::Confused(cause) = &attempt.outcome {
            return Refusal::Unwritable(cause.as_str().into());
        }
    }

    let failure = |wanted: Form| {
        tried.iter().find_map(|attempt| match attempt.outcome {
            Outcome::Failed { is_certain } if attempt.form == wanted => {
                Some((&attempt.payload, is_certain))
            }
            _ => None,
        })
    };
    let Some((compact, true)) = failure(Form::Compact) else {
        return Refusal::Unknown;
    };
    // Describing a failure takes longer than a trial, and most failures are followed by a success.
    let describe = |failed: &Payload| {
        let (_, shared) = failed.parts();
        let cause = check(copy, failed.reader(), shared).err();
        cause.unwrap_or_else(|| "its decoding fails at times".to_owned())
    };
    let compact_cause = describe(compact);

    // If the causes differ, the compact form has a problem of its own, which hides the real one.
    let without_path = |cause: &str| cause.rsplit("`: ").next().map(str::to_owned);
    if let Some((marked, _)) = failure(Form::ExactOptions) {
        let cause = describe(marked);
        if without_path(&cause) != without_path(&compact_cause) {
            *payload = marked.clone();
            return Refusal::Unreadable(cause.into());
        }
    }
    Refusal::Unreadable(compact_cause.into())
}
