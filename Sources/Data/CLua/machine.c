#include "machine.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/// So many compiled scripts are kept.
enum { compiledMax = 1000 };

static int performRun(lua_State *lua);
static int describeError(lua_State *lua);
static void forgetLoaded(lua_State *lua);

static void *allocate(void *owner, void *block, size_t oldSize, size_t newSize) {
    ScriptMachine *machine = owner;
    if (newSize == 0) {
        machine->memory -= oldSize;
        free(block);
        return NULL;
    }
    if (newSize > oldSize && machine->memory + (newSize - oldSize) > machine->memoryMax) return NULL;
    if (newSize > oldSize) countAllocation(machine, oldSize, newSize);
    void *moved = block ? realloc(block, newSize) : malloc(newSize);
    if (moved) machine->memory = machine->memory - oldSize + newSize;
    if (machine->countsAllocations && !machine->wantsCollection && machine->memory > machine->memoryOfNextCollection) {
        machine->wantsCollection = 1;
        enterThread(machine, machine->running);
    }
    return moved;
}

ScriptMachine *machineOf(lua_State *lua) {
    void *owner;
    lua_getallocf(lua, &owner);
    return owner;
}

// MARK: Making a machine

static void openLibrary(lua_State *lua, lua_CFunction open, const char *name) {
    lua_pushcfunction(lua, open);
    lua_pushstring(lua, name);
    lua_call(lua, 1, 1);
    if (name[0] != '\0' && lua_istable(lua, -1)) {
        lua_setglobal(lua, name);
    } else {
        lua_pop(lua, 1);
    }
}

static int openAll(lua_State *lua) {
    openLibrary(lua, luaopen_base, "");
    openLibrary(lua, luaopen_table, LUA_TABLIBNAME);
    openLibrary(lua, luaopen_string, LUA_STRLIBNAME);
    openLibrary(lua, luaopen_math, LUA_MATHLIBNAME);
    openLibrary(lua, luaopen_os, LUA_OSLIBNAME);
    openLibrary(lua, openJSON, "cjson");
    openLibrary(lua, openBits, "bit");
    openLibrary(lua, openStruct, "struct");
    openLibrary(lua, openMessagePack, "cmsgpack");
    openRedis(lua);
    // Of what concerns the process, scripts may only ask how long they have run.
    lua_getglobal(lua, LUA_OSLIBNAME);
    lua_getfield(lua, -1, "clock");
    lua_newtable(lua);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, "clock");
    lua_setglobal(lua, LUA_OSLIBNAME);
    lua_pop(lua, 1);
    const char *const removed[] = {"dofile", "loadfile", "print", "newproxy", "getfenv", "setfenv", "require", "module", "package", "_G"};
    for (size_t index = 0; index < sizeof removed / sizeof *removed; index++) {
        lua_pushnil(lua);
        lua_setglobal(lua, removed[index]);
    }
    chargeLibrary(lua);
    openControl(lua);
    openPatterns(lua);
    openRandom(lua);
    openSandbox(lua);
    // Lua's parser lets its collector take the name of what it reads, unless somebody else holds the same string.
    lua_newtable(lua);
    lua_pushliteral(lua, "@user_script");
    lua_rawseti(lua, -2, 1);
    lua_pushliteral(lua, "@user_function");
    lua_rawseti(lua, -2, 2);
    lua_rawseti(lua, LUA_REGISTRYINDEX, chunkNamesKey);

    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, compiledKey);
    forgetLoaded(lua);
    // This makes Lua's buffer for `..`, which the first script would otherwise be charged for.
    lua_pushliteral(lua, "a");
    lua_pushliteral(lua, "b");
    lua_concat(lua, 2);
    lua_pop(lua, 1);
    lua_pushcfunction(lua, performRun);
    lua_rawseti(lua, LUA_REGISTRYINDEX, performKey);
    lua_pushcfunction(lua, describeError);
    lua_rawseti(lua, LUA_REGISTRYINDEX, describeErrorKey);
    return 0;
}

ScriptMachine *ScriptMachineCreate(ScriptHost host, size_t memoryMax) {
    ScriptMachine *machine = calloc(1, sizeof *machine);
    if (!machine) return NULL;
    machine->host = host;
    machine->memoryMax = memoryMax;
    machine->lua = lua_newstate(allocate, machine);
    if (machine->lua && lua_cpcall(machine->lua, openAll, NULL) == 0) return machine;
    ScriptMachineDestroy(machine);
    return NULL;
}

void ScriptMachineDestroy(ScriptMachine *machine) {
    if (machine->lua) lua_close(machine->lua);
    free(machine);
}

// MARK: Running

typedef struct {
    const char *name;
    ScriptBytes source;
    ScriptOperands operands;
    enum { script, compilation, library, functionCall } kind;
    /// Of a call.
    const char *function;
} Run;

static int isOfLibrary(const Run *run) { return run->kind == library || run->kind == functionCall; }

