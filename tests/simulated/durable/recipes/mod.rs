//! The code of `docs/guide/recipes.md`.

mod approval;
mod budget;
mod debouncing;
mod erasure;
mod many_items;
mod top_ten;
mod urgent_work;
