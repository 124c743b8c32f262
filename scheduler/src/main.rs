//! The scheduler as a process.

/// Half of what an event costs is memory for the object in it.
#[global_allocator]
static ALLOCATOR: balsa_process::allocator::Allocator = balsa_process::allocator::Allocator;

fn main() -> anyhow::Result<()> {
    balsa_scheduler::main(std::env::args_os().collect())
}
