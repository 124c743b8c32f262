//! The way of a request through a Gateway: listener, rule, filters, backend.

use std::sync::Arc;
use std::time::Duration;

use http::header::{HOST, LOCATION};
use http::request::Parts;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use crate::body::{self, Body};
use crate::headers::{self, Client, MAX_PASSES};
use crate::outcomes::Asked;
use crate::serve::{Proxy, text};
use balsa_routes::gateway::filters::is_preflight;
use balsa_routes::gateway::table::{Backend, Filter, Port, Rule};
use balsa_routes::route::host_name;
use balsa_routes::table::Route;

/// How long the copy of a request may take.
const MIRROR: Duration = Duration::from_secs(30);

/// What was chosen for a request.
struct Choice<'a> {
    port: &'a Port,
    /// As the client sent it.
    host: &'a str,
    rule: &'a Rule,
    /// The path of the match.
    prefix: &'a str,
    backend: Option<&'a Backend>,
    /// Those of the rule, then those of the backend.
    filters: Vec<&'a Filter>,
    /// How often the request has passed the proxy, with this time.
    passes: u8,
}

impl Choice<'_> {
    fn failure(&self, cause: &str) -> Response<Body> {
        // gRPC clients turn 503 into UNAVAILABLE.
        text(if self.rule.is_grpc { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::INTERNAL_SERVER_ERROR }, cause)
    }

    /// Applies the filters to a request. Returns the response if a filter gives one.
    fn filter(&self, head: &mut Parts) -> http::Result<Option<Response<Body>>> {
        for filter in &self.filters {
            match filter {
                Filter::Fail(cause) => return Ok(Some(self.failure(cause))),
                Filter::RequestHeaders(changes) => changes.apply(&mut head.headers),
                Filter::Rewrite(changes) => {
                    head.uri = changes.target(&head.uri, self.prefix).parse()?;
                    if let Some(hostname) = &changes.hostname {
                        head.headers.insert(HOST, hostname.parse()?);
                    }
                }
                Filter::Redirect(changes) => {
                    let location = changes.origin(self.host, self.port) + &changes.target(&head.uri, self.prefix);
                    let response = Response::builder().status(changes.status_code.unwrap_or(302)).header(LOCATION, location);
                    return response.body(body::full("")).map(Some);
                }
                Filter::Cors(_) if is_preflight(head) => {
                    return Response::builder().status(StatusCode::NO_CONTENT).body(body::full("")).map(Some);
                }
                Filter::Cors(_) | Filter::ResponseHeaders(_) | Filter::Mirror { .. } => {}
            }
        }
        Ok(None)
    }
}

impl Proxy {
    /// Answers a request that fits no Ingress. A node's published ports 80 and 443 lead only to the ports for Ingresses.
    pub(crate) async fn answer_any_gateway(
        self: &Arc<Self>,
        host: &str,
        request: Request<Body>,
        client: Client,
    ) -> Response<Body> {
        let (head, body) = request.into_parts();
        let port = self.gateways.read().port_for(client.is_secure, &host_name(host), &head);
        match port {
            Some(port) => self.answer_gateway(port, None, host, Request::from_parts(head, body), client).await,
            None => {
                self.responses.unrouted(Asked { host, path: head.uri.path() });
                text(StatusCode::NOT_FOUND, &format!("no Ingress has a rule for {host}{}", head.uri.path()))
            }
        }
    }

