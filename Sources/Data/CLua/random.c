#include "machine.h"

#include <math.h>

/// `math.random`. After `math.randomseed` a script gets the numbers that Redis gives it, which are those of POSIX's `lrand48`. A seed lasts for one run.

static const uint64_t seededBit = 1ull << 48;

static int randomSeed(lua_State *lua) {
    chargeConversion(lua, 1);
    machineOf(lua)->random = seededBit | (uint64_t)(uint32_t)luaL_checkint(lua, 1) << 16 | 0x330E;
    return 0;
}

static int randomNumber(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    if (!machine->random) return callOriginal(lua);
    machine->random = seededBit | ((machine->random * 0x5DEECE66Dull + 11) & (seededBit - 1));
    double share = (double)(((machine->random ^ seededBit) >> 17) % INT32_MAX) / INT32_MAX;
    int count = lua_gettop(lua);
    if (count > 2) return luaL_error(lua, "wrong number of arguments");
    for (int index = 1; index <= count; index++) chargeConversion(lua, index);
    if (count > 0) {
        double low = count == 2 ? luaL_checkint(lua, 1) : 1, high = luaL_checkint(lua, count);
        luaL_argcheck(lua, low <= high, count, "interval is empty");
        share = floor(share * (high - low + 1)) + low;
    }
    lua_pushnumber(lua, share);
    return 1;
}

void openRandom(lua_State *lua) {
    const luaL_Reg functions[] = {{"random", randomNumber}, {"randomseed", randomSeed}, {NULL, NULL}};
    replaceFunctions(lua, LUA_MATHLIBNAME, functions);
}
