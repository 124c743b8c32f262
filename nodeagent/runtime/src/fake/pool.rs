//! The addresses of a fake node's pods. Pure.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// Consecutive addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pool {
    pub first: Ipv4Addr,
    pub size: u32,
}

/// Gives out a pool's addresses in turn, so that a released one is reused last.
#[derive(Debug)]
pub(super) struct Allocator {
    pool: Pool,
    next: u32,
    used: BTreeSet<Ipv4Addr>,
}

impl Allocator {
    pub fn new(pool: Pool) -> Self {
        Self { pool, next: 0, used: BTreeSet::new() }
    }

    pub fn set_pool(&mut self, pool: Pool) {
        if pool != self.pool {
            self.pool = pool;
            self.next = 0;
        }
    }

    /// `None` if all are in use.
    pub fn take(&mut self) -> Option<Ipv4Addr> {
        for _ in 0..self.pool.size {
            let address = Ipv4Addr::from(u32::from(self.pool.first).wrapping_add(self.next));
            self.next = (self.next + 1) % self.pool.size;
            if self.used.insert(address) {
                return Some(address);
            }
        }
        None
    }

    pub fn release(&mut self, addresses: &[IpAddr]) {
        self.used.retain(|used| !addresses.contains(&(*used).into()));
    }
}

impl Default for Allocator {
    fn default() -> Self {
        Self::new(Pool::default())
    }
}

impl Default for Pool {
    fn default() -> Self {
        Self { first: Ipv4Addr::new(10, 244, 0, 2), size: 0xffff }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_in_use_is_not_given_out_again() {
        let at = |last| Ipv4Addr::new(10, 0, 0, last);
        let mut allocator = Allocator::new(Pool { first: at(2), size: 2 });
        assert_eq!([allocator.take(), allocator.take(), allocator.take()], [Some(at(2)), Some(at(3)), None]);
        allocator.release(&[at(3).into()]);
        assert_eq!([allocator.take(), allocator.take()], [Some(at(3)), None]);
    }
}
