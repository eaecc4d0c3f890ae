#include "machine.h"
#include <limits.h>
#include <string.h>

/// Charges the functions of Lua's library. Most are charged first and then run as they are. Those that could run for seconds are written
/// anew, because a host that watches a clock can stop only between two charges.

int callOriginal(lua_State *lua) { return lua_tocfunction(lua, lua_upvalueindex(1))(lua); }

void replaceFunctions(lua_State *lua, const char *library, const luaL_Reg *functions) {
    if (library) lua_getglobal(lua, library); else lua_pushvalue(lua, LUA_GLOBALSINDEX);
    for (; functions->name; functions++) {
        lua_getfield(lua, -1, functions->name);
        lua_pushcclosure(lua, functions->func, 1);
        lua_setfield(lua, -2, functions->name);
    }
    lua_pop(lua, 1);
}

/// 0 for what is not a string.
static size_t lengthOf(lua_State *lua, int index) { return lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0; }

// MARK: Strings and numbers

static int scanFirstArgument(lua_State *lua) {
    chargeConversion(lua, 1);
    return callOriginal(lua);
}

/// Thousands of arguments may be the same long numeral. Each is converted here, where the host can stop the script in between.
static int convertArguments(lua_State *lua) {
    for (int index = lua_gettop(lua); index > 0; index--) {
        chargeConversion(lua, index);
        if (lua_type(lua, index) != LUA_TSTRING || !lua_isnumber(lua, index)) continue;
        lua_pushnumber(lua, lua_tonumber(lua, index));
        lua_replace(lua, index);
    }
    return callOriginal(lua);
}

static int format(lua_State *lua) {
    enum { longNumeralMin = 1000 };
    for (int index = lua_gettop(lua); index > 0; index--) {
        size_t length = lengthOf(lua, index);
        charge(lua, length + (lua_type(lua, index) == LUA_TNUMBER ? numberTextSteps : 5));
        // Only the format knows which strings are numerals. A trial spends the time of their conversion where the host can stop it.
        if (length >= longNumeralMin) lua_isnumber(lua, index);
    }
    return callOriginal(lua);
}

static int toText(lua_State *lua) {
    charge(lua, lua_type(lua, 1) == LUA_TSTRING ? 1 : numberTextSteps);
    return callOriginal(lua);
}

/// The length of the part of the string at 1 between two positions. Negative positions count from the end.
static size_t rangeLength(lua_State *lua, lua_Integer first, lua_Integer last) {
    lua_Integer length = (lua_Integer)lengthOf(lua, 1);
    if (first < 0) first += length + 1;
    if (last < 0) last += length + 1;
    if (first < 1) first = 1;
    if (last > length) last = length;
    return first <= last ? (size_t)(last - first + 1) : 0;
}

static int substring(lua_State *lua) {
    if (lengthOf(lua, 1) >= bytesPerStep) {
        charge(lua, rangeLength(lua, lua_tointeger(lua, 2), lua_isnoneornil(lua, 3) ? -1 : lua_tointeger(lua, 3)) / bytesPerStep);
    }
    return callOriginal(lua);
}

static int bytesOf(lua_State *lua) {
    if (!lua_isnoneornil(lua, 3)) {
        size_t count = rangeLength(lua, lua_tointeger(lua, 2), lua_tointeger(lua, 3));
        charge(lua, count < LUAI_MAXCSTACK ? count : LUAI_MAXCSTACK);
    }
    return callOriginal(lua);
}

/// Lua's own copies byte by byte, and repeats an empty string billions of times.
static int repeat(lua_State *lua) {
    size_t length;
    const char *text = luaL_checklstring(lua, 1, &length);
    int times = luaL_checkint(lua, 2);
    size_t total = times > 0 ? length * (size_t)times : 0;
    // Lua's collector takes one small step for an allocation of any size, and would fall behind.
    if (total >= largeBlockMin && total <= machineOf(lua)->memoryMax) lua_gc(lua, LUA_GCSTEP, (int)(2 * total >> 10));
    // The allocator refuses a result that is too large, before any work.
    char small[256];
    char *bytes = total <= sizeof small ? small : lua_newuserdata(lua, total);
    charge(lua, 2 + 2 * total / bytesPerStep);
    if (total > 0) memcpy(bytes, text, length);
    for (size_t done = length; done < total; done *= 2) memcpy(bytes + done, bytes, done < total - done ? done : total - done);
    lua_pushlstring(lua, bytes, total);
    return 1;
}

/// The size of compiled code is known only afterwards.
static int dump(lua_State *lua) {
    int count = callOriginal(lua);
    charge(lua, lengthOf(lua, -1));
    return count;
}

static int raiseError(lua_State *lua) {
    charge(lua, numberTextSteps + lengthOf(lua, 1) / bytesPerStep);
    return callOriginal(lua);
}

static int assertTrue(lua_State *lua) {
    if (!lua_toboolean(lua, 1)) charge(lua, numberTextSteps + lengthOf(lua, 2) / bytesPerStep);
    return callOriginal(lua);
}

// MARK: Tables

static int checkLength(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    return (int)lua_objlen(lua, 1);
}

static void moveItem(lua_State *lua, int source, int target) {
    charge(lua, 1);
    lua_rawgeti(lua, 1, source);
    lua_rawseti(lua, 1, target);
}

static int insertItem(lua_State *lua) {
    int length = checkLength(lua), count = lua_gettop(lua);
    if (count != 2 && count != 3) return luaL_error(lua, "wrong number of arguments to 'insert'");
    int end = length < INT_MAX ? length + 1 : INT_MIN;
    int position = count == 3 ? luaL_checkint(lua, 2) : end;
    // All runs share the read-only tables, and this write ignores their metatables.
    refuseIfProtected(lua, 1);
    for (int index = end; index > position; index--) moveItem(lua, index - 1, index);
    lua_rawseti(lua, 1, position);
    return 0;
}

