#include "machine.h"
#include <ctype.h>
#include <string.h>

/// The library `struct`: numbers and strings in a binary form that a format describes.
///
///     > < =   big-endian, little-endian, this machine's     !n     aligns numbers to their size, n at most
///     b B h H l L T   integers of 1, 2 and 8 bytes          i I    integers of 4 bytes, or of the number of bytes that follows
///     f d     floating point                                s      a string that ends with a zero byte
///     cn      n bytes; c0 as many as the number before it says     x      a zero byte

typedef struct {
    const char *next;
    int isLittle;
    size_t alignment;
} Format;

typedef struct {
    char type;
    size_t size;
    size_t padding;
} Item;

enum { alignmentMax = 8 };

static size_t readSize(lua_State *lua, Format *format, size_t otherwise) {
    if (!isdigit((unsigned char)*format->next)) return otherwise;
    size_t size = 0;
    while (isdigit((unsigned char)*format->next)) {
        charge(lua, 1);
        size = size * 10 + (size_t)(*format->next++ - '0');
        if (size > INT32_MAX) luaL_error(lua, "integral size overflow");
    }
    return size;
}

/// False at the end. `position` is where the item would begin without padding.
static int nextItem(lua_State *lua, Format *format, size_t position, Item *item) {
    for (;;) {
        char type = *format->next;
        if (type == '\0') return 0;
        charge(lua, 2);
        format->next++;
        switch (type) {
        case ' ': continue;
        case '<': format->isLittle = 1; continue;
        case '=': format->isLittle = 1; continue;
        case '>': format->isLittle = 0; continue;
        case '!':
            format->alignment = readSize(lua, format, alignmentMax);
            if (format->alignment == 0 || (format->alignment & (format->alignment - 1)) != 0) {
                return luaL_error(lua, "alignment is not a power of 2");
            }
            continue;
        case 'b': case 'B': case 'x': item->size = 1; break;
        case 'h': case 'H': item->size = 2; break;
        case 'l': case 'L': case 'T': case 'd': item->size = 8; break;
        case 'f': item->size = 4; break;
        case 'i': case 'I':
            item->size = readSize(lua, format, 4);
            if (item->size == 0 || item->size > 8) return luaL_error(lua, "integral size %d is not between 1 and 8", (int)item->size);
            break;
        case 'c': item->size = readSize(lua, format, 1); break;
        case 's': item->size = 0; break;
        default: return luaL_error(lua, "invalid format option '%c'", type);
        }
        item->type = type;
        size_t alignment = item->size < format->alignment ? item->size : format->alignment;
        int isAligned = type != 'c' && alignment > 1 && (alignment & (alignment - 1)) == 0;
        item->padding = isAligned ? (alignment - position % alignment) % alignment : 0;
        return 1;
    }
}

static void addInteger(luaL_Buffer *buffer, uint64_t number, size_t size, int isLittle) {
    for (size_t index = 0; index < size; index++) {
        size_t place = isLittle ? index : size - 1 - index;
        luaL_addchar(buffer, (char)(number >> (8 * place)));
    }
}

static uint64_t readInteger(const char *bytes, size_t size, int isLittle) {
    uint64_t number = 0;
    for (size_t index = 0; index < size; index++) {
        size_t place = isLittle ? size - 1 - index : index;
        number = number << 8 | (unsigned char)bytes[place];
    }
    return number;
}

static uint64_t integerOf(lua_Number number) {
    if (number >= 9223372036854775808.0) return number < 18446744073709551616.0 ? (uint64_t)number : UINT64_MAX;
    return number >= -9223372036854775808.0 ? (uint64_t)(int64_t)number : (uint64_t)INT64_MIN;
}

static lua_Number numberAt(lua_State *lua, int argument) {
    chargeConversion(lua, argument);
    return luaL_checknumber(lua, argument);
}

