//! One HTTP/2 connection to an apiserver, for requests that must arrive together and for patches of any type.

use anyhow::{Context as _, Result};
use balsa_process::tls;
use http::Method;
use http_body_util::BodyExt as _;
use serde_json::Value;
use tonic::body::Body;
use tonic::client::GrpcService as _;
use tonic::transport::Channel;

use crate::cluster::{Cluster, Role};

pub const JSON: &str = "application/json";
pub const JSON_PATCH: &str = "application/json-patch+json";
pub const APPLY: &str = "application/apply-patch+yaml";

pub struct Rest {
    /// The apiserver's name.
    pub name: String,
    channel: Channel,
}

pub struct Request {
    pub method: Method,
    pub path: String,
    pub content_type: &'static str,
    /// `Null` for none.
    pub body: Value,
}

impl Request {
    pub fn without_body(method: Method, path: String) -> Self {
        Self { method, path, content_type: JSON, body: Value::Null }
    }
}

impl Rest {
    /// One for each apiserver. They must be running; each connects when it is used, and again after a failure.
    pub async fn all(cluster: &Cluster) -> Result<Vec<Self>> {
        let containers = cluster.containers(&[]).await?;
        let mut all = Vec::new();
        for process in cluster.with_role(Role::Apiserver) {
            let container = containers.iter().find(|found| found.id.as_ref() == Some(&process.container));
            let port = container.and_then(|found| found.ports.iter().flatten().find_map(|port| port.public_port));
            let url = cluster.site.access.url(port.with_context(|| format!("{} publishes no port", process.name))?);
            let channel = tls::endpoint(&process.name, &url, Some(&cluster.site.access.identity))?.connect_lazy();
            all.push(Self { name: process.name.clone(), channel });
        }
        Ok(all)
    }

    /// The status code and the JSON of the response. It has no deadline.
    pub async fn send(&self, Request { method, path, content_type, body }: Request) -> Result<(u16, Value)> {
        let request =
            http::Request::builder().method(method).uri(path).header("content-type", content_type).header("accept", JSON);
        let request = request.body(if body.is_null() { Body::empty() } else { Body::new(body.to_string()) })?;
        let mut channel = self.channel.clone();
        std::future::poll_fn(|context| channel.poll_ready(context)).await?;
        let (head, body) = channel.call(request).await?.into_parts();
        Ok((head.status.as_u16(), serde_json::from_slice(&body.collect().await?.to_bytes())?))
    }
}
