//! Tells from a name or a text whether it is about the members of a cluster.

/// Words that are about members by themselves.
const MEMBERSHIP: &str = "conf config configs configuration confchange configchange reconfig reconfigure \
    reconfiguration membership members peers voters servers joint learner learners";
/// A command may add or remove data too, so these words count only with one of [`MEMBERS`].
const CHANGES: &str = "add remove delete promote demote change update join leave";
const MEMBERS: &str = "peer node nodes server member voter nonvoter replica";

/// Splits a name at underscores, other punctuation and capitals. The words are in lower case.
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for letter in name.chars() {
        if !letter.is_ascii_alphabetic() || (follows_lower_case && letter.is_ascii_uppercase()) {
            spaced.push(' ');
        }
        if letter.is_ascii_alphabetic() {
            spaced.push(letter.to_ascii_lowercase());
        }
        follows_lower_case = letter.is_ascii_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns whether one of `words` is in `list`, whose words are separated by spaces.
pub fn has_any(words: &[String], list: &str) -> bool {
    list.split(' ').any(|listed| words.iter().any(|word| word == listed))
}

/// Returns whether an entry with these words in its type or in the name of a field may change the voters.
pub fn suggests_membership(words: &[String]) -> bool {
    let is_compound = |word: &String| {
        let mut nouns = CHANGES.split(' ').filter_map(|change| word.strip_prefix(change));
        nouns.any(|noun| MEMBERS.split(' ').any(|member| member == noun))
    };
    has_any(words, MEMBERSHIP)
        || (has_any(words, CHANGES) && has_any(words, MEMBERS))
        || words.iter().any(is_compound)
}

/// Returns whether a method with these words in its name may change the voters.
pub fn suggests_change_of_members(words: &[String]) -> bool {
    let only_reads = has_any(words, "get list read fetch query status");
    let changes = has_any(words, CHANGES) || has_any(words, "set propose");
    !only_reads
        && (has_any(words, "join leave reconfig reconfigure")
            || (changes && suggests_membership(words)))
}
