#include "machine.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/// Tables may be nested as deeply in a reply.
enum { depthMax = 1000 };

// MARK: A command's reply as a value

typedef struct {
    const char *next;
    const char *end;
} Reader;

/// The rest of the line, without its end.
static ScriptBytes readLine(Reader *reader) {
    const char *end = memchr(reader->next, '\r', (size_t)(reader->end - reader->next));
    ScriptBytes line = {reader->next, end ? (size_t)(end - reader->next) : 0};
    reader->next = end ? end + 2 : reader->end;
    return line;
}

static long long readNumber(Reader *reader) {
    ScriptBytes line = readLine(reader);
    int isNegative = line.count > 0 && line.start[0] == '-';
    unsigned long long number = 0;
    for (size_t index = (size_t)isNegative; index < line.count; index++) number = 10 * number + (unsigned)(line.start[index] - '0');
    return (long long)(isNegative ? 0 - number : number);
}

static void setText(lua_State *lua, const char *field, ScriptBytes text) {
    lua_pushlstring(lua, text.start, text.count);
    lua_setfield(lua, -2, field);
}

static void pushNext(lua_State *lua, Reader *reader);

static void pushItems(lua_State *lua, Reader *reader) {
    long long count = readNumber(reader);
    if (count < 0) {
        lua_pushboolean(lua, 0);
        return;
    }
    lua_createtable(lua, (int)count, 0);
    for (long long index = 1; index <= count; index++) {
        pushNext(lua, reader);
        lua_rawseti(lua, -2, (int)index);
    }
}

/// A map or a set is a field of a table, so that it can be told from an array.
static void pushFields(lua_State *lua, Reader *reader, const char *field, int hasValues) {
    long long count = readNumber(reader);
    lua_newtable(lua);
    lua_createtable(lua, 0, (int)count);
    for (long long index = 0; index < count; index++) {
        pushNext(lua, reader);
        if (hasValues) pushNext(lua, reader); else lua_pushboolean(lua, 1);
        lua_rawset(lua, -3);
    }
    lua_setfield(lua, -2, field);
}

static void pushNext(lua_State *lua, Reader *reader) {
    luaL_checkstack(lua, 6, "a reply is nested too deeply");
    charge(lua, 5);
    char type = reader->next < reader->end ? *reader->next++ : '_';
    switch (type) {
    case '+':
    case '-':
        lua_createtable(lua, 0, 1);
        setText(lua, type == '+' ? "ok" : "err", readLine(reader));
        break;
    case ':': lua_pushnumber(lua, (lua_Number)readNumber(reader)); break;
    case '=':
    case '$': {
        long long count = readNumber(reader);
        if (count < 0) {
            lua_pushboolean(lua, 0);
            break;
        }
        ScriptBytes text = {reader->next, (size_t)count};
        reader->next += count + 2;
        if (type == '$') {
            lua_pushlstring(lua, text.start, text.count);
            break;
        }
        lua_newtable(lua);
        lua_newtable(lua);
        setText(lua, "format", (ScriptBytes){text.start, 3});
        setText(lua, "string", (ScriptBytes){text.start + 4, text.count - 4});
        lua_setfield(lua, -2, "verbatim_string");
        break;
    }
    case '*':
    case '>': pushItems(lua, reader); break;
    case '%': pushFields(lua, reader, "map", 1); break;
    case '~': pushFields(lua, reader, "set", 0); break;
    case '#': lua_pushboolean(lua, readLine(reader).start[0] == 't'); break;
    case ',': {
        ScriptBytes line = readLine(reader);
        lua_createtable(lua, 0, 1);
        lua_pushnumber(lua, strtod(line.start, NULL));
        lua_setfield(lua, -2, "double");
        break;
    }
    default:
        readLine(reader);
        lua_pushnil(lua);
    }
}

void pushReply(lua_State *lua, ScriptBytes reply) {
    charge(lua, reply.count / bytesPerStep);
    Reader reader = {reply.start, reply.start + reply.count};
    pushNext(lua, &reader);
}

// MARK: A script's value as a reply

/// The steps may stop the script. The next value notices that.
static void writeBytes(ScriptMachine *machine, const char *bytes, size_t count) {
    if (addSteps(machine, 2 + count / bytesPerStep)) return;
    machine->written += count;
    machine->host.write(machine->host.owner, bytes, count);
}

