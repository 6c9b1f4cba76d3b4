//! Compiles `assertion_library/voidstar.c` into a shared object, which `src/containers/instrumented.rs` embeds.

use std::env;
use std::path::PathBuf;
use std::process::Command;

const SOURCE: &str = "assertion_library/voidstar.c";
/// The object names no libc and no versions of symbols, so it loads beside any glibc and beside musl.
const ANY_LIBC: &[&str] = &["-nostdlib", "-fno-stack-protector", "-Wl,-soname,libvoidstar.so"];

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    let compiler = cc::Build::new().pic(true).opt_level(2).get_compiler().to_command();
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("voidstar.so");
    let mut command = Command::new(compiler.get_program());
    command.args(compiler.get_args().filter(|flag| *flag != "-static"));
    command.args(["-shared", "-fvisibility=default", "-Wall", "-Wextra", SOURCE, "-o"]).arg(out);
    match command.args(ANY_LIBC).status() {
        Ok(status) if status.success() => {}
        Ok(status) => println!("cargo::error={SOURCE} does not compile ({status})"),
        Err(error) => println!("cargo::error=there is no C compiler for {SOURCE}: {error}"),
    }
}
