//! Promise 6: a lease has one holder, because it never ends before its time.

use std::collections::HashMap;

use k8s_openapi::api::coordination::v1::LeaseSpec;

use crate::record::{Object, Record, SECOND, short};
use crate::{Checked, Operation, Problem};

/// The TTL counts from the call of the last acknowledged renewal at the earliest.
pub fn last_their_ttl(record: &Record, cases: &mut usize) -> Checked {
    for lease in &record.leases {
        *cases += 1;
        let promised = lease.renewed[0] + lease.ttl;
        if let Some(gone) = lease.gone.filter(|[_, returned]| *returned < promised) {
            let operation = |[from, to]: [u64; 2], text: String| Operation { lane: "lease holder".to_owned(), text, from, to };
            let renewed = operation(lease.renewed, format!("renew the lease → ok for {} s", lease.ttl / SECOND));
            let reason = format!("a lease ended {} ms early", (promised - gone[1]) / 1000);
            return Err(Problem::violated(reason, [renewed, operation(gone, "read the lease's key → absent".to_owned())]));
        }
    }
    Ok(())
}

/// A candidate takes a Lease over only after its holder has released it or let it expire.
pub fn one_holder(record: &Record, cases: &mut usize) -> Checked {
    let mut last = HashMap::new();
    for change in record.archive()? {
        let Object::Lease(lease) = &change.object else {
            last.remove(&change.key);
            continue;
        };
        let Some(new) = &lease.spec else { continue };
        let Some((renewal, old)) = last.insert(&change.key, (change, new)) else { continue };
        *cases += 1;
        if let Some((holder, successor)) = holder(old).zip(holder(new)).filter(|(holder, successor)| holder != successor)
            && let Some(early) = overlap_millis(old, new).filter(|early| *early > record.skew_millis)
        {
            let operations =
                [renewal.operation(format_args!("{holder} renews")), change.operation(format_args!("{successor} takes over"))];
            return Err(Problem::violated(
                format!("Lease {} was taken over {early} ms before it expired", short(&change.key)),
                operations,
            ));
        }
    }
    Ok(())
}

fn holder(spec: &LeaseSpec) -> Option<&str> {
    spec.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

fn overlap_millis(old: &LeaseSpec, new: &LeaseSpec) -> Option<i64> {
    let expires = old.renew_time.as_ref()?.0.as_millisecond() + i64::from(old.lease_duration_seconds?) * 1000;
    Some(expires - new.acquire_time.as_ref()?.0.as_millisecond())
}
