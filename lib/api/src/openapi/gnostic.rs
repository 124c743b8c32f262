//! The v2 document as protobuf, which kubectl asks for before it looks at a kind that it does not know.
//!
//! The messages are generated from `gnostic.proto`.

use prost::Message;
use serde_json::{Map, Value};

/// Its media type.
pub const MEDIA_TYPE: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";

include!(concat!(env!("OUT_DIR"), "/gnostic.rs"));

fn text(value: &Value, key: &str) -> String {
    value[key].as_str().unwrap_or_default().to_owned()
}

fn flag(value: &Value, key: &str) -> bool {
    value[key].as_bool().unwrap_or_default()
}

fn list<T>(value: &Value, of: impl Fn(&Value) -> T) -> Vec<T> {
    value.as_array().into_iter().flatten().map(of).collect()
}

fn texts(value: &Value) -> Vec<String> {
    list(value, |item| item.as_str().unwrap_or_default().to_owned())
}

fn members<T>(value: &Value, of: impl Fn(&str, &Value) -> T) -> Vec<T> {
    value.as_object().into_iter().flatten().map(|(name, value)| of(name, value)).collect()
}

/// What begins with `x-`, as YAML; JSON is YAML.
fn extensions(map: &Map<String, Value>) -> Vec<NamedAny> {
    let ours = map.iter().filter(|(name, _)| name.starts_with("x-"));
    ours.map(|(name, value)| NamedAny { name: name.clone(), value: Some(Any { yaml: format!("{value}\n") }) }).collect()
}

fn schemas(value: &Value) -> Option<Schemas> {
    value.is_object().then(|| Schemas {
        all: members(value, |name, value| NamedSchema { name: name.to_owned(), value: Some(schema(value)) }),
    })
}

fn yaml(value: &Value) -> Any {
    Any { yaml: format!("{value}\n") }
}

/// The depth is that of the table of types, or of a definition's schema: bounded.
fn schema(value: &Value) -> Schema {
    let one = |key: &str| value.get(key).filter(|inner| inner.is_object()).map(schema);
    let float = |key: &str| value[key].as_f64().unwrap_or_default();
    let count = |key: &str| value[key].as_i64().unwrap_or_default();
    let additional = match &value["additionalProperties"] {
        Value::Bool(allowed) => Some(SchemaItem { schema: None, boolean: *allowed }),
        _ => one("additionalProperties").map(|schema| SchemaItem { schema: Some(Box::new(schema)), boolean: false }),
    };
    Schema {
        reference: text(value, "$ref"),
        format: text(value, "format"),
        title: text(value, "title"),
        description: text(value, "description"),
        default: value.get("default").map(yaml),
        multiple_of: float("multipleOf"),
        maximum: float("maximum"),
        exclusive_maximum: flag(value, "exclusiveMaximum"),
        minimum: float("minimum"),
        exclusive_minimum: flag(value, "exclusiveMinimum"),
        max_length: count("maxLength"),
        min_length: count("minLength"),
        pattern: text(value, "pattern"),
        max_items: count("maxItems"),
        min_items: count("minItems"),
        max_properties: count("maxProperties"),
        min_properties: count("minProperties"),
        required: texts(&value["required"]),
        r#enum: list(&value["enum"], yaml),
        additional_properties: additional.map(Box::new),
        r#type: value["type"].as_str().map(|name| Types { value: vec![name.to_owned()] }),
        items: one("items").map(|schema| Items { schema: vec![schema] }),
        properties: schemas(&value["properties"]),
        extensions: value.as_object().map(extensions).unwrap_or_default(),
    }
}

