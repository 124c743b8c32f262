//! A watch as a response: one JSON object per line, or a frame of protobuf, each sent at once. In a WebSocket, one message for
//! each event.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use axum::body::Body;
use balsa_api::field::FieldError;
use balsa_api::kind::KindRef;
use balsa_api::meta::GroupVersionKind;
use balsa_api::protobuf;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::api_fault::{self, Stage};
use balsa_process::blocking;
use balsa_process::panic::{self, Unit};
use balsa_process::query::Query;
use bytes::{BufMut as _, Bytes, BytesMut};
use futures::stream::{self, BoxStream, StreamExt as _};
use http::{HeaderValue, Response, header};
use tokio_tungstenite::tungstenite::Message;

use super::effort;
use super::view::Shown;
use crate::pipeline::Api;
use crate::pipeline::read::Version;
use crate::request::Form;
use crate::watch_cache::replay::Replay;
use crate::watch_cache::selection::Selection;
use crate::watch_cache::watcher::{Notice, Start, Watcher};

/// What a watch asks for.
#[derive(Debug, Clone, Default)]
pub struct WatchQuery {
    /// `resourceVersion`
    pub version: String,
    /// `resourceVersionMatch`
    pub version_match: String,
    /// `sendInitialEvents`
    pub initial_events: Option<bool>,
    /// `allowWatchBookmarks`
    pub bookmarks: bool,
    /// `timeoutSeconds`; 0: the server's choice.
    pub timeout_seconds: u64,
}

impl WatchQuery {
    /// From a request's parameters.
    pub fn parse(query: &Query) -> Self {
        Self {
            version: query.get("resourceVersion").to_owned(),
            version_match: query.get("resourceVersionMatch").to_owned(),
            initial_events: query.has("sendInitialEvents").then(|| query.flag("sendInitialEvents")),
            bookmarks: query.flag("allowWatchBookmarks"),
            timeout_seconds: query.get("timeoutSeconds").parse().unwrap_or_default(),
        }
    }

    /// Where the watch begins, and the revision that must be known before. Pure.
    pub fn start(&self) -> ApiResult<(Start, u64)> {
        let options = GroupVersionKind::new("meta.k8s.io", "v1", "ListOptions");
        let refuse = |finding: FieldError| Err(ApiError::invalid(&options, "", &[finding]));
        if self.initial_events.is_none() && !self.version_match.is_empty() {
            return refuse(FieldError::forbidden(
                "resourceVersionMatch",
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided",
            ));
        }
        if self.initial_events.is_some() && self.version_match != "NotOlderThan" {
            return refuse(FieldError::forbidden(
                "resourceVersionMatch",
                "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan",
            ));
        }
        let version = Version::parse(&self.version)?;
        Ok(match (self.initial_events, version) {
            (Some(true), Version::At(revision)) => (Start::Initial, revision),
            (Some(true), _) => (Start::Initial, 0),
            // The present state is not wanted: from now on.
            (Some(false), Version::Newest | Version::Any) => (Start::After(0), 0),
            (_, Version::Newest | Version::Any) => (Start::Now, 0),
            (_, Version::At(revision)) => (Start::After(revision), 0),
        })
    }
}

/// How long a watch runs that does not say: half an hour to an hour, so that not all end together.
fn default_timeout() -> Duration {
    Duration::from_secs(balsa_chance::random_range(1800..3600))
}

impl Api {
    /// Begins a watch: what it is told first, and what tells it the rest.
    pub async fn watch(
        &self,
        kind: &KindRef,
        selection: Selection,
        query: &WatchQuery,
    ) -> ApiResult<(Watcher, Vec<Notice>)> {
        let (start, floor) = query.start()?;
        let floor = match start {
            // The newest state is asked for: as the store has it now.
            Start::Now | Start::Initial if query.version.is_empty() => {
                self.store.revision().await.map_err(crate::request::store_error)?
            }
            _ => floor,
        };
        self.wait_until_fresh(floor.max(1)).await?;
        let start = if start == Start::After(0) { Start::After(self.caches.progress()) } else { start };
        let timeout = match query.timeout_seconds {
            0 => default_timeout(),
            seconds => balsa_api::time::seconds(i64::try_from(seconds).unwrap_or(i64::MAX)),
        };
        let source = (self.cache(&**kind)?, self.lens(kind), Replay::new(self.store.clone(), &**kind));
        let (watcher, mut first) = Watcher::start(source, selection, start, query.bookmarks, timeout).await?;
        if let Start::After(revision) = start
            && revision > self.caches.progress()
        {
            // A revision that the store has not reached is from before a restore. Informers list again only after a 410.
            let now = self.store.revision().await.map_err(crate::request::store_error)?;
            if revision > now {
                first.push(Notice::Failed(ApiError::expired(format!("too new resource version: {revision} ({now})"))));
            }
        }
        Ok((watcher, first))
    }
}

