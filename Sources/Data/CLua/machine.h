#ifndef DECREE_MACHINE_H
#define DECREE_MACHINE_H

#include "CLua.h"
#include <lauxlib.h>
#include <lua.h>
#include <lualib.h>
#include <stdint.h>

struct ScriptMachine {
    lua_State *lua;
    ScriptHost host;
    size_t memory;
    size_t memoryMax;
    /// The bytes of this run's reply so far.
    size_t written;
    int isStopped;
    /// The client's, and the one that the script has chosen by `redis.setresp`.
    int clientVersion;
    int scriptVersion;
    /// The script's hash or the function's name, for errors.
    const char *runName;
    /// The thread or coroutine that runs. The allocator needs it, and Lua does not tell.
    lua_State *running;
    /// The steps that the host has not been told yet, and how many may gather. None may once the script is stopped.
    size_t steps;
    size_t stepsBetweenChecks;
    int countsAllocations;
    /// Either one makes the run end with a whole collection.
    int hasLargeBlock;
    int hasTouchedCollector;
    size_t memoryAfterCollection;
    /// Lua does not collect when the allocator refuses. So at this much memory the next instruction does.
    size_t memoryOfNextCollection;
    int wantsCollection;
    /// The state of `math.random` since this run's `math.randomseed`, with the bit `seededBit`. It is 0 before.
    uint64_t random;
};

/// Keys in Lua's registry. Addresses as keys would make the collector's order differ between processes.
enum {
    performKey = 1, describeErrorKey, compiledKey, chunkNamesKey, readOnlyKey, environmentKey, scriptEnvironmentKey, scriptGlobalsKey,
    libraryEnvironmentKey, functionsKey, callKey, protectedCallKey, librariesKey,
};

ScriptMachine *machineOf(lua_State *lua);

enum {
    /// Of code like `memcpy`. A loop over bytes takes a step for each.
    bytesPerStep = 32,
    /// Of formatting a number.
    numberTextSteps = 25,
    largeBlockMin = 128 << 10,
};

void beginCounting(ScriptMachine *machine);
/// Raises an error if the script has to end.
void charge(lua_State *lua, size_t steps);
/// For reading a value as a number: it may be a long string.
void chargeConversion(lua_State *lua, int index);
/// For code that must not raise an error. Both return whether the script has to end. `askHost` does not wait for more steps.
int addSteps(ScriptMachine *machine, size_t steps);
int askHost(ScriptMachine *machine, size_t steps);
void countAllocation(ScriptMachine *machine, size_t oldSize, size_t newSize);
/// The script has a string or a table of this size.
void noteBlock(ScriptMachine *machine, size_t size);
/// This thread runs from now on.
void enterThread(ScriptMachine *machine, lua_State *thread);

/// Replaces functions of a library, or global ones if it is null. Each gets the function that it replaces as its upvalue.
void replaceFunctions(lua_State *lua, const char *library, const luaL_Reg *functions);
/// Runs the replaced function in the current frame, so that its errors keep their names and argument numbers.
int callOriginal(lua_State *lua);
void chargeLibrary(lua_State *lua);
void openControl(lua_State *lua);
void openPatterns(lua_State *lua);
void openRandom(lua_State *lua);

/// What scripts get instead of some of Lua's own functions, so that nothing of one script is left for the next.
void openSandbox(lua_State *lua);
void refuseIfProtected(lua_State *lua, int index);
/// Like `luaL_loadbuffer`, but raises an error if the script has to end.
int compile(lua_State *lua, ScriptBytes source, const char *name, int isCharged);
/// An error of a command is a table. For a script that catches it, it is the error's text.
void simplifyError(lua_State *lua, int index);

/// Replies of commands as values of Lua, and back.
void pushReply(lua_State *lua, ScriptBytes reply);
void writeReply(lua_State *lua, ScriptMachine *machine);
void writeError(ScriptMachine *machine, const char *text, size_t count);

int openJSON(lua_State *lua);
int openBits(lua_State *lua);
int openStruct(lua_State *lua);
int openMessagePack(lua_State *lua);
void openRedis(lua_State *lua);
enum { tableNameCount = 2 };
extern const char *const tableNames[tableNameCount];
/// Pushes and returns a text in which `%s` stands for the table through which the script has called the running function.
const char *withTableName(lua_State *lua, const char *format);

/// While a library is loaded, `redis` registers functions, and reaches no keys.
void beginLoading(lua_State *lua);
void endLoading(lua_State *lua);
/// Pushes the function that the library has registered under this name, or returns false.
int pushFunction(lua_State *lua, const char *name);
void writeFunctions(lua_State *lua, ScriptMachine *machine);
/// Writes at most 20 bytes, which end before `end`. Returns their start.
char *formatInteger(char *end, long long number);
/// With as few digits as give the same number again. Returns their count.
size_t formatDouble(char text[32], double number);
void writeHeader(ScriptMachine *machine, char type, long long number);
void writeBulk(ScriptMachine *machine, const char *text, size_t count);

#endif
