//! Objects as clients asked to see them: whole, as metadata only, as rows of a table. Pure (`now` is an argument).

use std::sync::Arc;

use balsa_api::kind::KindRef;
use balsa_api::protobuf;
use balsa_api::status::ApiError;
use balsa_api::table::{self, IncludeObject};
use bytes::Bytes;
use http::StatusCode;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::answer::Answer;
use super::content::{Content, Items, List, written};
use super::negotiate::{META, View};
use crate::pipeline::list::Listed;
use crate::pipeline::read::Seen;
use crate::request::{Form, Found};
use crate::watch_cache::object::Object;

/// A way of showing.
#[derive(Clone)]
pub struct Shown {
    /// The kind.
    pub kind: KindRef,
    /// As what.
    pub view: View,
    /// Written how.
    pub form: Form,
    /// In rows.
    pub include: IncludeObject,
    /// For ages.
    pub now: Timestamp,
}

impl Shown {
    /// A value in the form, for a watch.
    fn written(&self, value: &Value) -> Bytes {
        written(value, self.form).1
    }

    /// An answer that is in the form already. YAML is made of JSON when the answer leaves.
    fn encoded(&self, body: impl Into<Content>) -> Answer {
        let mut answer = Answer::json(StatusCode::OK, body);
        if self.form == Form::Protobuf {
            answer.content_type = protobuf::MEDIA_TYPE;
        }
        answer
    }

    /// What is encoded already, in the form.
    fn whole(&self, object: &Object) -> Bytes {
        match self.form {
            Form::Protobuf => object.protobuf().map(|encoded| encoded.body.clone()).unwrap_or_default(),
            Form::Json | Form::Yaml => object.json.clone(),
        }
    }

    /// One object.
    pub fn one(&self, status: StatusCode, object: Value) -> Answer {
        let shown = match self.view {
            View::Plain => object,
            View::Metadata(version) => table::partial(&object, version),
            View::Table(version) => dated(table::of_one(&*self.kind, &object, self.include, true, self.now), version),
        };
        Answer::value(status, shown)
    }

    /// A Scale of an object of this kind.
    pub fn scale(&self, scale: Value) -> Answer {
        let shown = match self.view {
            View::Plain => scale,
            View::Metadata(version) => table::partial(&scale, version),
            View::Table(version) => dated(table::of_scale(&scale, self.include, self.now), version),
        };
        Answer::value(StatusCode::OK, shown)
    }

    /// One object as it was read: what is encoded already goes out as it is.
    pub fn seen(&self, status: StatusCode, seen: Seen) -> Answer {
        match seen {
            Seen::Cached(object) if self.view == View::Plain => Answer { status, ..self.encoded(self.whole(&object)) },
            Seen::Read(Found { json: Some(json), .. }) if self.view == View::Plain => Answer::json(status, json),
            seen => self.one(status, seen.found().value),
        }
    }

    /// A list.
    pub fn list(&self, listed: Listed) -> Answer {
        let mut metadata = json!({"resourceVersion": listed.revision.to_string()});
        if !listed.continue_token.is_empty() {
            metadata["continue"] = json!(listed.continue_token);
        }
        if let Some(remaining) = listed.remaining {
            metadata["remainingItemCount"] = json!(remaining);
        }
        let values = |items: &[Arc<Object>]| items.iter().map(|object| object.value()).collect::<Vec<Value>>();
        let shown = match self.view {
            View::Plain => {
                let (kind, api_version) = (self.kind.names().list_kind, self.kind.gvk().api_version());
                let list = if self.form == Form::Protobuf { protobuf_list } else { json_list };
                return self.encoded(list(kind, &api_version, &metadata, listed.items));
            }
            View::Metadata(version) => table::partial_list(&values(&listed.items), metadata, version),
            View::Table(version) => {
                dated(table::table(&*self.kind, &values(&listed.items), metadata, self.include, true, self.now), version)
            }
        };
        Answer::value(StatusCode::OK, shown)
    }

    /// The object of a watch event. Columns stand only in a table's first event.
    pub fn event(&self, object: &Object, first: bool) -> Bytes {
        match self.view {
            View::Plain => self.whole(object),
            View::Metadata(version) => self.written(&table::partial(&object.value(), version)),
            View::Table(version) => {
                let table = table::of_one(&*self.kind, &object.value(), self.include, first, self.now);
                self.written(&dated(table, version))
            }
        }
    }

    /// The object of a bookmark.
    pub fn bookmark(&self, revision: u64, initial_events_end: bool, first: bool) -> Bytes {
        let mut metadata = json!({"resourceVersion": revision.to_string()});
        if initial_events_end {
            metadata["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        let gvk = self.kind.gvk();
        let shown = match self.view {
            View::Plain => json!({"kind": gvk.kind, "apiVersion": gvk.api_version(), "metadata": metadata}),
            View::Metadata(version) => json!({"kind": "PartialObjectMetadata", "apiVersion": version, "metadata": metadata}),
            View::Table(version) => {
                let object = json!({"kind": gvk.kind, "apiVersion": gvk.api_version(), "metadata": metadata});
                let row = json!({"cells": [], "object": table::partial(&object, META)});
                let mut shown = table::table(&*self.kind, [], json!({"resourceVersion": revision.to_string()}), self.include, first, self.now);
                shown["rows"] = json!([row]);
                dated(shown, version)
            }
        };
        self.written(&shown)
    }

    /// An error in the middle of a watch.
    pub fn error(&self, error: &ApiError) -> Bytes {
        self.written(&error.to_value())
    }
}

/// A table in another version, which differs in nothing but its name.
fn dated(mut table: Value, version: &str) -> Value {
    if version != META {
        table["apiVersion"] = json!(version);
        for row in table["rows"].as_array_mut().into_iter().flatten().filter(|row| row["object"]["apiVersion"] == META) {
            row["object"]["apiVersion"] = json!(version);
        }
    }
    table
}

/// A list made of objects that are encoded already.
fn json_list(kind: &str, api_version: &str, metadata: &Value, items: Vec<Arc<Object>>) -> Content {
    let head = json!({"kind": kind, "apiVersion": api_version, "metadata": metadata}).to_string();
    let head = format!("{},\"items\":[", head.strip_suffix('}').unwrap_or(&head));
    Content::of(List { head: head.into(), items, foot: Bytes::from_static(b"]}"), items_as: Items::Json })
}

/// The same in protobuf, which says first how long it will be.
fn protobuf_list(kind: &str, api_version: &str, metadata: &Value, items: Vec<Arc<Object>>) -> Content {
    let size = items.iter().map(|object| Items::Protobuf.size(object)).sum();
    let (head, foot) = protobuf::encode_list(api_version, kind, metadata, size);
    Content::of(List { head: head.into(), items, foot: Bytes::from_static(foot), items_as: Items::Protobuf })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_put_together_from_encoded_objects() {
        let items = [Arc::new(Object::for_test("", "a", 3)), Arc::new(Object::for_test("", "b", 4))];
        let content = json_list("PodList", "v1", &json!({"resourceVersion": "9"}), items.to_vec());
        let Content::Whole(bytes) = content else { panic!("two small objects are sent in one piece") };
        let value: Value = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(value["kind"], "PodList");
        assert_eq!(value["items"][1]["metadata"]["name"], "b");
    }
}
