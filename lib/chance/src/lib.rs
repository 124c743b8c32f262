//! The services' random numbers: those of `rand::rng`, unless a simulation has seeded this thread.

#![forbid(unsafe_code)]

use std::cell::RefCell;
use std::convert::Infallible;

use rand::distr::uniform::{SampleRange, SampleUniform};
use rand::distr::{Distribution, StandardUniform};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt as _, SeedableRng as _, TryRng};

thread_local! {
    static SEEDED: RefCell<Option<Xoshiro256PlusPlus>> = const { RefCell::new(None) };
}

/// Makes this thread's numbers predictable from now on. Only for simulations.
pub fn seed_thread(seed: u64) {
    SEEDED.set(Some(Xoshiro256PlusPlus::seed_from_u64(seed)));
}

/// The generator of the thread that uses it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Chance;

fn draw<T>(take: impl FnOnce(&mut dyn Rng) -> T) -> Result<T, Infallible> {
    SEEDED.with_borrow_mut(|seeded| match seeded {
        Some(seeded) => Ok(take(seeded)),
        None => Ok(take(&mut rand::rng())),
    })
}

impl TryRng for Chance {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        draw(|source| source.next_u32())
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        draw(|source| source.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        draw(|source| source.fill_bytes(bytes))
    }
}

/// Like `rand::random`.
pub fn random<T>() -> T
where
    StandardUniform: Distribution<T>,
{
    Chance.random()
}

/// Like `rand::random_range`.
pub fn random_range<T: SampleUniform>(range: impl SampleRange<T>) -> T {
    Chance.random_range(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_of_new_thread(seed: Option<u64>) -> u128 {
        let thread = std::thread::spawn(move || {
            seed.into_iter().for_each(seed_thread);
            random()
        });
        thread.join().unwrap()
    }

    #[test]
    fn a_seed_decides_only_the_numbers_of_its_thread() {
        seed_thread(7);
        assert_eq!(first_of_new_thread(Some(7)), random());
        assert_ne!(first_of_new_thread(Some(7)), first_of_new_thread(Some(8)));
        assert_ne!(first_of_new_thread(None), first_of_new_thread(None));
    }
}
