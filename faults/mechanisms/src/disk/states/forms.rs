//! Chooses the states that are tried for one snapshot.
//!
//! Every state comes from [`Tree::lose`], so the file system of the run can leave it. Drawing a state costs far less than
//! starting a server, so many are drawn, and those that differ most are kept.

use crate::disk::model::content::PAGE;
use crate::disk::model::{ROOT, Tree};
use faults::Random;
use faults::disk::{LostData, Torn};
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The most states of a snapshot.
const FORM_LIMIT: usize = 5;
const DRAW_LIMIT: usize = 64;
/// After this time, no further state is drawn once each way of tearing has had its turn.
/// Unit tests have no limit, so that their states depend only on the seed.
const DRAW_TIME: Duration = if cfg!(test) { Duration::MAX } else { Duration::from_millis(30) };
const TEARS: [Torn; 3] = [Torn::Subset, Torn::Sectors, Torn::Pages];
/// How many files a description names.
const NAMED_LIMIT: usize = 3;

/// The inode and the length of each path.
pub(super) type Listing = BTreeMap<String, (u64, u64)>;
/// The arguments of a power loss. `None` if everything survives.
type Form = Option<(Torn, u64)>;

/// A form, and what it leaves on the disk.
struct DrawnState {
    form: Form,
    files: Listing,
    /// How many unsynced bytes survived.
    survived: u64,
}

/// A tree at a moment.
pub(super) struct Snapshot {
    tree: Tree,
    seed: u64,
    forms: OnceLock<Vec<Form>>,
}

impl Snapshot {
    pub(super) fn new(tree: Tree, seed: u64) -> Self {
        Self { tree, seed, forms: OnceLock::new() }
    }

    /// Creates a snapshot that loses nothing. It has states 0 and 1, which are equal.
    pub(super) fn without_loss(tree: Tree) -> Self {
        Self { tree, seed: 0, forms: OnceLock::from(vec![None, None]) }
    }

    /// Returns the state with this number, and a sentence that says what has survived.
    pub(super) fn state(&self, number: usize) -> Option<(Tree, String)> {
        let form = *self.forms.get_or_init(|| self.choose_forms()).get(number)?;
        let (tree, LostData { torn_bytes: survived, .. }) = self.lose(form);
        let data = match form {
            None => "Everything that was written has survived".to_owned(),
            Some((Torn::Nothing, _)) => "Only what was synced has survived".to_owned(),
            Some(_) => format!("What was synced has survived, and {survived} unsynced bytes"),
        };
        let text = data + &self.describe_differences(&tree) + ".";
        Some((tree, text))
    }

    /// Returns a clause, starting with a semicolon, for each way in which a file of `survivor`
    /// differs from the snapshot. At most [`NAMED_LIMIT`] differences are named.
    fn describe_differences(&self, survivor: &Tree) -> String {
        let before = listing(&self.tree);
        let after = listing(survivor);
        let changed = before.iter().filter_map(|(path, (inode, length))| {
            let Some((surviving_inode, surviving_length)) = after.get(path) else {
                return Some(format!("; `{path}` is missing"));
            };
            if surviving_inode != inode {
                Some(format!("; `{path}` is an older file"))
            } else if surviving_length != length {
                Some(format!("; `{path}` has {surviving_length} bytes instead of {length}"))
            } else {
                None
            }
        });

        let restored = after
            .keys()
            .filter(|path| !before.contains_key(*path))
            .map(|path| format!("; `{path}` is back"));
        let zeroed = after
            .iter()
            .filter(|(_, (inode, length))| self.has_zeroed_end(survivor, *inode, *length))
            .map(|(path, _)| format!("; `{path}` ends with zeros in place of data"));

        changed.chain(restored).chain(zeroed).take(NAMED_LIMIT).collect()
    }

    /// Returns whether a file of `survivor` ends with zeros where the snapshot has data.
    fn has_zeroed_end(&self, survivor: &Tree, inode: u64, length: u64) -> bool {
        let Some(surviving_end) = end(survivor, inode, length) else { return false };
        let Some(written_end) = end(&self.tree, inode, length) else { return false };
        let trailing_zeros = surviving_end.iter().rev().take_while(|byte| **byte == 0).count();
        written_end.iter().rev().take(trailing_zeros).any(|byte| *byte != 0)
    }

