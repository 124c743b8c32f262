//! The apiserver as a process.

/// Half of what a request costs is memory for JSON.
#[global_allocator]
static ALLOCATOR: balsa_process::allocator::Allocator = balsa_process::allocator::Allocator;

fn main() -> anyhow::Result<()> {
    balsa_apiserver::main(std::env::args_os().collect())
}
