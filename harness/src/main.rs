//! The `harness` program. Its commands are in the library, in `commands`.

fn main() -> std::process::ExitCode {
    harness::commands::main().into()
}
