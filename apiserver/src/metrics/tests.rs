//! What requests leave in `/metrics`.

use std::pin::pin;
use std::time::Duration;

use http::Method;
use serde_json::json;

use super::labels::{Labels, Served};
use super::timing::{Took, Wait, timed};
use super::{FEW, Metrics};
use crate::authz::rbac::Attributes;
use crate::tests::Server;

/// The values of the labels of each series of `apiserver_request_total`, joined by `|`.
fn counted(metrics: &Metrics) -> Vec<String> {
    let text = metrics.text(Vec::new());
    let series = text.lines().filter(|line| line.starts_with("apiserver_request_total{"));
    series.map(|line| line.split('"').skip(1).step_by(2).collect::<Vec<_>>().join("|")).collect()
}

#[tokio::test]
async fn requests_have_kubernetes_labels() {
    let server = Server::start().await;
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}}).to_string();
    for (method, path, expected) in [
        (Method::GET, "/api/v1/pods", "200|apiserver||pods|cluster||LIST|v1"),
        (Method::GET, "/apis/apps/v1/namespaces/default/deployments", "200|apiserver|apps|deployments|namespace||LIST|v1"),
        (
            Method::GET,
            "/apis/apps/v1/namespaces/default/deployments/d/scale",
            "404|apiserver|apps|deployments|resource|scale|GET|v1",
        ),
        (Method::GET, "/api/v1/nodes?watch=1&timeoutSeconds=1", "200|apiserver||nodes|cluster||WATCH|v1"),
        (Method::GET, "/api/v1/namespaces/default/pods/p/log", "404|apiserver||pods|resource|log|CONNECT|v1"),
        (Method::PATCH, "/api/v1/namespaces/default/configmaps/c?fieldManager=m", "201|apiserver||configmaps|resource||APPLY|v1"),
        (Method::DELETE, "/api/v1/namespaces/default/configmaps", "200|apiserver||configmaps|namespace||DELETE|v1"),
        (Method::GET, "/apis/metrics.k8s.io/v1beta1/nodes", "200|aggregator|metrics.k8s.io||cluster||LIST|v1beta1"),
        (Method::GET, "/version", "200|||||/version|GET|"),
    ] {
        let (content_type, body) =
            if method == Method::PATCH { ("application/apply-patch+yaml", map.clone()) } else { ("", String::new()) };
        server.ask(method, path, content_type, body).await;
        let counted = counted(&server.rest.metrics);
        assert!(counted.iter().any(|series| series == expected), "{path}: {counted:#?}");
    }
    let text = server.rest.metrics.text(vec![("exempt".to_owned(), 3)]);
    for part in [
        "apiserver_request_sli_duration_seconds_bucket{le=\"30.0\",",
        "apiserver_request_duration_seconds_count{",
        "apiserver_flowcontrol_nominal_limit_seats{priority_level=\"exempt\"} 3\n",
        "# TYPE process_cpu_seconds_total counter\n",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test]
async fn made_up_requests_make_no_new_series() {
    let server = Server::start().await;
    let mut sizes = Vec::new();
    for word in ["one", "two"] {
        for path in ["/X", "/healthz/X", "/apis/X", "/api/X/pods", "/api/v1/X", "/apis/X.io/v1/things", "/api/v1/nodes/n/X"] {
            server.get(&path.replace('X', word)).await;
        }
        server.get(&format!("/apis/metrics.k8s.io/v1beta1/{word}")).await;
        server.ask(Method::from_bytes(word.as_bytes()).unwrap(), "/version", "", String::new()).await;
        sizes.push(counted(&server.rest.metrics).len());
    }
    assert_eq!(sizes[0], sizes[1], "{:#?}", counted(&server.rest.metrics));
}

#[test]
fn series_of_deleted_resources_do_not_pile_up() {
    let metrics = Metrics::default();
    for number in 0..3 * FEW {
        let asked = Attributes { group: format!("g{number}"), version: "v1".into(), ..Attributes::default() };
        metrics.request(Labels::of(&asked, false, &Served::Version), 200, Took::default(), |labels| labels.group == "g0");
    }
    let counted = counted(&metrics);
    assert!(counted.len() < FEW && counted[0].contains("|g0|"), "{counted:#?}");
}

#[tokio::test(start_paused = true)]
async fn overlapping_waits_are_left_out_once() {
    let pause = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
    let wait = async |seconds| {
        let _wait = Wait::begin();
        pause(seconds).await;
    };
    let request = pin!(async {
        pause(1).await;
        tokio::join!(wait(2), wait(4));
        wait(8).await;
    });
    assert_eq!(timed(request).await.1, Took { whole: Duration::from_secs(13), own: Duration::from_secs(1) });
}