/// Pushes the compiled script, or writes why it can't be compiled and returns false.
static int pushCompiled(lua_State *lua, const Run *run) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, compiledKey);
    int compiled = lua_gettop(lua);
    lua_getfield(lua, compiled, run->name);
    if (lua_isfunction(lua, -1)) return 1;
    lua_pop(lua, 1);
    if (run->source.count > 0 && run->source.start[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "compiled code can't be loaded");
    } else if (compile(lua, run->source, isOfLibrary(run) ? "@user_function" : "@user_script", 0) == 0) {
        lua_pushinteger(lua, (lua_Integer)lua_objlen(lua, compiled) + 1);
        if (lua_tointeger(lua, -1) > compiledMax) {
            // Nothing tells which of them will be needed.
            lua_newtable(lua);
            lua_replace(lua, compiled);
            lua_pushvalue(lua, compiled);
            lua_rawseti(lua, LUA_REGISTRYINDEX, compiledKey);
            lua_pop(lua, 1);
            lua_pushinteger(lua, 1);
        }
        lua_pushboolean(lua, 1);
        lua_settable(lua, compiled);
        lua_pushvalue(lua, -1);
        lua_setfield(lua, compiled, run->name);
        return 1;
    }
    const char *what = isOfLibrary(run) ? "function" : "script (new function)";
    lua_pushfstring(lua, "ERR Error compiling %s: %s", what, lua_tostring(lua, -1));
    writeError(machineOf(lua), lua_tostring(lua, -1), lua_objlen(lua, -1));
    return 0;
}

static void pushStrings(lua_State *lua, const ScriptBytes *strings, size_t count) {
    lua_createtable(lua, (int)count, 0);
    for (size_t index = 0; index < count; index++) {
        charge(lua, 2 + strings[index].count / bytesPerStep);
        lua_pushlstring(lua, strings[index].start, strings[index].count);
        lua_rawseti(lua, -2, (int)index + 1);
    }
}

/// All runs share their environment, which they can't change. Only KEYS and ARGV are new.
static void pushEnvironment(lua_State *lua, const Run *run) {
    if (run->kind == script) {
        lua_rawgeti(lua, LUA_REGISTRYINDEX, scriptGlobalsKey);
        pushStrings(lua, run->operands.all, run->operands.keyCount);
        lua_setfield(lua, -2, "KEYS");
        pushStrings(lua, run->operands.all + run->operands.keyCount, run->operands.count - run->operands.keyCount);
        lua_setfield(lua, -2, "ARGV");
        lua_pop(lua, 1);
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, run->kind == script ? scriptEnvironmentKey : libraryEnvironmentKey);
    lua_pushvalue(lua, -1);
    lua_rawseti(lua, LUA_REGISTRYINDEX, environmentKey);
}

/// Makes the text of an error, with the script's name and line.
static int describeError(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    enterThread(machine, lua);
    if (machine->isStopped) return 1;
    if (lua_istable(lua, 1)) {
        lua_getfield(lua, 1, "err");
        if (!lua_isstring(lua, -1)) {
            lua_pop(lua, 1);
            lua_pushliteral(lua, "ERR unknown error");
        }
    } else {
        const char *text = lua_tostring(lua, 1);
        lua_pushfstring(lua, "ERR %s", text ? text : "nil");
    }
    lua_pushliteral(lua, " script: ");
    lua_pushstring(lua, machine->runName);
    lua_Debug place;
    for (int level = 1; lua_getstack(lua, level, &place); level++) {
        lua_getinfo(lua, "Sl", &place);
        if (place.currentline < 0) continue;
        lua_pushfstring(lua, ", on %s:%d.", place.source, place.currentline);
        lua_concat(lua, 4);
        return 1;
    }
    lua_concat(lua, 3);
    return 1;
}

/// Runs the library on top of the stack, which registers its functions. Writes why it can't be loaded and returns false.
static int loadLibrary(lua_State *lua, ScriptMachine *machine) {
    beginLoading(lua);
    int status = lua_pcall(lua, 0, 0, 0);
    enterThread(machine, lua);
    endLoading(lua);
    if (status == 0 || machine->isStopped) return !machine->isStopped;
    int isCommandError = lua_istable(lua, -1);
    simplifyError(lua, lua_gettop(lua));
    const char *text = lua_tostring(lua, -1);
    lua_pushfstring(lua, "ERR Error registering functions: %s%s", isCommandError ? "" : "ERR ", text ? text : "unknown error");
    writeError(machine, lua_tostring(lua, -1), lua_objlen(lua, -1));
    return 0;
}

/// A library's variables last from one call to the next. It is taken out meanwhile, so a call that is stopped leaves nothing half done.
/// Returns true if the library's functions are the registered ones now, and pops its compiled source then.
static int takeLoaded(lua_State *lua, const Run *run) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, librariesKey);
    lua_getfield(lua, -1, run->name);
    int isLoaded = run->kind == functionCall && lua_istable(lua, -1);
    lua_rawseti(lua, LUA_REGISTRYINDEX, functionsKey);
    lua_pushnil(lua);
    lua_setfield(lua, -2, run->name);
    lua_pop(lua, isLoaded ? 2 : 1);
    return isLoaded;
}

