// A library for LD_PRELOAD that gives PostgreSQL a slow disk, like a network disk, while the file
// SWITCH exists. The compiler's command line defines the names in capitals.
//
// - A read takes READ_MICROS. The reads of different processes overlap.
// - posix_fadvise(POSIX_FADV_WILLNEED) starts a read in the background. The next read of that page
//   by the same process only waits for the remaining time. No other read is cached.
// - The disk starts at most READS_PER_SECOND reads, including those in the background. 0 is no limit.
// - A flush takes FLUSH_MICROS longer. Writes go to the cache of the operating system, as usual.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { page_size = 8192, advised_max = 16381, micros_per_second = 1000000 };

// The pages that this process has announced. A collision forgets the older one.
static struct page {
    int file;
    off_t number;
    int64_t ready;
} advised[advised_max];

// When the disk can start its next read. The processes of the server inherit this memory.
static _Atomic int64_t *next_start;

__attribute__((constructor)) static void share_memory(void) {
    int flags = MAP_SHARED | MAP_ANONYMOUS;
    next_start = mmap(NULL, sizeof *next_start, PROT_READ | PROT_WRITE, flags, -1, 0);
    if (next_start == MAP_FAILED) abort();
}

static bool is_slow(void) {
    int saved_errno = errno;
    bool exists = access(SWITCH, F_OK) == 0;
    errno = saved_errno;
    return exists;
}

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * micros_per_second + time.tv_nsec / 1000;
}

static void sleep_until(int64_t deadline) {
    if (deadline <= now()) return;
    struct timespec time = {deadline / micros_per_second, deadline % micros_per_second * 1000};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL) == EINTR) {}
}

// Returns the time at which the data arrives.
static int64_t start_read(void) {
    int64_t start = now();
#if READS_PER_SECOND > 0
    int64_t free_at = *next_start;
    do {
        if (start < free_at) start = free_at;
    } while (!atomic_compare_exchange_weak(next_start, &free_at,
                                           start + micros_per_second / READS_PER_SECOND));
#endif
    return start + READ_MICROS;
}

static struct page *place_of(int file, off_t number) {
    return &advised[(number + file * 1009) % advised_max];
}

// Returns when an announced page arrives, or 0. Advice expires, because descriptors are reused.
static int64_t take_advice(int file, off_t number) {
    struct page *page = place_of(file, number);
    if (page->file != file || page->number != number) return 0;
    int64_t ready = page->ready;
    page->ready = 0;
    return now() < ready + micros_per_second ? ready : 0;
}

static void delay_read(int file, off_t offset, size_t size) {
    if (file < 0 || offset < 0 || !is_slow()) return;
    bool needs_read = false;
    int64_t last = 0;
    for (off_t number = offset / page_size; number * page_size < offset + (off_t)size; number++) {
        int64_t ready = take_advice(file, number);
        if (ready == 0) needs_read = true;
        if (ready > last) last = ready;
    }
    sleep_until(needs_read ? start_read() : last);
}

static void delay_flush(void) {
    if (is_slow()) sleep_until(now() + FLUSH_MICROS);
}

int posix_fadvise(int file, off_t offset, off_t size, int advice) {
    static int (*original)(int, off_t, off_t, int);
    if (!original) original = dlsym(RTLD_NEXT, "posix_fadvise");
    if (advice == POSIX_FADV_WILLNEED && file >= 0 && offset >= 0 && is_slow()) {
        int64_t ready = start_read();
        for (off_t number = offset / page_size; number * page_size < offset + size; number++) {
            *place_of(file, number) = (struct page){file, number, ready};
        }
    }
    return original(file, offset, size, advice);
}

ssize_t pread(int file, void *buffer, size_t size, off_t offset) {
    static ssize_t (*original)(int, void *, size_t, off_t);
    if (!original) original = dlsym(RTLD_NEXT, "pread");
    delay_read(file, offset, size);
    return original(file, buffer, size, offset);
}

// PostgreSQL 17 and later read adjacent pages with one call.
ssize_t preadv(int file, const struct iovec *buffers, int count, off_t offset) {
    static ssize_t (*original)(int, const struct iovec *, int, off_t);
    if (!original) original = dlsym(RTLD_NEXT, "preadv");
    size_t size = 0;
    for (int index = 0; index < count; index++) size += buffers[index].iov_len;
    delay_read(file, offset, size);
    return original(file, buffers, count, offset);
}

int fsync(int file) {
    static int (*original)(int);
    if (!original) original = dlsym(RTLD_NEXT, "fsync");
    delay_flush();
    return original(file);
}

int fdatasync(int file) {
    static int (*original)(int);
    if (!original) original = dlsym(RTLD_NEXT, "fdatasync");
    delay_flush();
    return original(file);
}
