//! The checker against a search through all orders.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::*;

/// Appends without an answer may be left out.
fn has_an_order(left: &[&Operation<u64>], state: &[u64]) -> bool {
    left.iter().all(|operation| operation.returned.is_none())
        || left.iter().enumerate().any(|(index, next)| {
            let rest = [&left[..index], &left[index + 1..]].concat();
            rest.iter().all(|other| other.returned.is_none_or(|returned| returned >= next.called))
                && match next.kind {
                    Kind::Append(value) => has_an_order(&rest, &[state, &[*value]].concat()),
                    Kind::Read(values) => values == state && has_an_order(&rest, state),
                }
        })
}

#[test]
fn it_agrees_with_a_search_through_all_orders() {
    let mut counter = 0u64;
    let mut below = |count: u64| {
        counter += 1;
        BuildHasherDefault::<DefaultHasher>::default().hash_one(counter) % count
    };
    let (mut accepted, mut causes) = (0, HashSet::new());
    for _ in 0..50_000 {
        let appended = [0, 1, 2];
        let answers = [(); 3].map(|()| {
            let mut values = Vec::from_iter(0..below(4));
            if !values.is_empty() && below(4) == 0 {
                let at = below(values.len() as u64) as usize;
                match below(3) {
                    0 => values[at] = below(4),
                    1 => values.rotate_left(at),
                    _ => drop(values.remove(at)),
                }
            }
            values
        });
        let kinds = appended.iter().map(Kind::Append).chain(answers.iter().map(|values| Kind::Read(values)));
        let operations = Vec::from_iter(kinds.map(|kind| {
            let called = below(10);
            Operation { kind, called, returned: (below(6) > 0).then(|| called + below(8)) }
        }));
        let result = check(&operations);
        assert_eq!(result.is_ok(), has_an_order(&Vec::from_iter(&operations), &[]), "{result:?} {operations:?}");
        accepted += usize::from(result.is_ok());
        causes.extend(result.err().map(|anomaly| std::mem::discriminant(&anomaly.cause)));
    }
    assert!(accepted > 2000 && causes.len() == 5, "{accepted} {causes:?}");
}
