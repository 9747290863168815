//! Parents with linked and owned children.

mod member;
mod owned;
mod callbacks;
mod held;
mod linked;
mod hanging;
mod unhandled;
mod failures;
mod oldest;
mod random_trees;
mod talker;
mod random_failures;
mod deadline;
