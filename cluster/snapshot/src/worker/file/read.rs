//! From a file to a snapshot's folder.
//!
//! An entry is made only directly in a folder that this reader has made, and never replaces anything. So no link can lead outside.

use std::cell::{Cell, RefCell};
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use flate2::read::MultiGzDecoder;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use sha2::{Digest as _, Sha256};
use tar::{Archive, Entries, Entry, EntryType};

use super::{ATTRIBUTES, Allowed, CHECKSUM, allowed};
use crate::manifest::{MANIFEST, Manifest};
use crate::worker::attributes::Attributes;
use crate::worker::copy::Tick;

/// The limit for what is held in memory: the manifest, or one entry's names, attributes and list of holes.
const MAX_HEADER_BYTES: u64 = 16 << 20;

/// What the reader shares with its input, which the archive owns.
#[derive(Default)]
struct Meter {
    hash: RefCell<Sha256>,
    /// Bytes that may still be read.
    allowance: Cell<u64>,
    /// An error that is not the file's fault.
    stopped: Cell<Option<anyhow::Error>>,
}

struct Input<'a> {
    plain: io::BufReader<MultiGzDecoder<&'a mut dyn Read>>,
    meter: &'a Meter,
    tick: Tick<'a>,
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.plain.read(buffer)?;
        let rest = self.meter.allowance.get().checked_sub(length as u64);
        self.meter.allowance.set(rest.ok_or_else(|| io::Error::other("a header is larger than 16 MiB"))?);
        self.meter.hash.borrow_mut().update(&buffer[..length]);
        if let Err(error) = (self.tick)(length as u64) {
            self.meter.stopped.set(Some(error));
            return Err(io::Error::other("stopped"));
        }
        Ok(length)
    }
}

/// Unpacks a file into an empty folder. `accept` sees the manifest before the rest is read.
pub fn read(
    from: &mut dyn Read,
    folder: &Path,
    accept: &dyn Fn(Manifest) -> Result<Manifest>,
    tick: Tick<'_>,
) -> Result<Manifest> {
    let meter = Meter { allowance: MAX_HEADER_BYTES.into(), ..Meter::default() };
    let explain = |error: anyhow::Error, verdict: &str, remedy: &str| {
        meter.stopped.take().unwrap_or_else(|| match error.root_cause().downcast_ref::<io::Error>() {
            Some(cause) if cause.raw_os_error().is_some() => error.context("cannot unpack the file"),
            _ => anyhow!("{verdict} ({}): {remedy}", error.root_cause()),
        })
    };
    let damaged = |error| explain(error, "the file is cut off or altered", "copy or export it again");
    let plain = io::BufReader::with_capacity(128 << 10, MultiGzDecoder::new(from as &mut dyn Read));
    let mut archive = Archive::new(Input { plain, meter: &meter, tick });
    let mut entries = archive.entries()?;
    let text = manifest_text(&mut entries)
        .map_err(|error| explain(error, "the file is no snapshot, or is damaged", "use a file from `snapshot export`"))?;
    let manifest = accept(Manifest::parse(&text)?)?;
    let mut unpacker = Unpacker { root: fs::canonicalize(folder)?, open: Vec::new() };
    unpacker.unpack(entries, &meter).map_err(damaged)?;
    check_end(archive.into_inner()).map_err(damaged)?;
    Ok(manifest)
}

fn manifest_text(entries: &mut Entries<'_, Input<'_>>) -> Result<Vec<u8>> {
    let entry = entries.next().context("it is empty")??;
    ensure!(entry.path()? == Path::new(MANIFEST), "it does not begin with {MANIFEST}");
    let mut text = Vec::new();
    entry.take(MAX_HEADER_BYTES).read_to_end(&mut text)?;
    Ok(text)
}

/// Reading to the end also checks gzip's own checksum.
fn check_end(mut input: Input<'_>) -> Result<()> {
    let mut rest = Vec::new();
    input.read_to_end(&mut rest)?;
    ensure!(rest.iter().all(|byte| *byte == 0), "it has data after its checksum");
    Ok(())
}

struct Unpacker {
    root: PathBuf,
    /// The folders around the last entry. Each gets its attributes when it is complete.
    open: Vec<(PathBuf, Attributes)>,
}

impl Unpacker {
    fn unpack(&mut self, entries: Entries<'_, Input<'_>>, meter: &Meter) -> Result<()> {
        for entry in entries {
            let mut entry = entry?;
            if entry.path()? == Path::new(CHECKSUM) {
                let expected = hex::encode(meter.hash.take().finalize());
                let mut found = String::new();
                entry.take(expected.len() as u64).read_to_string(&mut found)?;
                ensure!(found == expected, "its checksum does not match");
                return self.return_to(Path::new(""));
            }
            let attributes = attributes(&mut entry)?;
            meter.allowance.set(u64::MAX);
            self.entry(&mut entry, attributes)?;
            meter.allowance.set(MAX_HEADER_BYTES);
        }
        bail!("it ends before its checksum")
    }

    fn return_to(&mut self, folder: &Path) -> Result<()> {
        while let Some((name, attributes)) = self.open.pop_if(|(name, _)| name != folder) {
            attributes.apply(&self.root.join(name))?;
        }
        ensure!(!self.open.is_empty() || folder == Path::new(""), "an entry is in {folder:?}, which is no folder of the file");
        Ok(())
    }

    fn entry(&mut self, entry: &mut Entry<'_, Input<'_>>, attributes: Attributes) -> Result<()> {
        let name = entry.path()?.into_owned();
        let place = allowed(&name);
        ensure!(place != Allowed::Nothing, "{name:?} is no part of a snapshot");
        self.return_to(name.parent().unwrap_or(&name))?;
        // Without a slash at the end, with which the kernel would follow a link.
        let path = PathBuf::from_iter(self.root.join(&name).components());
        ensure!(fs::symlink_metadata(&path).is_err(), "it has {name:?} twice");
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match (entry.header().entry_type(), place) {
            (EntryType::Directory, _) => {
                fs::create_dir(&path)?;
                self.open.push((name, attributes));
                return Ok(());
            }
            (EntryType::Regular | EntryType::GNUSparse, Allowed::FileOrFolder | Allowed::Anything) => drop(entry.unpack(&path)?),
            (EntryType::Symlink, Allowed::Anything) => symlink(target, &path)?,
            (EntryType::Fifo, Allowed::Anything) => mknodat(CWD, &path, FileType::Fifo, Mode::RUSR, 0)?,
            (EntryType::Link, Allowed::Anything) => {
                let first = PathBuf::from_iter(self.root.join(&target).components());
                let is_direct = |folder: &Path| fs::canonicalize(folder).is_ok_and(|real| real == folder);
                let is_inside = allowed(&target) == Allowed::Anything && first.parent().is_some_and(is_direct);
                ensure!(is_inside, "{name:?} is a link to {target:?}, which is in none of its volumes");
                fs::hard_link(first, &path)?;
            }
            (kind, _) => bail!("{name:?} cannot be of the type {kind:?}"),
        }
        Ok(attributes.apply(&path)?)
    }
}

fn attributes(entry: &mut Entry<'_, Input<'_>>) -> Result<Attributes> {
    let mut records = entry.pax_extensions()?.into_iter().flatten().flatten();
    let record = records.find(|record| record.key() == Ok(ATTRIBUTES)).context("an entry lacks its attributes")?;
    Ok(serde_json::from_slice(record.value_bytes())?)
}
