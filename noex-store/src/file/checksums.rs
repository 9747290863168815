//! Pure: the checksum that each page of a file must have, as far as it is known.
//!
//! A file of redb is a Merkle tree: the header has the checksums of the roots, and each page has
//! those of its children. redb reaches a page only through its parent, so the checksum of a page is
//! known before it is read. This follows version 3 of redb's file format, without multimap tables
//! and savepoints, which a store does not have.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use twox_hash::XxHash3_128;

pub(super) const HEADER_SIZE: usize = 320;
pub(super) const PAGE_SIZE: u64 = 4_096;

/// The position of the flags in the header, and the flags.
const FLAGS: usize = 9;
const SECOND_COMMIT_IS_LATEST: u8 = 1;
const NOT_CLOSED: u8 = 2;
const TWO_PHASES: u8 = 4;
const LATEST_IS_NOT_DURABLE: u8 = 8;

/// The first byte of a page.
pub(super) const LEAF: u8 = 1;
const BRANCH: u8 = 2;

#[derive(Debug, Default)]
pub(super) struct Checksums {
    /// The size of a region of the file, and of its header, in pages.
    region_pages: u64,
    region_header_pages: u64,
    /// The pages by their offset. Only the lower half of each checksum is kept, to save memory.
    pages: BTreeMap<u64, Expected>,
    /// The commit that a reader [follows](Self::follow).
    followed: Vec<u8>,
}

#[derive(Debug, Clone, Copy)]
enum Expected {
    /// A page from before the file was opened. Its checksum covers only the bytes in use.
    Stored {
        checksum: u64,
        tree: Tree,
        /// Whether it was verified, and refers to no other page.
        has_only_rows: bool,
    },
    /// A page that was written since. The children that it has taken over are known already.
    Written { checksum: u64 },
}

/// The layout of the pages of a tree.
#[derive(Debug, Clone, Copy)]
struct Tree {
    /// The sizes of the keys and of the values, if they are fixed.
    key_size: Option<u16>,
    value_size: Option<u16>,
    /// Whether its values are the definitions of tables.
    has_tables: bool,
}

const TABLES: Tree = Tree {
    key_size: None,
    value_size: None,
    has_tables: true,
};

/// Returns `true` if the last writer of a file has closed it without an error.
pub(super) const fn was_closed(header: &[u8; HEADER_SIZE]) -> bool {
    header[FLAGS] & NOT_CLOSED == 0
}

/// Returns a header that has only the last durable commit of `header`, without redb's own tables. A
/// snapshot does not protect their pages, and redb needs none of them. Returns `None` after damage.
pub(super) fn header_of_image(header: &[u8; HEADER_SIZE]) -> Option<[u8; HEADER_SIZE]> {
    let is_second_latest = header[FLAGS] & SECOND_COMMIT_IS_LATEST != 0;
    let is_latest_durable = header[FLAGS] & LATEST_IS_NOT_DURABLE == 0;
    let start = if is_second_latest == is_latest_durable {
        192
    } else {
        64
    };
    let (commit, checksum) = header[start..start + 128].split_at(112);
    if XxHash3_128::oneshot(commit).to_le_bytes() != checksum {
        return None;
    }

    let mut commit = commit.to_vec();
    // These are the flag and the root of redb's own tables.
    commit[2] = 0;
    commit[40..72].fill(0);
    commit.extend(XxHash3_128::oneshot(&commit).to_le_bytes());

    let mut image = [&header[..64], &commit, &commit].concat();
    image[FLAGS] = NOT_CLOSED | TWO_PHASES;
    image.try_into().ok()
}

impl Checksums {
    /// Starts with the roots of the latest commit. redb verifies the header itself.
    pub(super) fn new(header: &[u8; HEADER_SIZE]) -> Self {
        let field = |position| number::<4>(header, position).expect("the header has this field");
        let mut checksums = Self {
            region_pages: field(16) + field(20),
            region_header_pages: field(16),
            ..Self::default()
        };
        let commit = if header[FLAGS] & SECOND_COMMIT_IS_LATEST == 0 {
            &header[64..]
        } else {
            &header[192..]
        };
        // The roots of our tables, and of redb's own.
        for (flag, root) in [(1, 8), (2, 40)] {
            if commit[flag] != 0 {
                let _an_unknown_page_is_refused = checksums.add_root(&commit[root..], TABLES);
            }
        }
        checksums
    }

    /// Continues with the commit that a reader beside a writer takes from `header`. What is known of
    /// the same commit is kept, because redb does not read the pages in its cache again.
    pub(super) fn follow(&mut self, header: &[u8; HEADER_SIZE]) {
        let Some(header) = header_of_image(header) else {
            return;
        };
        if self.followed != header[64..] {
            *self = Self::new(&header);
            self.followed = header[64..].into();
        }
    }

    pub(super) fn handle_write(&mut self, offset: u64, page: &[u8]) {
        let checksum = hash(page);
        self.pages.insert(offset, Expected::Written { checksum });
    }

