//! The `harness` program. Its commands are in the library, in `commands`.

use report::commands::Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    Allocator::limit_arenas();
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    use_built_in_name_services();
    #[cfg(target_os = "linux")]
    report::terminal::program::register("");
    #[cfg(target_os = "linux")]
    return harness::main(report::manual!("..")).into();
    #[cfg(not(target_os = "linux"))]
    report::commands::main(report::manual!("..")).into()
}

/// Makes glibc ignore `/etc/nsswitch.conf`. For any service but `files` and `dns`, a static program would load a library
/// of the machine's glibc, and may crash if that is another version than its own.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
fn use_built_in_name_services() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    for database in [c"passwd", c"group", c"initgroups", c"hosts"] {
        let services = if database == c"hosts" { c"files dns" } else { c"files" };
        // SAFETY: both strings end with a zero, and no other thread exists that could look up a name.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}
