//! IP ranges in CIDR notation.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// The address and prefix length of either family, as Go's `net.ParseCIDR` reads them. Host bits are kept.
pub fn split_cidr(text: &str) -> Option<(IpAddr, u8)> {
    let (address, digits) = text.split_once('/')?;
    let (address, prefix): (IpAddr, u8) = (address.parse().ok()?, digits.parse().ok()?);
    (!digits.starts_with('+') && prefix <= if address.is_ipv4() { 32 } else { 128 }).then_some((address, prefix))
}

/// Whether the prefix length has a leading zero, which strict validation refuses.
pub fn has_padded_prefix(text: &str) -> bool {
    text.contains("/0") && !text.ends_with("/0")
}

/// The address with its host bits cleared.
pub fn network_address(address: IpAddr, prefix: u8) -> IpAddr {
    let family = Family::of(address);
    family.address(number(address) & !family.host_mask(prefix))
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u32::from(address).into(),
        IpAddr::V6(address) => address.into(),
    }
}

/// An IP family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// IPv4
    V4,
    /// IPv6
    V6,
}

impl Family {
    /// The family of an address.
    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// From its name in `ipFamilies` and `addressType`.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::V4, Self::V6].into_iter().find(|family| family.name() == name)
    }

    /// Its name in `ipFamilies` and `addressType`.
    pub fn name(self) -> &'static str {
        match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        }
    }

    /// The address that the text spells, if it is of this family.
    pub fn parse_address(self, text: &str) -> Option<IpAddr> {
        text.parse().ok().filter(|address| Self::of(*address) == self)
    }

    /// The length of an address.
    pub fn bits(self) -> u8 {
        match self {
            Self::V4 => 32,
            Self::V6 => 128,
        }
    }

    fn host_mask(self, prefix: u8) -> u128 {
        u128::MAX.checked_shr(u32::from(128 - self.bits()) + u32::from(prefix)).unwrap_or(0)
    }

    fn address(self, number: u128) -> IpAddr {
        match self {
            Self::V4 => Ipv4Addr::from(u32::try_from(number).unwrap_or(u32::MAX)).into(),
            Self::V6 => Ipv6Addr::from(number).into(),
        }
    }
}

/// A range of either family. Its host bits are zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cidr {
    address: IpAddr,
    prefix: u8,
}

impl Cidr {
    /// Clears the host bits; `None` for a prefix longer than the address.
    pub fn new(address: IpAddr, prefix: u8) -> Option<Self> {
        (prefix <= Family::of(address).bits()).then(|| Self { address: network_address(address, prefix), prefix })
    }

    /// The first address.
    pub fn address(self) -> IpAddr {
        self.address
    }

    /// The family of its addresses.
    pub fn family(self) -> Family {
        Family::of(self.address)
    }

    /// The prefix length in bits.
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// The offset of the last address from the first.
    pub fn last_offset(self) -> u128 {
        self.family().host_mask(self.prefix)
    }

    /// The address at this offset from the first; `None` past the end.
    pub fn at(self, offset: u128) -> Option<IpAddr> {
        (offset <= self.last_offset()).then(|| self.family().address(number(self.address) | offset))
    }

    /// Whether the address is in the range.
    pub fn contains(self, address: IpAddr) -> bool {
        network_address(address, self.prefix) == self.address
    }

    /// Whether the ranges share an address.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.address) || other.contains(self.address)
    }

    /// The ranges of this prefix length that cover it, in ascending order.
    pub fn subnets(self, prefix: u8) -> impl Iterator<Item = Self> {
        std::iter::successors(Self::new(self.address, prefix), move |previous| {
            let next = (number(previous.address) | previous.last_offset()).checked_add(1)?;
            Self::new(self.at(next - number(self.address))?, prefix)
        })
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

impl FromStr for Cidr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let range = split_cidr(text).and_then(|(address, prefix)| Self::new(address, prefix));
        range.ok_or_else(|| format!("{text:?} is not an IP range such as 10.244.0.0/16"))
    }
}

