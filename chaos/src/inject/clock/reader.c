// For tests.rs. Answers each line with the offsets of its clocks from the kernel's, in tenths of a second.
// Meanwhile threads read the clocks without a pause, and get signals.
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static volatile sig_atomic_t handled;

static void handle(int signal) { handled++; }

static void *spin(void *unused) {
    struct timeval value;
    struct timespec spec;
    for (;;) {
        time(NULL);
        gettimeofday(&value, NULL);
        clock_gettime(CLOCK_REALTIME, &spec);
    }
    return unused;
}

static double of_kernel(clockid_t clock) {
    struct timespec spec;
    syscall(SYS_clock_gettime, clock, &spec);
    return spec.tv_sec + spec.tv_nsec / 1e9;
}

static double of_clock_gettime(clockid_t clock) {
    struct timespec spec;
    return clock_gettime(clock, &spec) == 0 && spec.tv_nsec < 1000000000 ? spec.tv_sec + spec.tv_nsec / 1e9 : 0;
}

static double of_gettimeofday(clockid_t unused) {
    struct timeval value;
    return gettimeofday(&value, NULL) == 0 && value.tv_usec < 1000000 ? value.tv_sec + value.tv_usec / 1e6 : 0;
}

// With the fraction that `time` lacks.
static double of_time(clockid_t clock) {
    for (;;) {
        time_t stored;
        double before = of_clock_gettime(clock);
        time_t returned = time(&stored);
        if (before == of_clock_gettime(clock)) return returned == stored ? returned + fmod(before, 1) : 0;
    }
}

static long offset(double (*read)(clockid_t), clockid_t clock) {
    for (;;) {
        double before = of_kernel(clock);
        double value = read(clock);
        if (of_kernel(clock) - before < 0.02) return lround((value - before) * 10);
    }
}

static void answer(void) {
    handled = 0;
    raise(SIGRTMIN);
    dprintf(1, "realtime %ld coarse %ld tai %ld gettimeofday %ld time %ld monotonic %ld signals %d\n",
            offset(of_clock_gettime, CLOCK_REALTIME), offset(of_clock_gettime, CLOCK_REALTIME_COARSE),
            offset(of_clock_gettime, CLOCK_TAI), offset(of_gettimeofday, CLOCK_REALTIME), offset(of_time, CLOCK_REALTIME_COARSE),
            offset(of_clock_gettime, CLOCK_MONOTONIC), handled);
}

static void ignore(int signal) {}

int main(int count, char **arguments) {
    signal(SIGRTMIN, handle);
    signal(SIGURG, ignore);
    answer();
    pthread_t threads[2];
    for (int index = 0; index < 2; index++) pthread_create(&threads[index], NULL, spin, NULL);
    for (char line[16]; fgets(line, sizeof line, stdin);) {
        pthread_kill(threads[0], SIGURG);
        if (line[0] == 'e') {
            execv(arguments[0], arguments);
        } else if (line[0] != 'f') {
            answer();
        } else if (fork() == 0) {
            answer();
            _exit(0);
        } else {
            wait(NULL);
        }
    }
}
