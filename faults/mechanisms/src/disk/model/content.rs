//! The content of one version of a file, as reference-counted pages. The live and the durable version of a file
//! (`file.rs`) share unchanged pages, so a sync copies references instead of bytes.
//!
//! A page that was never written is a hole: it reads as zeros and takes no space. Invariant: in the file's last page,
//! all bytes past the end of the file are zero. A file that is truncated and grows again therefore never shows old
//! bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// The unit of allocation, in bytes.
pub(crate) const PAGE: usize = 4096;
/// The unit that a disk writes atomically, in bytes.
pub(crate) const SECTOR: usize = 512;
/// The numbers of all pages of any file.
pub(crate) const ALL_PAGES: std::ops::Range<u64> = 0..u64::MAX;

pub(crate) type Page = [u8; PAGE];

/// The page that all allocated but unwritten pages share. Servers preallocate hundreds of megabytes.
static UNWRITTEN_PAGE: LazyLock<Arc<Page>> = LazyLock::new(|| Arc::new([0; PAGE]));
/// The page that all pages share into which only zeros were written.
static ZERO_PAGE: LazyLock<Arc<Page>> = LazyLock::new(|| Arc::new([0; PAGE]));

/// The content of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    size: u64,
    pages: BTreeMap<u64, Arc<Page>>,
}

impl Content {
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Returns the number of allocated pages.
    pub(crate) fn allocated(&self) -> u64 {
        self.pages.len() as u64
    }

    /// Returns how many more pages a write to this range would allocate.
    pub(crate) fn missing_pages(&self, offset: u64, length: u64) -> u64 {
        let wanted = pages_of(offset, length);
        let held = self.pages.range(wanted.clone()).count() as u64;
        wanted.end.saturating_sub(wanted.start) - held
    }

    pub(crate) fn read(&self, offset: u64, length: usize) -> Vec<u8> {
        let end = self.size.min(offset.saturating_add(length as u64));
        let mut bytes = vec![0; usize::try_from(end.saturating_sub(offset)).unwrap_or(0)];
        each_piece(offset, bytes.len(), |page, within, piece| {
            if let Some(page) = self.written(page).filter(|page| !Arc::ptr_eq(page, &ZERO_PAGE)) {
                let from = &page[within..within + piece.len()];
                bytes[piece].copy_from_slice(from);
            }
        });
        bytes
    }

    /// Returns the same bytes with a hole for each page of zeros. Such versions are equal if their bytes are.
    pub(crate) fn without_zeros(&self) -> Self {
        let pages = self.pages.iter().filter(|(_, page)| **page != *UNWRITTEN_PAGE);
        Self {
            size: self.size,
            pages: pages.map(|(number, page)| (*number, Arc::clone(page))).collect(),
        }
    }

