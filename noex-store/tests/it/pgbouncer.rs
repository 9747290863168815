//! `PgBouncer`: a pooler in transaction mode, for one test.

use std::fs::{self, File};
use std::path::Path;
use std::process::Child;

use tokio_postgres::{Client, NoTls};

use crate::postgres_server::{PostgresServer, url_of};
use crate::support::{eventually, free_port};

pub(crate) struct PgBouncer {
    pub(crate) port: u16,
    process: Child,
}

impl PgBouncer {
    /// Starts a pooler whose clients share `sessions` connections to `server`.
    pub(crate) async fn start(server: &PostgresServer, sessions: usize) -> Self {
        let (port, folder) = (free_port(), server.folder.path());
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user=admin\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = any\npool_mode = transaction\ndefault_pool_size = {sessions}\n\
             server_login_retry = 0.2\n",
            server.port
        );
        fs::write(folder.join("pgbouncer.ini"), settings).unwrap();
        // Debian's folder for it is not in the `PATH` of an ordinary user.
        let debian = Some(Path::new("/usr/sbin/pgbouncer")).filter(|it| it.exists());
        let process = server
            .command(debian.unwrap_or_else(|| Path::new("pgbouncer")))
            .arg("pgbouncer.ini")
            .stderr(File::create(folder.join("pgbouncer.log")).unwrap())
            .spawn();
        let process = process.expect("this needs PgBouncer");
        let pooler = Self { port, process };
        eventually("PgBouncer has started", async || {
            tokio_postgres::connect(&pooler.url(), NoTls).await.is_ok()
        })
        .await;
        pooler
    }

    pub(crate) fn url(&self) -> String {
        url_of(self.port)
    }

    pub(crate) async fn client(&self) -> Client {
        let (client, connection) = tokio_postgres::connect(&self.url(), NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}
