//! Runs the examples as OS processes, which are stopped and killed while clients use them.

mod support;

mod actix_web;
mod agents;
mod auction_page;
mod bank;
mod billing;
mod chat;
pub(crate) mod cluster;
mod engine;
mod game;
mod gateway;
mod import;
mod load;
mod orders;
mod pipeline;
mod scheduler;
mod supervision_tree;
mod task_queue;
mod collector;
mod traces;
mod web_server;
