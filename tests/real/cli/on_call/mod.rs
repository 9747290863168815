//! The daily tasks of an engineer on call, with `noex` and in a browser.

mod shop;
mod terminal;
mod page;
mod texts;
mod rows;
mod retiring;
mod giving_up;
