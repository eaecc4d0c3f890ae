#include "machine.h"
#include <math.h>
#include <string.h>

/// The library `cmsgpack`: values of Lua as MessagePack.

/// What is nested more deeply is packed as nil.
enum { depthMax = 16 };

// MARK: Packing

static void addNumber(luaL_Buffer *buffer, int type, uint64_t number, int size) {
    luaL_addchar(buffer, (char)type);
    while (size-- > 0) luaL_addchar(buffer, (char)(number >> (8 * size)));
}

/// The head of a string, an array or a map. `small` is the type for counts up to `smallMax`, and `types` those for larger ones of 1, 2 and
/// 4 bytes; 0 where there is none.
static void addHead(luaL_Buffer *buffer, size_t count, int small, size_t smallMax, const int types[3]) {
    if (count <= smallMax) luaL_addchar(buffer, (char)(small | (int)count));
    else if (count <= UINT8_MAX && types[0]) addNumber(buffer, types[0], count, 1);
    else if (count <= UINT16_MAX) addNumber(buffer, types[1], count, 2);
    else addNumber(buffer, types[2], count, 4);
}

static const int stringTypes[3] = {0xd9, 0xda, 0xdb}, arrayTypes[3] = {0, 0xdc, 0xdd}, mapTypes[3] = {0, 0xde, 0xdf};

static void addLuaNumber(luaL_Buffer *buffer, lua_Number number) {
    if (number == floor(number) && number >= -9223372036854775808.0 && number < 18446744073709551616.0) {
        if (number >= 0) {
            uint64_t integer = (uint64_t)number;
            if (integer <= 0x7f) luaL_addchar(buffer, (char)integer);
            else if (integer <= UINT8_MAX) addNumber(buffer, 0xcc, integer, 1);
            else if (integer <= UINT16_MAX) addNumber(buffer, 0xcd, integer, 2);
            else if (integer <= UINT32_MAX) addNumber(buffer, 0xce, integer, 4);
            else addNumber(buffer, 0xcf, integer, 8);
        } else {
            int64_t integer = (int64_t)number;
            if (integer >= -32) luaL_addchar(buffer, (char)integer);
            else if (integer >= INT8_MIN) addNumber(buffer, 0xd0, (uint64_t)integer, 1);
            else if (integer >= INT16_MIN) addNumber(buffer, 0xd1, (uint64_t)integer, 2);
            else if (integer >= INT32_MIN) addNumber(buffer, 0xd2, (uint64_t)integer, 4);
            else addNumber(buffer, 0xd3, (uint64_t)integer, 8);
        }
        return;
    }
    float small = (float)number;
    if ((lua_Number)small == number) {
        uint32_t bits;
        memcpy(&bits, &small, sizeof bits);
        addNumber(buffer, 0xca, bits, 4);
    } else {
        uint64_t bits;
        memcpy(&bits, &number, sizeof bits);
        addNumber(buffer, 0xcb, bits, 8);
    }
}

/// How many items the table at `index` has, and whether its keys are 1, 2 and so on.
static size_t countItems(lua_State *lua, int index, int *isArray) {
    size_t count = 0, largest = 0;
    *isArray = 1;
    for (lua_pushnil(lua); lua_next(lua, index); lua_pop(lua, 1)) {
        charge(lua, 2);
        count++;
        lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key != floor(key) || key > INT32_MAX) *isArray = 0;
        else if ((size_t)key > largest) largest = (size_t)key;
    }
    if (largest != count) *isArray = 0;
    return count;
}

