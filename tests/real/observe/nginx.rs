//! `Nginx`: a proxy on loopback with the configuration from `deploy/README.md`.

use std::fs;
use std::process::Command;

use noex_testkit::{Process, free_port, run, start_nginx};
use tempfile::TempDir;

/// It has characters that a URL must encode, and one that it need not.
pub(crate) const PASSWORD: &str = "Hunter/2@x";

const PAGE: &str = include_str!("../../../deploy/README.md");

/// Makes a private CA, and a certificate for `localhost`.
const CERTIFICATES: &str = "
    new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
    $new -subj /CN=ca -keyout ca.key -out ca.pem
    $new -subj /CN=other -keyout other.key -out other.pem
    $new -subj /CN=localhost -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key \
        -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE";

/// Dropping this kills the proxy.
pub(crate) struct Nginx {
    _process: Process,
    pub(crate) port: u16,
    folder: TempDir,
}

impl Nginx {
    /// Starts a proxy for the node with this HTTP port. Each of `changes` replaces a text of the
    /// configuration.
    pub(crate) async fn start(node: u16, changes: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        let port = free_port();
        let path = folder.path();
        run(Command::new("sh")
            .args(["-ec", CERTIFICATES])
            .current_dir(path));
        fs::write(path.join("users"), format!("ann:{{PLAIN}}{PASSWORD}\n")).unwrap();

        let (_, rest) = PAGE.split_once("```nginx").unwrap();
        let (block, _) = rest.split_once("```").unwrap();
        let mut server = block.to_owned();
        let listen = format!("listen 127.0.0.1:{port}");
        let node = format!(":{node}");
        let places = [
            (":9464", &*node),
            ("listen 443", &listen),
            ("/etc/nginx/noex", path.to_str().unwrap()),
        ];
        for (old, new) in places.iter().chain(changes) {
            assert!(server.contains(old), "the page lacks `{old}`");
            server = server.replace(old, new);
        }
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary
            .map(|kind| format!("{kind}_temp_path {kind};"))
            .concat();
        let settings = format!("http {{ access_log access.log; {temporary} {server} }}");
        Self {
            _process: start_nginx(path, &settings, &[port]).await,
            port,
            folder,
        }
    }

    /// Returns the URL of the dashboard, with the user and the password.
    pub(crate) fn url(&self) -> String {
        let password = PASSWORD.replace('/', "%2F");
        format!("https://ann:{password}@localhost:{}/noex", self.port)
    }

    pub(crate) fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Returns how many requests for this path have succeeded.
    pub(crate) fn served(&self, path: &str) -> usize {
        let log = fs::read_to_string(self.file("access.log")).unwrap();
        let is_served = |line: &&str| line.contains(path) && line.contains("\" 200 ");
        log.lines().filter(is_served).count()
    }
}
