//! `Lab`: runs a node and `psql` with the same address and environment, and compares the outcomes.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

use noex_testkit::{PostgresServer, connect, example, postgres_program, run};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use crate::stores::prepared;

/// Describes the session: the server, the database and schema, the user, and the transport.
const SESSION: &str = "concat_ws(' ', current_setting('cluster_name'),
    current_database() || '.' || current_schema(), session_user,
    CASE WHEN inet_server_addr() IS NULL THEN 'socket' ELSE
        coalesce((SELECT version FROM pg_stat_ssl WHERE pid = pg_backend_pid()), 'plain') END)";

const RULES: &str = "
    local     all all       trust
    host      all ann   all password
    host      shop rita all trust
    host      all rita  all reject
    host      all sam   all scram-sha-256
    hostnossl all tina  all reject
    hostssl   all paul  all reject
    hostnossl all carl  all reject
    hostssl   all carl  all cert
    host      all all   all trust";

pub(super) struct Lab {
    pub(super) servers: Vec<PostgresServer>,
    /// Replaces `{folder}`, and is the home folder unless a case sets `HOME`.
    pub(super) folder: TempDir,
    /// Replaces `{ip}`. It is a loopback address of this test, so that the default port is its own.
    ip: Ipv4Addr,
}

impl Lab {
    /// Starts a server for each name. Its port replaces `{name}`. The first server's folder, which
    /// has its socket, replaces `{data}`.
    pub(super) async fn new(names: &[&str]) -> Self {
        let [x, y, z] = [(); 3].map(|()| rand::random_range(1..255));
        let mut lab = Self {
            servers: Vec::new(),
            folder: TempDir::new().unwrap(),
            ip: Ipv4Addr::new(127, x, y, z),
        };
        for name in names {
            let mut server = PostgresServer::new().await;
            for statement in [
                &*format!("ALTER SYSTEM SET cluster_name = '{name}'"),
                "ALTER SYSTEM SET fsync = off",
                "CREATE USER ann SUPERUSER PASSWORD 'sesame'; CREATE USER tina SUPERUSER;
                 CREATE USER sam SUPERUSER PASSWORD 'sesame'; CREATE USER paul SUPERUSER;
                 CREATE USER carl SUPERUSER; CREATE USER rita SUPERUSER",
                "CREATE DATABASE shop",
            ] {
                server.execute(statement).await;
            }
            let rules = RULES.replace("hostssl   all carl  all cert", "");
            fs::write(server.folder().join("pg_hba.conf"), rules).unwrap();
            server.stop(Signal::INT);
            server.start(&[]).await;
            lab.servers.push(server);
        }
        lab
    }

    /// Restarts the first server with TLS. It accepts client certificates from `root.crt`.
    pub(super) async fn use_certificate(&mut self, name: &str) {
        let server = &mut self.servers[0];
        fs::write(server.folder().join("pg_hba.conf"), RULES).unwrap();
        server.stop(Signal::INT);
        let certificate = format!("--ssl_cert_file={name}.crt");
        let key = format!("--ssl_key_file={name}.key");
        let settings = ["--ssl=on", "--ssl_ca_file=root.crt", &certificate, &key];
        server.start(&settings).await;
    }

    /// Creates a store that logs each session that begins a lease.
    pub(super) async fn create_store(&self, server: usize, database: &str, schema: &str) {
        let url = self.url(server, database);
        let create = format!("CREATE SCHEMA IF NOT EXISTS {schema}");
        self.execute(server, database, &create).await;
        let url = format!("{url}?options=-csearch_path%3D{schema}");
        drop(noex_store::open(&url).await.unwrap());
        self.watch_store(server, database, schema).await;
    }

    pub(super) async fn watch_store(&self, server: usize, database: &str, schema: &str) {
        let script = format!(
            "CREATE FUNCTION {schema}.report() RETURNS trigger LANGUAGE plpgsql
             AS $$ BEGIN RAISE LOG 'session <%>', {SESSION}; RETURN NULL; END $$;
             CREATE TRIGGER report AFTER INSERT ON {schema}.noex_lease
             EXECUTE FUNCTION {schema}.report()"
        );
        self.execute(server, database, &script).await;
    }

    pub(super) async fn execute(&self, server: usize, database: &str, script: &str) {
        let url = self.url(server, database);
        let client = connect(&url).await;
        client.batch_execute(script).await.unwrap();
    }

