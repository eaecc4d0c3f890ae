#ifndef CFIBER_H
#define CFIBER_H

#include <stddef.h>

/// A function that runs on a stack of its own, on the thread that resumes it. Swift can't call `swapcontext` itself.
typedef struct FiberContext FiberContext;

/// Returns NULL if there is no memory. `body` begins at the first `FiberResume`.
FiberContext *FiberCreate(void (*body)(void *), void *argument, size_t stackBytes);

/// Returns when the fiber suspends itself, or when its body ends.
void FiberResume(FiberContext *fiber);

/// Only the fiber itself may call this.
void FiberSuspend(FiberContext *fiber);

void FiberDestroy(FiberContext *fiber);

#endif