static int pack(lua_State *lua) {
    Format format = {luaL_checkstring(lua, 1), 1, 1};
    Item item;
    int argument = 2;
    size_t position = 0;
    luaL_Buffer buffer;
    // A mark below the buffer's own pieces on the stack.
    lua_pushnil(lua);
    luaL_buffinit(lua, &buffer);
    while (nextItem(lua, &format, position, &item)) {
        for (size_t index = 0; index < item.padding; index++) luaL_addchar(&buffer, '\0');
        position += item.padding + item.size;
        switch (item.type) {
        case 'x': luaL_addchar(&buffer, '\0'); break;
        case 'f': {
            float number = (float)numberAt(lua, argument++);
            uint32_t bits;
            memcpy(&bits, &number, sizeof bits);
            addInteger(&buffer, bits, sizeof bits, format.isLittle);
            break;
        }
        case 'd': {
            double number = numberAt(lua, argument++);
            uint64_t bits;
            memcpy(&bits, &number, sizeof bits);
            addInteger(&buffer, bits, sizeof bits, format.isLittle);
            break;
        }
        case 'c':
        case 's': {
            size_t count;
            const char *text = luaL_checklstring(lua, argument, &count);
            size_t size = item.size == 0 ? count : item.size;
            luaL_argcheck(lua, count >= size, argument, "string too short");
            argument++;
            charge(lua, size);
            luaL_addlstring(&buffer, text, size);
            if (item.size == 0) position += size;
            if (item.type == 's') {
                luaL_addchar(&buffer, '\0');
                position++;
            }
            break;
        }
        default: addInteger(&buffer, integerOf(numberAt(lua, argument++)), item.size, format.isLittle);
        }
    }
    luaL_pushresult(&buffer);
    return 1;
}

static void pushInteger(lua_State *lua, uint64_t number, const Item *item) {
    if (isupper((unsigned char)item->type)) {
        lua_pushnumber(lua, (lua_Number)number);
        return;
    }
    unsigned unused = (unsigned)(8 * (8 - item->size));
    lua_pushnumber(lua, (lua_Number)((int64_t)(number << unused) >> unused));
}

static int unpack(lua_State *lua) {
    Format format = {luaL_checkstring(lua, 1), 1, 1};
    size_t count;
    const char *data = luaL_checklstring(lua, 2, &count);
    lua_Integer first = luaL_optinteger(lua, 3, 1);
    luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
    size_t position = (size_t)first - 1;
    Item item;
    int values = 0;
    while (nextItem(lua, &format, position, &item)) {
        luaL_checkstack(lua, 3, "too many results");
        if (item.type == 'c' && item.size == 0) {
            chargeConversion(lua, -1);
            if (values == 0 || !lua_isnumber(lua, -1)) return luaL_error(lua, "format `c0' needs a previous size");
            lua_Number wanted = lua_tonumber(lua, -1);
            luaL_argcheck(lua, wanted >= 0 && wanted <= (lua_Number)count, 2, "data string too short");
            item.size = (size_t)wanted;
            lua_pop(lua, 1);
            values--;
        }
        luaL_argcheck(lua, position <= count && item.padding + item.size <= count - position, 2, "data string too short");
        position += item.padding;
        const char *bytes = data + position;
        switch (item.type) {
        case 'x': position++; continue;
        case 'f': {
            uint32_t bits = (uint32_t)readInteger(bytes, 4, format.isLittle);
            float number;
            memcpy(&number, &bits, sizeof number);
            lua_pushnumber(lua, number);
            break;
        }
        case 'd': {
            uint64_t bits = readInteger(bytes, 8, format.isLittle);
            double number;
            memcpy(&number, &bits, sizeof number);
            lua_pushnumber(lua, number);
            break;
        }
        case 'c': lua_pushlstring(lua, bytes, item.size); break;
        case 's': {
            const char *end = memchr(bytes, '\0', count - position);
            if (!end) return luaL_error(lua, "unfinished string in data");
            lua_pushlstring(lua, bytes, (size_t)(end - bytes));
            item.size = (size_t)(end - bytes) + 1;
            break;
        }
        default: pushInteger(lua, readInteger(bytes, item.size, format.isLittle), &item);
        }
        charge(lua, item.size / bytesPerStep);
        position += item.size;
        values++;
    }
    lua_pushinteger(lua, (lua_Integer)position + 1);
    return values + 1;
}

static int size(lua_State *lua) {
    Format format = {luaL_checkstring(lua, 1), 1, 1};
    Item item;
    size_t position = 0;
    while (nextItem(lua, &format, position, &item)) {
        luaL_argcheck(lua, item.type != 's', 1, "variable-size format in size");
        luaL_argcheck(lua, item.type != 'c' || item.size > 0, 1, "variable-length format in size");
        position += item.padding + item.size;
        if (position > INT32_MAX) return luaL_error(lua, "integral size overflow");
    }
    lua_pushinteger(lua, (lua_Integer)position);
    return 1;
}

int openStruct(lua_State *lua) {
    const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};
    luaL_register(lua, "struct", functions);
    return 1;
}