    /// Forwards `port` of `{ip}` to a server. With `None`, it closes each connection.
    pub(super) async fn forward(
        &self,
        port: u16,
        server: Option<usize>,
    ) -> tokio::task::JoinHandle<()> {
        let listener = TcpListener::bind((self.ip, port)).await.unwrap();
        let target = server.map(|it| self.servers[it].port);
        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let Some(port) = target else { continue };
                let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
            }
        })
    }

    /// Writes a file in `{folder}`.
    pub(super) fn write(&self, name: &str, mode: u32, text: &str) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, self.fill(text)).unwrap();
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    /// Runs `openssl` in the first server's folder, once for each line.
    pub(super) fn openssl(&self, lines: &str) {
        let key = "-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
        for line in lines.trim().replace("{key}", key).lines() {
            let mut command = self.servers[0].command("openssl");
            run(command.args(line.split_whitespace()));
        }
    }

    /// Checks the cases of a table. Each line is `environment | address | outcome`.
    ///
    /// The outcome is a session, or `!` and a part of the node's error. `psql` must agree, unless
    /// `| psql: ` and its own outcome follow.
    pub(super) async fn compare(&self, table: &str) {
        let mut failures = Vec::new();
        for line in table.trim().lines() {
            let line = self.fill(line);
            let cells = Vec::from_iter(line.split('|').map(str::trim));
            let environment = cells[0];
            let address = cells[1];
            let expected = cells[2];
            let outcome = self.node(environment, address).await;
            let is_right = match (expected.strip_prefix('!'), &outcome) {
                (Some(reason), Err(log)) => log.contains(reason),
                (None, Ok((session, _))) => session == expected,
                (Some(_), Ok(_)) | (None, Err(_)) => false,
            };
            if !is_right {
                failures.push(format!("{line}\n  the node: {outcome:?}"));
            }
            let expected = cells.get(3).map_or(expected, |it| &it["psql: ".len()..]);
            let outcome = self.psql(environment, address).await;
            if outcome.as_deref().ok() != Some(expected).filter(|it| !it.starts_with('!')) {
                failures.push(format!("{line}\n  psql: {outcome:?}"));
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    /// Starts a node. Returns the session of its lease and its log, or the log of its failure.
    pub(super) async fn node(
        &self,
        environment: &str,
        address: &str,
    ) -> Result<(String, String), String> {
        let before = Vec::from_iter(self.servers.iter().map(|server| server.log().len()));
        let log = self.task("start", environment, address).await?;
        let logs = self.servers.iter().zip(before);
        let logged = String::from_iter(logs.map(|(server, start)| server.log().split_off(start)));
        let session = logged
            .split_once("session <")
            .and_then(|it| it.1.split_once('>'));
        Ok((session.map_or("a new store", |it| it.0).into(), log))
    }

    /// Runs a task of `tests/releases/node`. Returns its log, as an error if it has failed.
    pub(super) async fn task(
        &self,
        task: &str,
        environment: &str,
        address: &str,
    ) -> Result<String, String> {
        let mut command = Command::new(example("test_store_node"));
        command
            .env_clear()
            .env("RELEASE_TASK", task)
            .env("NOEX_PORT", "0");
        command.env("NOEX_STORE", self.fill(address));
        let output = self.output(command, environment).await;
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(!log.contains("sesame"), "{log}");
        if output.status.success() {
            Ok(log)
        } else {
            Err(log)
        }
    }

    pub(super) fn fill(&self, text: &str) -> String {
        let data = self.servers[0].folder().to_str().unwrap();
        let text = text
            .replace("{folder}", self.folder.path().to_str().unwrap())
            .replace("{data}", data)
            .replace("{%data}", &data.replace('/', "%2F"))
            .replace("{ip}", &self.ip.to_string());
        let ports = ["{a}", "{b}"].iter().zip(&self.servers);
        ports.fold(text, |text, (name, it)| {
            text.replace(name, &it.port.to_string())
        })
    }

    async fn psql(&self, environment: &str, address: &str) -> Result<String, String> {
        let mut command = Command::new(postgres_program("psql"));
        command.env_clear();
        command.args(["-XAtw", "-d", address, "-c", &format!("SELECT {SESSION}")]);
        let output = self.output(command, environment).await;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false => Err(text(&output.stderr)),
        }
    }

    async fn output(&self, mut command: Command, environment: &str) -> Output {
        let environment = self.fill(&format!(
            "HOME={{folder}} PGSYSCONFDIR={{folder}} {environment}"
        ));
        if let Some(value) = std::env::var_os(prepared::VARIABLE) {
            command.env(prepared::VARIABLE, value);
        }
        let variables = environment.split_whitespace();
        command.envs(variables.map(|it| it.split_once('=').unwrap()));
        let output = tokio::task::spawn_blocking(move || command.stdin(Stdio::null()).output());
        output.await.unwrap().unwrap()
    }

    fn url(&self, server: usize, database: &str) -> String {
        let port = self.servers[server].port;
        format!("postgres://admin@127.0.0.1:{port}/{database}")
    }
}
