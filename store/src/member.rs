//! Which member this data directory belongs to. Written once, when the replica starts for the first time; from then on
//! the flags about the cluster are not looked at.

use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::config::{self, Config};
use crate::disk::{self, files};
use crate::error::Cause;
use crate::raft::{Description, Members};

pub(crate) const FILE: &str = "MEMBER";

/// Who a replica is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The member's id.
    pub id: u64,
    /// The cluster's id.
    pub cluster_id: u64,
    /// The members as they were at its first start; the log knows better.
    pub members: Members,
    /// Whether it begins the cluster together with those members.
    pub begins: bool,
}

/// Reads who the data directory belongs to.
pub fn read(root: &Path) -> anyhow::Result<Option<Identity>> {
    let path = root.join(FILE);
    match files::read_bytes(&path) {
        Ok(stored) => {
            let malformed = |error| Cause::DamagedData.fault(format!("{} is malformed: {error}", path.display()));
            Ok(Some(serde_json::from_slice(&stored).map_err(malformed)?))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Notes who the data directory belongs to.
pub fn write(root: &Path, identity: &Identity) -> anyhow::Result<()> {
    disk::make_dir(root).with_context(|| format!("cannot make {}", root.display()))?;
    let path = root.join(FILE);
    let stored = serde_json::to_vec_pretty(identity).context("cannot encode the member identity")?;
    disk::replace_file(&path, &stored).with_context(|| format!("cannot write {}", path.display()))
}

/// Who the flags say that this replica is, in a new cluster.
pub fn of_flags(config: &Config) -> anyhow::Result<Identity> {
    Ok(of(config, config.members()?))
}

/// The same, of these members.
pub fn of(config: &Config, members: Members) -> Identity {
    let cluster_id = config::cluster_id(&config.cluster_token, &members);
    Identity { id: config::member_id(&config.name), cluster_id, members, begins: true }
}

/// Who a data directory with data belongs to; `None` for one without.
pub fn of_data(config: &Config) -> anyhow::Result<Option<Identity>> {
    disk::format::check(&config.data_dir)?;
    let known = read(&config.data_dir)?;
    if known.is_some() || !files::exists(&config.data_dir.join("STATE")) {
        return Ok(known);
    }
    // The flags of a member that has joined give neither its id nor the cluster's.
    if config.initial_cluster_state == config::ClusterState::Existing && files::exists(&config.data_dir.join(disk::format::FILE)) {
        return Err(Cause::DamagedData.fault(format!("{} is missing", config.data_dir.join(FILE).display())).into());
    }
    // With data, but from before this file was written: it is a founding member.
    let identity = of_flags(config)?;
    write(&config.data_dir, &identity)?;
    Ok(Some(identity))
}

/// Who has the peer URL `own` among those who were described, as one that joins them.
pub(crate) fn found(described: Description, own: &str) -> Result<Identity, String> {
    let Description { cluster_id, members, .. } = described;
    let me = members.iter().find(|(_, peer)| peer.peer_urls().iter().any(|url| url == own)).map(|(id, _)| *id);
    let id = me.ok_or_else(|| format!("no member has the peer URL {own}"))?;
    Ok(Identity { id, cluster_id, members, begins: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Peer;

    #[test]
    fn who_joins_is_the_member_with_its_url_and_stays_it() {
        let peer = |url: &str| Peer { peer_url: url.to_owned(), ..Peer::default() };
        let members = Members::from([(1, peer("http://a:1")), (7, peer("http://b:1"))]);
        let described = Description { cluster_id: 5, members, agreed: 3, started: None };
        let identity = found(described.clone(), "http://b:1").unwrap();
        assert_eq!((identity.id, identity.cluster_id, identity.begins), (7, 5, false));
        assert!(found(described, "http://c:1").is_err());
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), None);
        write(dir.path(), &identity).unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(identity));
        std::fs::write(dir.path().join(FILE), b"{").unwrap();
        assert!(read(dir.path()).is_err());
    }
}