char *formatInteger(char *end, long long number) {
    unsigned long long rest = number < 0 ? 0 - (unsigned long long)number : (unsigned long long)number;
    do *--end = (char)('0' + rest % 10); while (rest /= 10);
    if (number < 0) *--end = '-';
    return end;
}

enum { headerMax = 24 };

/// The header ends before `end`. Returns its start.
static char *formatHeader(char *end, char type, long long number) {
    memcpy(end - 2, "\r\n", 2);
    char *start = formatInteger(end - 2, number) - 1;
    *start = type;
    return start;
}

void writeHeader(ScriptMachine *machine, char type, long long number) {
    char line[headerMax];
    const char *start = formatHeader(line + headerMax, type, number);
    writeBytes(machine, start, (size_t)(line + headerMax - start));
}

void writeBulk(ScriptMachine *machine, const char *text, size_t count) {
    enum { shortMax = 128 };
    if (count > shortMax) {
        writeHeader(machine, '$', (long long)count);
        writeBytes(machine, text, count);
        return writeBytes(machine, "\r\n", 2);
    }
    // One call of the host costs less than three.
    char whole[headerMax + shortMax + 2];
    char *body = whole + headerMax;
    const char *start = formatHeader(body, '$', (long long)count);
    memcpy(body, text, count);
    memcpy(body + count, "\r\n", 2);
    writeBytes(machine, start, (size_t)(body - start) + count + 2);
}

/// A line break in the text would end the reply early.
static void writeLine(ScriptMachine *machine, char type, const char *text, size_t count) {
    writeBytes(machine, &type, 1);
    addSteps(machine, count);
    for (size_t start = 0; start < count && !machine->isStopped;) {
        size_t end = start;
        while (end < count && text[end] != '\r' && text[end] != '\n') end++;
        writeBytes(machine, text + start, end - start);
        if (end < count) writeBytes(machine, " ", 1);
        start = end + 1;
    }
    writeBytes(machine, "\r\n", 2);
}

void writeError(ScriptMachine *machine, const char *text, size_t count) {
    int hasSign = count > 0 && text[0] == '-';
    writeLine(machine, '-', text + hasSign, count - (size_t)hasSign);
}

static int isNewer(ScriptMachine *machine) { return machine->clientVersion >= 3; }

static void writeNull(ScriptMachine *machine) {
    if (isNewer(machine)) writeBytes(machine, "_\r\n", 3); else writeBytes(machine, "$-1\r\n", 5);
}

static void writeValue(lua_State *lua, ScriptMachine *machine, int depth);

/// Whether the table on top of the stack has this field. Its value is then pushed.
static int pushField(lua_State *lua, const char *name, int type) {
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type) return 1;
    lua_pop(lua, 1);
    return 0;
}

/// The table on top of the stack as a map or as a set of its keys.
static void writeFields(lua_State *lua, ScriptMachine *machine, int depth, int hasValues) {
    long long count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1), count++) charge(lua, 2);
    if (isNewer(machine)) writeHeader(machine, hasValues ? '%' : '~', count);
    else writeHeader(machine, '*', hasValues ? 2 * count : count);
    for (lua_pushnil(lua); lua_next(lua, -2);) {
        // Writing a number as text would change the key, and confuse `lua_next`.
        lua_pushvalue(lua, -2);
        writeValue(lua, machine, depth + 1);
        if (hasValues) writeValue(lua, machine, depth + 1); else lua_pop(lua, 1);
    }
}

size_t formatDouble(char text[32], double number) {
    if (!isfinite(number) || number == 0) return (size_t)snprintf(text, 32, "%g", number);
    int digitCount = 15;
    for (; snprintf(text, 32, "%.*e", digitCount - 1, number), digitCount < 17 && strtod(text, NULL) != number; digitCount++) {}
    char *mark = strchr(text, 'e'), *end = mark;
    for (; end[-1] == '0'; end--) digitCount--;
    if (end[-1] == '.') end--;
    // Redis writes an exponent only where the number would have many zeros or decimals otherwise.
    int exponent = atoi(mark + 1), decimals = digitCount - 1 - exponent;
    if (decimals <= 0 ? decimals > -8 : decimals < 7 || abs(exponent) < 4) {
        return (size_t)snprintf(text, 32, "%.*f", decimals > 0 ? decimals : 0, number);
    }
    return (size_t)(end - text) + (size_t)snprintf(end, 8, "e%+d", exponent);
}

