//! The commands of `harness` that only read. This is the whole program on other platforms than Linux.

use report::commands::Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    Allocator::limit_arenas();
    report::commands::main(report::manual!("../..")).into()
}