/// The 410 that a watch ends with when it has missed something. Pure.
pub fn too_old(at: u64, oldest: u64) -> ApiError {
    ApiError::expired(format!("too old resource version: {at} ({oldest})"))
}

/// Bytes around an event's object, at most.
const FRAME: usize = 32;

/// The type of an event, and its object in the client's form.
type Event = (&'static str, Bytes);

fn write_event(form: Form, (word, object): &Event, out: &mut BytesMut) {
    if form == Form::Protobuf {
        return out.put_slice(&protobuf::encode_event(word, object));
    }
    out.reserve(object.len() + FRAME);
    out.put_slice(b"{\"type\":\"");
    out.put_slice(word.as_bytes());
    out.put_slice(b"\",\"object\":");
    put_on_one_line(object, out);
    out.put_slice(b"}\n");
}

/// Escapes U+2028 and U+2029, as Go does: Python's HTTP clients end a line at them.
fn put_on_one_line(json: &[u8], out: &mut BytesMut) {
    let mut written = 0;
    for start in memchr::memchr_iter(0xE2, json) {
        let escape = match json[start..] {
            [_, 0x80, 0xA8, ..] => br"\u2028",
            [_, 0x80, 0xA9, ..] => br"\u2029",
            _ => continue,
        };
        out.put_slice(&json[written..start]);
        out.put_slice(escape);
        written = start + '\u{2028}'.len_utf8();
    }
    out.put_slice(&json[written..]);
}

fn message(form: Form, event: &Event) -> Message {
    let mut out = BytesMut::new();
    write_event(form, event, &mut out);
    if form == Form::Protobuf {
        // A message has a length of its own, so that of the frame is left out.
        return Message::binary(out.split_off(size_of::<u32>()));
    }
    Message::text(String::from_utf8_lossy(&out).into_owned())
}

/// The events of a running watch.
pub struct Events {
    watcher: Watcher,
    first: Vec<Notice>,
    shown: Shown,
    columns_sent: bool,
    over: bool,
    /// Of a watch that injected faults may hold back or end.
    faultable: Option<api_fault::Request>,
    /// How long the events after the first ones are held back.
    lag: Duration,
}

impl Events {
    /// `first` comes before what `watcher` tells.
    pub fn new(watcher: Watcher, first: Vec<Notice>, shown: Shown, faultable: Option<api_fault::Request>, lag: Duration) -> Self {
        Self { watcher, first, shown, columns_sent: false, over: false, faultable, lag }
    }

    fn encode(&mut self, notices: Vec<Notice>) -> Vec<Event> {
        let mut events = Vec::with_capacity(notices.len());
        for notice in notices {
            let event = match notice {
                Notice::Added(object) => ("ADDED", self.object(&object)),
                Notice::Modified(object) => ("MODIFIED", self.object(&object)),
                Notice::Deleted(object) => ("DELETED", self.object(&object)),
                Notice::Bookmark { revision, initial_events_end } => {
                    let first = !std::mem::replace(&mut self.columns_sent, true);
                    ("BOOKMARK", self.shown.bookmark(revision, initial_events_end, first))
                }
                Notice::TooOld { at, oldest } => {
                    self.over = true;
                    ("ERROR", self.shown.error(&too_old(at, oldest)))
                }
                Notice::Failed(error) => {
                    self.over = true;
                    ("ERROR", self.shown.error(&error))
                }
                Notice::End => {
                    self.over = true;
                    continue;
                }
            };
            events.push(event);
        }
        events
    }

    fn object(&mut self, object: &crate::watch_cache::object::Object) -> Bytes {
        let first = !std::mem::replace(&mut self.columns_sent, true);
        self.shown.event(object, first)
    }

    /// The next events that go out together. A panic ends this watch alone, with an error.
    async fn next(&mut self) -> Option<Vec<Event>> {
        let outcome = panic::contain(Unit::Request, pin!(self.wait())).await;
        outcome.unwrap_or_else(|panic| {
            tracing::error!(resource = self.shown.kind.names().plural, %panic, "watch failed");
            Some(self.encode(vec![Notice::Failed(ApiError::internal(panic))]))
        })
    }

    async fn wait(&mut self) -> Option<Vec<Event>> {
        loop {
            if self.over {
                return None;
            }
            let lags = self.first.is_empty() && !self.lag.is_zero();
            let next = async { if self.first.is_empty() { self.watcher.next().await } else { std::mem::take(&mut self.first) } };
            let notices = match &self.faultable {
                None => next.await,
                Some(request) => {
                    let notices = tokio::select! {
                        biased;
                        notices = next => request.error_at(Stage::Events).await.is_none().then_some(notices),
                        _ = request.error_while_idle() => None,
                    };
                    notices.unwrap_or_else(|| vec![Notice::Failed(super::injected::watch_error())])
                }
            };
            if lags {
                tokio::time::sleep(self.lag).await;
            }
            let objects = notices.iter().filter_map(|notice| match notice {
                Notice::Added(object) | Notice::Modified(object) | Notice::Deleted(object) => Some(object),
                _ => None,
            });
            let events = blocking::run_if(effort::is_heavy_answer(&self.shown, objects), || self.encode(notices));
            if !events.is_empty() {
                return Some(events);
            }
        }
    }

    fn into_batches(self) -> impl futures::Stream<Item = Vec<Event>> {
        stream::unfold(self, |mut events| async move { Some((events.next().await?, events)) })
    }

    /// As the body of a response.
    pub fn into_response(self) -> Response<Body> {
        let form = self.shown.form;
        let content_type = match form {
            Form::Protobuf => "application/vnd.kubernetes.protobuf;stream=watch",
            Form::Json | Form::Yaml => "application/json",
        };
        let chunks = self.into_batches().map(move |events| {
            let mut out = BytesMut::new();
            events.iter().for_each(|event| write_event(form, event, &mut out));
            Ok::<_, Infallible>(out.freeze())
        });
        let mut response = Response::new(Body::from_stream(chunks));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
        response
    }

    /// As the messages of a WebSocket: text for JSON, binary for protobuf.
    pub fn into_messages(self) -> BoxStream<'static, Message> {
        let form = self.shown.form;
        self.into_batches().flat_map(stream::iter).map(move |event| message(form, &event)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_has_no_line_separators() {
        let object = serde_json::json!({"\u{2028}": "\\\u{2029}\u{2028} … \u{2027}"});
        let mut out = BytesMut::new();
        write_event(Form::Json, &("ADDED", object.to_string().into()), &mut out);
        let line = std::str::from_utf8(&out).unwrap();
        assert!(!line.contains(['\u{2028}', '\u{2029}']), "{line}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(line).unwrap()["object"], object);
    }

    #[test]
    fn where_watches_begin() {
        let query = |version: &str, version_match: &str, initial_events| WatchQuery {
            version: version.into(),
            version_match: version_match.into(),
            initial_events,
            ..WatchQuery::default()
        };
        let cases = [
            (query("", "", None), Ok((Start::Now, 0))),
            (query("0", "", None), Ok((Start::Now, 0))),
            (query("7", "", None), Ok((Start::After(7), 0))),
            (query("", "NotOlderThan", Some(true)), Ok((Start::Initial, 0))),
            (query("7", "NotOlderThan", Some(true)), Ok((Start::Initial, 7))),
            (query("7", "NotOlderThan", None), Err(422)),
            (query("7", "", Some(true)), Err(422)),
            (query("x", "", None), Err(400)),
        ];
        for (query, expected) in cases {
            assert_eq!(query.start().map_err(|error| error.code), expected, "{query:?}");
        }
    }
}