    fn lose(&self, form: Form) -> (Tree, LostData) {
        let mut tree = self.tree.clone();
        if form.is_none() {
            tree.sync_all();
        }
        let (torn, seed) = form.unwrap_or_default();
        let lost = tree.lose(torn, &mut Random::new(seed, 0));
        (tree, lost)
    }

    /// Returns the form in which nothing unsynced survives. If anything is unsynced, the form in
    /// which everything survives follows, and then drawn ones.
    ///
    /// A form is a kind of tear with its seed, or `None` for no loss.
    fn choose_forms(&self) -> Vec<Form> {
        let only_synced: Form = Some((Torn::Nothing, 0));
        let mut forms = vec![only_synced];
        let (tree, unsynced) = self.lose(only_synced);
        let synced_files = listing(&tree);
        let live_files = listing(&self.tree);
        if unsynced.bytes + unsynced.names == 0 && synced_files == live_files {
            return forms;
        }

        forms.push(None);
        let drawn = self.draw_states(&synced_files, &live_files);

        // Data without its names and lengths, and the reverse, are rare by chance and break most assumptions.
        let mut preferred: Vec<&DrawnState> = Vec::new();
        if synced_files != live_files {
            let with_old_names = drawn.iter().filter(|state| state.files == synced_files);
            preferred.extend(with_old_names.max_by_key(|state| state.survived));
            let with_new_names = drawn.iter().filter(|state| state.files == live_files);
            preferred.extend(with_new_names.min_by_key(|state| state.survived));
        }

        for DrawnState { form, .. } in preferred.into_iter().chain(&drawn) {
            if forms.len() < FORM_LIMIT && !forms.contains(form) {
                forms.push(*form);
            }
        }
        forms
    }

    /// Simulates random power losses for a short time, and returns the distinct states. Leaves out
    /// the two extremes, in which nothing unsynced survives or everything does.
    fn draw_states(&self, synced_files: &Listing, live_files: &Listing) -> Vec<DrawnState> {
        let mut random = Random::new(self.seed, 0);
        let began = Instant::now();
        let mut drawn: Vec<DrawnState> = Vec::new();
        for (count, torn) in TEARS.into_iter().cycle().take(DRAW_LIMIT).enumerate() {
            if count >= TEARS.len() && began.elapsed() > DRAW_TIME {
                break;
            }
            let form = Some((torn, random.draw()));
            let (tree, LostData { torn_bytes: survived, bytes: lost, .. }) = self.lose(form);
            let files = listing(&tree);
            let is_extreme =
                (survived == 0 && files == *synced_files) || (lost == 0 && files == *live_files);
            let is_same = |state: &DrawnState| state.files == files && state.survived == survived;
            if !is_extreme && !drawn.iter().any(is_same) {
                drawn.push(DrawnState { form, files, survived });
            }
        }
        drawn
    }
}

/// Returns the page before `length` in a file. `None` if the file is shorter, or is no file.
fn end(tree: &Tree, inode: u64, length: u64) -> Option<Vec<u8>> {
    let count = length.min(PAGE as u64);
    let bytes = tree.read(inode, length - count, count as usize).ok()?;
    (bytes.len() as u64 == count).then_some(bytes)
}

/// Lists all that processes see. A folder comes before its content.
pub(super) fn listing(tree: &Tree) -> Listing {
    let mut found = Listing::new();
    let mut folders = vec![(String::new(), ROOT)];
    while let Some((prefix, folder)) = folders.pop() {
        for (name, inode) in tree.entries(folder).unwrap_or_default() {
            let Ok(about) = tree.attributes(inode) else { continue };
            folders.extend(about.directory.then(|| (format!("{prefix}{name}/"), inode)));
            found.insert(format!("{prefix}{name}"), (inode, about.size));
        }
    }
    found
}
