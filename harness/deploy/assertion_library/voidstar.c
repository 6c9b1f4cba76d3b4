// Stands in for /usr/lib/libvoidstar.so in a container.
//
// An Antithesis SDK that finds that library gives it all assertions, and outside their platform the real library drops
// them. This one appends them to the file that the harness reads. Hiding the library would not do: some SDKs end the
// process if it exists and does not load, and instrumented programs are linked to it.
//
// It uses only `getenv` and `syscall` of the process's libc, which are the same in glibc and musl.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

// The file is opened for each line, because a program may close descriptors that it does not know.
void fuzz_json_data(const char *text, size_t length) {
    const char *path = getenv("ANTITHESIS_SDK_LOCAL_OUTPUT");
    // A program that `su` or `env -i` has started lacks the variable.
    if (!path || !*path) path = "/run/harness/local.jsonl";
    long file = syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (file < 0) return;
    // The next writer may be another user.
    syscall(SYS_fchmod, file, 0666);
    struct iovec line[] = {{(void *)text, length}, {"\n", 1}};
    syscall(SYS_writev, file, line, 2);
    syscall(SYS_close, file);
}

uint64_t fuzz_get_random(void) {
    uint64_t number = 0;
    syscall(SYS_getrandom, &number, sizeof number, 0);
    return number;
}

bool fuzz_coin_flip(void) { return fuzz_get_random() & 1; }

int fuzz_getchar(void) { return fuzz_get_random() & 0xff; }

void fuzz_exit(int code) { syscall(SYS_exit_group, code); }

// Coverage and other output are not used. These functions ignore their arguments, and 0 is a valid result for each.
#define IGNORED(name) \
    size_t name(void) { return 0; }

IGNORED(fuzz_flush)
IGNORED(fuzz_getblob)
IGNORED(fuzz_set_source_name)
IGNORED(fuzz_info_message)
IGNORED(fuzz_info_data)
IGNORED(fuzz_error_message)
IGNORED(fuzz_error_data)
IGNORED(fuzz_png)
IGNORED(fuzz_bytes)
IGNORED(fuzz_kv32_pairs)
IGNORED(init_coverage_module)
IGNORED(notify_coverage)
IGNORED(__sanitizer_cov_trace_pc_guard_init)
IGNORED(__sanitizer_cov_trace_pc_guard)
IGNORED(__sanitizer_cov_trace_pc_guard_internal)
