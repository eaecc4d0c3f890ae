#include "machine.h"
#include <limits.h>
#include <string.h>

// MARK: Tables that scripts can't change

static int refuseChange(lua_State *lua) { return luaL_error(lua, "Attempt to modify a readonly table"); }

/// The metatable on top of the stack makes its tables read-only. It shows scripts an empty table, which is read-only too.
static void protect(lua_State *lua) {
    lua_pushcfunction(lua, refuseChange);
    lua_setfield(lua, -2, "__newindex");
    lua_rawgeti(lua, LUA_REGISTRYINDEX, readOnlyKey);
    lua_setfield(lua, -2, "__metatable");
}

static int isProtected(lua_State *lua, int index) {
    if (!lua_getmetatable(lua, index)) return 0;
    lua_pushliteral(lua, "__newindex");
    lua_rawget(lua, -2);
    int isProtected = lua_tocfunction(lua, -1) == refuseChange;
    lua_pop(lua, 2);
    return isProtected;
}

/// For functions that would change a table. Their errors name no line.
void refuseIfProtected(lua_State *lua, int index) {
    if (!isProtected(lua, index)) return;
    lua_pushliteral(lua, "Attempt to modify a readonly table");
    lua_error(lua);
}

static int setMetatable(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_argcheck(lua, lua_isnoneornil(lua, 2) || lua_istable(lua, 2), 2, "nil or table expected");
    refuseIfProtected(lua, 1);
    if (luaL_getmetafield(lua, 1, "__metatable")) return luaL_error(lua, "cannot change a protected metatable");
    lua_settop(lua, 2);
    lua_setmetatable(lua, 1);
    return 1;
}

static int rawSet(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    luaL_checkany(lua, 3);
    refuseIfProtected(lua, 1);
    lua_settop(lua, 3);
    lua_rawset(lua, 1);
    return 1;
}

/// A view is empty, and stands for the table behind it.
static int rawGet(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    if (isProtected(lua, 1) && luaL_getmetafield(lua, 1, "__index") && lua_istable(lua, -1)) lua_replace(lua, 1);
    lua_settop(lua, 2);
    lua_rawget(lua, 1);
    return 1;
}

/// Replaces the table on top of the stack by a read-only view of it. The view itself is empty, so that every assignment is refused.
static void makeView(lua_State *lua) {
    lua_newtable(lua);
    lua_newtable(lua);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    protect(lua);
    lua_setmetatable(lua, -2);
    lua_replace(lua, -2);
}

static int refuseGlobal(lua_State *lua) {
    const char *name = lua_type(lua, 2) == LUA_TSTRING ? lua_tostring(lua, 2) : "?";
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", name);
}

/// Pushes a copy of the global variables with views of the libraries. A view of that copy goes into the registry as an environment.
static void pushGlobals(lua_State *lua, int key) {
    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, LUA_GLOBALSINDEX);) {
        if (lua_istable(lua, -1)) makeView(lua);
        lua_pushvalue(lua, -2);
        lua_insert(lua, -2);
        lua_rawset(lua, -4);
    }
    lua_newtable(lua);
    lua_pushcfunction(lua, refuseGlobal);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    lua_pushvalue(lua, -1);
    makeView(lua);
    lua_pushvalue(lua, -1);
    lua_setfield(lua, -3, "_G");
    lua_rawseti(lua, LUA_REGISTRYINDEX, key);
}

// MARK: Functions of Lua that differ for scripts

static int nextOfLibrary(lua_State *lua) {
    lua_settop(lua, 2);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_replace(lua, 1);
    if (lua_next(lua, 1)) return 2;
    lua_pushnil(lua);
    return 1;
}

/// `pairs`, also for what is in a library, without giving the library itself away.
static int pairsOf(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_settop(lua, 1);
    if (isProtected(lua, 1) && luaL_getmetafield(lua, 1, "__index") && lua_istable(lua, -1)) {
        lua_pushcclosure(lua, nextOfLibrary, 1);
    } else {
        lua_getglobal(lua, "next");
    }
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
    return 3;
}

/// An error of a command is a table. For a script that catches it, it is the error's text.
void simplifyError(lua_State *lua, int index) {
    if (!lua_istable(lua, index)) return;
    lua_getfield(lua, index, "err");
    if (lua_isstring(lua, -1)) {
        lua_replace(lua, index);
    } else {
        lua_pop(lua, 1);
    }
}

typedef struct {
    ScriptBytes rest;
    int isCharged;
    int hasBegun;
} Source;

