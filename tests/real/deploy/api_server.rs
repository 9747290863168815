//! `ApiServer`: the API server of Kubernetes on loopback, with its own etcd. There are no
//! controllers and no kubelet, so it checks and stores objects, but runs no pods.

use std::fs;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use noex_testkit::{Process, free_port, repository};
use serde_json::json;
use tempfile::TempDir;

/// The server needs a few seconds of processor time to start.
const START_TIMEOUT: Duration = Duration::from_mins(2);

/// A running API server. Dropping this kills it.
pub(crate) struct ApiServer {
    processes: Vec<Process>,
    /// The home and the working directory of all commands. It has a copy of `deploy/`.
    folder: TempDir,
}

impl ApiServer {
    pub(crate) fn start() -> Self {
        let mut server = Self {
            processes: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
        };
        let [clients, peers] = [(); 2].map(|()| format!("http://127.0.0.1:{}", free_port()));
        let port = free_port();
        server.write_kubeconfig(port);
        server.run(&format!(
            "cp -R '{}/deploy' .
             openssl ecparam -name prime256v1 -genkey -noout -out key.pem
             echo 'for-tests,admin,1,system:masters' >tokens.csv",
            repository().display()
        ));
        server.spawn(
            "etcd",
            &format!(
                "--data-dir=etcd --unsafe-no-fsync --initial-cluster=default={peers}
                 --listen-client-urls={clients} --advertise-client-urls={clients}
                 --listen-peer-urls={peers} --initial-advertise-peer-urls={peers}"
            ),
        );
        server.spawn(
            "kube-apiserver",
            &format!(
                "--etcd-servers={clients} --secure-port={port} --cert-dir=certificates
                 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
                 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
                 --token-auth-file=tokens.csv --service-account-issuer=test
                 --service-account-key-file=key.pem --service-account-signing-key-file=key.pem"
            ),
        );
        server.wait_until_ready();
        server
    }

    /// Runs a script, in which `kubectl` knows only this server. Returns its output.
    pub(crate) fn run(&self, script: &str) -> String {
        let output = self.try_run(script);
        assert!(output.status.success(), "{script}\n{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn spawn(&mut self, program: &str, arguments: &str) {
        let mut command = self.command(program);
        command.args(arguments.split_whitespace());
        self.processes.push(Process::spawn(&mut command).quiet());
    }

    fn wait_until_ready(&self) {
        self.run("kubectl version --client");
        let deadline = Instant::now() + START_TIMEOUT;
        let check = "kubectl get --raw /readyz; kubectl get namespace default";
        while !self.try_run(check).status.success() {
            let has_failed = self.processes.iter().any(Process::has_ended);
            assert!(!has_failed && Instant::now() < deadline, "no API server");
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    fn write_kubeconfig(&self, port: u16) {
        let cluster = json!({
            "server": format!("https://127.0.0.1:{port}"),
            "certificate-authority": "certificates/apiserver.crt",
        });
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "test", "user": { "token": "for-tests" } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
            "current-context": "test",
        });
        fs::write(self.folder.path().join("kubeconfig"), config.to_string()).unwrap();
    }

    fn try_run(&self, script: &str) -> Output {
        let mut bash = self.command("bash");
        let bash = bash.args(["-e", "-o", "pipefail", "-c", script]);
        bash.output().unwrap()
    }

    /// Returns a command without the user's variables, which could lead to a real cluster.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", self.folder.path())
            .env("TMPDIR", self.folder.path())
            .env("KUBECONFIG", self.folder.path().join("kubeconfig"))
            .current_dir(&self.folder);
        command
    }
}
