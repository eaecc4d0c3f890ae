#include "machine.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/// Keys in Lua's registry.
static const char compiledKey, chunkNamesKey;

/// So many compiled scripts are kept.
enum { compiledMax = 1000, stepsBetweenChecks = 5000 };

static void *allocate(void *owner, void *block, size_t oldSize, size_t newSize) {
    ScriptMachine *machine = owner;
    if (newSize == 0) {
        machine->memory -= oldSize;
        free(block);
        return NULL;
    }
    if (newSize > oldSize && machine->memory + (newSize - oldSize) > machine->memoryMax) return NULL;
    void *moved = realloc(block, newSize);
    if (moved) machine->memory = machine->memory - oldSize + newSize;
    return moved;
}

ScriptMachine *machineOf(lua_State *lua) {
    void *owner;
    lua_getallocf(lua, &owner);
    return owner;
}

static void checkTime(lua_State *lua, lua_Debug *place) {
    (void)place;
    ScriptMachine *machine = machineOf(lua);
    if (!machine->isStopped) machine->isStopped = machine->host.shouldStop(machine->host.owner);
    if (!machine->isStopped) return;
    // A script that catches the error gets it again at its next step.
    lua_sethook(lua, checkTime, LUA_MASKCOUNT, 1);
    luaL_error(lua, "stopped");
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
    openSandbox(lua);
    // Lua's parser lets its collector take the name of what it reads, unless somebody else holds the same string.
    lua_pushlightuserdata(lua, (void *)&chunkNamesKey);
    lua_newtable(lua);
    lua_pushliteral(lua, "@user_script");
    lua_rawseti(lua, -2, 1);
    lua_pushliteral(lua, "@user_function");
    lua_rawseti(lua, -2, 2);
    lua_settable(lua, LUA_REGISTRYINDEX);

    lua_pushlightuserdata(lua, (void *)&compiledKey);
    lua_newtable(lua);
    lua_settable(lua, LUA_REGISTRYINDEX);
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
    const ScriptBytes *keys;
    size_t keyCount;
    const ScriptBytes *arguments;
    size_t argumentCount;
    enum { script, compilation, library, functionCall } kind;
    /// Of a call.
    const char *function;
} Run;

static int isOfLibrary(const Run *run) { return run->kind == library || run->kind == functionCall; }

/// Pushes the compiled script, or writes why it can't be compiled and returns false.
static int pushCompiled(lua_State *lua, const Run *run) {
    lua_pushlightuserdata(lua, (void *)&compiledKey);
    lua_gettable(lua, LUA_REGISTRYINDEX);
    int compiled = lua_gettop(lua);
    lua_getfield(lua, compiled, run->name);
    if (lua_isfunction(lua, -1)) return 1;
    lua_pop(lua, 1);
    if (run->source.count > 0 && run->source.start[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "compiled code can't be loaded");
    } else if (luaL_loadbuffer(lua, run->source.start, run->source.count, isOfLibrary(run) ? "@user_function" : "@user_script") == 0) {
        lua_pushinteger(lua, (lua_Integer)lua_objlen(lua, compiled) + 1);
        if (lua_tointeger(lua, -1) > compiledMax) {
            // Nothing tells which of them will be needed.
            lua_newtable(lua);
            lua_replace(lua, compiled);
            lua_pushlightuserdata(lua, (void *)&compiledKey);
            lua_pushvalue(lua, compiled);
            lua_settable(lua, LUA_REGISTRYINDEX);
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
        lua_pushlstring(lua, strings[index].start, strings[index].count);
        lua_rawseti(lua, -2, (int)index + 1);
    }
}

/// Each run has global variables of its own, so that nothing of one script is left for the next.
static void pushEnvironment(lua_State *lua, const Run *run) {
    // The environment itself is empty, so that every assignment to a global variable is refused. What it shows stands in a table behind it.
    lua_newtable(lua);
    lua_newtable(lua);
    lua_pushvalue(lua, -2);
    lua_setfield(lua, -2, "_G");
    if (run->kind == script) {
        pushStrings(lua, run->keys, run->keyCount);
        lua_setfield(lua, -2, "KEYS");
        pushStrings(lua, run->arguments, run->argumentCount);
        lua_setfield(lua, -2, "ARGV");
    }
    lua_newtable(lua);
    lua_pushcfunction(lua, lookUpGlobal);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    lua_newtable(lua);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, "__index");
    protect(lua);
    lua_setmetatable(lua, -2);
    useEnvironment(lua);
}

