//! Checks of the stores themselves: their leaders, data, restarts and member lists.

use std::collections::HashMap;

use crate::record::{Claim, Digest, Listing, Record};
use crate::{Checked, Operation, Problem};

/// Raft's election safety.
pub fn one_leader(record: &Record, cases: &mut usize) -> Checked {
    let mut leaders = HashMap::new();
    for claim in record.claims.iter().flatten() {
        *cases += 1;
        let first = *leaders.entry(claim.term).or_insert(claim);
        if first.store != claim.store {
            let operation = |claim: &Claim| Operation::at(claim.at, &claim.store, format!("leads in term {}", claim.term));
            return Err(Problem::violated(format!("term {} has two leaders", claim.term), [first, claim].map(operation)));
        }
    }
    Ok(())
}

/// Hashes of the same revisions are equal.
pub fn same_data(record: &Record, cases: &mut usize) -> Checked {
    let mut last = HashMap::new();
    for digest in record.digests.iter().flatten() {
        let Some(other) = last.insert((digest.compacted, digest.revision), digest) else { continue };
        *cases += 1;
        if other.hash != digest.hash {
            let operation = |Digest { at, store, revision, hash, .. }: &Digest| {
                Operation::at(*at, store, format!("hash up to revision {revision} → {hash:08x}"))
            };
            let reason = format!("{} and {} hold different data", other.store, digest.store);
            return Err(Problem::violated(reason, [other, digest].map(operation)));
        }
    }
    Ok(())
}

/// Each kill explains one restart of each store at most.
pub fn no_crash(record: &Record, cases: &mut usize) -> Checked {
    let Some(restarts) = &record.restarts else { return Ok(()) };
    for (store, count) in &restarts.counts {
        *cases += 1;
        if *count > restarts.kills.len() {
            let seen = Operation::at(record.end.at, "engine", format!("restarts of {store}: {count}"));
            let reason = format!("{store} exited by itself; its log has the cause");
            return Err(Problem::violated(reason, restarts.kills.iter().cloned().chain([seen])));
        }
    }
    Ok(())
}

/// An address that any store has listed is committed, so no later linearizable list has an older one.
pub fn members_committed(record: &Record, cases: &mut usize) -> Checked {
    let Some(member) = &record.member else { return Ok(()) };
    // An update without a response may be applied after later ones.
    let is_ordered = |listing: &&Listing| listing.is_linearizable && member.acknowledged.contains(&listing.address);
    for later in member.listings.iter().filter(is_ordered) {
        *cases += 1;
        let is_newer = |earlier: &&Listing| earlier.returned < later.called && earlier.address > later.address;
        if let Some(earlier) = member.listings.iter().find(is_newer) {
            let operation = |listing: &Listing| Operation {
                lane: format!("operator at {}", listing.store),
                text: format!("list the members → the absent one has address {}", listing.address),
                from: listing.called,
                to: listing.returned,
            };
            return Err(Problem::violated("a membership change was listed and then undone", [earlier, later].map(operation)));
        }
    }
    Ok(())
}
