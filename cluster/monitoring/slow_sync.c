/* A slow disk for `.ci/monitoring`, to be preloaded into a node. While the file that SYNC_DELAY_FILE names exists, each
 * fdatasync first waits for as many milliseconds as the file says. Removing the file ends the wait. */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { STEP_MS = 50 };

static long delay_ms(void) {
    const char *path = getenv("SYNC_DELAY_FILE");
    FILE *file = path ? fopen(path, "r") : NULL;
    if (!file) return 0;
    long delay;
    if (fscanf(file, "%ld", &delay) != 1) delay = 0;
    fclose(file);
    return delay;
}

int fdatasync(int descriptor) {
    for (long waited = 0; waited < delay_ms(); waited += STEP_MS) usleep(STEP_MS * 1000);
    return (int)syscall(SYS_fdatasync, descriptor);
}
