// Preloaded into each server: counts its flushes and adds FLUSH_DELAY_NS to each.
// The count is a native 64-bit integer in the existing file FLUSH_COUNT_FILE.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*real_fsync)(int);
static int (*real_fdatasync)(int);
static uint64_t *count;
static long delay_ns;

__attribute__((constructor)) static void initialize(void) {
    const char *path = getenv("FLUSH_COUNT_FILE");
    const char *delay = getenv("FLUSH_DELAY_NS");
    if (!path || !delay) abort();
    int file = open(path, O_RDWR);
    count = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (count == MAP_FAILED) abort();
    close(file);
    delay_ns = atol(delay);
    real_fsync = dlsym(RTLD_NEXT, "fsync");
    real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
}

static void before_flush(void) {
    __atomic_fetch_add(count, 1, __ATOMIC_RELAXED);
    struct timespec left = {0, delay_ns};
    while (delay_ns > 0 && nanosleep(&left, &left) != 0 && errno == EINTR) {}
}

int fsync(int file) {
    before_flush();
    return real_fsync(file);
}

int fdatasync(int file) {
    before_flush();
    return real_fdatasync(file);
}
