//! The conventions of libpq, the library that `psql` connects with: the syntax of an address, the
//! environment variables, and the files that complete it.

mod keywords;
mod syntax;
mod service_file;
mod password_file;
mod files;

pub(super) use files::{check_private, default_socket_folder, read, tls_file};
pub(super) use keywords::Keywords;
pub(super) use password_file::PasswordFile;
