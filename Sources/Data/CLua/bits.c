#include "machine.h"
#include <math.h>

/// The library `bit`: operations on 32 bits. Results have a sign.

/// The number's lowest 32 bits, rounded to an integer.
static uint32_t bitsOf(lua_State *lua, int index) {
    chargeConversion(lua, index);
    double number = luaL_checknumber(lua, index);
    if (isnan(number) || isinf(number)) return 0;
    return (uint32_t)(int64_t)fmod(nearbyint(number), 4294967296.0);
}

static int pushBits(lua_State *lua, uint32_t bits) {
    lua_pushnumber(lua, (int32_t)bits);
    return 1;
}

static int toBit(lua_State *lua) { return pushBits(lua, bitsOf(lua, 1)); }
static int not(lua_State *lua) { return pushBits(lua, ~bitsOf(lua, 1)); }

#define COMBINATION(name, operation)                                                                     \
    static int name(lua_State *lua) {                                                                    \
        uint32_t bits = bitsOf(lua, 1);                                                                  \
        for (int index = lua_gettop(lua); index > 1; index--) bits operation bitsOf(lua, index);         \
        return pushBits(lua, bits);                                                                      \
    }
COMBINATION(and, &=)
COMBINATION(or, |=)
COMBINATION(xor, ^=)

static int shiftLeft(lua_State *lua) { return pushBits(lua, bitsOf(lua, 1) << (bitsOf(lua, 2) & 31)); }
static int shiftRight(lua_State *lua) { return pushBits(lua, bitsOf(lua, 1) >> (bitsOf(lua, 2) & 31)); }

static int shiftWithSign(lua_State *lua) {
    uint32_t bits = bitsOf(lua, 1), count = bitsOf(lua, 2) & 31;
    return pushBits(lua, bits >> count | (bits >> 31 && count ? ~0u << (32 - count) : 0));
}

static uint32_t rotated(uint32_t bits, uint32_t count) { return count ? bits << count | bits >> (32 - count) : bits; }
static int rotateLeft(lua_State *lua) { return pushBits(lua, rotated(bitsOf(lua, 1), bitsOf(lua, 2) & 31)); }
static int rotateRight(lua_State *lua) { return pushBits(lua, rotated(bitsOf(lua, 1), (32 - (bitsOf(lua, 2) & 31)) & 31)); }
static int swap(lua_State *lua) { return pushBits(lua, __builtin_bswap32(bitsOf(lua, 1))); }

/// `bit.tohex(number, count)`: the last digits, at most 8; in upper case if `count` is negative.
static int toHexadecimal(lua_State *lua) {
    uint32_t bits = bitsOf(lua, 1);
    int32_t wanted = lua_isnone(lua, 2) ? 8 : (int32_t)bitsOf(lua, 2);
    const char *digits = wanted < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    uint32_t count = wanted < 0 ? 0u - (uint32_t)wanted : (uint32_t)wanted;
    if (count > 8) count = 8;
    char text[8];
    for (uint32_t index = count; index > 0; index--, bits >>= 4) text[index - 1] = digits[bits & 15];
    lua_pushlstring(lua, text, count);
    return 1;
}

int openBits(lua_State *lua) {
    const luaL_Reg functions[] = {
        {"tobit", toBit}, {"bnot", not}, {"band", and}, {"bor", or}, {"bxor", xor}, {"lshift", shiftLeft}, {"rshift", shiftRight},
        {"arshift", shiftWithSign}, {"rol", rotateLeft}, {"ror", rotateRight}, {"bswap", swap}, {"tohex", toHexadecimal}, {NULL, NULL}};
    luaL_register(lua, "bit", functions);
    return 1;
}
