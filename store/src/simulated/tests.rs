//! What a crash leaves of a database.

use std::collections::BTreeSet;

use super::database::{BUFFER, Crash, Database};
use super::wal::Op;

/// The values that a key can have after these crashes. It was durably 0, and then set to 1 and 2.
fn outcomes(is_logged: bool, value_size: usize, crashes: &[Crash]) -> Vec<u8> {
    balsa_chance::seed_thread(1);
    let write = |value| vec![Op::DeleteRange(1, [0].into(), [9].into()), Op::Put(1, [7].into(), vec![value; value_size].into())];
    let mut outcomes = BTreeSet::new();
    for _ in 0..100 {
        let mut database = Database::default();
        database.write(write(0), is_logged);
        database.make_durable();
        database.write(write(1), is_logged);
        database.write(write(2), is_logged);
        for crash in crashes {
            database = database.after(*crash);
        }
        assert_eq!(database.size(1), (1, value_size));
        outcomes.insert(database.get(1, &[7]).unwrap()[0]);
    }
    Vec::from_iter(outcomes)
}

#[test]
fn only_a_loss_of_power_takes_logged_writes() {
    assert_eq!(outcomes(true, 1, &[Crash::Kill, Crash::Kill]), [2]);
    assert_eq!(outcomes(true, 1, &[Crash::PowerLoss]), [0, 1, 2]);
    assert_eq!(outcomes(true, 1, &[Crash::Kill, Crash::PowerLoss]), [0, 1, 2]);
}

#[test]
fn a_kill_takes_unlogged_writes_since_the_buffer_was_full() {
    assert_eq!(outcomes(false, 1, &[Crash::Kill]), [0, 1, 2]);
    assert_eq!(outcomes(false, BUFFER, &[Crash::Kill]), [1, 2]);
}
