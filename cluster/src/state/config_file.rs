//! `--config`: reads Balsa's own file or kind's, from a path or from standard input.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context as _, Error, Result};
use balsa_api::decode::text_of;

use crate::definition::settings::{Settings, read_limited};
use crate::kind::{self, Context, Translation};
use crate::support::files;

#[derive(Clone, Debug)]
pub struct ConfigFile {
    path: PathBuf,
    /// A command may ask for its settings twice, and a pipe can be read only once.
    bytes: OnceLock<Vec<u8>>,
}

impl From<std::ffi::OsString> for ConfigFile {
    fn from(path: std::ffi::OsString) -> Self {
        Self { path: path.into(), bytes: OnceLock::new() }
    }
}

impl ConfigFile {
    /// Refuses all but kind's files.
    pub fn read_kinds(&self, context: &Context<'_>) -> Result<Translation> {
        let read = || kind::translate(&text_of(self.bytes()?).map_err(Error::msg)?, context);
        read().with_context(|| format!("--config: {}", self.path.display()))
    }

    fn bytes(&self) -> Result<&[u8]> {
        if let Some(bytes) = self.bytes.get() {
            return Ok(bytes);
        }
        let is_input = self.path == Path::new("-");
        let bytes = if is_input { read_limited(std::io::stdin())? } else { read_limited(File::open(&self.path)?)? };
        Ok(self.bytes.get_or_init(|| bytes))
    }

    /// `flags` are those beside the file, and `folder` is the current one.
    pub fn read(&self, flags: &Settings, folder: &Path) -> Result<Translation> {
        let read = || {
            let bytes = self.bytes()?;
            let text = text_of(bytes).map_err(Error::msg)?;
            if kind::is_config(&text) {
                return kind::translate(&text, &Context { flags, folder, read_files, stand_in: None });
            }
            let settings = Settings::parse(bytes)?.relative_to(folder.join(&self.path).parent().unwrap_or(folder));
            // A cluster from a copy of the stand-in's record is not the stand-in's.
            Ok(Translation { settings: Settings { stand_in: None, ..settings }, ..Translation::default() })
        };
        read().with_context(|| format!("--config: {}", self.path.display()))
    }
}

/// See [`kind::ReadFiles`].
pub fn read_files(top: &Path) -> Result<Vec<(String, String)>> {
    let inner = files::names(top)?.into_iter().map(|registry| format!("{registry}/hosts.toml"));
    let mut found = Vec::new();
    for below in [String::new(), "hosts.toml".to_owned()].into_iter().chain(inner) {
        let path: PathBuf = top.join(&below).components().collect();
        if path.is_file() {
            let bytes = read_limited(File::open(&path)?).with_context(|| path.display().to_string())?;
            found.push((below, text_of(&bytes).map_err(Error::msg)?.into_owned()));
        }
    }
    Ok(found)
}
