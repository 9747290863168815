//! The conventions of libpq, the library that `psql` connects with: the syntax of an address, the
//! environment variables, and the files that complete it.

mod names;
mod other_clients;
mod syntax;
mod files;
mod service_file;
mod keywords;
mod password_file;

pub(super) use files::{check_private, default_socket_folder, read, tls_file};
pub(super) use keywords::Keywords;
pub(super) use password_file::PasswordFile;
