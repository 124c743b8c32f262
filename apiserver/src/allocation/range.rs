//! The ranges that Services' addresses and node ports are taken from, and in which order they are tried. Pure.
//!
//! As Kubernetes does it (KEP-3070, KEP-3668) the lower end of a range is left to those who ask for a value: what is
//! allocated without being asked for comes from the upper band while that has something free.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use balsa_api::cidr::{Cidr, Cidrs, Family, split_cidr};

/// A range of numbers, both ends included, with the first number of its upper band.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Band {
    first: u32,
    last: u32,
    upper: u32,
}

impl Band {
    fn new(first: u32, last: u32, reserved: u32) -> Option<Self> {
        (first <= last).then(|| Self { first, last, upper: first.saturating_add(reserved).min(last) })
    }

    /// Every number once: the upper band from a place that `seed` chooses, around its end, then the lower one likewise.
    pub fn candidates(&self, seed: u32) -> impl Iterator<Item = u32> + use<> {
        let around = move |from: u32, to: u32| {
            let size = u64::from(to.saturating_sub(from));
            let start = if size == 0 { 0 } else { u64::from(seed) % size };
            (0..size).map(move |step| from + u32::try_from((start + step) % size).unwrap_or_default())
        };
        around(self.upper, self.last.saturating_add(1)).chain(around(self.first, self.upper))
    }
}

/// How many numbers at the lower end are left to those who ask: between `min` and `max`, else a `step`th of the size.
fn reserved(size: u32, min: u32, max: u32, step: u32) -> u32 {
    if size <= min { 0 } else { (size / step).clamp(min, max) }
}

/// A network for Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// As it was written.
    pub text: String,
    range: Cidr,
    /// Offsets of the addresses that are given out unasked: at most the first 2^32.
    band: Band,
}

impl Network {
    /// From `10.96.0.0/16`. `None`: no network, one with something behind its prefix, or without room for an address.
    pub fn parse(text: &str) -> Option<Self> {
        let range = text.parse::<Cidr>().ok().filter(|range| range.last_offset() >= 3)?;
        if split_cidr(text)?.0 != range.address() {
            return None;
        }
        let last = u32::try_from(range.last_offset()).unwrap_or(u32::MAX);
        // The network address is not usable, nor IPv4's broadcast address.
        let usable = if range.family() == Family::V4 { last - 1 } else { last };
        let band = Band::new(1, usable, reserved(last.saturating_add(1), 16, 256, 16))?;
        Some(Self { text: text.to_owned(), range, band })
    }

    /// The family of its addresses.
    pub fn family(&self) -> Family {
        self.range.family()
    }

    /// Whether the address belongs to the network, usable or not.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.range.contains(address)
    }

    /// Whether a Service can have the address.
    pub fn is_usable(&self, address: IpAddr) -> bool {
        let is_broadcast = address.is_ipv4() && self.range.at(self.range.last_offset()) == Some(address);
        self.contains(address) && address != self.range.address() && !is_broadcast
    }

    /// The usable address at this offset. `kubernetes.default` is at 1.
    pub fn at(&self, offset: u32) -> Option<IpAddr> {
        self.range.at(offset.into()).filter(|address| self.is_usable(*address))
    }

    /// Every usable address, in the order in which they are tried.
    pub fn candidates(&self, seed: u32) -> impl Iterator<Item = IpAddr> + use<> {
        let range = self.range;
        self.band.candidates(seed).filter_map(move |offset| range.at(offset.into()))
    }
}

/// The networks of `--service-cidr`. They decide which IP families Services can have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Networks {
    /// IPv4.
    pub primary: Network,
    /// IPv6, with dual-stack.
    pub secondary: Option<Network>,
}

impl Networks {
    /// The primary network first.
    pub fn iter(&self) -> impl Iterator<Item = &Network> {
        std::iter::once(&self.primary).chain(&self.secondary)
    }
}

impl FromStr for Networks {
    type Err = String;

