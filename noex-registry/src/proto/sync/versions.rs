//! Pure: a checksum over the versions of nodes' entries, to compare what two nodes know.

use noex_core::Creation;

/// Returns a checksum over versions that does not depend on their order. If two nodes know
/// different versions, their checksums collide with a probability of 2⁻⁶⁴, and only until one of
/// the versions changes.
///
/// Version 0 means that the entries of a node are unknown. Such nodes are skipped, so the checksum
/// is the same whether or not they are listed.
pub(crate) fn sum_of(versions: impl Iterator<Item = (Creation, u64)>) -> u64 {
    versions
        .filter(|(_, version)| *version > 0)
        .map(|(origin, version)| mix(mix(origin.bits()).wrapping_add(version)))
        .fold(0, u64::wrapping_add)
}

/// The finalizer of SplitMix64, in which each input bit affects all output bits.
const fn mix(bits: u64) -> u64 {
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(versions: &[(u64, u64)]) -> u64 {
        let versions = versions.iter();
        sum_of(versions.map(|(origin, version)| (Creation::from_bits(*origin), *version)))
    }

    #[test]
    fn the_sum_tells_knowledge_apart_and_no_order() {
        assert_eq!(sum(&[(1, 2), (3, 4)]), sum(&[(3, 4), (1, 2)]));
        assert_eq!(sum(&[(1, 2), (3, 0)]), sum(&[(1, 2)]));
        assert_ne!(sum(&[(1, 2), (3, 4)]), sum(&[(1, 4), (3, 2)]));
        assert_ne!(sum(&[(1, 2), (3, 4)]), sum(&[(1, 3), (3, 3)]));
        assert_ne!(sum(&[(1, 2)]), sum(&[(2, 1)]));
    }
}
