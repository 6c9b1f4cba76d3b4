//! A file in two versions: the *live* one, which processes see, and the *durable* one, which survives a power loss.
//!
//! A write changes the live version and marks its pages as dirty. A sync copies the dirty pages to the durable version.
//! If a sync fails, Linux marks the pages as clean although it did not write them. Processes then still read the new
//! bytes, and later syncs succeed without writing them. The old bytes come back when the pages are evicted
//! ([`File::evict`]) or the power fails. Only another write to the same page makes it dirty again.
//!
//! A kernel also writes pages that no sync has asked for, at any moment. So a power loss may leave a version from between
//! the two, and the file remembers how to undo its latest changes. The length reaches the disk apart from the data.

use super::content::{ALL_PAGES, Content, PAGE, SECTOR, pages_of};
use faults::Random;
use faults::disk::{LostData, Torn};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

/// How many unsynced versions of a file a power loss can choose from.
const VERSION_LIMIT: usize = 32;
/// How often the sectors that survive are those of the latest version.
const LATEST_VERSION_PERCENT: u64 = 60;
/// How often an older version had been written completely before.
const EARLIER_WRITEBACK_PERCENT: u64 = 30;
/// How often the length of a file does not follow from the sectors that survive. Missing sectors read as zeros.
const OWN_LENGTH_PERCENT: u64 = 35;
/// How often such a length lies in the middle of a write.
const PARTIAL_LENGTH_PERCENT: u64 = 25;
/// How often any other file keeps its durable length, although its data may change.
const OLD_LENGTH_PERCENT: u64 = 10;

/// The number of a page, and of a sector in it.
type Sector = (u64, usize);

/// The content of a file, live and durable.
#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    live: Content,
    durable: Content,
    /// Pages that may differ between the live and the durable version. The next sync writes them.
    dirty: BTreeSet<u64>,
    /// Pages that a failed sync marked as clean without writing them. Disjoint from `dirty`.
    unwritten: BTreeSet<u64>,
    /// The latest unsynced changes, oldest first.
    changes: VecDeque<Undo>,
    /// The time of the oldest version that `changes` can restore.
    oldest: u64,
    /// Whether the file was truncated to zero length since it was last closed.
    pub(crate) emptied: bool,
    /// Whether the kernel has written a mapped page.
    pub(crate) is_mapped: bool,
    /// Whether a write with `O_DIRECT` waits in the cache of the drive, which any sync of the file may flush.
    pub(crate) has_direct_writes: bool,
    /// Whether a sync has begun and not ended.
    pub(crate) is_syncing: bool,
    /// How long the live version has been on its way to the disk; see `Tree::finish_writeback`.
    pub(crate) writeback_age: Option<u8>,
}

/// The pages that a change replaced, and the length before it.
#[derive(Clone, Debug)]
struct Undo {
    time: u64,
    pages: Range<u64>,
    before: Content,
}

/// A change of a file that goes through the journal.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reshape {
    Resize(u64),
    /// A hole, with its offset and its length.
    Punch(u64, u64),
}

impl Reshape {
    fn apply(self, content: &mut Content) {
        match self {
            // A truncation frees what was preallocated behind the end, even if the length stays.
            Self::Resize(size) if size == content.size() => {
                content.punch_hole(size.next_multiple_of(PAGE as u64), u64::MAX);
            }
            Self::Resize(size) => content.resize(size),
            Self::Punch(offset, length) => content.punch_hole(offset, length),
        }
    }

    /// Returns the bytes that the change removes.
    fn range(self) -> Range<u64> {
        match self {
            Self::Resize(size) => size..u64::MAX,
            Self::Punch(offset, length) => offset..offset.saturating_add(length),
        }
    }

    fn frees(self, page: u64) -> bool {
        (self.range().start.div_ceil(PAGE as u64)..self.range().end / PAGE as u64).contains(&page)
    }
}

/// Where a power loss ends the journal, for one file.
#[derive(Clone, Copy)]
pub(crate) struct Cut<'a> {
    /// The file gets no length and no new page from after this time.
    pub(crate) time: u64,
    /// The later changes of the file's shape, with their times.
    pub(crate) lost: &'a [(u64, Reshape)],
    /// Whether the file grows only as far as all its data has arrived.
    pub(crate) has_data_first: bool,
}

impl File {
    pub(crate) fn live(&self) -> &Content {
        &self.live
    }

