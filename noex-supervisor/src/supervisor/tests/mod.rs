//! Tests that pass inputs to the machine and check its outputs.

mod rig;
mod restarts;
mod numbered;
mod significant;
mod delay;
mod standby;
mod nested;
mod kept;
mod limits;
mod model;
mod random;
