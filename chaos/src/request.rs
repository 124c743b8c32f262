//! The requests of `http`, `tcp` and `grpc` checks, as the tool describes them to an injector, and their answers. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use balsa_checks::application::availability::Sample;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// Only a connection is opened.
    Tcp,
    Http {
        path: String,
        headers: BTreeMap<String, String>,
    },
    /// The standard health check. Without the name of a service, a server that does not implement it counts as healthy.
    Grpc {
        health: Option<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub protocol: Protocol,
    /// The server's certificate is not verified, as in a probe.
    pub tls: bool,
    pub host: String,
}

/// Requests at an even rate. Each peer of the order is a pod that is also asked directly, at the `IP:PORT` in its `ranges`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Requests {
    pub dns: IpAddr,
    /// The Service's full name.
    pub service: String,
    pub port: u16,
    pub request: Request,
    /// The lowest and highest HTTP status that count as success.
    pub status: [u16; 2],
    /// Regular expressions that the body must match.
    pub body: Vec<String>,
    pub keep_alive: bool,
    pub every: Duration,
    pub timeout: Duration,
}

/// One of [`Requests`] that has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Sent {
    /// Timed from the injector's start.
    pub sample: Sample,
    /// Set if it went to a pod and not to the Service.
    pub pod: Option<String>,
    /// The HTTP status of its answer, right or wrong.
    pub status: Option<u16>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Answer {
    /// Only HTTP has one.
    pub status: Option<u16>,
    /// The start of the body.
    pub body: String,
    pub took: Duration,
}

/// Which of these requests does a port answer, and how?
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Question {
    /// The port in each pod.
    pub addresses: Vec<SocketAddr>,
    /// The likeliest comes first.
    pub candidates: Vec<Request>,
}

/// The result of a [`Question`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Surveyed {
    /// How many of the addresses accept connections.
    pub open: usize,
    pub answered: Option<Request>,
    /// Several from each pod.
    pub answers: Vec<Answer>,
}
