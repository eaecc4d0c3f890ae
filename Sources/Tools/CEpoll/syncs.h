// Linux's seccomp user notifications. Swift can't call their variadic functions or expand their macros.
#pragma once
#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#if defined(__x86_64__)
#define NATIVE_AUDIT_ARCH AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define NATIVE_AUDIT_ARCH AUDIT_ARCH_AARCH64
#endif

/// Makes each fsync and fdatasync of this thread, and of the processes that it starts, wait for `release_call`. With `writes`, so does each
/// write, pwrite and ftruncate. This can't be undone. Returns the descriptor that announces the calls, or a negated error number.
static inline int intercept_calls(bool writes) {
#ifdef NATIVE_AUDIT_ARCH
    // The filter reads no arguments, so the kernel caches its verdict and skips it for all other calls.
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, NATIVE_AUDIT_ARCH, 0, 6),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 6, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 5, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_write, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_ftruncate, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, writes ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
    // SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, which headers before Linux 5.19 lack. Without it, a signal restarts the delay or fails the sync.
    unsigned long wait_killable = 1UL << 5;
    // Without SPEC_ALLOW, a kernel may turn on mitigations that slow down all of a filtered process.
    unsigned long flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW | wait_killable;
    // A thread that can't gain privileges needs none to install a filter.
    if (prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) != 0) return -errno;
    long listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    if (listener < 0) return -errno;
    // SECCOMP_IOCTL_NOTIF_SET_FLAGS with SYNC_WAKE_UP makes the many short waits of writes cheaper. Linux has it from 6.6 on.
    if (writes) ioctl((int)listener, SECCOMP_IOW(4, __u64), 1UL);
    return (int)listener;
#else
    return -ENOSYS;
#endif
}

/// A system call that waits.
struct file_call {
    uint64_t id;
    uint32_t thread;
    int32_t descriptor;
    bool is_sync;
    /// The bytes that any other call changes. The offset is -1 for the descriptor's position.
    int64_t offset;
    int64_t length;
};

/// Takes the next waiting call. Fails if its thread has been killed or interrupted meanwhile.
static inline int receive_call(int listener, struct file_call *call) {
    struct seccomp_notif notice;
    memset(&notice, 0, sizeof notice);
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &notice) != 0) return -1;
    int number = notice.data.nr;
    const __u64 *arguments = notice.data.args;
    *call = (struct file_call){
        .id = notice.id,
        .thread = notice.pid,
        .descriptor = (int32_t)arguments[0],
        .is_sync = number == SYS_fsync || number == SYS_fdatasync,
        .offset = number == SYS_write ? -1 : (int64_t)arguments[number == SYS_ftruncate ? 1 : 3],
        .length = number == SYS_ftruncate ? INT64_MAX : (int64_t)arguments[2],
    };
    return 0;
}

/// Lets the kernel carry out a waiting call. Does nothing if its thread has been killed meanwhile.
static inline void release_call(int listener, uint64_t id) {
    struct seccomp_notif_resp response = {.id = id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    while (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) != 0 && errno == EINTR) {}
}
