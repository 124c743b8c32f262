//! `--set` in `up`: reads the files that settings name, and refuses what a service would not start with.

#[cfg(test)]
mod tests;

use std::fs;
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_terminal::warning;
use serde_json::{Value as Json, json};
use sha2::{Digest as _, Sha256};

use crate::containers::spec::{self, components::mounted};
use crate::definition::components::translate::{self, PARSERS, Problem};
use crate::definition::components::{self, APISERVER, CopiedFile, ENCRYPTION, FILE_FLAGS, STORE, Setting, Value};
use crate::definition::layout::Layout;
use crate::definition::settings::Settings;
use crate::plan::Stores;

const MAX_FILE_BYTES: u64 = 1 << 20;
/// For all settings in the record, which has a limit of its own.
const MAX_RECORDED_BYTES: usize = 32 << 10;
/// Flags that must be the same on all API servers. `join` does not hand them on.
const SAME_ON_ALL_MACHINES: [&str; 4] = [ENCRYPTION, "service-account-issuer", "api-audiences", "service-node-port-range"];
/// The flags that `up` gives to nodes, each with the start of the names of its fields in a KubeletConfiguration.
const NODE_DEFAULTS: [(&str, &str); 4] = [
    ("eviction-hard", "evictionHard"),
    ("image-gc-high-threshold", "imageGCHighThresholdPercent"),
    ("shutdown-grace-period", "shutdownGracePeriod"),
    ("shutdown-grace-period-critical-pods", "shutdownGracePeriod"),
];

fn read(path: &Path) -> Result<String> {
    let text = || {
        let mut bytes = Vec::new();
        fs::File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= MAX_FILE_BYTES, "larger than 1 MiB");
        Ok(String::from_utf8(bytes).ok().context("save it as UTF-8")?.trim_start_matches('\u{feff}').to_owned())
    };
    text().with_context(|| format!("cannot read {}", path.display()))
}

fn yaml(content: &str) -> Json {
    balsa_api::decode::yaml(content.as_bytes()).map(|decoded| decoded.value).unwrap_or_default()
}

fn copy(content: String, from: Option<&str>) -> CopiedFile {
    let document = yaml(&content);
    let is_written = |start: &str| document.as_object().is_some_and(|fields| fields.keys().any(|name| name.starts_with(start)));
    let replaces = NODE_DEFAULTS.iter().filter(|(_, start)| is_written(start)).map(|(flag, _)| (*flag).to_owned()).collect();
    CopiedFile { sha256: hex::encode(Sha256::digest(&content)), from: from.map(Into::into), replaces, content: Some(content) }
}

/// The text of a file: as it was just read, from the state, or from the original if that is unchanged.
fn content(file: &CopiedFile, state: &Path) -> Result<String> {
    let stored = || fs::read_to_string(state.join("pki").join(file.path())).ok();
    let original = || read(file.from.as_ref()?).ok().filter(|text| copy(text.clone(), None).sha256 == file.sha256);
    file.content.clone().or_else(stored).or_else(original).context("the cluster has no copy of this file: give it again")
}

/// `None` if nothing has to be passed on.
fn resolve_one(given: &Setting) -> Result<Option<Setting>> {
    let text = given.text().unwrap_or_default();
    ensure!(!text.contains(char::is_control), "the value has a line break or another control character");
    let translation = translate::flag(&given.component, &given.flag, text);
    for problem in translation.problems {
        match problem {
            Problem::NoEffect(reason) => warning!("{} has no effect: {reason}", given.name()),
            Problem::Refused(reason) | Problem::Unknown(reason) => bail!(reason),
        }
    }
    let value = match (&given.value, FILE_FLAGS.contains(&given.flag.as_str())) {
        (Value::Text(path), true) if !path.is_empty() => Value::Copied(copy(read(Path::new(path))?, Some(path))),
        // A list with no plug-in left removes an earlier one.
        (Value::Text(_), _) if translation.setting.is_none() && given.flag.ends_with("-admission-plugins") => {
            Value::Text(String::new())
        }
        (Value::Text(_), _) => return Ok(translation.setting),
        (Value::Inline { content }, true) => Value::Copied(copy(content.clone(), None)),
        (Value::Copied(_), true) => given.value.clone(),
        (_, false) => bail!("this flag does not take a file"),
    };
    Ok(Some(Setting { value, ..given.clone() }))
}

/// The settings in Balsa's spelling, with their files read. A second call changes nothing.
pub fn resolve(mut settings: Settings) -> Result<Settings> {
    let file = settings.kind_file.clone().unwrap_or_default();
    for given in settings.set.take().into_iter().flatten() {
        let resolved = resolve_one(&given).with_context(|| file.spelling(&given.as_flag()).to_owned())?;
        settings.set.get_or_insert_default().extend(resolved);
    }
    Ok(settings)
}

/// Refuses a setting that no process would get, or that only some of the API servers would.
fn check_place(layout: &Layout, setting: &Setting) -> Result<()> {
    let has_process = layout.services().iter().any(|process| setting.applies_to(process));
    ensure!(has_process, "the cluster has no {} here; `--set {}=` removes the setting", setting.component, setting.name());
    ensure!(setting.component != STORE || layout.etcd.is_none(), "it is for Balsa's store, and this cluster runs etcd");
    ensure!(
        layout.machine.is_none() || !SAME_ON_ALL_MACHINES.contains(&setting.flag.as_str()),
        "all API servers need the same value, and machines that join would not get it: it cannot be used with --advertise"
    );
    Ok(())
}

