/* Gives a node its own clocks: this library is preloaded into the node's process and answers in place of libc when
 * the node asks for the time. A static build of the harness cannot preload it, and contains it instead (LINKED_IN).
 *
 * The offsets to the machine's clocks are in a page that the harness writes. The node maps this page read-only, and a
 * second page in which it counts its answers. The counters prove that a fault had an effect. src/clock/page.rs
 * describes the layout, and must agree with `struct control` and `struct evidence` below.
 *
 * Invariants:
 *  - the steady clocks (MONOTONIC, its raw and coarse forms, BOOTTIME) never go back within a process, whatever the
 *    page contains and however threads race: each clock remembers its highest answer, and never gives a lower one;
 *  - no function here allocates memory, takes a lock or waits, so all of them may be called from a signal handler
 *    and before main. The functions of libc that they need are looked up once, when the library is loaded;
 *  - without a page, or with a page of another version, nothing changes.
 *
 * Waiting. The kernel measures waits by the machine's clocks. Waits for a length of time are passed on unchanged,
 * except for epoll_wait, whose timeout is divided by the rate: a node with a fast clock also waits for a shorter
 * time. By its own clock, a node with a slow clock wakes up too early from the other waits. That is harmless if it
 * checks the clock and waits for the rest, as event loops do. These waits are wrong by at most the rate of the clock.
 * A wait until a point in time of a steady clock would be wrong by everything that the clock has gained so far, which
 * has no bound. Such points are therefore translated, in the futexes of Rust's standard library and in
 * clock_nanosleep.
 *
 * Limits: programs that ask the kernel directly (other static programs, Go, direct calls of the vDSO) are not
 * affected. Clocks of processor time are not changed. The points in time that are passed to timerfd_settime,
 * pthread_cond_timedwait, sem_timedwait and similar functions are not translated, so this fault must not be used with
 * programs that wait by them. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define PAGE 4096
#define VERSION 1
#define SECOND 1000000000LL
#define MILLION 1000000LL
/* The harness changes a page at most a few times per second, so a reader hardly ever has to retry even once. */
#define READ_ATTEMPTS 100

struct skew {
    _Atomic int64_t anchor;       /* time of the machine's CLOCK_MONOTONIC, in nanoseconds like the next two */
    _Atomic int64_t steady_ahead; /* how far the steady clocks are ahead at the anchor */
    _Atomic int64_t wall_ahead;   /* how far the wall clock is ahead at the anchor */
    _Atomic int64_t rate_ppm;     /* how much too fast all clocks run after the anchor, in parts per million */
};

struct control {
    _Atomic uint64_t version;
    _Atomic uint64_t epoch; /* slot `epoch % 2` is in effect; the other one may be incomplete */
    struct skew slots[2];
};

struct evidence {
    _Atomic uint64_t pid;            /* the last process that opened the page */
    _Atomic uint64_t wall_answers;   /* how often the wall clock was read */
    _Atomic uint64_t wall_off;       /* how many of these answers differed from the machine's clock */
    _Atomic int64_t wall_ahead;      /* how far the last answer was ahead */
    _Atomic uint64_t steady_answers; /* how often a steady clock was read */
    _Atomic uint64_t steady_off;     /* how many of these answers were given while the rate was wrong */
    _Atomic int64_t steady_ahead;    /* how far the last answer was ahead */
};

typedef int (*clock_gettime_fn)(clockid_t, struct timespec *);
typedef int (*clock_nanosleep_fn)(clockid_t, int, const struct timespec *, struct timespec *);
typedef int (*epoll_wait_fn)(int, struct epoll_event *, int, int);

/* src/clock/program.rs recognizes a program that contains this library by the name of the section. */
__attribute__((section(".harness.clock"))) static const struct control *control;
static struct evidence *evidence;
static clock_gettime_fn libc_clock_gettime;
static clock_nanosleep_fn libc_clock_nanosleep;
static epoll_wait_fn libc_epoll_wait;

/* The highest answer of each steady clock; see `place_of`. */
static _Atomic int64_t highest[4];

/* ---- system calls, without libc -------------------------------------------------------------------------------- */

#if defined(__x86_64__)
static long kernel(long n, long a, long b, long c, long d, long e, long f)
{
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    register long r9 __asm__("r9") = f;
    long result;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(n), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return result;
}
#elif defined(__aarch64__)
static long kernel(long n, long a, long b, long c, long d, long e, long f)
{
    register long x8 __asm__("x8") = n;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    register long x5 __asm__("x5") = f;
    __asm__ volatile("svc 0"
                     : "+r"(x0)
                     : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5)
                     : "memory");
    return x0;
}
#else
#error "the clock shim knows the system calls of x86_64 and aarch64 only"
#endif

