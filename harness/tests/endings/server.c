// A correct store that ends in a given way: server DATA HOW WHEN. See `main.rs`.
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define IS(word, text) (strcmp(word, text) == 0)

struct record {
    char key[32], value[31], is_whole;
};

static volatile sig_atomic_t is_stopping;
static pid_t helper;

static void stop(int signal) {
    is_stopping = signal;
}

// The helper inherits the socket and the output. That it aborts must not count against the server.
static void start_helper(void) {
    helper = fork();
    if (helper != 0) return;
    pause();
    abort();
}

static void end(const char *how) {
    // In this time, the supervisor sees a new process, and a reader that has got SIGTERM ends.
    usleep(400000);
    fputs("ending\n", stderr);
    if (IS(how, "Error")) exit(3);
    if (IS(how, "Signal")) raise(SIGSEGV);
    if (IS(how, "Exception")) {
        fputs("Traceback (most recent call last):\n  File \"a.py\", line 1\nKeyError: 7\n", stderr);
        exit(1);
    }
    if (IS(how, "Panic")) {
        fputs("thread 'main' panicked at a.rs:1:1:\nno term\n", stderr);
        exit(101);
    }
    if (IS(how, "Sanitizer")) {
        fputs("==7==ERROR: LeakSanitizer: detected memory leaks\n", stderr);
        exit(1);
    }
    if (helper) kill(helper, SIGABRT);
    wait(NULL);
    exit(0);
}

// Returns whether the client has sent a request.
static int answer(int client, int log) {
    char request[2000] = "";
    struct record wanted = {.is_whole = 1}, stored;
    if (poll(&(struct pollfd){client, POLLIN, 0}, 1, 1000) < 1) return 0;
    if (read(client, request, sizeof request - 1) < 1) return 0;
    if (sscanf(request, "PUT %31[^?]?%30s", wanted.key, wanted.value) == 2) {
        close(creat("writing", 0600));
        off_t size = lseek(log, 0, SEEK_END);
        if (pwrite(log, &wanted, sizeof wanted, size - size % sizeof wanted) < 0 || fsync(log)) exit(9);
        unlink("writing");
    } else {
        sscanf(request, "GET %31s", wanted.key);
        lseek(log, 0, SEEK_SET);
        while (read(log, &stored, sizeof stored) == sizeof stored) {
            if (stored.is_whole == 1 && IS(stored.key, wanted.key)) wanted = stored;
        }
    }
    dprintf(client, "HTTP/1.1 %d -\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s",
            *wanted.value ? 200 : 404, strlen(wanted.value), wanted.value);
    return 1;
}

int main(int count, char **words) {
    if (count != 4 || chdir(words[1])) return 9;
    const char *how = words[2], *when = words[3];
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, stop);
    int is_first = access("log", F_OK) != 0;
    int log = open("log", O_RDWR | O_CREAT, 0600);
    fsync(open(".", O_RDONLY));
    if (is_first && IS(when, "Start")) end(how);
    // A sandbox has process IDs of its own.
    if (getppid() <= 2 && unlink("writing") == 0) end(how);

    int listener = socket(AF_INET, SOCK_STREAM, 0), requests = 0;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 9;
    start_helper();
    while (!is_stopping) {
        if (poll(&(struct pollfd){listener, POLLIN, 0}, 1, 100) < 1) continue;
        int client = accept(listener, NULL, NULL);
        requests += answer(client, log);
        close(client);
        if (is_first && IS(when, "Work") && requests == 6) end(how);
    }
    end(is_first && strstr(when, "Stop") ? how : "Cleanly");
}
