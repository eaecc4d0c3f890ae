#include "machine.h"

/// Counts a script's work in steps, tells the host, and ends the script when the host says so.

enum {
    stepsBetweenChecksMax = 1000,
    /// Lua does not tell how far its hook has counted, so a thread's last instructions go uncounted. A short period keeps them few.
    hookPeriodMax = 100,
    /// The instructions between two checks may read so many bytes, if each of them reads the largest block.
    bytesBetweenChecksMax = 32 << 20,
    chargedBlockMin = 1024,
};

static void countInstructions(lua_State *lua, lua_Debug *place);

void enterThread(ScriptMachine *machine, lua_State *thread) {
    machine->running = thread;
    size_t period = machine->stepsBetweenChecks < hookPeriodMax ? machine->stepsBetweenChecks : hookPeriodMax;
    // A script that catches the error gets it again at its next instruction.
    if (machine->isStopped || machine->wantsCollection) period = 1;
    if (lua_gethookcount(thread) != (int)period) lua_sethook(thread, countInstructions, LUA_MASKCOUNT, (int)period);
}

int askHost(ScriptMachine *machine, size_t steps) {
    if (machine->isStopped) return 1;
    if (!machine->host.charge(machine->host.owner, steps)) return 0;
    machine->isStopped = 1;
    machine->stepsBetweenChecks = 0;
    enterThread(machine, machine->running);
    return 1;
}

int addSteps(ScriptMachine *machine, size_t steps) {
    machine->steps += steps;
    if (machine->steps < machine->stepsBetweenChecks) return 0;
    steps = machine->steps;
    machine->steps = 0;
    return askHost(machine, steps);
}

void charge(lua_State *lua, size_t steps) {
    ScriptMachine *machine = machineOf(lua);
    if (!addSteps(machine, steps)) return;
    enterThread(machine, lua);
    lua_pushliteral(lua, "stopped");
    lua_error(lua);
}

void chargeConversion(lua_State *lua, int index) { charge(lua, 1 + (lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0)); }

static void countInstructions(lua_State *lua, lua_Debug *place) {
    (void)place;
    charge(lua, (size_t)lua_gethookcount(lua));
    ScriptMachine *machine = machineOf(lua);
    if (!machine->wantsCollection) return;
    lua_gc(lua, LUA_GCCOLLECT, 0);
    machine->memoryOfNextCollection = machine->memory + (machine->memoryMax - machine->memory) / 2 + machine->memoryMax / 64;
    machine->wantsCollection = 0;
    machine->hasTouchedCollector = 1;
    enterThread(machine, lua);
}

void beginCounting(ScriptMachine *machine) {
    machine->isStopped = 0;
    machine->steps = 0;
    machine->stepsBetweenChecks = stepsBetweenChecksMax;
    machine->hasLargeBlock = 0;
    machine->wantsCollection = 0;
    machine->memoryOfNextCollection = machine->memoryMax / 4 * 3;
    machine->random = 0;
    machine->running = machine->lua;
    lua_sethook(machine->lua, countInstructions, LUA_MASKCOUNT, hookPeriodMax);
}

/// Lua does not tell which instruction compares long strings, or which `next` skips an emptied table. So any instruction may be one of
/// them, and the host is asked more often.
void noteBlock(ScriptMachine *machine, size_t size) {
    if (size < largeBlockMin) return;
    machine->hasLargeBlock = 1;
    size_t steps = machine->stepsBetweenChecks;
    while (steps > 1 && steps * size > bytesBetweenChecksMax) steps /= 2;
    machine->stepsBetweenChecks = steps;
    enterThread(machine, machine->running);
}

static int isInLibrary(lua_State *lua) {
    lua_Debug place;
    return !lua_getstack(lua, 0, &place) || !lua_getinfo(lua, "S", &place) || place.what[0] == 'C';
}

/// Lua's stacks, its buffer for `..` and its table of strings grow depending on earlier runs, so they must not count. The stacks and the
/// buffer grow in place. The table of strings is new each time, and its size is a power of two, like that of an array that grows.
void countAllocation(ScriptMachine *machine, size_t oldSize, size_t newSize) {
    if (newSize < chargedBlockMin || !machine->countsAllocations) return;
    int isPowerOfTwo = (newSize & (newSize - 1)) == 0;
    if (oldSize > 0) {
        // Skipping an array's empty slots is much faster than the slowest use of a string.
        if (isPowerOfTwo) noteBlock(machine, newSize / 8);
        return;
    }
    // Only a run of very many strings makes their table as large, and a string of this size must not escape.
    if (isPowerOfTwo && newSize < 8 * largeBlockMin) return;
    noteBlock(machine, newSize);
    // A library charges by its arguments. An error must not leave the allocator, so the hook ends a stopped script.
    if (!isInLibrary(machine->running)) addSteps(machine, newSize / bytesPerStep);
}
