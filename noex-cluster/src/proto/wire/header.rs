//! Pure: writes the header of a frame, which is its length and its kind.

use bytes::{BufMut, BytesMut};

use super::error::EncodeError;
use super::limits::LENGTH_SIZE;

/// The kind of the frame that carries a W3C `traceparent`. It applies to the message in the next
/// frame.
pub(super) const TRACE: u8 = 128;

/// Begins a `TRACE` frame with the rest of a context, which comes before its `traceparent`. It has
/// no kind of its own, because earlier releases close the session if a transfer has an unknown frame.
pub(super) const TRACE_REST: &str = "+";

/// Appends a frame with the body that `put_body` appends, or nothing if that fails.
pub(super) fn put_frame(
    kind: u8,
    out: &mut BytesMut,
    put_body: impl FnOnce(&mut BytesMut) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    put_frame_head(kind, 0, out, put_body)
}

/// Like [`put_frame`], but the length includes `rest` more bytes, which the caller appends later.
pub(super) fn put_frame_head(
    kind: u8,
    rest: usize,
    out: &mut BytesMut,
    put_body: impl FnOnce(&mut BytesMut) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let start = out.len();
    out.put_slice(&[0, 0, 0, 0, kind]);
    let written = put_body(out).and_then(|()| {
        let size = out.len() - start - LENGTH_SIZE + rest;
        u32::try_from(size).map_err(|_too_large| EncodeError::TooLarge(size))
    });
    let size = written.inspect_err(|_| out.truncate(start))?;
    out[start..start + LENGTH_SIZE].copy_from_slice(&size.to_be_bytes());
    Ok(())
}