/// Makes the text of an error, with the script's name and line.
static int describeError(lua_State *lua) {
    if (machineOf(lua)->isStopped) return 1;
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
    lua_pushvalue(lua, lua_upvalueindex(1));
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
    endLoading(lua);
    if (status == 0 || machine->isStopped) return !machine->isStopped;
    int isCommandError = lua_istable(lua, -1);
    simplifyError(lua, lua_gettop(lua));
    const char *text = lua_tostring(lua, -1);
    lua_pushfstring(lua, "ERR Error registering functions: %s%s", isCommandError ? "" : "ERR ", text ? text : "unknown error");
    writeError(machine, lua_tostring(lua, -1), lua_objlen(lua, -1));
    return 0;
}

static int performRun(lua_State *lua) {
    const Run *run = lua_touserdata(lua, 1);
    ScriptMachine *machine = machineOf(lua);
    luaL_checkstack(lua, 20, NULL);
    if (!pushCompiled(lua, run) || run->kind == compilation) return 0;
    pushEnvironment(lua, run);
    lua_setfenv(lua, -2);
    int argumentCount = 0;
    if (isOfLibrary(run)) {
        if (!loadLibrary(lua, machine)) return 0;
        if (run->kind == library) {
            writeFunctions(lua, machine);
            return 0;
        }
        if (!pushFunction(lua, run->function)) {
            writeError(machine, "ERR Function not found", 22);
            return 0;
        }
        pushStrings(lua, run->keys, run->keyCount);
        pushStrings(lua, run->arguments, run->argumentCount);
        argumentCount = 2;
    }
    lua_pushstring(lua, run->kind == functionCall ? run->function : run->name);
    lua_pushcclosure(lua, describeError, 1);
    int handler = lua_gettop(lua) - argumentCount - 1;
    lua_insert(lua, handler);
    int status = lua_pcall(lua, argumentCount, 1, handler);
    if (machine->isStopped) return 0;
    if (status == LUA_ERRMEM) return luaL_error(lua, "not enough memory");
    if (status == 0) {
        writeReply(lua, machine);
    } else {
        size_t count;
        const char *text = lua_tolstring(lua, -1, &count);
        if (text) writeError(machine, text, count); else writeError(machine, "ERR unknown error", 17);
    }
    return 0;
}

static ScriptEnd perform(ScriptMachine *machine, Run *run, int respVersion) {
    machine->isStopped = 0;
    machine->written = 0;
    machine->clientVersion = respVersion;
    machine->scriptVersion = 2;
    lua_sethook(machine->lua, checkTime, LUA_MASKCOUNT, stepsBetweenChecks);
    int status = lua_cpcall(machine->lua, performRun, run);
    lua_sethook(machine->lua, NULL, 0, 0);
    lua_settop(machine->lua, 0);
    // A script may have stopped it.
    lua_gc(machine->lua, LUA_GCRESTART, 0);
    if (machine->isStopped) return ScriptStopped;
    return status == 0 ? ScriptFinished : ScriptOutOfMemory;
}

ScriptEnd ScriptMachineRun(
    ScriptMachine *machine, const char *name, ScriptBytes source, const ScriptBytes *keys, size_t keyCount,
    const ScriptBytes *arguments, size_t argumentCount, int respVersion
) {
    Run run = {name, source, keys, keyCount, arguments, argumentCount, script, NULL};
    return perform(machine, &run, respVersion);
}

ScriptEnd ScriptMachineCompile(ScriptMachine *machine, const char *name, ScriptBytes source) {
    Run run = {name, source, NULL, 0, NULL, 0, compilation, NULL};
    return perform(machine, &run, 2);
}

ScriptEnd ScriptMachineLoadLibrary(ScriptMachine *machine, const char *name, ScriptBytes source) {
    Run run = {name, source, NULL, 0, NULL, 0, library, NULL};
    return perform(machine, &run, 2);
}

ScriptEnd ScriptMachineCallFunction(
    ScriptMachine *machine, const char *name, ScriptBytes source, const char *function, const ScriptBytes *keys, size_t keyCount,
    const ScriptBytes *arguments, size_t argumentCount, int respVersion
) {
    Run run = {name, source, keys, keyCount, arguments, argumentCount, functionCall, function};
    return perform(machine, &run, respVersion);
}
