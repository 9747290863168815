//! The commands of `deploy/README.md` work with a real API server.

use std::io::{Read, Write};
use std::net::TcpStream;

use noex_testkit::free_port;
use serde_json::Value;

use crate::deploy::api_server::ApiServer;
use crate::deploy::manifest::{Manifest, readme_commands};
use crate::nodes::plan::Plan;

/// The commands that need Docker or a kubelet.
const LEFT_OUT: [&str; 3] = ["docker ", "kubectl rollout status", "kubectl port-forward"];

/// Returns the commands of a section of the README.
fn script(heading: &str) -> String {
    let mut commands = readme_commands(heading);
    commands.retain(|command| !LEFT_OUT.iter().any(|it| command.starts_with(it)));
    commands.join("\n")
}

/// Returns the number of pods, and their image.
fn deployed(server: &ApiServer) -> String {
    let fields = "{.spec.replicas} {.spec.template.spec.containers[0].image}";
    server.run(&format!("kubectl get sts counters -o jsonpath='{fields}'"))
}

/// Follows the section "Upgrade" with the files in this folder. Returns the result.
fn upgrade(server: &ApiServer, folder: &str, image: &str) -> String {
    let file = format!("{folder}/stateful-set.yaml");
    server.run(&format!("sed -i.old 's/image: .*/image: {image}/' {file}"));
    server.run(&script("Upgrade").replace("deploy/kubernetes", folder));
    deployed(server)
}

/// One server is used for all steps, because it takes long to start.
#[test]
#[ignore = "needs etcd, kube-apiserver and kubectl"]
fn contract_c73_the_commands_of_the_readme_keep_the_pods_and_open_the_dashboard() {
    let server = ApiServer::start();
    server.run(&script("Kubernetes"));
    assert_eq!(deployed(&server), "3 counters:1");
    server.run(&script("Scale"));
    assert_eq!(upgrade(&server, "deploy/kubernetes", "c:2"), "5 c:2");
    server.run("kubectl apply -k deploy/kubernetes");
    assert_eq!(deployed(&server), "5 c:2");

    // The manifest of an earlier release has `replicas`.
    server.run(
        "cp -R deploy/kubernetes earlier
         awk '{ print } /^spec:/ { print \"  replicas: 3\" }' \
             deploy/kubernetes/stateful-set.yaml >earlier/stateful-set.yaml
         kubectl apply -k earlier",
    );
    assert_eq!(upgrade(&server, "deploy/kubernetes", "c:3"), "3 c:3");
    server.run("kubectl apply -k earlier");
    server.run(&script("Scale"));
    assert_eq!(upgrade(&server, "deploy/kubernetes", "c:4"), "5 c:4");

    server.run("kubectl delete -k deploy/kubernetes; echo certificate >ca.crt");
    server.run(&script("With a database"));
    assert_eq!(deployed(&server), "3 auction:1");
    server.run(&script("Scale"));
    assert_eq!(upgrade(&server, "deploy/postgres", "a:2"), "5 a:2");

    server.run(&script("Change the secret"));
    open_the_dashboard(&server);
}

/// Starts a node with the token that a pod gets, and uses the token that the README reads.
fn open_the_dashboard(server: &ApiServer) {
    let set = server.run("kubectl get sts counters -o json");
    let set: Value = serde_json::from_str(&set).unwrap();
    let variables = &set["spec"]["template"]["spec"]["containers"][0]["env"];
    let mut variables = variables.as_array().unwrap().iter();
    let variable = variables
        .find(|it| it["name"] == "NOEX_HTTP_TOKEN")
        .unwrap();
    let source = &variable["valueFrom"]["secretKeyRef"];
    let (name, key) = (&source["name"], source["key"].as_str().unwrap());
    let mounted = format!("kubectl get secret {name} -o jsonpath={{.data.{key}}} | base64 -d");

    let address = Manifest::container()
        .named("env", "NOEX_HTTP")
        .text("value");
    let (host, container_port) = address.split_once(':').unwrap();
    let forward = format!("kubectl port-forward statefulset/counters {container_port} &");
    assert!(readme_commands("Open the dashboard").contains(&forward));
    let port = free_port();
    let _node = Plan::new("a")
        .variable("NOEX_HTTP", &format!("{host}:{port}"))
        .variable("NOEX_HTTP_TOKEN", &server.run(&mounted))
        .start();

    let token = server.run(&(script("Open the dashboard") + "\nprintf %s \"$NOEX_HTTP_TOKEN\""));
    let status = |header: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let request = format!("GET /api/moment HTTP/1.0\r\nhost: localhost\r\n{header}\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut head = [0; 12];
        stream.read_exact(&mut head).unwrap();
        String::from_utf8_lossy(&head[9..]).into_owned()
    };
    assert_eq!(status(""), "401");
    assert_eq!(status(&format!("authorization: Bearer {token}\r\n")), "200");
}
