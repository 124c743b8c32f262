//! Counts the proxy's responses by route, and reports them to the node agent.

use std::sync::Arc;
use std::time::Duration;

use balsa_outcomes::{Outcome, Request, Table, now_ms, shortened};
use http::Response;
use http::header::LOCATION;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use crate::serve::{Proxy, accept};
use balsa_routes::route::host_name;
use balsa_routes::table::Route;

/// Counters of all routes together. Each takes about 1 KiB.
const COUNTERS: usize = 2048;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// `None` until something can read them.
#[derive(Default)]
pub struct Responses(Mutex<Option<Table>>);

/// What a client asked for.
#[derive(Clone, Copy)]
pub struct Asked<'a> {
    pub host: &'a str,
    pub path: &'a str,
}

fn is_loop<B>(asked: Asked, response: &Response<B>) -> bool {
    if !response.status().is_redirection() {
        return false;
    }
    let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok()?.parse::<http::Uri>().ok());
    location.is_some_and(|target| {
        target.path() == asked.path && target.host().is_none_or(|host| host_name(host) == host_name(asked.host))
    })
}

impl Responses {
    /// `path` is that of the rule.
    pub fn routed<B>(&self, asked: Asked, path: &str, backend: Option<&Route>, response: &Response<B>) {
        let service = backend.and_then(|route| route.service.as_ref()).map(|service| service.name.clone());
        self.add(Request {
            host: shortened(&host_name(asked.host)),
            path: shortened(path),
            service: Some(service.unwrap_or_default()),
            status: response.status().as_u16(),
            is_loop: is_loop(asked, response),
        });
    }

    /// Only the first element of the path is kept: the others may name a user or a token.
    pub fn unrouted(&self, asked: Asked) {
        let first = asked.path.split('/').nth(1).unwrap_or_default();
        let host = shortened(&host_name(asked.host));
        self.add(Request { host, path: shortened(&format!("/{first}")), service: None, status: 404, is_loop: false });
    }

    fn add(&self, request: Request) {
        if let Some(table) = &mut *self.0.lock() {
            table.add(Outcome::Request(request), now_ms());
        }
    }
}

/// Starts counting, and writes the report to each connection. Never ends.
pub async fn report(proxy: Arc<Proxy>, listener: TcpListener) {
    *proxy.responses.0.lock() = Some(Table::new(COUNTERS));
    loop {
        let (mut stream, _) = accept(&listener).await;
        let report = proxy.responses.0.lock().as_mut().map(|table| table.report(now_ms()));
        let text = serde_json::to_vec(&report).unwrap_or_default();
        // The reader sees a report that is cut short.
        let _ = tokio::time::timeout(WRITE_TIMEOUT, stream.write_all(&text)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rule_and_the_status_are_kept() {
        let responses = Responses(Mutex::new(Some(Table::new(8))));
        let asked = Asked { host: "Shop.test:8080", path: "/reset/secret-token" };
        let redirect = |to: &str| Response::builder().status(301).header(LOCATION, to).body(()).unwrap();
        responses.routed(asked, "/", None, &redirect("https://shop.test/reset/secret-token?again"));
        responses.routed(asked, "/", None, &redirect("/login"));
        responses.unrouted(asked);
        let report = responses.0.lock().as_mut().unwrap().report(now_ms());
        let request = |path: &str, service, status, is_loop| {
            Outcome::Request(Request { host: "shop.test".to_owned(), path: path.to_owned(), service, status, is_loop })
        };
        let routed = Some(String::new());
        let expected =
            [request("/", routed.clone(), 301, false), request("/", routed, 301, true), request("/reset", None, 404, false)];
        assert_eq!(Vec::from_iter(report.counters.into_iter().map(|(outcome, _)| outcome)), expected);
    }
}
