//! The files in `deploy/`.

pub(crate) mod manifest;
mod deploy_files;
mod pre_stop;
mod image;
mod api_server;
mod kubectl;
pub(crate) mod http_load;
mod pod;
mod stateful_set;