static long checked(long result)
{
    if (result < 0 && result >= -4095) {
        errno = (int)-result;
        return -1;
    }
    return result;
}

/* ---- the machine's time and the node's ------------------------------------------------------------------------- */

static int64_t nanos(const struct timespec *time)
{
    return (int64_t)time->tv_sec * SECOND + time->tv_nsec;
}

static struct timespec timespec_of(int64_t nanos)
{
    struct timespec time = {.tv_sec = nanos / SECOND, .tv_nsec = nanos % SECOND};
    if (time.tv_nsec < 0) {
        time.tv_nsec += SECOND;
        time.tv_sec -= 1;
    }
    return time;
}

static int machine_clock(clockid_t clock, struct timespec *time)
{
    if (libc_clock_gettime)
        return libc_clock_gettime(clock, time);
    return (int)checked(kernel(SYS_clock_gettime, clock, (long)time, 0, 0, 0, 0));
}

static int64_t machine_now(clockid_t clock)
{
    struct timespec time = {0, 0};
    machine_clock(clock, &time);
    return nanos(&time);
}

/* How far the node's steady clocks and wall clock are ahead of the machine's now, and how much too fast they run. */
struct shift {
    int64_t steady, wall, rate_ppm;
};

static struct shift shift_now(void)
{
    struct shift shift = {0, 0, 0};
    if (!control)
        return shift;
    for (int attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
        uint64_t epoch = atomic_load(&control->epoch);
        const struct skew *skew = &control->slots[epoch % 2];
        int64_t anchor = atomic_load(&skew->anchor);
        shift.steady = atomic_load(&skew->steady_ahead);
        shift.wall = atomic_load(&skew->wall_ahead);
        shift.rate_ppm = atomic_load(&skew->rate_ppm);
        if (atomic_load(&control->epoch) != epoch)
            continue;
        if (shift.rate_ppm) {
            int64_t since = machine_now(CLOCK_MONOTONIC) - anchor;
            int64_t gained = (int64_t)((__int128)since * shift.rate_ppm / MILLION);
            shift.steady += gained;
            shift.wall += gained;
        }
        break;
    }
    return shift;
}

/* The index of a steady clock in `highest`; -1 for other clocks. */
static int place_of(clockid_t clock)
{
    switch (clock) {
    case CLOCK_MONOTONIC: return 0;
    case CLOCK_MONOTONIC_RAW: return 1;
    case CLOCK_MONOTONIC_COARSE: return 2;
    case CLOCK_BOOTTIME: return 3;
    default: return -1;
    }
}

static int is_wall(clockid_t clock)
{
    return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;
}

/* Returns `value`, or the highest earlier answer if that is higher. */
static int64_t never_back(int place, int64_t value)
{
    int64_t before = atomic_load(&highest[place]);
    while (before < value)
        if (atomic_compare_exchange_weak(&highest[place], &before, value))
            return value;
    return before;
}

static int64_t wall_answer(int64_t machine)
{
    struct shift shift = shift_now();
    if (evidence) {
        atomic_fetch_add(&evidence->wall_answers, 1);
        if (shift.wall)
            atomic_fetch_add(&evidence->wall_off, 1);
        atomic_store(&evidence->wall_ahead, shift.wall);
    }
    return machine + shift.wall;
}

static int64_t steady_answer(int place, int64_t machine)
{
    struct shift shift = shift_now();
    if (evidence) {
        atomic_fetch_add(&evidence->steady_answers, 1);
        if (shift.rate_ppm)
            atomic_fetch_add(&evidence->steady_off, 1);
        atomic_store(&evidence->steady_ahead, shift.steady);
    }
    return never_back(place, machine + shift.steady);
}

/* ---- what the node calls --------------------------------------------------------------------------------------- */

int clock_gettime(clockid_t clock, struct timespec *time)
{
    int result = machine_clock(clock, time);
    if (result != 0 || !control)
        return result;
    if (is_wall(clock))
        *time = timespec_of(wall_answer(nanos(time)));
    else if (place_of(clock) >= 0)
        *time = timespec_of(steady_answer(place_of(clock), nanos(time)));
    return 0;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone)
{
    if (zone)
        memset(zone, 0, sizeof(struct timezone));
    struct timespec now = timespec_of(wall_answer(machine_now(CLOCK_REALTIME)));
    time->tv_sec = now.tv_sec;
    time->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *place)
{
    time_t now = timespec_of(wall_answer(machine_now(CLOCK_REALTIME))).tv_sec;
    if (place)
        *place = now;
    return now;
}

