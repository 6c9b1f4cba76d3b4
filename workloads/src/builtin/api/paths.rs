//! Finds the paths at which two states differ.

use super::offer::ObjectKind;
use history::value_text;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The path of the groups of views that must be equal.
const MUST_AGREE: &str = "/must_agree";

/// The rules by which the states of one kind of object are compared. Paths are JSON pointers.
#[derive(Debug, Default)]
pub(super) struct PathRules {
    ignored: Vec<String>,
    /// The texts in the pools of arguments. As keys of a state, they are data and not names of fields.
    arguments: BTreeSet<String>,
    /// The patterns of the paths that were seen to change by themselves.
    pub(super) self_changing: BTreeSet<String>,
    /// The patterns that showed a request late, each with the longest time for which it was seen to be behind.
    pub(super) late: BTreeMap<String, Duration>,
    /// The patterns at which an empty value was seen in two forms.
    pub(super) respelled: BTreeSet<String>,
}

impl PathRules {
    pub(super) fn new(kind: &ObjectKind) -> Self {
        let values = kind.templates().flat_map(|(_, template)| template.args.values().flatten());
        let arguments = values.filter_map(Value::as_str).map(escaped).collect();
        Self { ignored: kind.ignore.clone(), arguments, ..Self::default() }
    }

    /// Returns the path with `*` for each part that varies between objects. A group of views counts as one field.
    pub(super) fn pattern(&self, path: &str) -> String {
        let depth = if is_within(path, MUST_AGREE) { 2 } else { usize::MAX };
        let mut pattern = String::new();
        for segment in path.split('/').skip(1).take(depth) {
            let has_digit = segment.bytes().any(|byte| byte.is_ascii_digit());
            pattern.push('/');
            pattern += if has_digit || self.arguments.contains(segment) { "*" } else { segment };
        }
        pattern
    }

    pub(super) fn is_left_out(&self, path: &str) -> bool {
        let segments = Vec::from_iter(path.split('/'));
        let covers_path = |ignored: &String| covers(&Vec::from_iter(ignored.split('/')), &segments);
        let pattern = self.pattern(path);
        self.self_changing.iter().any(|changing| is_within(&pattern, changing))
            || self.ignored.iter().any(covers_path)
    }

    /// Returns how late any field has shown a request. `None` if all have shown them at once.
    pub(super) fn lateness(&self) -> Option<Duration> {
        self.late.values().copied().max()
    }

    /// Returns how late the field at `path`, or one above or below it, has shown a request.
    pub(super) fn lateness_at(&self, path: &str) -> Option<Duration> {
        let field = self.pattern(path);
        let related =
            self.late.iter().filter(|(late, _)| is_within(late, &field) || is_within(&field, late));
        related.map(|(_, lateness)| *lateness).max()
    }

    /// Returns whether the field at `path` is trusted to show requests at once. If separate fields have shown them late, the
    /// server probably queues its requests, and any field may be late.
    pub(super) fn is_prompt(&self, path: &str) -> bool {
        let outermost = self.late.keys().next();
        let has_one_late_field =
            self.late.keys().all(|late| outermost.is_some_and(|first| is_within(late, first)));
        has_one_late_field && self.lateness_at(path).is_none()
    }

    /// Returns whether two values at `path` are both empty, as `[]` and null are. Whether an object or a key of the data
    /// exists is never a matter of spelling.
    pub(super) fn is_respelled(&self, path: &str, values: [Option<&Value>; 2]) -> bool {
        let is_empty = |value: &Option<&Value>| match value {
            Some(Value::Array(items)) => items.is_empty(),
            Some(Value::Object(fields)) => fields.is_empty(),
            Some(value) => value.is_null(),
            None => !self.pattern(path).ends_with('*'),
        };
        !path.is_empty() && values.iter().all(is_empty)
    }

