//! `why`, `diff`, `story --html`, `story --otlp` and `logs` on a running cluster.

use std::io::Read as _;
use std::time::Duration;

use balsa_tests::{Cluster, wait_for};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::json;
use tokio::sync::mpsc;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

/// Repeats a command until its output has all these parts, and returns it.
pub fn shows(cluster: &Cluster, verb: &str, words: &[&str], parts: &[&str]) -> String {
    wait_for(&format!("{verb} {words:?} to show {parts:?}"), Duration::from_secs(90), || {
        let said = cluster.balsa(verb, words);
        if said.success && parts.iter().all(|part| said.out.contains(part)) { Ok(said.out) } else { Err(said.out + &said.err) }
    })
}

fn run_pod(cluster: &Cluster, namespace: &str, name: &str, script: &str) {
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script]});
    let spec = json!({"restartPolicy": "Never", "containers": [container]});
    cluster.apply(
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": namespace}, "spec": spec}).to_string(),
    );
}

#[test]
fn why_follows_a_deployment_to_the_log_of_its_crashing_pod() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("why");
    let ns = namespace.name.as_str();
    let script = r"printf 'no \033[2Jconfig\n'; exit 7";
    cluster.kubectl_ok(&["create", "deployment", "web", "-n", ns, "--image=balsa/busybox:1", "--", "sh", "-c", script]);
    let parts = ["deployment why/web has 0 of 1 replicas ready: ", "with exit code 7", "Last output:\n    no \\x1b[2Jconfig"];
    shows(&cluster, "why", &["deployment/web", "-n", ns], &parts);
    shows(&cluster, "why", &["web", "-n", ns], &parts[..1]);
    let pods = cluster.balsa("why", &["pods", "-n", ns]);
    assert!(pods.out.contains("the pods of namespace why"), "{pods:?}");
    let missing = cluster.balsa("why", &["nosuch", "-n", ns]);
    assert!(missing.code == 1 && missing.err.contains("pod nosuch not found in namespace why"), "{missing:?}");
}

#[test]
fn diff_names_each_change_and_its_user() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("diff");
    let kubectl = |line: &str| cluster.kubectl_ok(&[line.split(' ').collect(), vec!["-n", "diff"]].concat());
    kubectl("create configmap kept --from-literal=colour=red");
    let from = format!("rev:{}", kubectl("create configmap old -o jsonpath={.metadata.resourceVersion}"));
    kubectl("delete configmap old");
    kubectl("create configmap new");
    kubectl(r#"patch configmap kept -p {"data":{"colour":"green"}}"#);
    let parts = [
        "- configmaps diff/old  (deleted by kubernetes-admin)\n",
        "+ configmaps diff/new  (created by kubernetes-admin)\n",
        "~ configmaps diff/kept  (changed by kubernetes-admin)\n    data.colour: red → green\n",
    ];
    shows(&cluster, "diff", &[&from, "now", "-n", &namespace.name], &parts);
    let one = shows(&cluster, "diff", &[&from, "kept", "-n", "diff", "-o", "json"], &[]);
    let changes = serde_json::from_str::<serde_json::Value>(&one).expect("JSON")["changes"].take();
    assert_eq!(changes[0]["fields"], json!([{"path": "data.colour", "from": "red", "to": "green", "user": "kubernetes-admin"}]));
    assert!(changes[1].is_null(), "{one}");
    let nowhere = cluster.balsa("diff", &[&from, "-n", "nope"]);
    assert!(nowhere.out.ends_with("no changes\n") && nowhere.err.contains("namespace nope not found"), "{nowhere:?}");
    for (no_color, has_colour) in [("", true), ("1", false)] {
        let said = balsa_tests::run(cluster.balsa_command("diff", &["now"]).env("CLICOLOR_FORCE", "1").env("NO_COLOR", no_color));
        assert!(said.success && said.out.contains('\x1b') == has_colour, "{said:?}");
    }
    let early = cluster.balsa("diff", &["2001-01-01T00:00:00Z"]);
    assert!(!early.success && early.err.contains("available from"), "{early:?}");
}