    /// Host bits are ignored, as Kubernetes does with flags: `172.20.1.0/12` is `172.16.0.0/12`.
    fn from_str(text: &str) -> Result<Self, String> {
        let ranges: Cidrs = text.parse()?;
        let network = |range: Cidr| {
            let longest = range.family().bits() - 2;
            Network::parse(&range.to_string()).ok_or_else(|| format!("{range} needs a prefix length of at most {longest}"))
        };
        Ok(Self { primary: network(ranges.v4)?, secondary: ranges.v6.map(network).transpose()? })
    }
}

impl Default for Networks {
    /// `10.96.0.0/16`
    fn default() -> Self {
        "10.96.0.0/16".parse().expect("a valid range")
    }
}

/// The ports of nodes that Services may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortRange {
    first: u16,
    last: u16,
}

impl Default for PortRange {
    fn default() -> Self {
        Self { first: 30000, last: 32767 }
    }
}

impl std::str::FromStr for PortRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is not a port range such as 30000-32767");
        let (first, last) = text.split_once('-').ok_or_else(wrong)?;
        let (first, last) = (first.trim().parse().map_err(|_| wrong())?, last.trim().parse().map_err(|_| wrong())?);
        if first == 0 || first > last { Err(wrong()) } else { Ok(Self { first, last }) }
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

impl PortRange {
    /// Whether the port lies in it.
    pub fn contains(&self, port: u16) -> bool {
        (self.first..=self.last).contains(&port)
    }

    /// Every port, in the order in which they are tried.
    pub fn candidates(&self, seed: u32) -> impl Iterator<Item = u16> + use<> {
        let size = u32::from(self.last - self.first) + 1;
        let band = Band::new(self.first.into(), self.last.into(), reserved(size, 16, 128, 32));
        band.into_iter().flat_map(move |band| band.candidates(seed)).filter_map(|port| u16::try_from(port).ok())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn networks_leave_their_ends_out() {
        let network = Network::parse("10.96.0.0/16").unwrap();
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        assert_eq!(network.at(1), Some(ip("10.96.0.1")));
        assert!(network.contains(ip("10.96.255.255")) && !network.is_usable(ip("10.96.255.255")));
        assert!(!network.is_usable(ip("10.96.0.0")) && !network.contains(ip("10.97.0.1")));
        let wide = Network::parse("fd00::/64").unwrap();
        assert!(wide.is_usable(ip("fd00::ffff:ffff:ffff:ffff")) && !wide.is_usable(ip("fd00::")));
        for seed in [0, 7, u32::MAX] {
            let first = network.candidates(seed).next().unwrap();
            assert!(first > ip("10.96.1.0"), "{first} is of the upper band");
            assert!(wide.candidates(seed).next().is_some_and(|first| wide.is_usable(first) && first > ip("fd00::100")));
        }
        let small = Network::parse("192.168.1.8/29").unwrap();
        let all: Vec<IpAddr> = small.candidates(9).collect();
        assert_eq!((all.len(), all.iter().collect::<BTreeSet<_>>().len()), (6, 6));
        for text in ["", "10.0.0.0", "10.0.0.0/31", "fd00::/127", "10.0.0.0/x", "10.0.0.1/24"] {
            assert!(Network::parse(text).is_none(), "{text}");
        }
        assert!(Network::parse("0.0.0.0/0").is_some());
    }

    #[test]
    fn ports_come_from_the_upper_band_first() {
        let range = PortRange::default();
        let all: Vec<u16> = range.candidates(12345).collect();
        assert_eq!((all.len(), all.iter().collect::<BTreeSet<_>>().len()), (2768, 2768));
        assert!(all[..2682].iter().all(|port| *port >= 30086) && all[2682..].iter().all(|port| *port < 30086));
        assert_eq!("31000-31001".parse::<PortRange>().unwrap().candidates(0).collect::<Vec<_>>(), [31000, 31001]);
        assert_eq!(range.to_string(), "30000-32767");
        assert!("5-4".parse::<PortRange>().is_err() && "x".parse::<PortRange>().is_err());
    }
}