static void keepLoaded(lua_State *lua, const Run *run) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, librariesKey);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, functionsKey);
    lua_setfield(lua, -2, run->name);
    lua_pop(lua, 1);
}

static void forgetLoaded(lua_State *lua) {
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, librariesKey);
}

static int performRun(lua_State *lua) {
    const Run *run = lua_touserdata(lua, 1);
    ScriptMachine *machine = machineOf(lua);
    if (!pushCompiled(lua, run) || run->kind == compilation) return 0;
    machine->countsAllocations = 1;
    // The source may hold long strings.
    noteBlock(machine, run->source.count);
    pushEnvironment(lua, run);
    lua_setfenv(lua, -2);
    int argumentCount = 0;
    int keepsLibrary = run->kind == functionCall;
    if (isOfLibrary(run)) {
        if (!takeLoaded(lua, run) && !loadLibrary(lua, machine)) return 0;
        if (run->kind == library) {
            writeFunctions(lua, machine);
            return 0;
        }
        if (!pushFunction(lua, run->function)) {
            writeError(machine, "ERR Function not found", 22);
            return 0;
        }
        pushStrings(lua, run->operands.all, run->operands.keyCount);
        pushStrings(lua, run->operands.all + run->operands.keyCount, run->operands.count - run->operands.keyCount);
        argumentCount = 2;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, describeErrorKey);
    int handler = lua_gettop(lua) - argumentCount - 1;
    lua_insert(lua, handler);
    int status = lua_pcall(lua, argumentCount, 1, handler);
    enterThread(machine, lua);
    if (machine->isStopped) return 0;
    if (status == LUA_ERRMEM) return luaL_error(lua, "not enough memory");
    if (keepsLibrary) keepLoaded(lua, run);
    if (status == 0) {
        writeReply(lua, machine);
    } else {
        size_t count;
        const char *text = lua_tolstring(lua, -1, &count);
        if (text) writeError(machine, text, count); else writeError(machine, "ERR unknown error", 17);
    }
    return 0;
}

/// Lua collects only when its memory has doubled, and not when the allocator refuses. So a large run's garbage must go now. Its long
/// strings must too: a later run would get them without an allocation, and `countAllocation` would miss them.
static int collectAfterRun(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, scriptGlobalsKey);
    lua_pushboolean(lua, 0);
    lua_setfield(lua, -2, "KEYS");
    lua_pushboolean(lua, 0);
    lua_setfield(lua, -2, "ARGV");
    lua_pushboolean(lua, 0);
    lua_rawseti(lua, LUA_REGISTRYINDEX, functionsKey);
    // This also restarts a collector that the script has stopped.
    lua_gc(lua, LUA_GCCOLLECT, 0);
    // What libraries keep must not take the memory of other scripts, nor hold long strings.
    if (machine->hasLargeBlock || machine->memory > machine->memoryMax / 16) {
        forgetLoaded(lua);
        lua_gc(lua, LUA_GCCOLLECT, 0);
    }
    machine->hasTouchedCollector = 0;
    machine->memoryAfterCollection = machine->memory;
    return 0;
}

static ScriptEnd perform(ScriptMachine *machine, Run *run, int respVersion) {
    lua_State *lua = machine->lua;
    machine->written = 0;
    machine->clientVersion = respVersion;
    machine->scriptVersion = 2;
    machine->runName = run->kind == functionCall ? run->function : run->name;
    beginCounting(machine);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, performKey);
    lua_pushlightuserdata(lua, run);
    int status = lua_pcall(lua, 1, 0, 0);
    machine->countsAllocations = 0;
    lua_settop(lua, 0);
    int hasGrown = machine->memory > 2 * machine->memoryAfterCollection + machine->memoryMax / 64;
    if (hasGrown || machine->hasLargeBlock || machine->hasTouchedCollector) {
        if (lua_cpcall(lua, collectAfterRun, NULL) != 0) status = LUA_ERRMEM;
        lua_settop(lua, 0);
    }
    if (machine->isStopped) return ScriptStopped;
    return status == 0 ? ScriptFinished : ScriptOutOfMemory;
}

ScriptEnd ScriptMachineRun(
    ScriptMachine *machine, const char *name, ScriptBytes source, ScriptOperands operands, int respVersion
) {
    Run run = {name, source, operands, script, NULL};
    return perform(machine, &run, respVersion);
}

ScriptEnd ScriptMachineCompile(ScriptMachine *machine, const char *name, ScriptBytes source) {
    Run run = {name, source, {NULL, 0, 0}, compilation, NULL};
    return perform(machine, &run, 2);
}

ScriptEnd ScriptMachineLoadLibrary(ScriptMachine *machine, const char *name, ScriptBytes source) {
    Run run = {name, source, {NULL, 0, 0}, library, NULL};
    return perform(machine, &run, 2);
}

ScriptEnd ScriptMachineCallFunction(
    ScriptMachine *machine, const char *name, ScriptBytes source, const char *function, ScriptOperands operands, int respVersion
) {
    Run run = {name, source, operands, functionCall, function};
    return perform(machine, &run, respVersion);
}