    /// Answers a request that came to a Gateway's port of the proxy. `server_name` is that of the TLS handshake.
    pub(crate) async fn answer_gateway(
        self: &Arc<Self>,
        port: u16,
        server_name: Option<&str>,
        host: &str,
        request: Request<Body>,
        client: Client,
    ) -> Response<Body> {
        let router = self.gateways.read().clone();
        let Some(port) = router.table.ports.get(&port) else {
            return text(StatusCode::NOT_FOUND, "the Gateway of this connection no longer has this port");
        };
        let name = host_name(host);
        let Some(listener) = port.listener(&name) else {
            self.responses.unrouted(Asked { host, path: request.uri().path() });
            return text(StatusCode::NOT_FOUND, &format!("the Gateway {} has no listener for {name}", port.gateway));
        };
        if server_name.is_some_and(|first| port.listener(first).is_none_or(|first| first.hostname != listener.hostname)) {
            return text(
                StatusCode::MISDIRECTED_REQUEST,
                &format!("the TLS server name chose another listener than {name} does"),
            );
        }
        let (asked, body) = request.into_parts();
        let Some((rule, matched)) = router.find(listener, &name, &asked) else {
            self.responses.unrouted(Asked { host, path: asked.uri.path() });
            let cause = format!("no route of the Gateway {} has a rule for {host}{}", port.gateway, asked.uri.path());
            return text(StatusCode::NOT_FOUND, &cause);
        };
        let backend = rule.backend(rand::random());
        let filters = rule.filters.iter().chain(backend.into_iter().flat_map(|backend| &backend.filters)).collect();
        let passes = headers::passes(&asked.headers) + 1;
        let choice = Choice { port, host, rule, prefix: &matched.path.value, backend, filters, passes };
        let mut head = asked.clone();
        headers::rewrite(&mut head.headers, host, client, backend.is_some_and(|backend| backend.route.h2c));
        let mut response = match choice.filter(&mut head) {
            Ok(Some(response)) => response,
            Ok(None) => self.ask_backend(&choice, head, body).await,
            Err(error) => choice.failure(&format!("a filter of the route makes an invalid URL: {error}")),
        };
        for filter in &choice.filters {
            match filter {
                Filter::ResponseHeaders(changes) => changes.apply(response.headers_mut()),
                Filter::Cors(cors) => cors.apply(&asked, response.headers_mut()),
                _ => {}
            }
        }
        let route = backend.map(|backend| &backend.route);
        self.responses.routed(Asked { host, path: asked.uri.path() }, choice.prefix, route, &response);
        response
    }

    async fn ask_backend(self: &Arc<Self>, choice: &Choice<'_>, mut head: Parts, mut body: Body) -> Response<Body> {
        let Some(backend) = choice.backend else { return choice.failure("the route's rule has no backend") };
        if let Some(problem) = &backend.route.problem {
            return choice.failure(problem);
        }
        // A filter may have changed it.
        let named = head.headers.remove(HOST);
        let host = named.as_ref().and_then(|host| host.to_str().ok()).unwrap_or(choice.host);
        for filter in &choice.filters {
            if let Filter::Mirror { route, numerator, denominator } = filter
                && rand::random::<f64>() * f64::from(*denominator) < f64::from(*numerator)
            {
                let (original, copy) = body::tee(body);
                body = original;
                let mut request = addressed(route, host, head.clone(), copy);
                // A copy may come back only once: in a loop, the copies of copies would multiply.
                headers::set_passes(request.headers_mut(), choice.passes.max(MAX_PASSES - 1));
                tokio::spawn(timeout(MIRROR, self.clone().mirror(route.clone(), host.to_owned(), request)));
            }
        }
        headers::set_passes(&mut head.headers, choice.passes);
        let response = self.pass(&backend.route, host, addressed(&backend.route, host, head, body));
        let Some(limit) = choice.rule.timeout else { return response.await };
        let deadline = Instant::now() + limit;
        match timeout_at(deadline, response).await {
            Ok(response) => response.map(|body| body::until(deadline, body)),
            Err(_) => text(StatusCode::GATEWAY_TIMEOUT, &format!("no response within the route's timeout of {limit:?}")),
        }
    }

    async fn mirror(self: Arc<Self>, route: Route, host: String, mut request: Request<Body>) {
        // It outlives the client's request, so it counts by itself.
        let in_flight = self.load.connect().begin();
        request.extensions_mut().insert(in_flight.clone());
        let send = async {
            let Ok(mut response) = self.forward(&route, &host, request).await else { return };
            // Only a connection that was read to the end is used again.
            while let Some(Ok(_)) = response.body_mut().frame().await {}
        };
        in_flight.connection.run(send).await;
    }
}

/// A request with the header `Host`, unless it goes by HTTP/2.
fn addressed(route: &Route, host: &str, mut head: Parts, body: Body) -> Request<Body> {
    if !route.h2c
        && let Ok(host) = host.parse()
    {
        head.headers.insert(HOST, host);
    }
    Request::from_parts(head, body)
}