    /// Returns the deepest paths at which two states differ.
    pub(super) fn differing(&self, first: &Value, second: &Value) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        self.collect("", Some(first), Some(second), &mut paths);
        paths
    }

    /// Returns whether the states of two objects differ in more than the `names` of these objects.
    pub(super) fn tells_apart(&self, mut names: [&str; 2], states: [&Value; 2]) -> bool {
        // `o1` is a part of `o12`, so the longer name becomes the shorter one.
        names.sort_by_key(|name| name.len());
        let [first, second] = states
            .map(|state| value_text(state).replace(names[1], names[0]).parse().unwrap_or_default());
        !self.differing(&first, &second).is_empty()
    }

    /// Adds the deepest paths at which two values differ, which lie at `path` in their states.
    pub(super) fn collect(
        &self,
        path: &str,
        first: Option<&Value>,
        second: Option<&Value>,
        paths: &mut BTreeSet<String>,
    ) {
        match (first, second) {
            _ if first == second || self.is_left_out(path) => {}
            (Some(Value::Object(first)), Some(Value::Object(second))) => {
                for key in BTreeSet::from_iter(first.keys().chain(second.keys())) {
                    self.collect(&child(path, key), first.get(key), second.get(key), paths);
                }
            }
            // One missing element shifts all later ones, so lists of different lengths differ as a whole.
            (Some(Value::Array(first)), Some(Value::Array(second)))
                if first.len() == second.len() =>
            {
                for index in 0..first.len() {
                    let path = format!("{path}/{index}");
                    self.collect(&path, first.get(index), second.get(index), paths);
                }
            }
            // `1.0` equals `1`.
            (Some(Value::Number(first)), Some(Value::Number(second)))
                if first.is_f64() != second.is_f64() && first.as_f64() == second.as_f64() => {}
            _ => {
                paths.insert(path.to_owned());
            }
        }
    }

    /// Returns pairs of paths at which views differ that must be equal.
    pub(super) fn differing_views(&self, state: &Value) -> Vec<[String; 2]> {
        let groups = state.pointer(MUST_AGREE).map(|groups| children(MUST_AGREE, groups));
        let mut pairs = Vec::new();
        for (path, group) in groups.unwrap_or_default() {
            let mut views = children(&path, group);
            views.retain(|(path, _)| !self.is_left_out(path));
            for ((path, view), (other_path, other)) in views.iter().zip(views.iter().skip(1)) {
                let mut paths = BTreeSet::new();
                self.collect(path, Some(view), Some(other), &mut paths);
                if let Some(first) = paths.pop_first() {
                    let second = format!("{other_path}{}", &first[path.len()..]);
                    pairs.push([first, second]);
                }
            }
        }
        pairs
    }

    /// Returns whether the value at `path` holds anything that is compared.
    pub(super) fn has_content(&self, path: &str, value: &Value) -> bool {
        match value {
            _ if value.is_null() || self.is_left_out(path) => false,
            Value::Object(_) | Value::Array(_) => {
                children(path, value).iter().any(|(path, value)| self.has_content(path, value))
            }
            _ => true,
        }
    }
}

fn children<'a>(path: &str, value: &'a Value) -> Vec<(String, &'a Value)> {
    match value {
        Value::Object(map) => map.iter().map(|(key, value)| (child(path, key), value)).collect(),
        Value::Array(list) => (0..).map(|index| format!("{path}/{index}")).zip(list).collect(),
        _ => Vec::new(),
    }
}

fn child(path: &str, key: &str) -> String {
    format!("{path}/{}", escaped(key))
}

fn escaped(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

pub(super) fn is_within(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns whether `ignored` matches the start of `path`. `*` stands for one segment, and `**` for any number.
fn covers(ignored: &[&str], path: &[&str]) -> bool {
    match (ignored, path) {
        ([], _) => true,
        (["**", rest @ ..], _) => (0..=path.len()).any(|skipped| covers(rest, &path[skipped..])),
        ([wanted, rest @ ..], [segment, below @ ..]) => {
            (*wanted == "*" || wanted == segment) && covers(rest, below)
        }
        (_, []) => false,
    }
}