fn parameter(value: &Value) -> ParameterItem {
    let (name, r#in, r#type) = (text(value, "name"), text(value, "in"), text(value, "type"));
    let (required, unique_items) = (flag(value, "required"), flag(value, "uniqueItems"));
    let other = |query, path| Parameter { body: None, other: Some(NonBodyParameter { query, path }) };
    let parameter = match r#in.as_str() {
        "body" => {
            let schema = Some(schema(&value["schema"]));
            Parameter { body: Some(BodyParameter { name, r#in, required, schema }), other: None }
        }
        "path" => other(None, Some(PathParameter { required, r#in, name, r#type, unique_items })),
        _ => other(Some(QueryParameter { required, r#in, name, r#type, unique_items }), None),
    };
    ParameterItem { parameter: Some(parameter) }
}

fn response(name: &str, value: &Value) -> NamedResponse {
    let schema = value.get("schema").map(|value| SchemaItem { schema: Some(Box::new(schema(value))), boolean: false });
    let response = Response { description: text(value, "description"), schema };
    NamedResponse { name: name.to_owned(), value: Some(ResponseValue { response: Some(response) }) }
}

fn operation(value: &Value) -> Option<Operation> {
    let map = value.as_object()?;
    Some(Operation {
        tags: texts(&value["tags"]),
        operation_id: text(value, "operationId"),
        produces: texts(&value["produces"]),
        consumes: texts(&value["consumes"]),
        parameters: list(&value["parameters"], parameter),
        responses: Some(Responses { codes: members(&value["responses"], response) }),
        extensions: extensions(map),
    })
}

fn path(name: &str, value: &Value) -> NamedPath {
    let of = |method: &str| operation(&value[method]);
    let value = Path {
        get: of("get"),
        put: of("put"),
        post: of("post"),
        delete: of("delete"),
        patch: of("patch"),
        parameters: list(&value["parameters"], parameter),
    };
    NamedPath { name: name.to_owned(), value: Some(value) }
}

/// The part of a document that custom resources add. Messages of one kind that follow each other are one message: the
/// bytes go behind those of [`encode`].
pub fn encode_part(paths: &Map<String, Value>, definitions: &Map<String, Value>) -> Vec<u8> {
    let named = |(name, value): (&String, &Value)| NamedSchema { name: name.clone(), value: Some(schema(value)) };
    let document = Document {
        paths: Some(Paths { path: paths.iter().map(|(name, value)| path(name, value)).collect() }),
        definitions: Some(Schemas { all: definitions.iter().map(named).collect() }),
        ..Document::default()
    };
    document.encode_to_vec()
}

/// A document that [`super::v2`] made.
pub fn encode(document: &Value) -> Vec<u8> {
    let info = Info { title: text(&document["info"], "title"), version: text(&document["info"], "version") };
    let document = Document {
        swagger: text(document, "swagger"),
        info: Some(info),
        paths: Some(Paths { path: members(&document["paths"], path) }),
        definitions: schemas(&document["definitions"]),
    };
    document.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_of_the_document_is_there() {
        let json = super::super::v2();
        let back = Document::decode(encode(&json).as_slice()).expect("decodes");
        let paths = back.paths.expect("paths").path;
        assert_eq!(paths.len(), json["paths"].as_object().expect("paths").len());
        let pods = paths.iter().find(|path| path.name == "/api/v1/namespaces/{namespace}/pods/{name}").expect("pods");
        let patch = pods.value.as_ref().and_then(|path| path.patch.as_ref()).expect("patch");
        assert!(patch.extensions.iter().any(|any| {
            any.name == "x-kubernetes-group-version-kind" && any.value.as_ref().is_some_and(|any| any.yaml.contains("\"Pod\""))
        }));
        let definitions = back.definitions.expect("definitions").all;
        assert_eq!(definitions.len(), json["definitions"].as_object().expect("definitions").len());
        let spec = definitions.iter().find(|one| one.name == "io.k8s.api.core.v1.PodSpec").expect("PodSpec");
        let properties = spec.value.as_ref().and_then(|spec| spec.properties.as_ref()).expect("properties");
        let containers = properties.all.iter().find(|one| one.name == "containers").and_then(|one| one.value.as_ref());
        let item = containers.and_then(|schema| schema.items.as_ref()).expect("items");
        assert_eq!(item.schema[0].reference, "#/definitions/io.k8s.api.core.v1.Container");
    }

    /// A key that the converter does not know would be lost without a word.
    #[test]
    fn no_key_of_a_schema_is_left_out() {
        const KNOWN: [&str; 8] = ["$ref", "enum", "format", "description", "required", "additionalProperties", "type", "items"];
        fn look(value: &Value) {
            let map = value.as_object().expect("a schema");
            for (key, inner) in map {
                match key.as_str() {
                    "properties" => inner.as_object().expect("properties").values().for_each(look),
                    "items" | "additionalProperties" => look(inner),
                    key => assert!(KNOWN.contains(&key) || key.starts_with("x-"), "{key}"),
                }
            }
        }
        super::super::v2()["definitions"].as_object().expect("definitions").values().for_each(look);
    }
}
