//! Chooses values for the settings of a system: the lists of its file, and the thresholds of a built-in system.
//!
//! The values become words after `--`, as if the user had typed them. Replays, `shrink` and hosts need nothing else.

use crate::{Plan, Request};
use records::values::seed::Seed;
use systems::{Choice, System};

/// Returns a word `NAME=VALUE` for each setting that the request leaves open.
pub(crate) fn draw(
    request: &Request,
    system: &dyn System,
    seed: Seed,
    has_thresholds: bool,
) -> Vec<String> {
    let mut choices = system.lifecycle().map(|file| file.choices().to_vec()).unwrap_or_default();
    if let Some(thresholds) = system.profile().thresholds
        && has_thresholds
    {
        // The thresholds get the local version only if all nodes are certain to run it.
        let has_one_version = request.hosts.is_none() && request.upgrade_to.is_none();
        choices.extend(thresholds(has_one_version.then(|| system.version()).as_deref()));
    }
    let word = |choice: &Choice| {
        let stream_of_setting = Seed(0).derive(&choice.name);
        let value = super::deal(&choice.values, 1, seed, stream_of_setting).pop()?;
        Some(format!("{}={value}", choice.name))
    };
    choices.iter().filter(|choice| !is_given(choice, request)).filter_map(word).collect()
}

impl Plan {
    /// Returns a word that gives another value to the drawn setting `word`, or `None` for a threshold, which has the
    /// server's default without its word.
    pub fn other_setting(&self, word: &str) -> Option<String> {
        let (name, drawn) = word.split_once('=')?;
        let choices = self.system().lifecycle()?.choices();
        let values = &choices.iter().find(|choice| choice.name == name)?.values;
        let other = values.iter().find(|value| *value != drawn).map_or(drawn, String::as_str);
        Some(format!("{name}={other}"))
    }
}

/// Returns whether the user has set this setting: after `--`, in `--upgrade-to`, or with `--snapshot-every`.
fn is_given(choice: &Choice, request: &Request) -> bool {
    if choice.is_snapshot_interval && request.snapshot_every.is_some() {
        return true;
    }
    // A server may know a flag by several spellings, and refuse two of them at once.
    let stem = |name: &str| name.replace(['-', '_'], "").replace("experimental", "");
    let upgraded = request.upgrade_to.iter().flat_map(|words| words.split(','));
    let typed = request.arguments.iter().map(String::as_str).take_while(|word| *word != "--");
    let mut names = typed.chain(upgraded).filter_map(|word| word.split('=').next());
    let is_flag = choice.name.starts_with('-');
    names.any(|name| if is_flag { stem(name) == stem(&choice.name) } else { name == choice.name })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    fn request(words: &str) -> Request {
        Words::parse_from(["run"].into_iter().chain(words.split_whitespace())).run
    }

    #[test]
    fn consecutive_seeds_take_each_listed_value_and_a_replay_keeps_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.toml");
        let text = "name = 'a'\nabout = 'a'\nstart = 'true'\nclient = 'true'\nports = { peers = [1], client = 2 }\n\
                    shared_network = true\nvariables.size = [1, 2, 'x']";
        std::fs::write(&path, text).unwrap();

        let size =
            |plan: &Plan| plan.system().lifecycle().unwrap().variable("size").unwrap().clone();
        for (typed, wanted) in [("", ["1", "2", "x"]), ("-- size=7", ["7"; 3])] {
            let request = request(&format!("--system {} --faults none {typed}", path.display()));
            let mut sizes = [3, 4, 5].map(|seed| {
                let plan = Plan::resolve(&request, Seed(seed)).unwrap();
                let mut replay: Plan =
                    serde_json::from_str(&serde_json::to_string(&plan).unwrap()).unwrap();
                replay.check().unwrap();
                assert_eq!((size(&replay), plan.arguments.len()), (size(&plan), 1));

                let other = if size(&plan) == "1" { "size=2" } else { "size=1" };
                assert_eq!(replay.other_setting(&plan.arguments[0]).unwrap(), other);
                size(&plan)
            });

            sizes.sort();
            assert_eq!(sizes, wanted);
        }
    }

    #[test]
    fn a_threshold_is_not_drawn_if_the_user_gives_it_in_any_spelling() {
        let choice = Choice { is_snapshot_interval: true, ..Choice::new("--a-b", &["1"]) };
        for words in ["-- --a-b 2", "-- -c a_b=2", "-- --experimental-a-b=2", "--snapshot-every 9"]
        {
            assert!(is_given(&choice, &request(words)), "{words}");
        }
        assert!(!is_given(&choice, &request("-- --a-b-c=2")), "`--a-b-c` is another option");
    }
}