/// Gives each changed command line to its service's parser.
fn check_arguments(layout: &Layout) -> Result<()> {
    let Some(parsers) = PARSERS.get() else { return Ok(()) };
    for container in spec::containers(layout, &Stores::Bootstrap, "") {
        let own = components::of_process(&layout.set, &container.service);
        if own.is_empty() {
            continue;
        }
        let mut arguments = container.command;
        arguments.retain(|word| word != spec::ON_CHAOS_DISK);
        let mut copies = Vec::new();
        for (setting, file) in own.values().filter_map(|setting| Some((setting, setting.file()?))) {
            let temporary = tempfile::NamedTempFile::new()?.into_temp_path();
            fs::write(&temporary, content(file, &layout.state)?)?;
            arguments.iter_mut().for_each(|word| *word = word.replace(&mounted(file), &temporary.to_string_lossy()));
            let inline = || format!("({})", layout.kind_file.spellings.get(&setting.as_flag()).map_or("inline", String::as_str));
            copies.push((temporary, file.from.as_ref().map_or_else(inline, |path| path.display().to_string())));
        }
        if let Err(error) = (parsers.arguments)(components::service_of(&container.service), &arguments) {
            let mut message = format!("{error:#}");
            for (temporary, shown) in &copies {
                message = message.replace(&*temporary.to_string_lossy(), shown);
            }
            bail!("{}: {} would not start: {message}", layout.kind_file.spelling("--set"), container.service);
        }
    }
    Ok(())
}

/// The entries of the EncryptionConfiguration; none without one.
fn encryption_entries(layout: &Layout) -> Result<Vec<Json>> {
    let file = components::of_process(&layout.set, APISERVER).get(ENCRYPTION).and_then(|setting| setting.file());
    let Some(file) = file else { return Ok(Vec::new()) };
    Ok(yaml(&content(file, &layout.state)?)["resources"].as_array().cloned().unwrap_or_default())
}

fn resources_of(entry: &Json) -> impl Iterator<Item = &str> {
    entry["resources"].as_array().into_iter().flatten().filter_map(Json::as_str)
}

/// The keys of a resource in their order, with null for `identity`. The first one writes. As in the API server, the first entry
/// that covers the resource counts.
fn encryption_keys(entries: &[Json], resource: &str) -> Vec<Json> {
    let group = resource.split_once('.').map_or("", |(_, group)| group);
    let covers = |name: &str| name == resource || name == "*.*" || name.strip_prefix("*.") == Some(group);
    let Some(entry) = entries.iter().find(|entry| resources_of(entry).any(covers)) else { return vec![Json::Null] };
    let providers = entry["providers"].as_array().into_iter().flatten().filter_map(Json::as_object).flatten();
    let of_provider = |(name, provider): (&String, &Json)| match provider["keys"].as_array() {
        Some(keys) => keys.iter().map(|key| json!([name, key])).collect(),
        None => vec![Json::Null],
    };
    providers.flat_map(of_provider).collect()
}

/// Refuses to change encryption in a way that leaves the stored objects unreadable.
fn check_encryption(current: &Layout, layout: &Layout) -> Result<()> {
    // If the cluster's copy is lost, giving a file again is the only repair.
    let Ok(before) = encryption_entries(current) else { return Ok(()) };
    let after = encryption_entries(layout)?;
    // A wildcard stands for the resources that neither file names.
    for resource in before.iter().chain(&after).flat_map(resources_of) {
        let written_with = encryption_keys(&before, resource).into_iter().next().unwrap_or_default();
        let readers = encryption_keys(&after, resource);
        if readers.contains(&written_with) {
            continue;
        }
        let problem = if written_with.is_null() {
            "the cluster's existing objects are not encrypted: add `identity: {}` as the last provider, so that they stay readable"
        } else if readers == [Json::Null] {
            "the encrypted objects would be unreadable: first set a file with `identity: {}` as the first provider, and write them \
             again with `kubectl get RESOURCE -A -o json | kubectl replace -f -`"
        } else {
            "the entry lacks the key that objects are encrypted with: put the new key first under another name, and keep the old \
             one until all objects are written again"
        };
        let flag = Setting::new(APISERVER, ENCRYPTION, "").as_flag();
        bail!("{}: resource {resource:?}: {problem}", layout.kind_file.spelling(&flag));
    }
    Ok(())
}

/// The checks that need the whole cluster. `current` is the cluster before this command, if it has data.
pub fn check(current: Option<&Layout>, layout: &Layout) -> Result<()> {
    for setting in &layout.set {
        let file = setting.file().map(|file| content(file, &layout.state)).transpose();
        check_place(layout, setting).and(file).with_context(|| layout.kind_file.spelling(&setting.as_flag()).to_owned())?;
        ensure!(
            setting.file().is_some() == FILE_FLAGS.contains(&setting.flag.as_str()),
            "the record was edited at {}: give it with --set",
            setting.name()
        );
    }
    let recorded = Settings { set: Some(layout.set.clone()), ..Settings::default() }.to_yaml()?;
    let flag = layout.kind_file.spelling("--set");
    ensure!(recorded.len() <= MAX_RECORDED_BYTES, "{flag}: the values have more than {} KiB together", MAX_RECORDED_BYTES >> 10);
    check_arguments(layout)?;
    current.map_or(Ok(()), |current| check_encryption(current, layout))
}

/// The files of the settings, by their paths below `pki`.
pub fn files(layout: &Layout) -> Result<std::collections::BTreeMap<String, String>> {
    layout.set.iter().filter_map(Setting::file).map(|file| Ok((file.path(), content(file, &layout.state)?))).collect()
}
