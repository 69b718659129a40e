// Preloaded into each server: counts its flushes, adds FLUSH_DELAY_NS to each, and logs the slow ones.
// The existing file FLUSH_COUNT_FILE has two native 64-bit integers: the count, and the delay, which the benchmark may change.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

constexpr double SLOW_SECONDS = 0.01;

static int (*real_fsync)(int);
static int (*real_fdatasync)(int);
static struct {
    uint64_t count;
    int64_t delay_ns;
} *shared;

[[gnu::constructor]] static void initialize() {
    const char *path = getenv("FLUSH_COUNT_FILE");
    const char *delay = getenv("FLUSH_DELAY_NS");
    if (!path || !delay) abort();
    int file = open(path, O_RDWR);
    shared = mmap(nullptr, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (shared == MAP_FAILED) abort();
    close(file);
    shared->delay_ns = atol(delay);
    real_fsync = dlsym(RTLD_NEXT, "fsync");
    real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
}

static double now() {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static int flush(int (*real)(int), int file) {
    __atomic_fetch_add(&shared->count, 1, __ATOMIC_RELAXED);
    long delay_ns = __atomic_load_n(&shared->delay_ns, __ATOMIC_RELAXED);
    struct timespec left = {0, delay_ns};
    while (delay_ns > 0 && nanosleep(&left, &left) != 0 && errno == EINTR) {}
    double start = now();
    int result = real(file);
    double end = now();
    if (result == 0 && end - start >= SLOW_SECONDS) dprintf(STDERR_FILENO, "slow flush %.4f %.4f\n", start, end);
    return result;
}

int fsync(int file) {
    return flush(real_fsync, file);
}

int fdatasync(int file) {
    return flush(real_fdatasync, file);
}
