//! Generates the messages of the OpenAPI document with protox, so that no protoc is needed.

use std::io::Error;

fn main() -> Result<(), Error> {
    println!("cargo::rerun-if-changed=src/openapi/gnostic.proto");
    prost_build::compile_fds(protox::compile(["gnostic.proto"], ["src/openapi"]).map_err(Error::other)?)
}
