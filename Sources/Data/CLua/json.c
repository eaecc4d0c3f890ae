#include "machine.h"
#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/// The library `cjson`, with the results and errors that scripts for Redis know. Everything that it makes is in Lua's own memory, which is
/// bounded.

typedef struct {
    int sparseConverts, sparseRatio, sparseSafe;
    int encodeDepthMax, decodeDepthMax;
    int precision;
    /// 0 an error, 1 as they are, 2 null.
    int encodesInvalidNumbers;
    int decodesInvalidNumbers;
    int keepsBuffer;
} Settings;

static const Settings standard = {0, 2, 10, 1000, 1000, 14, 0, 1, 1};

static Settings *settingsOf(lua_State *lua) { return lua_touserdata(lua, lua_upvalueindex(1)); }

// MARK: Encoding

/// Text that grows. It is a value on Lua's stack.
typedef struct {
    lua_State *lua;
    int place;
    char *bytes;
    size_t count, capacity;
} Text;

static void add(Text *text, const char *bytes, size_t count) {
    if (count == 0) return;
    charge(text->lua, 1 + count / bytesPerStep);
    if (text->capacity - text->count < count) {
        size_t capacity = 2 * (text->count + count);
        char *larger = lua_newuserdata(text->lua, capacity);
        if (text->count > 0) memcpy(larger, text->bytes, text->count);
        lua_replace(text->lua, text->place);
        text->bytes = larger;
        text->capacity = capacity;
    }
    memcpy(text->bytes + text->count, bytes, count);
    text->count += count;
}

static void addCharacter(Text *text, char character) { add(text, &character, 1); }

static void addString(Text *text, const char *string, size_t count) {
    static const char escapes[128] = {['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r'};
    charge(text->lua, count);
    addCharacter(text, '"');
    size_t start = 0;
    for (size_t index = 0; index < count; index++) {
        unsigned char character = (unsigned char)string[index];
        if (character >= 128 || (character >= 32 && character != 127 && !escapes[character])) continue;
        add(text, string + start, index - start);
        start = index + 1;
        char escape[8];
        if (escapes[character]) snprintf(escape, sizeof escape, "\\%c", escapes[character]);
        else snprintf(escape, sizeof escape, "\\u%04x", character);
        add(text, escape, strlen(escape));
    }
    add(text, string + start, count - start);
    addCharacter(text, '"');
}

static void refuse(lua_State *lua, int index, const char *reason) {
    luaL_error(lua, "Cannot serialise %s: %s", lua_typename(lua, lua_type(lua, index)), reason);
}

static void addNumber(Text *text, const Settings *settings, int index) {
    double number = lua_tonumber(text->lua, index);
    if (isnan(number) || isinf(number)) {
        if (settings->encodesInvalidNumbers == 0) refuse(text->lua, index, "must not be NaN or Inf");
        if (settings->encodesInvalidNumbers == 2) return add(text, "null", 4);
        if (isnan(number)) return add(text, "nan", 3);
    }
    charge(text->lua, numberTextSteps);
    char digits[64];
    add(text, digits, (size_t)snprintf(digits, sizeof digits, "%.*g", settings->precision, number));
}

/// The length of the array on top of the stack; 0 for an empty table, and -1 for an object.
static int arrayLength(lua_State *lua, const Settings *settings) {
    double largest = 0, count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
        charge(lua, 2);
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || floor(key) != key || key > INT32_MAX) {
            lua_pop(lua, 2);
            return -1;
        }
        if (key > largest) largest = key;
        count++;
    }
    if (settings->sparseRatio > 0 && largest > count * settings->sparseRatio && largest > settings->sparseSafe) {
        if (!settings->sparseConverts) refuse(lua, -1, "excessively sparse array");
        return -1;
    }
    return (int)largest;
}

