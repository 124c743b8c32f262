//! The names that a cluster can have. Pure.

pub const MAX_NAME_LENGTH: usize = 40;

/// Whether Docker, Compose and a path can carry it as a cluster's name.
pub fn is_name(name: &str) -> bool {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    (1..=MAX_NAME_LENGTH).contains(&name.len()) && name.chars().all(fits) && !name.starts_with('-')
}
