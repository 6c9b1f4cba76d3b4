/* The process that clock.rs tests. It answers each line of a word and a number with a number. */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static atomic_long steps_back, signals, latest[8], early, rounds[12], woken;

static long nanos(clockid_t clock)
{
    struct timespec time;
    return clock_gettime(clock, &time) ? -1 : time.tv_sec * 1000000000 + time.tv_nsec;
}

/* Counts the readings that are lower than one which any thread had completed before. */
static void *race(void *unused)
{
    const clockid_t clocks[] = {CLOCK_MONOTONIC, CLOCK_MONOTONIC_RAW, CLOCK_MONOTONIC_COARSE, CLOCK_BOOTTIME};
    for (unsigned turn = 0;; turn++) {
        clockid_t clock = clocks[turn % 4];
        long before = latest[clock], now = nanos(clock);
        steps_back += now < before;
        latest[clock] = now;
    }
    return unused;
}

static struct timespec spec(long time)
{
    return (struct timespec){time / 1000000000, time % 1000000000};
}

/* Waits for 60 ms in one way, again and again. Sets a bit in `early` if a wait fails or ends too soon. */
static void *keep_waiting(void *argument)
{
    const long way = (long)argument, span = 60000000;
    int epoll = epoll_create1(0), timer = timerfd_create(CLOCK_MONOTONIC, 0), pair[2];
    sem_t never;
    sem_init(&never, 0, 0);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    /* A socket counts in ticks of the kernel, which may be late. */
    setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 80000}, sizeof(struct timeval));
    for (;; rounds[way]++) {
        long due = nanos(CLOCK_MONOTONIC) + span, ticks = 0, failed = 0;
        struct timespec until = spec(due), duration = spec(span);
        struct itimerspec times[] = {{{0}, duration}, {{0}, until}, {spec(span / 3), spec(span / 3)}};
        struct epoll_event event;
        switch (way) {
        case 0: failed = nanosleep(&duration, NULL); break;
        case 1: failed = clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL); break;
        case 2: failed = !sem_clockwait(&never, CLOCK_MONOTONIC, &until) || errno != ETIMEDOUT; break;
        case 3: failed = poll(NULL, 0, 60); break;
        case 4: failed = pselect(0, NULL, NULL, NULL, &duration, NULL); break;
        case 5: failed = epoll_wait(epoll, &event, 1, 60); break;
        case 6: failed = read(pair[0], &ticks, 1) != -1 || errno != EAGAIN; break;
        case 7: failed = ppoll(NULL, 0, &duration, NULL); break;
        case 11: ualarm(span / 1000, 0), sigsuspend(&(sigset_t){0}); break;
        default:
            timerfd_settime(timer, way == 9 ? TFD_TIMER_ABSTIME : 0, &times[way - 8], NULL);
            for (long left = way == 10 ? 3 : 1; left > 0 && !failed; left -= ticks)
                failed = read(timer, &ticks, 8) != 8;
        }
        if (failed || nanos(CLOCK_MONOTONIC) < due)
            early |= 1 << way;
    }
    return NULL;
}

static long fewest_rounds(void)
{
    long fewest = rounds[0];
    for (int way = 1; way < 12; way++)
        fewest = rounds[way] < fewest ? rounds[way] : fewest;
    return fewest;
}

/* Waits on a condition variable until a time of day. Leaves in `woken` by how much that time has passed. */
static void *wait_until(void *due)
{
    pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct timespec until = spec((long)due);
    pthread_mutex_lock(&lock);
    while (!pthread_cond_timedwait(&never, &lock, &until))
        ;
    woken = nanos(CLOCK_REALTIME) - (long)due;
    return NULL;
}

static void count(int signal)
{
    signals += signal == SIGRTMAX;
}

/* Adds up the first page of the vDSO, which has the entries of its functions. */
static long vdso_sum(void)
{
    const unsigned char *vdso = (const void *)getauxval(AT_SYSINFO_EHDR);
    long sum = 0;
    for (int at = 0; at < 4096; at++)
        sum += vdso[at] * at;
    return sum;
}

int main(int argc, char **argv)
{
    char word[16];
    int number;
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGALRM);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    signal(SIGALRM, count);
    signal(SIGRTMAX, count);
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc > 1)
        printf("%ld\n", nanos(argv[1][0] - '0'));
    while (scanf("%15s %d", word, &number) == 2) {
        long answer = 0;
        struct timeval day;
        struct timezone zone;
        pthread_t thread;
        if (!strcmp(word, "clock"))
            answer = nanos(number);
        else if (!strcmp(word, "day") && !gettimeofday(&day, &zone))
            answer = day.tv_sec * 1000000000 + day.tv_usec * 1000;
        else if (!strcmp(word, "time"))
            answer = time(NULL) * 1000000000;
        else if (!strcmp(word, "fork") && fork()) /* The child answers from now on. */
            _exit(wait(NULL) < 0);
        else if (!strcmp(word, "exec"))
            execl(argv[0], argv[0], number ? "1" : "0", NULL);
        else if (!strcmp(word, "entry"))
            answer = vdso_sum();
        else if (!strcmp(word, "back"))
            answer = steps_back;
        else if (!strcmp(word, "signals"))
            answer = signals;
        else if (!strcmp(word, "early"))
            answer = early;
        else if (!strcmp(word, "rounds"))
            answer = fewest_rounds();
        else if (!strcmp(word, "woken"))
            answer = atomic_exchange(&woken, 0);
        else if (!strcmp(word, "until"))
            pthread_create(&thread, NULL, wait_until, (void *)(nanos(CLOCK_REALTIME) + number * 1000000L));
        else if (!strcmp(word, "wait"))
            for (long way = 0; way < 12; way++)
                pthread_create(&thread, NULL, keep_waiting, (void *)way);
        else if (!strcmp(word, "timer"))
            answer = timer_create(number, &(struct sigevent){.sigev_notify = SIGEV_NONE}, &(timer_t){0});
        else if (!strcmp(word, "repeat"))
            ualarm(1000, 1000), sigsuspend(&(sigset_t){0}), sigsuspend(&(sigset_t){0});
        else if (!strcmp(word, "ring")) /* io_uring_enter, which fails without a ring. */
            syscall(426, -1, 0, 0, 0, NULL, 0);
        else if (!strcmp(word, "race"))
            while (number--)
                pthread_create(&thread, NULL, race, NULL);
        printf("%ld\n", answer);
    }
    return 0;
}
