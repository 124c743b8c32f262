//! The verdicts of `balsa chaos`: broken systems must not pass, and sound ones must. Each topic has a module, and each test
//! starts with a [`balsa_tests::chaos::Bench`].

mod checks;
mod clock;
mod disks;
mod faults;
mod histories;
mod search;