/// Packs the value at `index` and pushes it as a string. Lua's buffers use the stack, so that parts are strings of their own.
static void pushPacked(lua_State *lua, int index, int depth) {
    // A buffer alone may take half of LUA_MINSTACK.
    luaL_checkstack(lua, LUA_MINSTACK, "in function pack");
    charge(lua, 10);
    luaL_Buffer buffer;
    int type = lua_type(lua, index);
    if (type == LUA_TTABLE && depth < depthMax) {
        int isArray;
        size_t count = countItems(lua, index, &isArray);
        luaL_buffinit(lua, &buffer);
        if (isArray) addHead(&buffer, count, 0x90, 15, arrayTypes); else addHead(&buffer, count, 0x80, 15, mapTypes);
        luaL_pushresult(&buffer);
        // The parts are gathered in a table, and joined once.
        lua_newtable(lua);
        lua_insert(lua, -2);
        int parts = lua_gettop(lua) - 1, partCount = 1;
        lua_rawseti(lua, parts, partCount);
        if (isArray) {
            for (size_t item = 1; item <= count; item++) {
                lua_rawgeti(lua, index, (int)item);
                pushPacked(lua, lua_gettop(lua), depth + 1);
                lua_rawseti(lua, parts, ++partCount);
                lua_pop(lua, 1);
            }
        } else {
            for (lua_pushnil(lua); lua_next(lua, index); lua_pop(lua, 1)) {
                int value = lua_gettop(lua);
                pushPacked(lua, value - 1, depth + 1);
                lua_rawseti(lua, parts, ++partCount);
                pushPacked(lua, value, depth + 1);
                lua_rawseti(lua, parts, ++partCount);
            }
        }
        luaL_buffinit(lua, &buffer);
        for (int part = 1; part <= partCount; part++) {
            lua_rawgeti(lua, parts, part);
            charge(lua, 2 + lua_objlen(lua, -1) / bytesPerStep);
            luaL_addvalue(&buffer);
        }
        luaL_pushresult(&buffer);
        lua_remove(lua, parts);
        return;
    }
    size_t count = 0;
    const char *text = type == LUA_TSTRING ? lua_tolstring(lua, index, &count) : NULL;
    charge(lua, count);
    luaL_buffinit(lua, &buffer);
    switch (type) {
    case LUA_TSTRING:
        addHead(&buffer, count, 0xa0, 31, stringTypes);
        luaL_addlstring(&buffer, text, count);
        break;
    case LUA_TNUMBER: addLuaNumber(&buffer, lua_tonumber(lua, index)); break;
    case LUA_TBOOLEAN: luaL_addchar(&buffer, (char)(lua_toboolean(lua, index) ? 0xc3 : 0xc2)); break;
    default: luaL_addchar(&buffer, (char)0xc0);
    }
    luaL_pushresult(&buffer);
}

static int pack(lua_State *lua) {
    int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    for (int index = 1; index <= count; index++) pushPacked(lua, index, 0);
    lua_concat(lua, count);
    return 1;
}

// MARK: Unpacking

typedef struct {
    const unsigned char *next;
    size_t left;
} Input;

static const unsigned char *take(lua_State *lua, Input *input, size_t count) {
    if (input->left < count) luaL_error(lua, "Missing bytes in input.");
    charge(lua, 3 + count / bytesPerStep);
    const unsigned char *bytes = input->next;
    input->next += count;
    input->left -= count;
    return bytes;
}

static uint64_t takeNumber(lua_State *lua, Input *input, size_t size) {
    const unsigned char *bytes = take(lua, input, size);
    uint64_t number = 0;
    for (size_t index = 0; index < size; index++) number = number << 8 | bytes[index];
    return number;
}

static void pushText(lua_State *lua, Input *input, size_t count) { lua_pushlstring(lua, (const char *)take(lua, input, count), count); }

static void pushUnpacked(lua_State *lua, Input *input, int depth);

static void pushItems(lua_State *lua, Input *input, size_t count, int isMap, int depth) {
    lua_newtable(lua);
    for (size_t index = 1; index <= count; index++) {
        pushUnpacked(lua, input, depth + 1);
        if (isMap) {
            pushUnpacked(lua, input, depth + 1);
            if (lua_isnil(lua, -2) || (lua_type(lua, -2) == LUA_TNUMBER && isnan(lua_tonumber(lua, -2)))) {
                luaL_error(lua, "Bad data format in input.");
            }
            lua_rawset(lua, -3);
        } else {
            lua_rawseti(lua, -2, (int)index);
        }
    }
}