    /// Returns where the next data or the next hole begins, like `lseek`. A page that is only allocated is a hole.
    pub(crate) fn seek(&self, offset: u64, wants_data: bool) -> Option<u64> {
        if offset >= self.size {
            return None;
        }
        let first = offset / PAGE as u64;
        let page = if wants_data {
            let (number, _) =
                self.pages.range(first..).find(|(_, page)| !Arc::ptr_eq(page, &UNWRITTEN_PAGE))?;
            *number
        } else {
            (first..).find(|page| self.written(*page).is_none())?
        };
        let found = (page * PAGE as u64).clamp(offset, self.size);
        // The end of the file counts as a hole.
        (found < self.size || !wants_data).then_some(found)
    }

    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) {
        each_piece(offset, bytes.len(), |page, within, piece| {
            let page = self.pages.entry(page).or_insert_with(|| Arc::clone(&ZERO_PAGE));
            // Both shared pages hold zeros, but only `ZERO_PAGE` counts as written.
            if Arc::ptr_eq(page, &UNWRITTEN_PAGE) {
                *page = Arc::clone(&ZERO_PAGE);
            }
            let place = within..within + piece.len();
            let bytes = &bytes[piece];
            // A page whose bytes do not change stays shared.
            if page[place.clone()] != *bytes {
                Arc::make_mut(page)[place].copy_from_slice(bytes);
            }
        });
        self.size = self.size.max(offset + bytes.len() as u64);
    }

    /// Allocates the pages of this range without changing their bytes.
    pub(crate) fn allocate(&mut self, offset: u64, length: u64) {
        for page in pages_of(offset, length) {
            self.pages.entry(page).or_insert_with(|| Arc::clone(&UNWRITTEN_PAGE));
        }
    }

    /// Zeroes a range and frees the pages that it covers completely.
    pub(crate) fn punch_hole(&mut self, offset: u64, length: u64) {
        let end = offset.saturating_add(length);
        let hit: Vec<u64> = self.pages.range(pages_of(offset, length)).map(|(n, _)| *n).collect();
        for number in &hit {
            let within =
                |at: u64| at.saturating_sub(number * PAGE as u64).min(PAGE as u64) as usize;
            let place = within(offset)..within(end);
            if place.len() == PAGE {
                self.pages.remove(number);
            } else if let Some(page) = self.pages.get_mut(number) {
                Arc::make_mut(page)[place].fill(0);
            }
        }
    }

    pub(crate) fn resize(&mut self, size: u64) {
        if size < self.size {
            // Drop the pages past the new end, and zero the rest of the last page.
            self.pages.split_off(&size.div_ceil(PAGE as u64));
            let within = (size % PAGE as u64) as usize;
            if within > 0
                && let Some(last) = self.pages.get_mut(&(size / PAGE as u64))
            {
                Arc::make_mut(last)[within..].fill(0);
            }
        }
        self.size = size;
    }

    pub(crate) fn page(&self, number: u64) -> Option<&Arc<Page>> {
        self.pages.get(&number)
    }

    /// Returns a page, unless it is a hole or only allocated.
    pub(crate) fn written(&self, number: u64) -> Option<&Arc<Page>> {
        self.page(number).filter(|page| !Arc::ptr_eq(page, &UNWRITTEN_PAGE))
    }

    /// Returns a version of the same length that has only these pages.
    pub(crate) fn part(&self, pages: std::ops::Range<u64>) -> Self {
        let pages = self.pages.range(pages).map(|(number, page)| (*number, Arc::clone(page)));
        Self { size: self.size, pages: pages.collect() }
    }

    /// Replaces a page with a page from another version of the file, or with a hole. Bytes past the end of this version
    /// are zeroed.
    pub(crate) fn set_page(&mut self, number: u64, page: Option<Arc<Page>>) {
        let Some(mut page) = page else {
            self.pages.remove(&number);
            return;
        };
        let end = self.size.saturating_sub(number * PAGE as u64).min(PAGE as u64) as usize;
        if page[end..].iter().any(|byte| *byte != 0) {
            Arc::make_mut(&mut page)[end..].fill(0);
        }
        self.pages.insert(number, page);
    }

    /// Returns the numbers of the allocated pages.
    pub(crate) fn page_numbers(&self) -> impl Iterator<Item = u64> + '_ {
        self.pages.keys().copied()
    }

    /// Returns the bytes of one sector. They are zeros if the sector is in a hole.
    pub(crate) fn sector(&self, page: u64, sector: usize) -> &[u8] {
        const ZEROS: [u8; SECTOR] = [0; SECTOR];
        let within = sector * SECTOR;
        self.pages.get(&page).map_or(&ZEROS[..], |page| &page[within..within + SECTOR])
    }
}

/// Returns the pages that overlap this range.
pub(crate) fn pages_of(offset: u64, length: u64) -> std::ops::Range<u64> {
    if length == 0 {
        return 0..0;
    }
    offset / PAGE as u64..(offset.saturating_add(length)).div_ceil(PAGE as u64)
}

/// Splits a range at page boundaries. Calls `each` with the page number, the offset within the page, and the part of
/// the range that the page holds.
fn each_piece(
    offset: u64,
    length: usize,
    mut each: impl FnMut(u64, usize, std::ops::Range<usize>),
) {
    let mut done = 0;
    while done < length {
        let at = offset + done as u64;
        let within = (at % PAGE as u64) as usize;
        let piece = (PAGE - within).min(length - done);
        each(at / PAGE as u64, within, done..done + piece);
        done += piece;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_cut_off_does_not_come_back() {
        let mut content = Content::default();
        content.write(4000, &[7; 5000]);
        assert_eq!(
            (content.size(), content.allocated()),
            (9000, 3),
            "the bytes 4000 to 9000 touch three pages"
        );

        content.resize(4100);
        content.resize(9000);
        assert_eq!(content.read(4000, 100), [7; 100]);
        assert_eq!(content.read(4100, 10_000), [0; 4900]);
        assert_eq!(content.allocated(), 2, "the third page was cut off, and is now a hole");
        assert_eq!(content.missing_pages(4095, 4098), 1, "the third page of three");
        assert_eq!(content.missing_pages(0, 0), 0, "an empty range needs no page");
    }
}