/// Encodes the value on top of the stack, and leaves it there.
static void addValue(Text *text, const Settings *settings, int depth) {
    lua_State *lua = text->lua;
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING: {
        size_t count;
        const char *string = lua_tolstring(lua, -1, &count);
        return addString(text, string, count);
    }
    case LUA_TNUMBER: return addNumber(text, settings, -1);
    case LUA_TBOOLEAN: return lua_toboolean(lua, -1) ? add(text, "true", 4) : add(text, "false", 5);
    case LUA_TNIL: return add(text, "null", 4);
    case LUA_TLIGHTUSERDATA:
        if (lua_touserdata(lua, -1) == NULL) return add(text, "null", 4);
        return refuse(lua, -1, "type not supported");
    case LUA_TTABLE: break;
    default: return refuse(lua, -1, "type not supported");
    }
    depth++;
    if (depth > settings->encodeDepthMax || !lua_checkstack(lua, 4)) luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    int length = arrayLength(lua, settings);
    if (length > 0) {
        for (int index = 1; index <= length; index++) {
            addCharacter(text, index == 1 ? '[' : ',');
            lua_rawgeti(lua, -1, index);
            addValue(text, settings, depth);
            lua_pop(lua, 1);
        }
        return addCharacter(text, ']');
    }
    addCharacter(text, '{');
    int isFirst = 1;
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
        if (!isFirst) addCharacter(text, ',');
        isFirst = 0;
        if (lua_type(lua, -2) == LUA_TNUMBER) {
            addCharacter(text, '"');
            addNumber(text, settings, -2);
            add(text, "\":", 2);
        } else if (lua_type(lua, -2) == LUA_TSTRING) {
            size_t count;
            const char *key = lua_tolstring(lua, -2, &count);
            addString(text, key, count);
            addCharacter(text, ':');
        } else {
            refuse(lua, -2, "table key must be a number or string");
        }
        addValue(text, settings, depth);
    }
    addCharacter(text, '}');
}

static int encode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    lua_pushnil(lua);
    lua_insert(lua, 1);
    Text text = {lua, 1, NULL, 0, 0};
    addValue(&text, settingsOf(lua), 0);
    lua_pushlstring(lua, text.bytes, text.count);
    return 1;
}

// MARK: Decoding

typedef struct {
    lua_State *lua;
    const Settings *settings;
    const char *start, *next, *end;
    int depth;
} Input;

typedef enum { objectBegin, objectEnd, arrayBegin, arrayEnd, string, number, boolean, null, colon, comma, end, wrong } Token;

static const char *const tokenNames[] = {
    "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER", "T_BOOLEAN", "T_NULL", "T_COLON", "T_COMMA", "T_END"};

/// The character at a place; zero behind the end.
static char at(const Input *input, const char *place) { return place < input->end ? *place : '\0'; }

static int hexadecimal(const Input *input, const char *place) {
    int code = 0;
    for (int index = 0; index < 4; index++) {
        char digit = at(input, place + index);
        if (!isxdigit((unsigned char)digit)) return -1;
        code = code * 16 + (isdigit((unsigned char)digit) ? digit - '0' : tolower(digit) - 'a' + 10);
    }
    return code;
}

/// The code point of the escape after `\u`; moves behind it. -1 if it is none.
static int readCodePoint(Input *input) {
    int code = hexadecimal(input, input->next);
    if (code < 0) return -1;
    input->next += 4;
    if ((code & 0xF800) != 0xD800) return code;
    if (code & 0x400 || at(input, input->next) != '\\' || at(input, input->next + 1) != 'u') return -1;
    int low = hexadecimal(input, input->next + 2);
    if (low < 0 || (low & 0xFC00) != 0xDC00) return -1;
    input->next += 6;
    return 0x10000 + ((code & 0x3FF) << 10 | (low & 0x3FF));
}

static void addCodePoint(Text *text, int code) {
    if (code < 0x80) {
        addCharacter(text, (char)code);
        return;
    }
    int more = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    static const int marks[] = {0, 0xC0, 0xE0, 0xF0};
    addCharacter(text, (char)(marks[more] | code >> (6 * more)));
    while (more-- > 0) addCharacter(text, (char)(0x80 | ((code >> (6 * more)) & 0x3F)));
}

/// Pushes the string that begins after its quote. Otherwise returns what is wrong, and stays there.
static const char *pushString(Input *input) {
    const char *start = input->next;
    while (at(input, input->next) != '"' && at(input, input->next) != '\\' && at(input, input->next) != '\0') input->next++;
    if (at(input, input->next) == '"') {
        lua_pushlstring(input->lua, start, (size_t)(input->next - start));
        input->next++;
        return NULL;
    }
    lua_pushnil(input->lua);
    Text text = {input->lua, lua_gettop(input->lua), NULL, 0, 0};
    add(&text, start, (size_t)(input->next - start));
    for (;;) {
        char character = at(input, input->next);
        if (character == '\0') return "unexpected end of string";
        input->next++;
        if (character == '"') break;
        if (character != '\\') {
            addCharacter(&text, character);
            continue;
        }
        const char *beginning = input->next - 1;
        char escape = at(input, input->next++);
        static const char names[] = "\"\\/bfnrt", values[] = "\"\\/\b\f\n\r\t";
        const char *found = escape ? strchr(names, escape) : NULL;
        if (found) {
            addCharacter(&text, values[found - names]);
        } else if (escape == 'u') {
            int code = readCodePoint(input);
            if (code < 0) {
                input->next = beginning;
                return "invalid unicode escape code";
            }
            addCodePoint(&text, code);
        } else {
            input->next = beginning;
            return "invalid escape code";
        }
    }
    lua_pushlstring(input->lua, text.bytes, text.count);
    lua_replace(input->lua, text.place);
    return NULL;
}

