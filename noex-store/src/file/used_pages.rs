//! Pure: the pages of a file that are in use, as a verification of the whole file finds them.

use std::ops::Range;

use super::checksums::PAGE_SIZE;

#[derive(Debug, Default)]
pub(super) struct UsedPages(Vec<bool>);

impl UsedPages {
    pub(super) fn add(&mut self, offset: u64, length: usize) {
        let first = (offset / PAGE_SIZE) as usize;
        let end = (offset + length as u64).div_ceil(PAGE_SIZE) as usize;
        if self.0.len() < end {
            self.0.resize(end, false);
        }
        self.0[first..end].fill(true);
    }

    /// Returns the ranges of unused bytes in a file of this `length`.
    pub(super) fn gaps(&self, length: u64) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        // The first page has the header.
        let mut start = PAGE_SIZE;
        for (page, is_used) in self.0.iter().enumerate() {
            if !is_used {
                continue;
            }
            let offset = page as u64 * PAGE_SIZE;
            if start < offset {
                gaps.push(start..offset);
            }
            start = offset + PAGE_SIZE;
        }
        if start < length {
            gaps.push(start..length);
        }
        gaps
    }
}
