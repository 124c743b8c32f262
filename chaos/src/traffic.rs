//! The ports and addresses to which a network fault is limited. Pure.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use balsa_api::cidr::{Cidr, Family};
use serde::{Deserialize, Serialize};

use crate::yaml::{as_text, from_text};

const MAX_RANGES: usize = 16;

from_text!(Ports, Address);
as_text!(Ports, Address);

/// The packets that a network fault hits.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Traffic {
    pub ports: Option<Ports>,
    pub address: Option<Address>,
    /// Between pods and every address. The peers only send and receive the probes.
    pub is_with_everything: bool,
}

/// `5432`, `80,443` or `8000-8100`. The ranges are sorted and do not overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ports(pub Vec<RangeInclusive<u16>>);

impl FromStr for Ports {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let port = |text: &str| text.trim().parse::<u16>().ok().filter(|port| *port > 0);
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(port(first)?..=port(last)?).filter(|range| !range.is_empty())
        };
        let ranges: Option<Vec<_>> = text.split(',').map(range).collect();
        let mut ranges = ranges.ok_or_else(|| format!("{text:?} is not a port, or ports like 80,443 or 8000-8100"))?;
        if ranges.len() > MAX_RANGES {
            return Err(format!("more than {MAX_RANGES} ports or ranges"));
        }
        ranges.sort_by_key(|range| *range.start());
        if ranges.windows(2).any(|pair| pair[0].end() >= pair[1].start()) {
            return Err(format!("{text:?} names a port twice"));
        }
        Ok(Self(ranges))
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |range: &RangeInclusive<u16>| {
            if range.start() == range.end() { range.start().to_string() } else { format!("{}-{}", range.start(), range.end()) }
        };
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(","))
    }
}

/// `10.1.2.3` or `192.168.0.0/16`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address(Cidr);

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let single = text.parse().ok().and_then(|address| Cidr::new(address, Family::of(address).bits()));
        let range = single.or_else(|| text.parse().ok());
        range.map(Self).ok_or_else(|| format!("{text:?} is not an IP address, or a range like 192.168.0.0/16"))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.last_offset() == 0 { self.0.address().fmt(f) } else { self.0.fmt(f) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ports_and_addresses_reach_the_rules() {
        assert_eq!("443, 80,8000-8100".parse::<Ports>().unwrap().to_string(), "80,443,8000-8100");
        for text in ["", "0", "65536", "http", "90-80", "80,70-90", "80 } accept"] {
            assert!(text.parse::<Ports>().is_err(), "{text}");
        }
        for text in ["10.1.2.3", "192.168.0.0/16", "fd00::1"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        for text in ["", "db", "10.0.0.0/33", "10.1.2.3:80"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
