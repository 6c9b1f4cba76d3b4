//! The published bugs of etcd, by version.

use super::KnownBug;

/// The releases that can return stale reads after a member was paused, by series: the first release with the bug,
/// and the first without it. The affected releases retry a read-index request under the same ID, so the answer to
/// the first request can be mistaken for the answer to the retry. etcd's changelog calls the bug "Stale reads caused
/// by process pausing".
const STALE_READS: [(&str, u32, u32); 3] = [("3.4.", 20, 42), ("3.5.", 0, 28), ("3.6.", 0, 9)];

/// The releases in which a deposed leader still revokes the leases that it considers expired. etcd's changelog calls
/// the bug "leases wrongly revoked by the leader".
const WRONG_REVOCATIONS: [(&str, u32, u32); 2] = [("3.4.", 0, 31), ("3.5.", 0, 13)];

pub(super) fn known_bugs(version: &str) -> Vec<KnownBug> {
    let stale = stale_read_bug(version).map(KnownBug::StaleReadAfterPause);
    stale.into_iter().chain(lease_bug(version).map(KnownBug::EarlyLeaseExpiry)).collect()
}

/// Describes the stale-read bug after a pause, if this version is affected.
fn stale_read_bug(version: &str) -> Option<String> {
    let fixed = fixed_in(&STALE_READS, version)?;
    Some(format!("etcd {version} can return stale reads after a pause, {fixed} does not"))
}

/// Describes the bug that revokes leases early, if this version is affected.
fn lease_bug(version: &str) -> Option<String> {
    let fixed = fixed_in(&WRONG_REVOCATIONS, version)?;
    Some(format!(
        "a deposed leader of etcd {version} can revoke leases, see the changelog of {fixed}"
    ))
}

/// Returns the release that fixes a bug, if `version` is among the affected ones.
fn fixed_in(affected: &[(&str, u32, u32)], version: &str) -> Option<String> {
    affected.iter().find_map(|(series, first, fixed)| {
        let patch = version.strip_prefix(series)?;
        let digits = patch.split(|c: char| !c.is_ascii_digit()).next()?;
        let patch_number: u32 = digits.parse().ok()?;
        (*first..*fixed).contains(&patch_number).then(|| format!("{series}{fixed}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_reads_after_a_pause_are_known_of_some_releases() {
        for (version, fixed) in [
            ("3.4.20", "3.4.42"),
            ("3.4.23", "3.4.42"),
            ("3.4.41", "3.4.42"),
            ("3.5.0", "3.5.28"),
            ("3.5.0-rc.1", "3.5.28"),
            ("3.5.27", "3.5.28"),
            ("3.6.0", "3.6.9"),
            ("3.6.8+git", "3.6.9"),
        ] {
            let wanted =
                format!("etcd {version} can return stale reads after a pause, {fixed} does not");
            assert_eq!(stale_read_bug(version), Some(wanted));
        }

        // These versions are older than the bug, have the fix, or only look like an affected one.
        for version in
            ["3.3.27", "3.4.19", "3.4.42", "3.5.28", "3.6.9", "3.6.10", "3.7.0", "3.40.20", "3.5."]
        {
            assert_eq!(stale_read_bug(version), None, "{version}");
        }
    }

    #[test]
    fn only_old_releases_revoke_leases_wrongly() {
        assert!(lease_bug("3.4.23").unwrap().ends_with("3.4.31"));
        assert_eq!(
            ["3.4.31", "3.5.13", "3.6.0"].map(lease_bug),
            [None, None, None],
            "these releases have the fix"
        );
    }
}
