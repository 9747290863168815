//! The code of the recipes in `docs/guide/recipes.md` and other pages of the guide.

mod approval;
mod budget;
mod debouncing;
mod erasure;
mod many_items;
mod top_ten;
mod urgent_work;
mod websockets;
