//! The operand of `cidr`: a block of IPv4 or IPv6 addresses.

use std::net::IpAddr;

use crate::error::PatternError;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Cidr {
    address: IpAddr,
    mask_bits: u32,
}

impl Cidr {
    pub(crate) fn parse(text: &str) -> Result<Self, PatternError> {
        let parts = text.split_once('/').filter(|(_, mask)| !mask.contains('/'));
        let (address, mask) = parts.ok_or(PatternError::CidrSlash)?;
        let mask_bits = mask.parse().map_err(|_| PatternError::CidrMask)?;
        let invalid = |_| PatternError::CidrAddress(address.to_owned());
        let address: IpAddr = address.parse().map_err(invalid)?;
        let width = if address.is_ipv4() { 32 } else { 128 };
        if mask_bits > width {
            return Err(PatternError::CidrMaskTooLong(width));
        }
        Ok(Self { address, mask_bits })
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        let common_bits = match (self.address, text.parse()) {
            (IpAddr::V4(block), Ok(IpAddr::V4(address))) => {
                (block.to_bits() ^ address.to_bits()).leading_zeros()
            }
            (IpAddr::V6(block), Ok(IpAddr::V6(address))) => {
                (block.to_bits() ^ address.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        common_bits >= self.mask_bits
    }
}
