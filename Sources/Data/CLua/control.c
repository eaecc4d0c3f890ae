#include "machine.h"

/// Protected calls and coroutines. They keep track of the thread that runs, and do not let a stopped script go on.

/// An error may have left a coroutine, so every function that catches errors calls this.
static void returnTo(lua_State *lua) {
    enterThread(machineOf(lua), lua);
    charge(lua, 2);
}

static int protectedCall(lua_State *lua) {
    luaL_checkany(lua, 1);
    int status = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0);
    returnTo(lua);
    lua_pushboolean(lua, status == 0);
    lua_insert(lua, 1);
    if (status != 0) simplifyError(lua, 2);
    return lua_gettop(lua);
}

/// Lua turns the hook off while it handles an error of the hook. Nothing could stop the script's handler then, so it is skipped.
static int handleError(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    enterThread(machine, lua);
    if (machine->isStopped) return 1;
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, 1);
    return 1;
}

static int callWithHandler(lua_State *lua) {
    if (lua_isfunction(lua, 2)) {
        lua_settop(lua, 2);
        lua_pushcclosure(lua, handleError, 1);
    }
    int count = callOriginal(lua);
    returnTo(lua);
    return count;
}

/// Pays for making a coroutine, and for its last instructions, which the hook misses.
enum { coroutineSteps = 100 };

static int createCoroutine(lua_State *lua) {
    charge(lua, coroutineSteps);
    return callOriginal(lua);
}

static int resumeBy(lua_State *lua, lua_CFunction resume, lua_State *thread) {
    charge(lua, 5 + (size_t)lua_gettop(lua));
    if (thread) enterThread(machineOf(lua), thread);
    int count = resume(lua);
    returnTo(lua);
    return count;
}

static int resumeCoroutine(lua_State *lua) { return resumeBy(lua, callOriginal, lua_tothread(lua, 1)); }

/// Lua's own function, in the second upvalue, expects its coroutine in the first.
static int resumeWrapped(lua_State *lua) {
    return resumeBy(lua, lua_tocfunction(lua, lua_upvalueindex(2)), lua_tothread(lua, lua_upvalueindex(1)));
}

static int wrapCoroutine(lua_State *lua) {
    createCoroutine(lua);
    lua_getupvalue(lua, -1, 1);
    lua_insert(lua, -2);
    lua_pushcclosure(lua, resumeWrapped, 2);
    return 1;
}

void openControl(lua_State *lua) {
    replaceFunctions(lua, NULL, (const luaL_Reg[]){{"pcall", protectedCall}, {"xpcall", callWithHandler}, {NULL, NULL}});
    const luaL_Reg coroutines[] = {{"create", createCoroutine}, {"resume", resumeCoroutine}, {"wrap", wrapCoroutine}, {NULL, NULL}};
    replaceFunctions(lua, LUA_COLIBNAME, coroutines);
}