#[test]
fn a_story_is_saved_as_a_page_in_which_messages_stay_text() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-page");
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["/<script>alert(1)"]});
    let metadata = json!({"name": "p", "namespace": namespace.name});
    cluster.apply(
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}).to_string(),
    );
    shows(&cluster, "story", &["story-page/p"], &["start container (c)", "<script>alert(1)"]);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a story.html");
    shows(&cluster, "story", &["story-page/p", "--html", path.to_str().unwrap()], &["written to"]);
    let page = std::fs::read_to_string(path).unwrap();
    let parts = ["<title>pod story-page/p</title>", "created by kubernetes-admin", "<span>scheduler", "&#60;script&#62;alert(1)"];
    assert!(parts.iter().all(|part| page.contains(part)) && !page.contains("<script"), "{page}");
}

/// An OTLP collector that passes on the spans it receives.
struct Collector(mpsc::UnboundedSender<Span>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|resource| resource.scope_spans);
        scopes.flat_map(|scope| scope.spans).for_each(|span| self.0.send(span).unwrap());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

#[test]
fn a_story_arrives_at_a_collector_as_one_trace() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("story-trace");
    run_pod(&cluster, &namespace.name, "p", "true");
    shows(&cluster, "story", &["story-trace/p"], &["completed on node", "created by", "scheduling", "start container (c)"]);

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, mut received) = mpsc::unbounded_channel();
    let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(Collector(sender)));
    runtime.spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    let said = cluster.balsa("story", &["story-trace/p", "--otlp", &url]);
    let spans: Vec<Span> = std::iter::from_fn(|| received.try_recv().ok()).collect();

    let uid = cluster.kubectl_ok(&["get", "pod", "p", "-n", &namespace.name, "-o", "jsonpath={.metadata.uid}"]).replace('-', "");
    assert!(said.success && said.err.contains(&format!("{} spans sent as trace {uid}", spans.len())), "{said:?}");
    let (roots, children): (Vec<_>, Vec<_>) = spans.iter().partition(|span| span.parent_span_id.is_empty());
    assert_eq!(Vec::from_iter(roots.iter().map(|root| &root.name)), ["story-trace/p"]);
    assert!(children.iter().all(|span| span.trace_id == roots[0].trace_id && span.parent_span_id == roots[0].span_id));
    assert!(["schedule", "sandbox", "start"].iter().all(|name| children.iter().any(|span| span.name == *name)), "{spans:?}");

    drop(runtime);
    let unreachable = cluster.balsa("story", &["story-trace/p", "--otlp", &url]);
    assert!(unreachable.code == 1 && unreachable.err.contains(&format!("--otlp {url}")), "{unreachable:?}");
}

#[test]
fn logs_collects_every_process_and_nothing_secret() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("bug-report");
    cluster.kubectl_ok(&["create", "secret", "generic", "s", "-n", &namespace.name, "--from-literal=password=hunter2"]);
    run_pod(&cluster, &namespace.name, "reporter", "echo hunter2");
    cluster.wait_phase(&namespace.name, "reporter", "Succeeded");
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("report.tar.gz");
    let collect = || cluster.balsa("logs", &["--output", path.to_str().unwrap(), "--tail", "500"]);
    let said = collect();
    assert!(said.success && !said.err.contains("not collected"), "{said:?}");
    let mut archive = Vec::new();
    flate2::read::GzDecoder::new(std::fs::File::open(&path).unwrap()).read_to_end(&mut archive).unwrap();
    let archive = String::from_utf8_lossy(&archive);
    for part in
        ["/status.txt", "/events.json", "-observer.log", "-node1.log", "-store1.log", "\"name\": \"reporter\"", "cgroupVersion"]
    {
        assert!(archive.contains(part), "{part} is missing");
    }
    // The second is the first in base64.
    for secret in ["hunter2", "aHVudGVyMg", "PRIVATE KEY", "client-key-data"] {
        assert!(!archive.contains(secret), "{secret} is in the archive");
    }
    assert!(collect().err.contains("exists"), "an existing file is not overwritten");
}
