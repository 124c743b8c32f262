//! `healthCheckNodePort`: a load balancer outside the cluster asks each node whether it has endpoints of a Service with the
//! policy `Local`, and sends nothing to those that have none.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::Ipv6V6Only;
use parking_lot::Mutex;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::plan::SERVICE_NAME;

/// What is answered on one port.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Check {
    /// Of the Service.
    pub namespace: String,
    /// Of the Service.
    pub name: String,
    /// Ready endpoints on this node.
    pub endpoints: usize,
}

/// Which ports are to be served, and what they say. Pure.
pub fn wanted(services: &[Arc<Service>], slices: &[Arc<EndpointSlice>], node: &str) -> BTreeMap<u16, Check> {
    let check = |service: &Arc<Service>| {
        let spec = service.spec.as_ref().filter(|spec| spec.external_traffic_policy.as_deref() == Some("Local"))?;
        let port = u16::try_from(spec.health_check_node_port?).ok().filter(|port| *port != 0)?;
        let (namespace, name) = (service.metadata.namespace.as_ref()?, service.metadata.name.as_ref()?);
        let own = slices.iter().filter(|slice| {
            let labels = slice.metadata.labels.as_ref();
            slice.metadata.namespace.as_ref() == Some(namespace)
                && labels.and_then(|labels| labels.get(SERVICE_NAME)) == Some(name)
        });
        // A dual-stack Service lists each pod twice.
        let family = spec.ip_families.iter().flatten().next();
        let own = own.filter(|slice| family.is_none_or(|family| slice.address_type == *family));
        let endpoints = own.flat_map(|slice| slice.endpoints.iter().flatten()).filter(|endpoint| {
            let is_ready = endpoint.conditions.as_ref().and_then(|conditions| conditions.ready).unwrap_or(true);
            is_ready && endpoint.node_name.as_deref() == Some(node)
        });
        let addresses: BTreeSet<&String> = endpoints.filter_map(|endpoint| endpoint.addresses.first()).collect();
        Some((port, Check { namespace: namespace.clone(), name: name.clone(), endpoints: addresses.len() }))
    };
    services.iter().filter_map(check).collect()
}

struct Served {
    check: Arc<Mutex<Check>>,
    _stop: DropGuard,
}

/// The ports that are served.
#[derive(Default)]
pub struct Checks {
    served: Mutex<BTreeMap<u16, Served>>,
}

impl Checks {
    /// Serves these ports and no others. One that is taken is tried again with the next change.
    pub async fn set(&self, wanted: BTreeMap<u16, Check>) {
        self.served.lock().retain(|port, _| wanted.contains_key(port));
        for (port, check) in wanted {
            if let Some(served) = self.served.lock().get(&port) {
                *served.check.lock() = check;
                continue;
            }
            match listen(port).await {
                Ok(listener) => {
                    let (stop, check) = (CancellationToken::new(), Arc::new(Mutex::new(check)));
                    tokio::spawn(serve(listener, check.clone(), stop.clone()));
                    self.served.lock().insert(port, Served { check, _stop: stop.drop_guard() });
                }
                Err(error) => tracing::warn!(port, %error, service = check.name, "healthCheckNodePort cannot be served"),
            }
        }
    }
}

/// Listens in both IP families, or for IPv4 alone if the kernel has no IPv6.
async fn listen(port: u16) -> std::io::Result<TcpListener> {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        Ok(listener) if getsockopt(&listener, Ipv6V6Only) == Ok(false) => Ok(listener),
        _ => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
    }
}

async fn serve(listener: TcpListener, check: Arc<Mutex<Check>>, stop: CancellationToken) {
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else { continue };
        let check = check.clone();
        let answers = service_fn(move |_| {
            let answer = answer(&check.lock());
            async move { Ok::<_, Infallible>(answer) }
        });
        tokio::spawn(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), answers));
    }
}

/// As kube-proxy answers.
fn answer(check: &Check) -> Response<Full<Bytes>> {
    let body = json!({
        "service": {"namespace": check.namespace, "name": check.name},
        "localEndpoints": check.endpoints,
        "serviceProxyHealthy": true,
    });
    let mut response = Response::new(Full::new(Bytes::from(format!("{body:#}"))));
    *response.status_mut() = if check.endpoints > 0 { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/json"));
    response.headers_mut().insert("x-load-balancing-endpoint-weight", check.endpoints.into());
    response
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::super::tests::{service, slice};
    use super::*;

    #[test]
    fn only_the_policy_local_is_asked_about() {
        let spec = |policy: &str| json!({"type": "LoadBalancer", "externalTrafficPolicy": policy, "healthCheckNodePort": 30999});
        let services = |policy: &str| vec![Arc::new(service("web", spec(policy), json!({})))];
        let slices = [Arc::new(slice("web", &["10.244.1.5", "!10.244.1.6", "10.244.2.5"]))];
        assert!(wanted(&services("Cluster"), &slices, "n1").is_empty());
        assert_eq!(wanted(&services("Local"), &slices, "n1")[&30999].endpoints, 1);
        assert_eq!(wanted(&services("Local"), &slices, "n3")[&30999].endpoints, 0);
    }

    async fn ask(port: u16) -> String {
        let Ok(mut stream) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await else { return "refused".to_owned() };
        let mut text = String::new();
        // A listener that closes resets the connections that it has not accepted yet.
        let exchange = async {
            stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await?;
            stream.read_to_string(&mut text).await
        };
        match exchange.await {
            Ok(_) => text,
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test]
    async fn ports_are_served_as_long_as_they_are_wanted() {
        let port = balsa_process::ports::free_address().unwrap().port();
        let checks = Checks::default();
        let check = |endpoints| [(port, Check { namespace: "ns".into(), name: "web".into(), endpoints })].into();
        checks.set(check(2)).await;
        let text = ask(port).await;
        assert!(text.starts_with("HTTP/1.1 200") && text.contains("\"localEndpoints\": 2"), "{text}");
        checks.set(check(0)).await;
        assert!(ask(port).await.starts_with("HTTP/1.1 503"));
        checks.set(BTreeMap::new()).await;
        let mut answer = ask(port).await;
        for _ in 0..100 {
            if answer == "refused" {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            answer = ask(port).await;
        }
        assert_eq!(answer, "refused");
    }
}
