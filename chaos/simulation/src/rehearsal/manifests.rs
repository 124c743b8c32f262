//! Reads the objects of `-f`: files, folders and standard input, as YAML or JSON.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, anyhow, bail, ensure};
use balsa_api::cursor::text;
use balsa_api::decode;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::state::Id;

const MAX_BYTES: u64 = 32 << 20;
const STANDARD_INPUT: &str = "-";
/// A folder with one of these files holds templates or patches, which the command turns into manifests.
const RENDERERS: [(&str, &str); 3] =
    [("Chart.yaml", "helm template"), ("kustomization.yaml", "kubectl kustomize"), ("kustomization.yml", "kubectl kustomize")];

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Manifest {
    /// `FILE:LINE` of its document.
    pub source: String,
    pub object: Value,
}

impl fmt::Display for Manifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.source, Id::of(&self.object))
    }
}

/// `config` is the file of `--config`, which may lie among the manifests.
pub fn read(paths: &[PathBuf], config: Option<&Path>) -> Result<Vec<Manifest>> {
    let mut seen = BTreeSet::from_iter(config.and_then(|path| path.canonicalize().ok()));
    let mut all = Vec::new();
    for path in paths {
        if path == Path::new(STANDARD_INPUT) {
            ensure!(config != Some(path), "-f and --config cannot both read standard input");
            all.extend(parse("standard input", &bytes(&mut std::io::stdin()).context("cannot read standard input")?)?);
        } else {
            read_path(path, &mut seen, &mut all)?;
        }
    }
    let names = Vec::from_iter(paths.iter().map(|path| path.to_string_lossy()));
    ensure!(!all.is_empty(), "-f {}: no objects found (of a folder, the .yaml, .yml and .json files are read)", names.join(", "));
    Ok(all)
}

fn read_path(path: &Path, seen: &mut BTreeSet<PathBuf>, all: &mut Vec<Manifest>) -> Result<()> {
    // Links can form a loop. A shell's `<(...)` has no canonical path.
    if path.canonicalize().is_ok_and(|real| !seen.insert(real)) {
        return Ok(());
    }
    let name = path.to_string_lossy();
    let unreadable = || format!("cannot read {name}");
    if !path.is_dir() {
        let mut file = File::open(path).with_context(unreadable)?;
        all.extend(parse(&name, &bytes(&mut file).with_context(unreadable)?)?);
        return Ok(());
    }
    if let Some((file, command)) = RENDERERS.iter().find(|(file, _)| path.join(file).exists()) {
        bail!("{name} has a {file}: pipe the output of `{command} {}` into `-f -`", balsa_cluster::shell_word(&name));
    }
    let mut entries = BTreeSet::new();
    for entry in fs::read_dir(path).with_context(unreadable)? {
        entries.insert(entry.with_context(unreadable)?.path());
    }
    for entry in entries {
        let name = entry.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let is_manifest = [".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending));
        if !name.starts_with('.') && (is_manifest || entry.is_dir()) {
            read_path(&entry, seen, all)?;
        }
    }
    Ok(())
}

fn bytes(input: &mut dyn Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_BYTES, "it is larger than {} MiB", MAX_BYTES >> 20);
    Ok(bytes)
}

pub fn parse(file: &str, bytes: &[u8]) -> Result<Vec<Manifest>> {
    let content = decode::text_of(bytes).map_err(Error::msg).with_context(|| file.to_owned())?;
    let mut all = Vec::new();
    for (lines_before, document) in documents(&content) {
        let Some(first) = document.lines().position(has_content) else { continue };
        let source = format!("{file}:{}", lines_before + first + 1);
        for value in values(&document, lines_before).with_context(|| file.to_owned())? {
            add(value, &source, &mut all)?;
        }
    }
    Ok(all)
}

/// Each with the number of lines before it.
fn documents(content: &str) -> Vec<(usize, String)> {
    let mut all = vec![(0, String::new())];
    for (index, line) in content.split_inclusive('\n').enumerate() {
        if line.strip_prefix("---").is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace)) {
            all.push((index, line.to_owned()));
        } else if let Some((_, document)) = all.last_mut() {
            document.push_str(line);
        }
    }
    all
}

fn has_content(line: &str) -> bool {
    let rest = line.trim_start_matches("---").trim();
    !rest.is_empty() && !rest.starts_with(['#', '%'])
}

fn values(document: &str, lines_before: usize) -> Result<Vec<Value>> {
    // jq prints one object after the other.
    if let Ok(stream) = serde_json::Deserializer::from_slice(document.as_bytes()).into_iter().collect() {
        return Ok(stream);
    }
    // The second attempt fails too, and counts its lines from the start of the file.
    let decoded = decode::yaml(document.as_bytes()).or_else(|_| decode::yaml(("\n".repeat(lines_before) + document).as_bytes()));
    let hint = if document.contains("{{") { " (if this is a template, render it first)" } else { "" };
    let decoded = decoded.map_err(|error| anyhow!("{error}{hint}"))?;
    // Charts often repeat a label, and kubectl takes the last. At the top, that would lose an object.
    if let Some(key) = decoded.duplicates.iter().find(|path| !path.contains('.')) {
        bail!("the document at line {} has `{key}` twice: put `---` between two objects", lines_before + 1);
    }
    Ok(vec![decoded.value])
}

fn add(mut value: Value, source: &str, all: &mut Vec<Manifest>) -> Result<()> {
    if value.is_null() {
        return Ok(());
    }
    for field in ["kind", "apiVersion"] {
        ensure!(!text(&value, field).is_empty(), "{source}: not a Kubernetes object: it has no `{field}`");
    }
    let kind = text(&value, "kind").to_owned();
    if let Some(item_kind) = kind.strip_suffix("List")
        && let Some(items) = value.get_mut("items").map(Value::take)
    {
        ensure!(items.is_array() || items.is_null(), "{source}: `items` of the {kind} is not a list");
        for mut item in items.as_array().cloned().unwrap_or_default() {
            // The items of a PodList, as the API returns it, have no type of their own.
            balsa_api::cursor::set_default_text(&mut item, "kind", item_kind);
            balsa_api::cursor::set_default_text(&mut item, "apiVersion", text(&value, "apiVersion"));
            add(item, source, all)?;
        }
        return Ok(());
    }
    ensure!(!Id::of(&value).name.is_empty(), "{source}: the {kind} needs a string as `metadata.name`");
    let namespace = &value["metadata"]["namespace"];
    ensure!(namespace.is_string() || namespace.is_null(), "{source}: the {kind} needs a string as `metadata.namespace`");
    // The object is sent to a child inside its job, which adds three levels.
    ensure!(decode::stored::depth(&value) + 3 <= decode::stored::MAX_DEPTH, "{source}: the {kind} is nested too deeply");
    all.push(Manifest { source: source.to_owned(), object: value });
    Ok(())
}
