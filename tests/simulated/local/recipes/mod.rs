//! Programs of the guide, under the conditions that they must withstand.

mod channel;
mod console;
mod tokio_tasks;
