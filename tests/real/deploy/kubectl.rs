//! The commands of `deploy/README.md` work with a real API server.

use std::io::{Read, Write};
use std::net::TcpStream;

use noex_testkit::free_port;
use serde_json::{Value, json};

use crate::deploy::api_server::ApiServer;
use crate::deploy::manifest::{Manifest, readme_commands};
use crate::nodes::plan::Plan;

/// The commands that need Docker or a kubelet.
const LEFT_OUT: [&str; 4] = [
    "docker ",
    "noex ",
    "kubectl rollout status",
    "kubectl port-forward",
];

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
    the_canary_is_like_the_other_pods_but_gets_no_requests(&server);

    server.run("kubectl delete -k deploy/kubernetes; echo certificate >ca.crt");
    server.run(&script("With a database"));
    assert_eq!(deployed(&server), "3 auction:1");
    server.run(&script("Scale"));
    assert_eq!(upgrade(&server, "deploy/postgres", "a:2"), "5 a:2");

    server.run(&script("A proxy beside the node"));
    assert_eq!(deployed(&server), "5 a:2");
    the_proxy_starts_before_the_node_and_stops_after_it(&server);
    server.run("sed -i.old 's,- ../kubernetes,- ../proxy,' deploy/canary/kustomization.yaml");
    the_canary_is_like_the_other_pods_but_gets_no_requests(&server);
    server.run(&script("Istio's ambient mode"));
    a_drain_evicts_pods_that_crash_but_not_the_last_one_that_is_ready(&server);

    server.run(&script("Change the secret"));
    open_the_dashboard(&server);
}

fn the_canary_is_like_the_other_pods_but_gets_no_requests(server: &ApiServer) {
    let applied = server.run(&script("Run a canary"));
    let is_its_own = |line: &str| line.ends_with("-canary created");
    assert!(applied.lines().all(is_its_own), "{applied}");
    let [mut expected, canary] = ["sts/counters", "deployment/counters-canary"].map(|object| {
        let pod = server.run(&format!(
            "kubectl get {object} -o jsonpath={{.spec.template}}"
        ));
        serde_json::from_str::<Value>(&pod).unwrap()
    });

    expected["metadata"]["labels"] = json!({ "app": "counters-canary", "track": "canary" });
    let container = &mut expected["spec"]["containers"][0];
    container["image"] = json!("counters:2");
    let variables = container["env"].as_array_mut().unwrap();
    variables.insert(0, json!({ "name": "NOEX_SHARE", "value": "0%" }));
    variables.insert(
        1,
        json!({ "name": "NOEX_PROGRAM_VERSION", "value": "canary" }),
    );
    variables.insert(
        2,
        json!({ "name": "NOEX_COUNTS_IN_PARTITION", "value": "false" }),
    );
    assert_eq!(canary, expected);

    let get = |object: &str, path: &str| {
        server.run(&format!("kubectl get {object} -o jsonpath='{{{path}}}'"))
    };
    assert_eq!(
        get("sts/counters", ".spec.selector.matchLabels.app"),
        "counters"
    );
    assert_eq!(get("service/counters", ".spec.selector.app"), "counters");
    let scraped = "service/counters-headless-canary";
    assert_eq!(get(scraped, ".spec.selector.app"), "counters-canary");
    assert_eq!(get(scraped, ".metadata.labels.app"), "counters");
    let rules_of = |app: &str| {
        let policies = format!(r#".items[?(@.spec.podSelector.matchLabels.app=="{app}")]"#);
        ["ingress", "egress"].map(|rules| get("netpol", &format!("{policies}.spec.{rules}")))
    };
    assert!(rules_of("counters")[1].contains("4369"));
    assert_eq!(rules_of("counters-canary"), rules_of("counters"));

    let deleted = server.run(&script("Promote or remove a canary"));
    assert_eq!(
        deleted.lines().count(),
        applied.lines().count(),
        "{deleted}"
    );
}

/// Kubernetes keeps this order for an init container that always restarts, and for no other one.
fn the_proxy_starts_before_the_node_and_stops_after_it(server: &ApiServer) {
    let pod = server.run("kubectl get sts counters -o jsonpath={.spec.template.spec}");
    let pod: Value = serde_json::from_str(&pod).unwrap();
    assert_eq!(pod["containers"].as_array().unwrap().len(), 1);
    let proxy = &pod["initContainers"][0];
    assert_eq!(proxy["restartPolicy"], "Always");

    let arguments = proxy["args"].as_array().unwrap();
    let probed = &proxy["startupProbe"]["httpGet"]["port"];
    assert!(arguments.contains(&json!(format!("--http-port={probed}"))));
    assert!(arguments.contains(&json!("--port=5432")));
    let mut variables = pod["containers"][0]["env"].as_array().unwrap().iter();
    let store = variables.find(|it| it["name"] == "NOEX_STORE").unwrap();
    let url = store["value"].as_str().unwrap();
    assert!(url.contains("@127.0.0.1:5432/"), "{url}");
}

/// The test writes what the kubelet and the controller of the budget would report.
fn a_drain_evicts_pods_that_crash_but_not_the_last_one_that_is_ready(server: &ApiServer) {
    let set_status = |object: &str, status: Value| {
        let patch = json!({ "status": status });
        server.run(&format!(
            "kubectl patch {object} --subresource=status --type=merge --patch='{patch}'"
        ));
    };
    server.run("kubectl create serviceaccount default");
    for (pod, is_ready) in [("ready", "True"), ("crashing", "False")] {
        server.run(&format!("kubectl run {pod} --image=c -l app=counters"));
        let conditions = json!([{ "type": "Ready", "status": is_ready }]);
        let status = json!({ "phase": "Running", "conditions": conditions });
        set_status(&format!("pod/{pod}"), status);
    }
    let two_of_three_crash = json!({
        "observedGeneration": 1,
        "expectedPods": 3,
        "desiredHealthy": 2,
        "currentHealthy": 1,
        "disruptionsAllowed": 0,
    });
    set_status("pdb/counters", two_of_three_crash);

    let evict = |pod: &str| {
        let eviction =
            json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": pod } });
        let path = format!("/api/v1/namespaces/default/pods/{pod}/eviction");
        server.run(&format!(
            "echo '{eviction}' | kubectl create --raw {path} -f - 2>&1 || true"
        ))
    };
    let answer = evict("ready");
    assert!(answer.contains("disruption budget"), "{answer}");
    let answer = evict("crashing");
    assert!(answer.contains("Success"), "{answer}");

    // A canary is outside the budget.
    server.run("kubectl label --overwrite pod ready app=counters-canary");
    let answer = evict("ready");
    assert!(answer.contains("Success"), "{answer}");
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
    let name = &source["name"];
    let key = source["key"].as_str().unwrap();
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
