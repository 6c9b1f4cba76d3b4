//! The commands of `harness` that only read. This is the whole program on other platforms than Linux.

fn main() -> std::process::ExitCode {
    reader::commands::main(reader::manual!()).into()
}
