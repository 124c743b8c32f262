//! macOS, where the engine is in a virtual machine: its mounts and namespaces are not here.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpStream};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

pub const RUNS_CONTAINERS: bool = false;

pub const PAUSE: Option<&[u8]> = None;

/// Each user has a temporary folder and an engine of their own. The empty file stays, because another command may have it open.
pub fn try_lock(name: &str) -> io::Result<Option<OwnedFd>> {
    try_lock_file(&std::env::temp_dir().join(name))
}

fn try_lock_file(path: &Path) -> io::Result<Option<OwnedFd>> {
    // Reading is enough for a file that `sudo` has left.
    let file = File::create_new(path).or_else(|error| File::open(path).map_err(|_| error))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file.into())),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Binding 127.0.0.1 would succeed here beside a program that listens on all addresses.
pub fn is_port_taken(port: u16) -> bool {
    TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), Duration::from_secs(1)).is_ok()
}

pub fn create_unnamed(_folder: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}

pub fn give_name(_file: &File, _path: &Path) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub fn enter_namespace(_namespace: &File) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// For `down` without an engine: the mounts have ended with the virtual machine.
pub fn unmount_below(_folder: &Path) -> Result<()> {
    Ok(())
}

/// See [`unmount_below`].
pub fn unmount_disks(_cluster: &str) -> Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_lock_has_one_holder_and_its_file_alone_holds_nothing() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let [new, left] = ["new", "left"].map(|name| folder.path().join(name));
        File::create(&left)?;
        for path in [new, left] {
            let held = try_lock_file(&path)?;
            assert!(held.is_some());
            assert!(try_lock_file(&path)?.is_none());
        }
        Ok(())
    }

    #[test]
    fn a_listener_on_all_addresses_takes_the_port() -> io::Result<()> {
        let port = balsa_process::ports::free_address()?.port();
        assert!(!is_port_taken(port));
        let _listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))?;
        assert!(is_port_taken(port));
        Ok(())
    }
}