/// The parser takes quadratic time for some sources. It gets small pieces, and an early end once the script is stopped.
static const char *readPiece(lua_State *lua, void *owner, size_t *count) {
    enum { pieceMax = 512, stepsPerByte = 3 };
    Source *source = owner;
    const char *piece = source->rest.start;
    *count = source->rest.count < pieceMax ? source->rest.count : pieceMax;
    if (*count == 0) return NULL;
    ScriptMachine *machine = machineOf(lua);
    if (source->isCharged ? addSteps(machine, stepsPerByte * *count) : source->hasBegun && askHost(machine, 0)) return NULL;
    source->hasBegun = 1;
    source->rest = (ScriptBytes){piece + *count, source->rest.count - *count};
    return piece;
}

int compile(lua_State *lua, ScriptBytes text, const char *name, int isCharged) {
    Source source = {text, isCharged, 0};
    int status = lua_load(lua, readPiece, &source, name);
    // The beginning of a source may be a valid script, which must neither run nor be kept.
    charge(lua, 0);
    return status;
}

/// Text only: Lua does not check compiled code, which could do anything to the process.
static int loadText(lua_State *lua, const char *text, size_t count, const char *name) {
    if (count > 0 && text[0] == LUA_SIGNATURE[0]) {
        lua_pushnil(lua);
        lua_pushliteral(lua, "compiled code can't be loaded");
        return 2;
    }
    // As in `openAll`.
    charge(lua, 100 + strlen(name) / bytesPerStep);
    lua_pushstring(lua, name);
    int status = compile(lua, (ScriptBytes){text, count}, name, 1);
    lua_remove(lua, -2);
    if (status != 0) {
        lua_pushnil(lua);
        lua_insert(lua, -2);
        return 2;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, environmentKey);
    lua_setfenv(lua, -2);
    return 1;
}

static int loadString(lua_State *lua) {
    size_t count;
    const char *text = luaL_checklstring(lua, 1, &count);
    return loadText(lua, text, count, luaL_optstring(lua, 2, text));
}

/// `load` takes the pieces from a function.
static int loadPieces(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    const char *name = luaL_optstring(lua, 2, "=(load)");
    lua_settop(lua, 2);
    lua_pushliteral(lua, "");
    for (;;) {
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (lua_isnil(lua, -1) || (lua_isstring(lua, -1) && lua_objlen(lua, -1) == 0)) break;
        if (!lua_isstring(lua, -1)) return luaL_error(lua, "reader function must return a string");
        charge(lua, numberTextSteps + (lua_objlen(lua, -2) + lua_objlen(lua, -1)) / bytesPerStep);
        lua_concat(lua, 2);
    }
    lua_pop(lua, 1);
    size_t count;
    const char *text = lua_tolstring(lua, 3, &count);
    return loadText(lua, text, count, name);
}

/// `unpack`. Lua's own does not notice that so many values can't be counted.
static int unpackTable(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    double first = luaL_optnumber(lua, 2, 1);
    double last = lua_isnoneornil(lua, 3) ? (double)lua_objlen(lua, 1) : luaL_checknumber(lua, 3);
    if (first > last) return 0;
    double count = last - first + 1;
    if (!(count >= 1 && count < 1e6 && first >= INT_MIN && last <= INT_MAX) || !lua_checkstack(lua, (int)count)) {
        return luaL_error(lua, "too many results to unpack");
    }
    charge(lua, (size_t)count);
    for (int index = 0; index < (int)count; index++) lua_rawgeti(lua, 1, (int)first + index);
    return (int)count;
}

void openSandbox(lua_State *lua) {
    lua_register(lua, "setmetatable", setMetatable);
    lua_register(lua, "rawset", rawSet);
    lua_register(lua, "rawget", rawGet);
    lua_register(lua, "loadstring", loadString);
    lua_register(lua, "load", loadPieces);
    lua_register(lua, "unpack", unpackTable);
    lua_register(lua, "pairs", pairsOf);

    lua_newtable(lua);
    lua_newtable(lua);
    lua_pushcfunction(lua, refuseChange);
    lua_setfield(lua, -2, "__newindex");
    lua_pushboolean(lua, 0);
    lua_setfield(lua, -2, "__metatable");
    lua_setmetatable(lua, -2);
    lua_rawseti(lua, LUA_REGISTRYINDEX, readOnlyKey);
    lua_pushliteral(lua, "");
    lua_getmetatable(lua, -1);
    protect(lua);
    lua_pop(lua, 2);

    pushGlobals(lua, libraryEnvironmentKey);
    lua_pop(lua, 1);
    pushGlobals(lua, scriptEnvironmentKey);
    lua_rawseti(lua, LUA_REGISTRYINDEX, scriptGlobalsKey);
}
