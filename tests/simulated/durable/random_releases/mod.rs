//! Random releases of one entity type are deployed, rolled back and abandoned, with writes in
//! between.
//!
//! Each field has a *meaning*, which survives a rename, and which is never stored. A value is read
//! as it was written if the reader finds it under the same meaning.

mod release;
mod changes;
mod described;
mod servers;
mod rules;
mod expected;
mod story;
