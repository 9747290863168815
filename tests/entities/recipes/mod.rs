//! The code of `docs/guide/recipes.md`.

mod approval;
mod erasure;
mod top_ten;
