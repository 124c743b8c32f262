//! The dictionary that both ends of a SPDY/3 connection prime their header compression with.
//!
//! A constant of the protocol (SPDY/3 draft, section 2.6.10.1): 65 length-prefixed words, then text without
//! structure. Nothing is decided here.

/// Adler-32 of [`DICTIONARY`], as the zlib header names it.
pub const DICTIONARY_ID: u32 = 0xe3c6a7c2;

/// 1423 bytes.
pub const DICTIONARY: &[u8] = include_bytes!("../../../data/spdy-dictionary.bin");