    pub(crate) fn durable(&self) -> &Content {
        &self.durable
    }

    /// Returns whether a sync would write something.
    pub(crate) fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    pub(crate) fn is_dirty_within(&self, pages: &Range<u64>) -> bool {
        self.dirty.range(pages.clone()).next().is_some()
    }

    pub(crate) fn is_clean_outside(&self, pages: &Range<u64>) -> bool {
        self.dirty.first().into_iter().chain(self.dirty.last()).all(|page| pages.contains(page))
    }

    /// Returns the durable length after a sync of these pages.
    fn size_after(&self, pages: &Range<u64>) -> u64 {
        let end =
            self.dirty.range(pages.clone()).next_back().map_or(0, |last| (last + 1) * PAGE as u64);
        self.durable.size().max(end.min(self.live.size()))
    }

    /// Returns whether a sync of these pages only overwrites durable data.
    pub(crate) fn is_in_place(&self, pages: &Range<u64>) -> bool {
        self.is_dirty_within(pages)
            && self.size_after(pages) == self.durable.size()
            && self.dirty.range(pages.clone()).all(|page| self.durable.written(*page).is_some())
    }

    /// Returns whether the write needs the journal, because it extends the file or fills a page for the first time.
    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8], now: u64) -> bool {
        let pages = pages_of(offset, bytes.len() as u64);
        let size = self.live.size();
        let fills = pages.clone().any(|page| self.live.written(page).is_none());
        self.remember(pages.clone(), now);
        self.live.write(offset, bytes);
        self.mark_dirty(pages);
        fills || self.live.size() > size
    }

    /// Allocates the pages of a range.
    pub(crate) fn allocate(&mut self, offset: u64, length: u64) {
        self.live.allocate(offset, length);
        self.mark_dirty(pages_of(offset, length));
    }

    pub(crate) fn reshape(&mut self, reshape: Reshape, now: u64) {
        let bytes = reshape.range();
        let pages = pages_of(bytes.start, bytes.end - bytes.start);
        let changed: Vec<u64> = self.live.part(pages.clone()).page_numbers().collect();
        self.mark_dirty(changed);
        self.remember(pages, now);
        reshape.apply(&mut self.live);
        self.emptied |= matches!(reshape, Reshape::Resize(0));
    }

    /// Makes a change of shape durable. What it removed cannot come back from an older version.
    pub(crate) fn commit(&mut self, reshape: Reshape, time: u64) {
        reshape.apply(&mut self.durable);
        for change in self.changes.iter_mut().filter(|change| change.time <= time) {
            reshape.apply(&mut change.before);
        }
    }

    fn remember(&mut self, pages: Range<u64>, time: u64) {
        self.changes.push_back(Undo { time, before: self.live.part(pages.clone()), pages });
        self.forget_all_but(VERSION_LIMIT);
    }

    /// Drops all but the newest `kept` changes, and resets the age of the writeback.
    fn forget_all_but(&mut self, kept: usize) {
        let forgotten = self.changes.drain(..self.changes.len().saturating_sub(kept));
        self.oldest = forgotten.map(|change| change.time).next_back().unwrap_or(self.oldest);
        self.writeback_age = None;
    }

    fn mark_dirty(&mut self, pages: impl IntoIterator<Item = u64>) {
        for page in pages {
            self.unwritten.remove(&page);
            self.dirty.insert(page);
        }
    }

    /// Makes the dirty pages and the length durable.
    pub(crate) fn sync(&mut self) {
        // Resize first, so that the durable version loses the truncated part too.
        self.durable.resize(self.live.size());
        for page in std::mem::take(&mut self.dirty) {
            self.durable.set_page(page, self.live.page(page).cloned());
        }
        // No older version can come back, so no change needs to be undone.
        self.forget_all_but(0);
        self.is_syncing = false;
        self.has_direct_writes = false;
    }

    /// Makes these pages durable, with the length that they need. Holes and preallocated space are no data, so they become
    /// durable everywhere.
    pub(crate) fn sync_pages(&mut self, pages: &Range<u64>) {
        let size = self.size_after(pages);
        let is_covered = |page: &u64| pages.contains(page) || self.live.written(*page).is_none();
        let covered: Vec<u64> = self.dirty.iter().copied().filter(is_covered).collect();
        // The older versions get the pages too. Otherwise a power loss could take a page back to before this sync.
        let older = self.changes.iter_mut().map(|change| (&mut change.before, &change.pages));
        for (version, held) in older.chain([(&mut self.durable, &ALL_PAGES)]) {
            version.resize(version.size().max(size));
            for page in covered.iter().filter(|page| held.contains(page)) {
                version.set_page(*page, self.live.page(*page).cloned());
            }
        }
        for page in covered {
            self.dirty.remove(&page);
        }
        self.is_syncing = false;
    }

    /// Simulates a failed sync: marks these pages as clean without writing them.
    pub(crate) fn fail_sync(&mut self, pages: &Range<u64>) {
        self.unwritten.extend(self.dirty.range(pages.clone()));
        self.dirty.retain(|page| !pages.contains(page));
        self.forget_all_but(0);
        self.is_syncing = false;
    }

    /// Drops the clean pages from memory, so that processes read them from the disk again.
    pub(crate) fn evict(&mut self) {
        let end = self.live.size();
        for page in std::mem::take(&mut self.unwritten) {
            if page * (PAGE as u64) < end {
                self.live.set_page(page, self.durable.page(page).cloned());
            }
        }
    }

    /// Returns a version in which this page is as it was at `time`. Without a page, the length is. The durable version
    /// stands in for forgotten ones.
    fn version(&self, time: u64, page: Option<u64>) -> &Content {
        let undoes = |change: &&Undo| {
            change.time > time && page.is_none_or(|page| change.pages.contains(&page))
        };
        if time < self.oldest {
            return &self.durable;
        }
        self.changes.iter().find(undoes).map_or(&self.live, |change| &change.before)
    }

    /// Returns the sectors that a writeback at `time` changes on `disk`, in ascending order.
    fn unsynced(&self, time: u64, cut: Cut<'_>, disk: &Content) -> Vec<(Sector, &[u8])> {
        // `cut` is where the power loss ends the journal. Only pages that the file had by then can survive.
        let placed = self
            .dirty
            .iter()
            .filter(|page| self.version(cut.time, Some(**page)).written(**page).is_some());
        let sectors = placed.flat_map(|&page| {
            // If the freeing of a page is lost, its old place holds nothing that was written later.
            let freed = cut.lost.iter().find(|(_, reshape)| reshape.frees(page));
            let version = self.version(freed.map_or(time, |(at, _)| time.min(at - 1)), Some(page));
            (0..PAGE / SECTOR).map(move |sector| ((page, sector), version.sector(page, sector)))
        });
        sectors.filter(|((page, sector), bytes)| disk.sector(*page, *sector) != *bytes).collect()
    }

    /// Returns what the disk holds after the kernel has written some of the unsynced data.
    ///
    /// The power interrupts the writeback of one version, of which `torn` chooses the sectors that
    /// arrive. A complete writeback of an earlier version may precede it.
    fn draw_survivor(&self, torn: Torn, cut: Cut<'_>, random: &mut Random) -> Content {
        let interrupted = self.draw_interrupted_version(random);
        let completed = self.draw_completed_version(interrupted, random);

        let mut disk = self.durable.clone();
        let mut size = 0;
        for time in completed.into_iter().chain([interrupted]) {
            let sectors = self.unsynced(time, cut, &disk);
            let kept = if time == interrupted {
                surviving_sectors(torn, &sectors, random)
            } else {
                vec![true; sectors.len()]
            };

            let mut kept_end = 0;
            let mut size_limit = self.version(time.min(cut.time), None).size();
            for ((sector, bytes), is_kept) in sectors.into_iter().zip(kept) {
                let start = sector_offset(sector);
                let end = start + SECTOR as u64;
                if is_kept {
                    disk.write(start, bytes);
                    kept_end = end;
                } else if cut.has_data_first && end > self.durable.size() {
                    // The file cannot grow past a lost sector.
                    size_limit = size_limit.min(start);
                }
            }
            size = size.max(kept_end.min(size_limit));
        }

        let size = self.draw_length(size, cut, random);
        disk.resize(size.max(self.durable.size()));
        disk
    }

    /// Draws the time of the version that is being written back when the power fails.
    fn draw_interrupted_version(&self, random: &mut Random) -> u64 {
        let latest = self.changes.back().map_or(u64::MAX, |change| change.time);
        let Some(older) = self.draw_change_before(u64::MAX, random) else { return latest };
        if random.chance(LATEST_VERSION_PERCENT) { latest } else { older }
    }

    /// Draws the time of a version before `interrupted` that was written back completely, if any.
    fn draw_completed_version(&self, interrupted: u64, random: &mut Random) -> Option<u64> {
        let earlier = self.draw_change_before(interrupted, random)?;
        random.chance(EARLIER_WRITEBACK_PERCENT).then_some(earlier)
    }

    /// Draws the time of one of the changes before `end`, if there are any.
    fn draw_change_before(&self, end: u64, random: &mut Random) -> Option<u64> {
        let times = self.changes.iter().map(|change| (1, change.time));
        random.weighted(&times.filter(|(_, time)| *time < end).collect::<Vec<_>>())
    }

    /// Draws the length that survives a power loss: one that reached the disk apart from the data,
    /// the durable one, or `data_end`, up to which data has survived.
    fn draw_length(&self, data_end: u64, cut: Cut<'_>, random: &mut Random) -> u64 {
        if !cut.has_data_first && random.chance(OWN_LENGTH_PERCENT) {
            let time = self.draw_change_before(u64::MAX, random).unwrap_or(u64::MAX);
            let size = self.version(time.min(cut.time), None).size();
            // A write extends the file page by page.
            let old_pages = self.durable.size() / PAGE as u64;
            let new_pages = size / PAGE as u64;
            if old_pages < new_pages && random.chance(PARTIAL_LENGTH_PERCENT) {
                return (new_pages - random.below(new_pages - old_pages)) * PAGE as u64;
            }
            size
        } else if random.chance(OLD_LENGTH_PERCENT) {
            self.durable.size()
        } else {
            data_end
        }
    }

    /// Returns how many bytes of `version` differ from `other`, in the pages that are not synced.
    fn differing_bytes(&self, version: &Content, other: &Content) -> u64 {
        let pages = self
            .dirty
            .union(&self.unwritten)
            .filter(|page| version.written(**page) != other.written(**page));
        let sectors = pages.flat_map(|page| (0..PAGE / SECTOR).map(|sector| (*page, sector)));
        let counts = sectors.map(|(page, sector)| {
            let length =
                version.size().saturating_sub(sector_offset((page, sector))).min(SECTOR as u64);
            let pairs = version.sector(page, sector).iter().zip(other.sector(page, sector));
            pairs.take(length as usize).filter(|(a, b)| a != b).count() as u64
        });
        counts.sum()
    }

    /// Simulates a power loss. `torn` chooses which dirty sectors survive.
    pub(crate) fn lose(
        &mut self,
        torn: Torn,
        cut: Cut<'_>,
        random: &mut Random,
        lost: &mut LostData,
    ) {
        let has_survivors = torn != Torn::Nothing && self.is_dirty();
        let survivor = if has_survivors {
            self.draw_survivor(torn, cut, random)
        } else {
            self.durable.clone()
        };
        // If no byte differs, a changed length still counts as a loss.
        lost.bytes += match self.differing_bytes(&self.live, &survivor) {
            0 => self.live.size().abs_diff(survivor.size()),
            bytes => bytes,
        };
        lost.torn_bytes += self.differing_bytes(&survivor, &self.durable);
        *self = Self { live: survivor.clone(), durable: survivor, ..Self::default() };
    }
}

/// Returns the offset of a sector in its file.
fn sector_offset((page, sector): Sector) -> u64 {
    page * PAGE as u64 + (sector * SECTOR) as u64
}

/// Chooses for each unsynced sector whether it survives the power loss.
fn surviving_sectors(torn: Torn, unsynced: &[(Sector, &[u8])], random: &mut Random) -> Vec<bool> {
    let has_whole_pages = torn == Torn::Pages || (torn == Torn::Subset && random.chance(50));
    // A unit survives or is lost as a whole: the sectors of one page, or else a single sector.
    let units: Vec<_> = unsynced
        .chunk_by(|((page, _), _), ((next_page, _), _)| has_whole_pages && page == next_page)
        .collect();
    let prefix = random.below(units.len() as u64 + 1);
    let kept = units.into_iter().zip(0..).flat_map(|(unit, place)| {
        let is_kept = match torn {
            Torn::Nothing => false,
            Torn::Sectors | Torn::Pages => place < prefix,
            Torn::Subset => random.chance(50),
        };
        std::iter::repeat_n(is_kept, unit.len())
    });
    kept.collect()
}
