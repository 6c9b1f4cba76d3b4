//! The examples of `docs/test/library.md`.

mod bag;
mod semaphore;
mod stack;

#[test]
fn the_page_shows_the_examples_that_run() {
    let page = include_str!("../../../../docs/test/library.md");
    for example in [include_str!("stack.rs"), include_str!("semaphore.rs"), include_str!("bag.rs")]
    {
        assert!(page.contains(example), "{example}");
    }
}
