//! `admission-control-config-file`: the part that Balsa's API server reads, with the file that it may name inlined.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};
use serde_json::Value;

use super::tree::{Content, Item};
use super::{ReadFiles, Translation};
use crate::definition::components::{ADMISSION, APISERVER, Setting};

fn read_yaml(path: &Path, read: ReadFiles) -> Result<Value> {
    let own = read(path)?.into_iter().find(|(below, _)| below.is_empty());
    let (_, text) = own.with_context(|| format!("{path:?} is not a file"))?;
    let decoded = balsa_api::decode::yaml(text.as_bytes()).map_err(|error| anyhow!("{path:?}: {}", error.escape_debug()))?;
    Ok(decoded.value)
}

impl Translation {
    /// `on_host` finds a path of the API server's container on this computer.
    pub(super) fn admission(&mut self, flag: &Item, on_host: &dyn Fn(&Path) -> Result<PathBuf>, read: ReadFiles) -> Result<()> {
        let path = Path::new(flag.text()?);
        let read_file = |path: &Path| read_yaml(&on_host(path)?, read).map_err(|error| flag.error(error));
        let mut file = read_file(path)?;
        // The API server's own parser reports a file of another form.
        if let Some(plug_ins) = file.get_mut("plugins").and_then(Value::as_array_mut) {
            for other in plug_ins.extract_if(.., |plug_in| plug_in["name"].as_str().is_some_and(|name| name != "PodSecurity")) {
                let setting = flag.beside(&format!("{ADMISSION}: {}", other["name"].as_str().unwrap_or_default()), Content::Null);
                self.warn(&setting, "ignored: of the admission plug-ins only PodSecurity has settings in Balsa");
            }
            for plug_in in plug_ins.iter_mut().filter(|plug_in| plug_in["configuration"].is_null()) {
                if let Some(own) = plug_in["path"].as_str().filter(|own| !own.is_empty()) {
                    plug_in["configuration"] = read_file(&path.with_file_name("").join(own))?;
                }
            }
        }
        self.set(Setting::inline(APISERVER, ADMISSION, file.to_string()), flag);
        Ok(())
    }
}
