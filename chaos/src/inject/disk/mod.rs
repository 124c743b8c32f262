//! The faults on chaos disks (docs/guides/CHAOS-DISKS.md). They reach a file system only as a [`balsa_disk::FileSystem`].

mod failure;
mod files;
mod full;
mod power;
mod slow;
mod users;

use anyhow::{Result, bail};
use balsa_checks::counted;
use balsa_disk::Disk;
use balsa_host::machine::on_host;

use super::Injector;
use crate::cluster::Process;
use crate::fault::Kind;
use crate::order::{Details, Order};
use users::Finder;

pub(super) fn run(injector: &mut Injector, kind: Kind) -> Result<()> {
    let order = injector.order.clone();
    let mut finder = Finder::new(&order);
    if let Details::PowerLoss(pods) = &order.details {
        return power::cut(injector, &mut finder, pods);
    }
    let disks = finder.require(&order.sides.targets)?;
    match (kind, &order.details) {
        (Kind::IoError, _) => failure::hold(injector, finder),
        (Kind::DiskFull, _) => injector.hold(full::Full::new(finder)),
        (Kind::SlowDisk, _) => injector.hold(slow::Slow::new(finder, order.amount.unsigned_abs())),
        (_, Details::File(fault)) => injector.start().and_then(|()| injector.prove(files::change(&disks, kind, fault)?)),
        _ => bail!("the order is not of this version"),
    }
}

/// Undoes what killed injectors have left on the cluster's disks. Returns a part of a sentence, if there was anything.
pub(super) fn heal(order: &Order, containers: &[Process]) -> Result<String> {
    let mut count = 0;
    for disk in Disk::all(&on_host(&order.folder))? {
        let Some(device) = disk.device() else { continue };
        let was_slow = slow::heal(device);
        let Some(locked) = disk.lock_if_exists()? else { continue };
        let has_failed = !locked.open_as_it_is().is_ok_and(|file_system| file_system.works());
        if has_failed {
            failure::remount(&locked, containers)?;
        }
        count += usize::from(was_slow || has_failed);
    }
    Ok(if count == 0 { String::new() } else { format!("; restored {}", counted(count, "disk")) })
}
