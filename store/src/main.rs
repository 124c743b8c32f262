//! `balsa-store`: one replica of the store, or one of its tools.

/// Many small, short-lived allocations on many threads: the C library's allocator took an eighth of a put's time.
#[global_allocator]
static ALLOCATOR: balsa_process::allocator::Allocator = balsa_process::allocator::Allocator;

fn main() -> anyhow::Result<()> {
    balsa_store::main(std::env::args_os().collect())
}