/// Whether something begins here that JSON does not have: infinity, no number, hexadecimal digits, a leading zero.
static int isInvalidNumber(const Input *input) {
    const char *place = input->next;
    if (at(input, place) == '+') return 1;
    if (at(input, place) == '-') place++;
    char character = at(input, place);
    if (character == '0') return tolower(at(input, place + 1)) == 'x' || isdigit((unsigned char)at(input, place + 1));
    if (isdigit((unsigned char)character)) return 0;
    size_t left = place < input->end ? (size_t)(input->end - place) : 0;
    return left >= 3 && (strncasecmp(place, "inf", 3) == 0 || strncasecmp(place, "nan", 3) == 0);
}

static int takes(Input *input, const char *word) {
    size_t count = strlen(word);
    if ((size_t)(input->end - input->next) < count || memcmp(input->next, word, count) != 0) return 0;
    input->next += count;
    return 1;
}

/// The next token. The value of a string, a number and so on is pushed. `place` says where it begins, and `problem` what is wrong.
static Token nextToken(Input *input, int *place, const char **problem) {
    while (input->next < input->end && strchr(" \t\n\r", *input->next) && *input->next) input->next++;
    charge(input->lua, 3);
    *place = (int)(input->next - input->start) + 1;
    if (input->next >= input->end) return end;
    char character = *input->next;
    static const char marks[] = "{}[]:,";
    static const Token tokens[] = {objectBegin, objectEnd, arrayBegin, arrayEnd, colon, comma};
    const char *mark = character ? strchr(marks, character) : NULL;
    if (mark) {
        input->next++;
        return tokens[mark - marks];
    }
    luaL_checkstack(input->lua, 4, "too many nested values");
    if (character == '"') {
        input->next++;
        *problem = pushString(input);
        if (*problem) *place = (int)(input->next - input->start) + 1;
        return *problem ? wrong : string;
    }
    int isInvalid = isInvalidNumber(input);
    if (character == '-' || isdigit((unsigned char)character) || (isInvalid && input->settings->decodesInvalidNumbers)) {
        char *after;
        // Lua ends each string with a zero.
        double value = strtod(input->next, &after);
        *problem = "invalid number";
        if (after == input->next || (isInvalid && !input->settings->decodesInvalidNumbers)) return wrong;
        input->next = after;
        lua_pushnumber(input->lua, value);
        return number;
    }
    int isTrue = takes(input, "true");
    if (isTrue || takes(input, "false")) {
        lua_pushboolean(input->lua, isTrue);
        return boolean;
    }
    if (takes(input, "null")) {
        lua_pushlightuserdata(input->lua, NULL);
        return null;
    }
    *problem = "invalid token";
    return wrong;
}

static void expected(Input *input, const char *what, Token token, int place, const char *problem) {
    luaL_error(input->lua, "Expected %s but found %s at character %d", what, token == wrong ? problem : tokenNames[token], place);
}

static void pushValue(Input *input, Token token, int place, const char *problem) {
    if (token >= string && token <= null) return;
    if (token != objectBegin && token != arrayBegin) expected(input, "value", token, place, problem);
    lua_State *lua = input->lua;
    if (++input->depth > input->settings->decodeDepthMax || !lua_checkstack(lua, 5)) {
        int character = (int)(input->next - input->start);
        luaL_error(lua, "Found too many nested data structures (%d) at character %d", input->depth, character);
    }
    Token last = token == objectBegin ? objectEnd : arrayEnd;
    lua_newtable(lua);
    token = nextToken(input, &place, &problem);
    for (int index = 1; token != last; index++) {
        if (last == objectEnd) {
            if (token != string) expected(input, "object key string", token, place, problem);
            token = nextToken(input, &place, &problem);
            if (token != colon) expected(input, "colon", token, place, problem);
            token = nextToken(input, &place, &problem);
        }
        pushValue(input, token, place, problem);
        if (last == objectEnd) lua_rawset(lua, -3); else lua_rawseti(lua, -2, index);
        token = nextToken(input, &place, &problem);
        if (token == last) break;
        if (token != comma) expected(input, last == objectEnd ? "comma or object end" : "comma or array end", token, place, problem);
        token = nextToken(input, &place, &problem);
        // After a comma something has to follow.
        if (token == last) expected(input, last == objectEnd ? "object key string" : "value", token, place, problem);
    }
    input->depth--;
}