static int removeItem(lua_State *lua) {
    int length = checkLength(lua);
    int position = luaL_optint(lua, 2, length);
    if (position < 1 || position > length) return 0;
    lua_rawgeti(lua, 1, position);
    for (int index = position; index < length; index++) moveItem(lua, index + 1, index);
    lua_pushnil(lua);
    lua_rawseti(lua, 1, length);
    return 1;
}

static int joinItems(lua_State *lua) {
    size_t separatorLength;
    const char *separator = luaL_optlstring(lua, 2, "", &separatorLength);
    int length = checkLength(lua);
    int first = luaL_optint(lua, 3, 1), last = luaL_optint(lua, 4, length);
    luaL_Buffer buffer;
    luaL_buffinit(lua, &buffer);
    for (long long index = first; index <= last; index++) {
        lua_rawgeti(lua, 1, (int)index);
        int type = lua_type(lua, -1);
        if (type != LUA_TSTRING && type != LUA_TNUMBER) {
            return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'", lua_typename(lua, type), (int)index);
        }
        charge(lua, separatorLength + (type == LUA_TNUMBER ? numberTextSteps : 2 + lua_objlen(lua, -1) / bytesPerStep));
        luaL_addvalue(&buffer);
        if (index < last) luaL_addlstring(&buffer, separator, separatorLength);
    }
    luaL_pushresult(&buffer);
    return 1;
}

static int largestIndex(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_Number largest = 0;
    for (lua_pushnil(lua); lua_next(lua, 1); lua_pop(lua, 1)) {
        charge(lua, 2);
        if (lua_type(lua, -2) == LUA_TNUMBER && lua_tonumber(lua, -2) > largest) largest = lua_tonumber(lua, -2);
    }
    lua_pushnumber(lua, largest);
    return 1;
}

static int callCharged(lua_State *lua) {
    charge(lua, 5);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, 1);
    return 1;
}

/// The hook counts a callback that is written in Lua, but no other.
static int callBack(lua_State *lua) {
    if (lua_iscfunction(lua, 2)) {
        lua_settop(lua, 2);
        lua_pushcclosure(lua, callCharged, 1);
    }
    return callOriginal(lua);
}

static int isLess(lua_State *lua) {
    size_t left = lengthOf(lua, 1), right = left ? lengthOf(lua, 2) : 0;
    charge(lua, 5 + (left < right ? left : right) / bytesPerStep);
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    return 1;
}

/// Whether even the worst order of the items is sorted within about a millisecond.
static int isQuickToSort(lua_State *lua, int length) {
    enum { lengthMax = 256, stringLengthMax = 128 };
    if (length < 0 || length > lengthMax) return 0;
    for (int index = 1; index <= length; index++) {
        lua_rawgeti(lua, 1, index);
        int type = lua_type(lua, -1);
        int isQuick = type == LUA_TNUMBER || (type == LUA_TSTRING && lua_objlen(lua, -1) <= stringLengthMax);
        lua_pop(lua, 1);
        if (!isQuick) return 0;
    }
    return 1;
}

/// Lua's quicksort takes quadratic time for some orders, so a long sort is charged for each comparison.
static int sortItems(lua_State *lua) {
    int length = checkLength(lua);
    if (!lua_isnoneornil(lua, 2)) return callBack(lua);
    if (isQuickToSort(lua, length)) {
        for (int rest = length; rest > 1; rest /= 2) charge(lua, 3 * (size_t)length);
    } else {
        lua_settop(lua, 1);
        lua_pushcfunction(lua, isLess);
    }
    return callOriginal(lua);
}

// MARK: The collector

/// The true cost depends on the garbage of earlier runs, so the price is fixed.
static int collectGarbage(lua_State *lua) {
    enum { collectionSteps = 10000 };
    const char *option = luaL_optstring(lua, 1, "collect");
    if (strcmp(option, "count") == 0) return callOriginal(lua);
    charge(lua, collectionSteps);
    machineOf(lua)->hasTouchedCollector = 1;
    int count = callOriginal(lua);
    // Other settings could make every allocation a whole collection, also for later scripts.
    lua_gc(lua, LUA_GCSETPAUSE, LUAI_GCPAUSE);
    lua_gc(lua, LUA_GCSETSTEPMUL, LUAI_GCMUL);
    return count;
}

void chargeLibrary(lua_State *lua) {
    const luaL_Reg base[] = {
        {"tonumber", scanFirstArgument}, {"tostring", toText}, {"error", raiseError}, {"assert", assertTrue},
        {"collectgarbage", collectGarbage}, {NULL, NULL}};
    const luaL_Reg strings[] = {
        {"upper", scanFirstArgument}, {"lower", scanFirstArgument}, {"reverse", scanFirstArgument}, {"char", convertArguments},
        {"format", format}, {"sub", substring}, {"byte", bytesOf}, {"rep", repeat}, {"dump", dump}, {NULL, NULL}};
    const luaL_Reg tables[] = {
        {"insert", insertItem}, {"remove", removeItem}, {"concat", joinItems}, {"maxn", largestIndex}, {"sort", sortItems},
        {"foreach", callBack}, {"foreachi", callBack}, {NULL, NULL}};
    replaceFunctions(lua, NULL, base);
    replaceFunctions(lua, LUA_STRLIBNAME, strings);
    replaceFunctions(lua, LUA_TABLIBNAME, tables);
    replaceFunctions(lua, LUA_MATHLIBNAME, (const luaL_Reg[]){{"min", convertArguments}, {"max", convertArguments}, {NULL, NULL}});
}
