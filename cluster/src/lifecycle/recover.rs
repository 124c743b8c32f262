//! `up --recover-from` and `up --restore-store`: a new Raft group of one member, on one engine or on a machine.
//!
//! The order is [`check_backup`], stopping the stores, [`found`] and [`switch`]. While `Saved::is_recovering`, only the last is left.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

pub use crate::disk::stores::Source;
use crate::state::{Request, State};

/// Where the state's container gets a copy of a backup.
const BACKUP: &str = "/tmp/backup";

/// Refuses a file that is not a whole, consistent backup in a format that this program reads.
pub fn check_backup(file: &Path) -> Result<()> {
    let flag = format!("--restore-store {}", file.display());
    let target = std::fs::canonicalize(file).context(flag.clone())?;
    ensure!(target.is_file(), "{flag}: not a file");
    // `verify` unpacks a backup beside its path, and the user's folder may be read-only.
    let folder = crate::support::files::temporary_folder(&std::env::temp_dir(), "balsa-backup-")
        .context("cannot create a temporary folder")?;
    let link = Path::new(".").join(file.file_name().unwrap_or_default());
    std::os::unix::fs::symlink(target, folder.path().join(&link))?;
    let mut verify = Command::new(std::env::current_exe()?);
    let output = verify.args(["store", "verify"]).arg(link).current_dir(&folder).env("RUST_BACKTRACE", "0").output()?;
    let cause = Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ");
    ensure!(output.status.success(), "{flag} is refused, and nothing was changed. {cause}");
    Ok(())
}

/// Makes and commits the data of `storeNUMBER` as the only member of a new group. Returns what the user has to know about lost writes.
pub fn found(state: &State<'_>, source: &Source, number: u8, peer_url: &str) -> Result<String> {
    let (inside, name) = match source {
        Source::Store(survivor) => (source.clone(), format!("store{survivor}")),
        Source::Backup(file) => {
            state.upload(file, BACKUP)?;
            (Source::Backup(BACKUP.into()), file.display().to_string())
        }
    };
    let staged = state.call(Request::StageStore { source: inside, number, peer_url: peer_url.to_owned() });
    let revision: i64 = staged.context("the stores are stopped, and their data is unchanged")?;
    // A request of its own: the container of a killed command finishes the one that it has.
    state.call::<()>(Request::CommitStore(number))?;
    Ok(format!(
        "from {name} at revision {revision}. Any later writes are lost, even acknowledged ones. Claims keep their present files; `why` names those that have none"
    ))
}

/// Sets the old stores' data aside, and puts the result of [`found`] in its place, if there is one. Returns a note for the user.
pub fn switch(state: &State<'_>) -> Result<String> {
    let aside: Vec<PathBuf> = state.call(Request::SwitchStores)?;
    Ok(Vec::from_iter(aside.iter().map(|path| path.display().to_string())).join(", "))
}