int timespec_get(struct timespec *time, int base)
{
    if (base != TIME_UTC)
        return 0;
    *time = timespec_of(wall_answer(machine_now(CLOCK_REALTIME)));
    return base;
}

/* Translates a point in time of the node's clock into one of the machine's clock, assuming that the rate does not
 * change until then. Points after the year 2200 mean "never" and are returned unchanged, because they would not fit
 * into nanoseconds. */
static struct timespec machine_moment(clockid_t clock, const struct timespec *moment)
{
    if (!control || moment->tv_sec > 7258118400)
        return *moment;
    struct shift shift = shift_now();
    int64_t machine = machine_now(clock);
    int64_t left = nanos(moment) - machine - (is_wall(clock) ? shift.wall : shift.steady);
    int64_t scaled = (int64_t)((__int128)left * MILLION / (MILLION + shift.rate_ppm));
    return timespec_of(machine + (scaled > 0 ? scaled : 0));
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *request, struct timespec *left)
{
    struct timespec moment;
    if ((flags & TIMER_ABSTIME) && (is_wall(clock) || place_of(clock) >= 0)) {
        moment = machine_moment(clock, request);
        request = &moment;
    }
    if (libc_clock_nanosleep)
        return libc_clock_nanosleep(clock, flags, request, left);
    return (int)-kernel(SYS_clock_nanosleep, clock, flags, (long)request, (long)left, 0, 0);
}

int epoll_wait(int epoll, struct epoll_event *events, int most, int milliseconds)
{
    int64_t rate = shift_now().rate_ppm;
    if (milliseconds > 0 && rate) {
        int64_t divisor = MILLION + rate;
        milliseconds = (int)((milliseconds * MILLION + divisor - 1) / divisor);
    }
    if (libc_epoll_wait)
        return libc_epoll_wait(epoll, events, most, milliseconds);
    return (int)checked(kernel(SYS_epoll_pwait, epoll, (long)events, most, milliseconds, 0, 8));
}

/* Rust's standard library calls this to wait on futexes until a point in time of CLOCK_MONOTONIC. */
long syscall(long number, ...)
{
    va_list list;
    long a[6];
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        a[i] = va_arg(list, long);
    va_end(list);
    if (number == SYS_clock_gettime)
        return clock_gettime((clockid_t)a[0], (struct timespec *)a[1]);
    struct timespec moment;
    if (number == SYS_futex && (a[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && a[3]) {
        clockid_t clock = a[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
        moment = machine_moment(clock, (const struct timespec *)a[3]);
        a[3] = (long)&moment;
    }
    return checked(kernel(number, a[0], a[1], a[2], a[3], a[4], a[5]));
}

/* ---- opening the page ------------------------------------------------------------------------------------------ */

/* The priority puts this before the constructors of a program that contains the library. They may run a whole node. */
__attribute__((constructor(101))) static void take_page(void)
{
#ifdef LINKED_IN
    /* Static glibc has this second name for its own function, which uses the vDSO. Waits go straight to the kernel. */
    extern int __clock_gettime(clockid_t, struct timespec *);
    libc_clock_gettime = __clock_gettime;
#else
    libc_clock_gettime = (clock_gettime_fn)dlsym(RTLD_NEXT, "clock_gettime");
    libc_clock_nanosleep = (clock_nanosleep_fn)dlsym(RTLD_NEXT, "clock_nanosleep");
    libc_epoll_wait = (epoll_wait_fn)dlsym(RTLD_NEXT, "epoll_wait");
#endif
    const char *path = getenv("HARNESS_CLOCK_PAGE");
    if (!path)
        return;
    int file = open(path, O_RDWR | O_CLOEXEC);
    if (file < 0)
        return;
    const void *first = mmap(NULL, PAGE, PROT_READ, MAP_SHARED, file, 0);
    void *second = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, file, PAGE);
    close(file);
    if (first == MAP_FAILED || second == MAP_FAILED)
        return;
    const struct control *found = first;
    if (atomic_load(&found->version) != VERSION)
        return;
    evidence = second;
    control = found;
    atomic_store(&evidence->pid, (uint64_t)getpid());
}
