//! The examples of `docs/test/rust.md`.

mod bag;
mod semaphore;
mod stack;

#[test]
fn the_page_shows_the_example_that_runs() {
    let page = include_str!("../../../../docs/test/rust.md");
    let example = include_str!("stack.rs");
    assert!(page.contains(example), "{example}");
}