/// The ranges of a cluster or a node: IPv4, and with dual-stack also IPv6.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidrs {
    /// The primary range.
    pub v4: Cidr,
    /// The secondary range.
    pub v6: Option<Cidr>,
}

impl Cidrs {
    /// The primary range first.
    pub fn iter(self) -> impl Iterator<Item = Cidr> {
        std::iter::once(self.v4).chain(self.v6)
    }

    /// The range of one family.
    pub fn of(self, family: Family) -> Option<Cidr> {
        self.iter().find(|range| range.family() == family)
    }

    /// As lists in API objects have them.
    pub fn texts(self) -> Vec<String> {
        self.iter().map(|range| range.to_string()).collect()
    }
}

impl fmt::Display for Cidrs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.texts().join(","))
    }
}

impl FromStr for Cidrs {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ranges: Vec<Cidr> = text.split(',').map(|part| part.trim().parse()).collect::<Result<_, _>>()?;
        match ranges[..] {
            [v4] if v4.family() == Family::V4 => Ok(Self { v4, v6: None }),
            [v4, v6] if (v4.family(), v6.family()) == (Family::V4, Family::V6) => Ok(Self { v4, v6: Some(v6) }),
            _ => Err(format!("{text:?}: expected an IPv4 range, followed for dual-stack by a comma and an IPv6 range")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cidr(text: &str) -> Cidr {
        text.parse().expect("a range")
    }

    #[test]
    fn host_bits_are_cleared() {
        let range = cidr("10.244.3.7/24");
        assert_eq!(range.to_string(), "10.244.3.0/24");
        assert!(range.contains([10, 244, 3, 255].into()) && !range.contains([10, 244, 4, 0].into()));
        assert!(cidr("0.0.0.0/0").contains(Ipv4Addr::BROADCAST.into()));
        assert!(!cidr("::/0").contains([10, 0, 0, 1].into()) && !cidr("0.0.0.0/0").overlaps(cidr("::/0")));
        let (address, prefix) = split_cidr("fd00::1/64").expect("a range");
        assert_eq!(network_address(address, prefix).to_string(), "fd00::");
    }

    #[test]
    fn a_prefix_may_have_leading_zeros_but_no_sign() {
        assert_eq!(cidr("10.0.0.0/08"), cidr("10.0.0.0/8"));
        assert_eq!(["::/08", "::/00", "::/0", "::/10"].map(has_padded_prefix), [true, true, false, false]);
        for text in ["", "10.0.0.0", "10.0.0.0/33", "fd00::/129", "10.0.0/8", "10.0.0.0/+8"] {
            assert!(text.parse::<Cidr>().is_err(), "{text}");
        }
    }

    #[test]
    fn dual_stack_is_ipv4_then_ipv6() {
        let parsed = |text: &str| text.parse::<Cidrs>().map(|ranges| ranges.to_string()).ok();
        assert_eq!(parsed("10.0.0.1/8, FD00:0::1/56").as_deref(), Some("10.0.0.0/8,fd00::/56"));
        for text in ["", "fd00::/56", "fd00::/56,10.0.0.0/8", "10.0.0.0/8,11.0.0.0/8", "10.0.0.0/8,", "10.0.0.0/8,::/0,::/1"] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }

    #[test]
    fn subnets_cover_the_range() {
        let subnets = |text| cidr(text).subnets(24).map(|subnet| subnet.to_string()).collect::<Vec<_>>();
        assert_eq!(subnets("255.255.254.0/23"), ["255.255.254.0/24", "255.255.255.0/24"]);
        assert_eq!(subnets("10.0.0.128/25"), ["10.0.0.0/24"]);
        assert_eq!(cidr("fd00::/63").subnets(64).collect::<Vec<_>>(), [cidr("fd00::/64"), cidr("fd00:0:0:1::/64")]);
        assert_eq!((cidr("::/0").subnets(1).count(), cidr("fd00::/120").at(256)), (2, None));
        assert!(cidr("10.0.1.0/24").overlaps(cidr("10.0.0.0/23")) && !cidr("10.0.2.0/24").overlaps(cidr("10.0.0.0/23")));
    }
}
