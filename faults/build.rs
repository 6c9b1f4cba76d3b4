//! Compiles the clock shim (`shim/clock.c`) into a shared object, which `src/clock/page.rs` embeds.
//!
//! Nothing can be preloaded into a static program, so a static build also links the shim into the program itself.

use std::env;
use std::path::PathBuf;
use std::process::Command;

const SOURCE: &str = "shim/clock.c";
/// A static program runs beside any glibc, so its shared object must load there too. Without libc on the command line,
/// the object asks for no versions of symbols. Before glibc 2.34, `dlsym` is in libdl.
const ANY_GLIBC: &[&str] = &["-nodefaultlibs", "-lgcc", "-Wl,--no-as-needed", "-l:libdl.so.2"];

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    let variable = |name| env::var(name).unwrap_or_default();
    let is_static = variable("CARGO_CFG_TARGET_ENV") == "gnu"
        && variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static");
    let mut build = cc::Build::new();
    build.pic(true).opt_level(2);

    // `Build::compile` only makes archives, so here `cc` only finds the compiler and its flags.
    let compiler = build.get_compiler().to_command();
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("clock.so");
    let mut command = Command::new(compiler.get_program());
    command.args(compiler.get_args().filter(|flag| *flag != "-static"));
    command.args(["-shared", "-fvisibility=default", "-Wall", "-Wextra", SOURCE, "-o"]).arg(out);
    match command.args(if is_static { ANY_GLIBC } else { &["-ldl"] }).status() {
        Ok(status) if status.success() => {}
        Ok(status) => println!("cargo::error=the clock shim does not compile ({status})"),
        Err(error) => println!("cargo::error=there is no C compiler for the clock shim: {error}"),
    }
    if is_static {
        // The whole archive is linked, so that its functions are defined before the linker searches libc.
        build.define("LINKED_IN", None).link_lib_modifier("+whole-archive");
        build.file(SOURCE).compile("clock_shim");
    }
}