static void writeDouble(ScriptMachine *machine, double number) {
    char text[32];
    addSteps(machine, numberTextSteps);
    size_t count = formatDouble(text, number);
    if (isNewer(machine)) writeLine(machine, ',', text, count); else writeBulk(machine, text, count);
}

static void writeTable(lua_State *lua, ScriptMachine *machine, int depth) {
    size_t count;
    if (pushField(lua, "err", LUA_TSTRING)) {
        const char *text = lua_tolstring(lua, -1, &count);
        writeError(machine, text, count);
    } else if (pushField(lua, "ok", LUA_TSTRING)) {
        const char *text = lua_tolstring(lua, -1, &count);
        writeLine(machine, '+', text, count);
    } else if (pushField(lua, "double", LUA_TNUMBER)) {
        writeDouble(machine, lua_tonumber(lua, -1));
    } else if (pushField(lua, "map", LUA_TTABLE)) {
        writeFields(lua, machine, depth, 1);
    } else if (pushField(lua, "set", LUA_TTABLE)) {
        writeFields(lua, machine, depth, 0);
    } else if (pushField(lua, "big_number", LUA_TSTRING)) {
        const char *text = lua_tolstring(lua, -1, &count);
        if (isNewer(machine)) writeLine(machine, '(', text, count); else writeBulk(machine, text, count);
    } else if (pushField(lua, "verbatim_string", LUA_TTABLE)) {
        size_t formatCount = 0;
        lua_getfield(lua, -1, "format");
        lua_getfield(lua, -2, "string");
        const char *format = lua_tolstring(lua, -2, &formatCount);
        const char *text = lua_tolstring(lua, -1, &count);
        if (!text || !format || formatCount != 3) {
            writeNull(machine);
        } else if (isNewer(machine)) {
            writeHeader(machine, '=', (long long)count + 4);
            writeBytes(machine, format, 3);
            writeBytes(machine, ":", 1);
            writeBytes(machine, text, count);
            writeBytes(machine, "\r\n", 2);
        } else {
            writeBulk(machine, text, count);
        }
        lua_pop(lua, 2);
    } else {
        // An array ends before its first nil.
        int length = 0;
        for (;; length++) {
            charge(lua, 1);
            lua_rawgeti(lua, -1, length + 1);
            int isEnd = lua_isnil(lua, -1);
            lua_pop(lua, 1);
            if (isEnd) break;
        }
        writeHeader(machine, '*', length);
        for (int index = 1; index <= length; index++) {
            lua_rawgeti(lua, -1, index);
            writeValue(lua, machine, depth + 1);
        }
        return;
    }
    lua_pop(lua, 1);
}

/// Takes the value off the stack.
static void writeValue(lua_State *lua, ScriptMachine *machine, int depth) {
    charge(lua, lua_istable(lua, -1) ? 20 : 1);
    // A table may contain the same table twice, or itself. The reply of a small value can then be longer than any memory.
    if (machine->written > machine->memoryMax / 4) luaL_error(lua, "not enough memory");
    if (depth > depthMax || !lua_checkstack(lua, 8)) {
        writeError(machine, "ERR reached lua stack limit", 27);
        lua_pop(lua, 1);
        return;
    }
    size_t count;
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING: {
        const char *text = lua_tolstring(lua, -1, &count);
        writeBulk(machine, text, count);
        break;
    }
    case LUA_TNUMBER: {
        // Redis cuts off what is behind the point.
        double number = lua_tonumber(lua, -1);
        writeHeader(machine, ':', number >= 9223372036854775808.0 || number < -9223372036854775808.0 || isnan(number) ? INT64_MIN : (long long)number);
        break;
    }
    case LUA_TBOOLEAN:
        if (isNewer(machine) && machine->scriptVersion >= 3) writeBytes(machine, lua_toboolean(lua, -1) ? "#t\r\n" : "#f\r\n", 4);
        else if (lua_toboolean(lua, -1)) writeBytes(machine, ":1\r\n", 4);
        else if (machine->scriptVersion >= 3) writeBytes(machine, ":0\r\n", 4);
        else writeNull(machine);
        break;
    case LUA_TTABLE: writeTable(lua, machine, depth); break;
    default: writeNull(machine);
    }
    lua_pop(lua, 1);
}

void writeReply(lua_State *lua, ScriptMachine *machine) { writeValue(lua, machine, 0); }
