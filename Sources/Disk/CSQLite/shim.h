// For malloc_trim, which Swift's Glibc lacks.
#include <malloc.h>
#include <sqlite3.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <sys/vfs.h>

// Swift does not import C functions with variable arguments: those that are needed, with their arguments fixed.
static inline int decree_sqlite3_db_config(sqlite3 *database, int option, int value) {
    return sqlite3_db_config(database, option, value, (int *)0);
}

static inline int decree_sqlite3_count_no_memory(void) {
    return sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
}

static inline int decree_sqlite3_reserve_no_pages(void) {
    return sqlite3_config(SQLITE_CONFIG_PAGECACHE, (void *)0, 0, 0);
}

static inline int decree_sqlite3_seed_randomness(int seed) {
    return sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, seed, (sqlite3 *)0);
}

// preadv2 with RWF_NOWAIT, which the C library declares only with _GNU_SOURCE.
static inline long decree_read_without_waiting(int descriptor, void *bytes, size_t count, long offset) {
    extern ssize_t preadv2(int, const struct iovec *, int, off_t, int);
    struct iovec piece = {bytes, count};
    return preadv2(descriptor, &piece, 1, offset, 8);
}

// sync_file_range with SYNC_FILE_RANGE_WRITE or SYNC_FILE_RANGE_WAIT_BEFORE. It too is declared only with _GNU_SOURCE.
static inline int decree_write_back(int descriptor, long offset, long count, int only_waits) {
    extern int sync_file_range(int, __off64_t, __off64_t, unsigned);
    return sync_file_range(descriptor, offset, count, only_waits ? 1 : 2);
}

static inline void decree_prefetch(const void *address) {
    __builtin_prefetch(address);
}

// Swift's Glibc has neither statfs nor these requests of <linux/fs.h>.
static inline int decree_is_on_btrfs(const char *path) {
    struct statfs status;
    return statfs(path, &status) == 0 && (unsigned)status.f_type == 0x9123683EU;
}

// Sets FS_NOCOW_FL, which works only on an empty file. It excludes FS_COMPR_FL and FS_NOCOMP_FL.
static inline int decree_disable_copy_on_write(int descriptor) {
    int flags = 0;
    if (ioctl(descriptor, _IOR('f', 1, long), &flags) != 0) return -1;
    flags = (flags | 0x00800000) & ~0x00000404;
    return ioctl(descriptor, _IOW('f', 2, long), &flags);
}
