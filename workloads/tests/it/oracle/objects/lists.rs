//! Transactions that append to lists and read them.

use super::{NULL, list, some_values};
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Lists(BTreeMap<String, Vec<String>>);

/// Returns the function, list and value of each micro-operation in
/// `[["append","x",1],["r","x",null]]`.
fn parts(input: &str) -> Vec<(&str, &str, &str)> {
    let inner = input.strip_prefix("[[").and_then(|rest| rest.strip_suffix("]]"));
    inner.expect("a list of lists").split("],[\"").map(part).collect()
}

fn part(text: &str) -> (&str, &str, &str) {
    let (f, rest) = text.trim_start_matches('"').split_once("\",\"").expect("a list");
    let (name, value) = rest.split_once("\",").expect("a value");
    (f, name, value)
}

fn text(parts: &[(&str, &str, String)]) -> String {
    let part = |(f, name, value): &(&str, &str, String)| format!("[\"{f}\",\"{name}\",{value}]");
    list(&parts.iter().map(part).collect::<Vec<_>>())
}

impl Object for Lists {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let count = *draw.one(&[1, 1, 1, 2, 3]);
        let parts: Vec<(&str, &str, String)> = (0..count)
            .map(|_| {
                let name = if draw.percent(75) { "x" } else { "y" };
                match draw.percent(50) {
                    true => ("r", name, NULL.to_owned()),
                    false => ("append", name, draw.value()),
                }
            })
            .collect();
        Operation { f: "txn", key: None, input: text(&parts), process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        let mut answers = Vec::new();
        for (f, name, value) in parts(&operation.input) {
            let items = self.0.entry(name.to_owned()).or_default();
            if f == "r" {
                answers.push((f, name, list(items)));
            } else {
                items.push(value.to_owned());
                answers.push((f, name, value.to_owned()));
            }
        }
        Some(Answer::Ok(text(&answers)))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let parts = parts(&operation.input);
        let answers: Vec<(&str, &str, String)> = parts
            .into_iter()
            .map(|(f, name, value)| match f {
                "r" => (f, name, list(&some_values(draw))),
                _ => (f, name, value.to_owned()),
            })
            .collect();
        Some(Answer::Ok(text(&answers)))
    }
}