static int decode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    size_t count;
    const char *text = luaL_checklstring(lua, 1, &count);
    if (count >= 2 && (!text[0] || !text[1])) return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    charge(lua, count);
    Input input = {lua, settingsOf(lua), text, text, text + count, 0};
    int place;
    const char *problem = NULL;
    Token token = nextToken(&input, &place, &problem);
    pushValue(&input, token, place, problem);
    token = nextToken(&input, &place, &problem);
    if (token != end) expected(&input, "the end", token, place, problem);
    return 1;
}

// MARK: Settings

/// Sets a number if one is given.
static void setNumber(lua_State *lua, int argument, int *setting, int least, int most) {
    if (lua_isnoneornil(lua, argument)) return;
    lua_Integer value = luaL_checkinteger(lua, argument);
    luaL_argcheck(lua, least <= value && value <= most, argument, "expected integer between its limits");
    *setting = (int)value;
}

static int setFlag(lua_State *lua, int *setting) {
    if (!lua_isnoneornil(lua, 1)) *setting = lua_toboolean(lua, 1);
    lua_pushboolean(lua, *setting);
    return 1;
}

static int sparseArray(lua_State *lua) {
    Settings *settings = settingsOf(lua);
    if (!lua_isnoneornil(lua, 1)) settings->sparseConverts = lua_toboolean(lua, 1);
    setNumber(lua, 2, &settings->sparseRatio, 0, INT32_MAX);
    setNumber(lua, 3, &settings->sparseSafe, 0, INT32_MAX);
    lua_pushboolean(lua, settings->sparseConverts);
    lua_pushinteger(lua, settings->sparseRatio);
    lua_pushinteger(lua, settings->sparseSafe);
    return 3;
}

static int setAndReturn(lua_State *lua, int *setting, int least, int most) {
    setNumber(lua, 1, setting, least, most);
    lua_pushinteger(lua, *setting);
    return 1;
}

static int encodeDepth(lua_State *lua) { return setAndReturn(lua, &settingsOf(lua)->encodeDepthMax, 1, INT32_MAX); }
static int decodeDepth(lua_State *lua) { return setAndReturn(lua, &settingsOf(lua)->decodeDepthMax, 1, INT32_MAX); }
static int precision(lua_State *lua) { return setAndReturn(lua, &settingsOf(lua)->precision, 1, 16); }
static int keepBuffer(lua_State *lua) { return setFlag(lua, &settingsOf(lua)->keepsBuffer); }
static int decodeInvalid(lua_State *lua) { return setFlag(lua, &settingsOf(lua)->decodesInvalidNumbers); }

static int encodeInvalid(lua_State *lua) {
    int *setting = &settingsOf(lua)->encodesInvalidNumbers;
    if (lua_type(lua, 1) == LUA_TSTRING) {
        luaL_argcheck(lua, strcmp(lua_tostring(lua, 1), "null") == 0, 1, "invalid option");
        *setting = 2;
    } else if (!lua_isnoneornil(lua, 1)) {
        *setting = lua_toboolean(lua, 1);
    }
    if (*setting == 2) lua_pushliteral(lua, "null"); else lua_pushboolean(lua, *setting);
    return 1;
}

int openJSON(lua_State *lua) {
    const luaL_Reg functions[] = {
        {"encode", encode}, {"decode", decode}, {"encode_sparse_array", sparseArray}, {"encode_max_depth", encodeDepth},
        {"decode_max_depth", decodeDepth}, {"encode_number_precision", precision}, {"encode_keep_buffer", keepBuffer},
        {"encode_invalid_numbers", encodeInvalid}, {"decode_invalid_numbers", decodeInvalid}, {"new", openJSON}};
    lua_newtable(lua);
    Settings *settings = lua_newuserdata(lua, sizeof *settings);
    *settings = standard;
    for (size_t index = 0; index < sizeof functions / sizeof *functions; index++) {
        lua_pushvalue(lua, -1);
        lua_pushcclosure(lua, functions[index].func, 1);
        lua_setfield(lua, -3, functions[index].name);
    }
    lua_pop(lua, 1);
    lua_pushlightuserdata(lua, NULL);
    lua_setfield(lua, -2, "null");
    lua_pushliteral(lua, "cjson");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "2.1.0");
    lua_setfield(lua, -2, "_VERSION");
    return 1;
}
