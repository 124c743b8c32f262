//! IP ranges in CIDR notation. Defined here because CEL needs them too; other crates use `balsa_api::cidr`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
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
    match address {
        IpAddr::V4(v4) => IpAddr::V4(v4 & !host_mask(prefix)),
        IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) & !u128::MAX.checked_shr(prefix.into()).unwrap_or(0)).into()),
    }
}

fn host_mask(prefix: u8) -> Ipv4Addr {
    u32::MAX.checked_shr(prefix.into()).unwrap_or(0).into()
}

/// An IPv4 range. Its host bits are zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cidr {
    address: Ipv4Addr,
    prefix: u8,
}

impl Cidr {
    /// Clears the host bits; `None` for a prefix above 32.
    pub fn new(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        (prefix <= 32).then(|| Self { address: address & !host_mask(prefix), prefix })
    }

    /// The first address.
    pub fn address(self) -> Ipv4Addr {
        self.address
    }

    /// The last address.
    pub fn broadcast(self) -> Ipv4Addr {
        self.address | host_mask(self.prefix)
    }

    /// The prefix length in bits.
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// Whether the address is in the range.
    pub fn contains(self, address: Ipv4Addr) -> bool {
        address & !host_mask(self.prefix) == self.address
    }

    /// Whether the ranges share an address.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.address) || other.contains(self.address)
    }

    /// The ranges of this prefix length that cover it, in ascending order.
    pub fn subnets(self, prefix: u8) -> impl Iterator<Item = Self> {
        std::iter::successors(Self::new(self.address, prefix), move |previous| {
            let next = u32::from(previous.broadcast()).checked_add(1)?.into();
            Self::new(next, prefix).filter(|_| self.contains(next))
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
        let range = match split_cidr(text) {
            Some((IpAddr::V4(address), prefix)) => Self::new(address, prefix),
            _ => None,
        };
        range.ok_or_else(|| format!("{text:?} is not an IPv4 range such as 10.244.0.0/16"))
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
        assert!(range.contains(Ipv4Addr::new(10, 244, 3, 255)) && !range.contains(Ipv4Addr::new(10, 244, 4, 0)));
        assert!(cidr("0.0.0.0/0").contains(Ipv4Addr::BROADCAST));
        let (address, prefix) = split_cidr("fd00::1/64").expect("a range");
        assert_eq!(network_address(address, prefix).to_string(), "fd00::");
    }

    #[test]
    fn a_prefix_may_have_leading_zeros_but_no_sign() {
        assert_eq!(cidr("10.0.0.0/08"), cidr("10.0.0.0/8"));
        assert_eq!(["::/08", "::/00", "::/0", "::/10"].map(has_padded_prefix), [true, true, false, false]);
        for text in ["", "10.0.0.0", "10.0.0.0/33", "fd00::/64", "10.0.0/8", "10.0.0.0/+8"] {
            assert!(text.parse::<Cidr>().is_err(), "{text}");
        }
    }

    #[test]
    fn subnets_cover_the_range() {
        let subnets = |text| cidr(text).subnets(24).map(|subnet| subnet.to_string()).collect::<Vec<_>>();
        assert_eq!(subnets("255.255.254.0/23"), ["255.255.254.0/24", "255.255.255.0/24"]);
        assert_eq!(subnets("10.0.0.128/25"), ["10.0.0.0/24"]);
        assert!(cidr("10.0.1.0/24").overlaps(cidr("10.0.0.0/23")) && !cidr("10.0.2.0/24").overlaps(cidr("10.0.0.0/23")));
    }
}