    /// Fails unless `page` is what belongs at `offset`. Otherwise it notes the page's children.
    pub(super) fn verify(&mut self, offset: u64, page: &[u8]) -> io::Result<()> {
        let is_header = offset == 0;
        if is_header || self.accepts(offset, page) {
            return Ok(());
        }
        let reason = format!("the page at byte {offset} of the file is damaged");
        Err(io::Error::new(ErrorKind::InvalidData, reason))
    }

    fn accepts(&mut self, offset: u64, page: &[u8]) -> bool {
        match self.pages.get(&offset).copied() {
            Some(Expected::Stored { checksum, tree, .. }) => {
                if used_bytes(page, tree).map(hash) != Some(checksum) {
                    return false;
                }
                if page[0] == BRANCH {
                    return self.add_children(page, tree).is_some();
                }
                if tree.has_tables {
                    return self.add_tables(page).is_some();
                }
                let verified = Expected::Stored {
                    checksum,
                    tree,
                    has_only_rows: true,
                };
                self.pages.insert(offset, verified);
                true
            }
            Some(Expected::Written { checksum }) => hash(page) == checksum,
            None => false,
        }
    }

    /// Returns `true` if the page at `offset` was verified, and refers to no other page.
    pub(super) fn has_only_rows(&self, offset: u64) -> bool {
        match self.pages.get(&offset) {
            Some(Expected::Stored { has_only_rows, .. }) => *has_only_rows,
            Some(Expected::Written { .. }) | None => false,
        }
    }

    /// A branch has 8 bytes, the checksums of its children, and then their page numbers.
    fn add_children(&mut self, branch: &[u8], tree: Tree) -> Option<()> {
        let children = size::<2>(branch, 2)? + 1;
        for child in 0..children {
            let checksum = number::<8>(branch, 8 + 16 * child)?;
            let page_number = number::<8>(branch, 8 + 16 * children + 8 * child)?;
            self.add(page_number, checksum, tree)?;
        }
        Some(())
    }

    /// A definition has the root at byte 10, and the fixed sizes at 43 and 48, each after a flag.
    fn add_tables(&mut self, leaf: &[u8]) -> Option<()> {
        let count = size::<2>(leaf, 2)?;
        for index in 0..count {
            // A value starts at the end of the one before it, or of the last key.
            let start = size::<4>(leaf, 4 * (count + index))?;
            let definition = leaf.get(start..start + 52)?;
            let fixed_size = |flag: usize| match definition[flag] {
                0 => None,
                _ => u16::try_from(number::<4>(definition, flag + 1)?).ok(),
            };
            let tree = Tree {
                key_size: fixed_size(42),
                value_size: fixed_size(47),
                has_tables: false,
            };
            if definition[9] != 0 {
                self.add_root(&definition[10..], tree)?;
            }
        }
        Some(())
    }

    fn add_root(&mut self, root: &[u8], tree: Tree) -> Option<()> {
        self.add(number::<8>(root, 0)?, number::<8>(root, 8)?, tree)
    }

    fn add(&mut self, page_number: u64, checksum: u64, tree: Tree) -> Option<()> {
        let order = page_number >> 59;
        let region = (page_number >> 20) & 0xf_ffff;
        let index = page_number & (0xf_ffff >> order);
        let pages = 1 + region * self.region_pages + self.region_header_pages + (index << order);
        let offset = pages.checked_mul(PAGE_SIZE)?;
        self.pages.entry(offset).or_insert(Expected::Stored {
            checksum,
            tree,
            has_only_rows: false,
        });
        Some(())
    }
}

/// Returns the bytes that the checksum covers: up to the last value of a leaf, or the last key of a
/// branch. A page lists the ends of its keys and values, unless they have a fixed size.
fn used_bytes(page: &[u8], tree: Tree) -> Option<&[u8]> {
    let count = size::<2>(page, 2)?;
    let last = count.checked_sub(1)?;
    let key_size = tree.key_size.map(usize::from);
    let value_size = tree.value_size.map(usize::from);
    let end = match (page[0], key_size, value_size) {
        (LEAF, None, None) => size::<4>(page, 4 + 4 * count + 4 * last)?,
        (LEAF, Some(_), None) => size::<4>(page, 4 + 4 * last)?,
        (LEAF, None, Some(value)) => size::<4>(page, 4 + 4 * last)? + value * count,
        (LEAF, Some(key), Some(value)) => 4 + (key + value) * count,
        (BRANCH, None, _) => size::<4>(page, 8 + 24 * (count + 1) + 4 * last)?,
        (BRANCH, Some(key), _) => 8 + 24 * (count + 1) + key * count,
        _ => return None,
    };
    page.get(..end)
}

fn hash(bytes: &[u8]) -> u64 {
    XxHash3_128::oneshot(bytes) as u64
}

/// Reads a little-endian number of `N` bytes.
fn number<const N: usize>(bytes: &[u8], position: usize) -> Option<u64> {
    let mut padded = [0; 8];
    padded[..N].copy_from_slice(bytes.get(position..position + N)?);
    Some(u64::from_le_bytes(padded))
}

fn size<const N: usize>(bytes: &[u8], position: usize) -> Option<usize> {
    usize::try_from(number::<N>(bytes, position)?).ok()
}
