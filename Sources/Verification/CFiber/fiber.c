#include "CFiber.h"

#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

struct FiberContext {
    ucontext_t own;
    ucontext_t caller;
    void (*body)(void *);
    void *argument;
    void *stack;
    size_t stackBytes;
};

/// `makecontext` passes only ints, so the pointer comes in halves.
static void begin(unsigned high, unsigned low) {
    FiberContext *fiber = (FiberContext *)(uintptr_t)((uint64_t)high << 32 | low);
    fiber->body(fiber->argument);
}

FiberContext *FiberCreate(void (*body)(void *), void *argument, size_t stackBytes) {
    FiberContext *fiber = calloc(1, sizeof *fiber);
    if (!fiber) return NULL;
    fiber->stack = mmap(NULL, stackBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (fiber->stack == MAP_FAILED) {
        free(fiber);
        return NULL;
    }
    // A stack that overflows faults at this page, and overwrites nothing.
    mprotect(fiber->stack, (size_t)sysconf(_SC_PAGESIZE), PROT_NONE);
    fiber->body = body;
    fiber->argument = argument;
    fiber->stackBytes = stackBytes;
    getcontext(&fiber->own);
    fiber->own.uc_stack.ss_sp = fiber->stack;
    fiber->own.uc_stack.ss_size = stackBytes;
    fiber->own.uc_link = &fiber->caller;
    uint64_t address = (uintptr_t)fiber;
    makecontext(&fiber->own, (void (*)(void))begin, 2, (unsigned)(address >> 32), (unsigned)address);
    return fiber;
}

void FiberResume(FiberContext *fiber) { swapcontext(&fiber->caller, &fiber->own); }

void FiberSuspend(FiberContext *fiber) { swapcontext(&fiber->own, &fiber->caller); }

void FiberDestroy(FiberContext *fiber) {
    munmap(fiber->stack, fiber->stackBytes);
    free(fiber);
}