static void pushUnpacked(lua_State *lua, Input *input, int depth) {
    if (depth > 200) luaL_error(lua, "Bad data format in input.");
    luaL_checkstack(lua, 4, "too many return values at once; use unpack_one or unpack_limit instead.");
    unsigned char type = *take(lua, input, 1);
    if (type <= 0x7f) return lua_pushinteger(lua, type);
    if (type >= 0xe0) return lua_pushinteger(lua, (int8_t)type);
    if (type <= 0x8f) return pushItems(lua, input, type & 15, 1, depth);
    if (type <= 0x9f) return pushItems(lua, input, type & 15, 0, depth);
    if (type <= 0xbf) return pushText(lua, input, type & 31);
    size_t size = (size_t)1 << (type & 3);
    switch (type) {
    case 0xc0: return lua_pushnil(lua);
    case 0xc2:
    case 0xc3: return lua_pushboolean(lua, type & 1);
    case 0xc4: case 0xc5: case 0xc6: return pushText(lua, input, takeNumber(lua, input, size));
    case 0xca: {
        uint32_t bits = (uint32_t)takeNumber(lua, input, 4);
        float number;
        memcpy(&number, &bits, sizeof number);
        return lua_pushnumber(lua, number);
    }
    case 0xcb: {
        uint64_t bits = takeNumber(lua, input, 8);
        double number;
        memcpy(&number, &bits, sizeof number);
        return lua_pushnumber(lua, number);
    }
    case 0xcc: case 0xcd: case 0xce: case 0xcf: return lua_pushnumber(lua, (lua_Number)takeNumber(lua, input, size));
    case 0xd0: case 0xd1: case 0xd2: case 0xd3: {
        unsigned unused = (unsigned)(8 * (8 - size));
        return lua_pushnumber(lua, (lua_Number)((int64_t)(takeNumber(lua, input, size) << unused) >> unused));
    }
    case 0xd9: return pushText(lua, input, takeNumber(lua, input, 1));
    case 0xda: return pushText(lua, input, takeNumber(lua, input, 2));
    case 0xdb: return pushText(lua, input, takeNumber(lua, input, 4));
    case 0xdc: return pushItems(lua, input, takeNumber(lua, input, 2), 0, depth);
    case 0xdd: return pushItems(lua, input, takeNumber(lua, input, 4), 0, depth);
    case 0xde: return pushItems(lua, input, takeNumber(lua, input, 2), 1, depth);
    case 0xdf: return pushItems(lua, input, takeNumber(lua, input, 4), 1, depth);
    default: luaL_error(lua, "Bad data format in input.");
    }
}

/// Unpacks `limit` values from `offset` on, or all if it is 0. With a limit, the first result is where the next value begins, or -1 at the
/// end.
static int unpackFrom(lua_State *lua, int limit, lua_Integer offset) {
    size_t count;
    const char *text = luaL_checklstring(lua, 1, &count);
    if (offset < 0 || limit < 0) return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset, limit);
    if ((size_t)offset > count) return luaL_error(lua, "Start offset %d greater than input length %d.", (int)offset, (int)count);
    Input input = {(const unsigned char *)text + offset, count - (size_t)offset};
    lua_settop(lua, 1);
    int values = 0;
    for (; input.left > 0 && (limit == 0 || values < limit); values++) pushUnpacked(lua, &input, 0);
    if (limit == 0) return values;
    lua_pushinteger(lua, input.left == 0 ? -1 : (lua_Integer)(count - input.left));
    lua_insert(lua, 2);
    return values + 1;
}

static int unpack(lua_State *lua) { return unpackFrom(lua, 0, 0); }
static int unpackOne(lua_State *lua) { return unpackFrom(lua, 1, luaL_optinteger(lua, 2, 0)); }
static int unpackLimit(lua_State *lua) {
    int limit = (int)luaL_checkinteger(lua, 2);
    return unpackFrom(lua, limit, luaL_optinteger(lua, 3, 0));
}

int openMessagePack(lua_State *lua) {
    const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpackOne}, {"unpack_limit", unpackLimit}, {NULL, NULL}};
    luaL_register(lua, "cmsgpack", functions);
    return 1;
}
