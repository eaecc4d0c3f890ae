#include "machine.h"
#include <math.h>
#include <string.h>

/// The table `redis`, through which scripts reach the store. Valkey calls it `server`.

const char *const tableNames[tableNameCount] = {"redis", "server"};

const char *withTableName(lua_State *lua, const char *format) { return lua_pushfstring(lua, format, lua_tostring(lua, lua_upvalueindex(1))); }

static int fail(lua_State *lua, const char *text) {
    lua_createtable(lua, 0, 1);
    lua_pushstring(lua, text);
    lua_setfield(lua, -2, "err");
    return lua_error(lua);
}

/// Most commands have so few arguments that they need no allocation.
enum { inlineArgumentsMax = 12 };

typedef struct {
    ScriptBytes bytes[inlineArgumentsMax];
    char digits[inlineArgumentsMax][32];
} InlineArguments;

/// A whole number gets no exponent. Of any other, Lua itself would drop digits.
static ScriptBytes formatNumber(lua_State *lua, char digits[32], double number) {
    if (fabs(number) <= 0x1p62 && number == (double)(long long)number) {
        const char *start = formatInteger(digits + 32, (long long)number);
        return (ScriptBytes){start, (size_t)(digits + 32 - start)};
    }
    charge(lua, numberTextSteps);
    return (ScriptBytes){digits, formatDouble(digits, number)};
}

/// The arguments as bytes, in `room` or in memory that Lua frees. Null if one is neither a string nor a number.
static ScriptBytes *takeArguments(lua_State *lua, int count, InlineArguments *room) {
    ScriptBytes *arguments = count <= inlineArgumentsMax ? room->bytes : lua_newuserdata(lua, sizeof *arguments * (size_t)count);
    size_t steps = 10;
    for (int index = 0; index < count; index++) {
        int place = index + 1, type = lua_type(lua, place);
        if (type == LUA_TSTRING) {
            arguments[index].start = lua_tolstring(lua, place, &arguments[index].count);
        } else if (type != LUA_TNUMBER) {
            return NULL;
        } else if (index < inlineArgumentsMax) {
            arguments[index] = formatNumber(lua, room->digits[index], lua_tonumber(lua, place));
        } else {
            char digits[32];
            ScriptBytes text = formatNumber(lua, digits, lua_tonumber(lua, place));
            lua_pushlstring(lua, text.start, text.count);
            arguments[index] = (ScriptBytes){lua_tostring(lua, -1), text.count};
            lua_replace(lua, place);
        }
        steps += 2 + arguments[index].count / bytesPerStep;
    }
    // Longer arguments are refused, and never copied.
    size_t stepsMax = machineOf(lua)->memoryMax / bytesPerStep;
    charge(lua, steps < stepsMax ? steps : stepsMax);
    return arguments;
}

/// Lua holds a repeated string once, but the host copies each argument.
static int fitInMemory(const ScriptMachine *machine, const ScriptBytes *arguments, int count) {
    size_t total = 0;
    for (int index = 0; index < count; index++) total += arguments[index].count;
    return total <= machine->memoryMax;
}

static int call(lua_State *lua, int raisesErrors) {
    ScriptMachine *machine = machineOf(lua);
    int count = lua_gettop(lua);
    const char *failure = count == 0 ? "ERR Please specify at least one argument for this redis lib call" : NULL;
    InlineArguments room;
    ScriptBytes *arguments = failure ? NULL : takeArguments(lua, count, &room);
    if (!failure && !arguments) failure = "ERR Lua redis lib command arguments must be strings or integers";
    if (!failure && !fitInMemory(machine, arguments, count)) failure = "ERR the command's arguments are longer than a script's memory";
    if (failure && raisesErrors) return fail(lua, failure);
    if (failure) {
        lua_createtable(lua, 0, 1);
        lua_pushstring(lua, failure);
        lua_setfield(lua, -2, "err");
        return 1;
    }
    ScriptBytes reply = machine->host.call(machine->host.owner, arguments, (size_t)count, machine->scriptVersion);
    // Makes room on the stack, which holds at most 8,000 values.
    lua_settop(lua, 0);
    pushReply(lua, reply);
    if (raisesErrors && reply.count > 0 && reply.start[0] == '-') return lua_error(lua);
    return 1;
}

static int redisCall(lua_State *lua) { return call(lua, 1); }
static int redisProtectedCall(lua_State *lua) { return call(lua, 0); }

/// `redis.log(level, text, …)`
static int redisLog(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    int count = lua_gettop(lua);
    if (count < 2) return fail(lua, withTableName(lua, "ERR %s.log() requires two arguments or more."));
    if (!lua_isnumber(lua, 1)) return fail(lua, "ERR First argument must be a number (log level).");
    int level = (int)lua_tointeger(lua, 1);
    if (level < 0 || level > 3) return fail(lua, "ERR Invalid log level.");
    luaL_Buffer text;
    luaL_buffinit(lua, &text);
    for (int index = 2; index <= count; index++) {
        size_t length;
        const char *part = lua_tolstring(lua, index, &length);
        if (!part) continue;
        charge(lua, numberTextSteps + length);
        if (index > 2) luaL_addchar(&text, ' ');
        luaL_addlstring(&text, part, length);
    }
    luaL_pushresult(&text);
    ScriptBytes bytes;
    bytes.start = lua_tolstring(lua, -1, &bytes.count);
    machine->host.log(machine->host.owner, level, bytes);
    return 0;
}

static int redisHash(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    if (lua_gettop(lua) != 1) return fail(lua, "ERR wrong number of arguments");
    ScriptBytes text;
    text.start = lua_tolstring(lua, 1, &text.count);
    if (!text.start) text = (ScriptBytes){"", 0};
    charge(lua, 50 + text.count);
    char digits[40];
    machine->host.hash(machine->host.owner, text, digits);
    lua_pushlstring(lua, digits, sizeof digits);
    return 1;
}

static int reply(lua_State *lua, const char *field) {
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) return fail(lua, "ERR wrong number or type of arguments");
    lua_createtable(lua, 0, 1);
    lua_insert(lua, 1);
    lua_setfield(lua, 1, field);
    return 1;
}

/// An error begins with its code. A text of one word has none.
static int redisErrorReply(lua_State *lua) {
    size_t count;
    const char *text = lua_type(lua, 1) == LUA_TSTRING ? lua_tolstring(lua, 1, &count) : NULL;
    if (text) charge(lua, count / bytesPerStep);
    if (text && !memchr(text, ' ', count)) {
        lua_pushfstring(lua, "ERR %s", text[0] == '-' ? text + 1 : text);
        lua_replace(lua, 1);
    }
    return reply(lua, "err");
}

static int redisStatusReply(lua_State *lua) { return reply(lua, "ok"); }

static int redisSetVersion(lua_State *lua) {
    if (lua_gettop(lua) != 1) return fail(lua, withTableName(lua, "ERR %s.setresp() requires one argument."));
    int version = (int)lua_tonumber(lua, 1);
    if (version != 2 && version != 3) return fail(lua, "ERR RESP version must be 2 or 3.");
    machineOf(lua)->scriptVersion = version;
    return 0;
}

/// What a script has written always reaches the log, and as its effects.
static int redisReplicateCommands(lua_State *lua) {
    lua_pushboolean(lua, 1);
    return 1;
}

/// Only checks its argument, since every write is replicated.
static int redisSetReplication(lua_State *lua) {
    return lua_gettop(lua) == 1 ? 0 : fail(lua, withTableName(lua, "ERR %s.set_repl() requires one argument."));
}

static int redisIgnore(lua_State *lua) {
    (void)lua;
    return 0;
}

/// `redis.acl_check_cmd(command, argument, …)`
static int redisMay(lua_State *lua) {
    ScriptMachine *machine = machineOf(lua);
    int count = lua_gettop(lua);
    if (count == 0) return fail(lua, "ERR Please specify at least one argument for this redis lib call");
    InlineArguments room;
    ScriptBytes *arguments = takeArguments(lua, count, &room);
    if (!arguments) return fail(lua, "ERR Lua redis lib command arguments must be strings or integers");
    if (!fitInMemory(machine, arguments, count)) return fail(lua, "ERR the command's arguments are longer than a script's memory");
    int answer = machine->host.mayCall(machine->host.owner, arguments, (size_t)count);
    if (answer == -1) return fail(lua, withTableName(lua, "ERR Invalid command passed to %s.acl_check_cmd()"));
    if (answer == -2) return fail(lua, withTableName(lua, "ERR Wrong number of args for %s.acl_check_cmd()"));
    lua_pushboolean(lua, answer);
    return 1;
}

static void openTable(lua_State *lua, const char *name) {
    const luaL_Reg functions[] = {
        {"call", redisCall}, {"pcall", redisProtectedCall}, {"log", redisLog}, {"sha1hex", redisHash}, {"error_reply", redisErrorReply},
        {"status_reply", redisStatusReply}, {"setresp", redisSetVersion}, {"replicate_commands", redisReplicateCommands},
        {"set_repl", redisSetReplication}, {"breakpoint", redisIgnore}, {"debug", redisIgnore}, {"acl_check_cmd", redisMay}, {NULL, NULL}};
    const struct {
        const char *name;
        int value;
    } numbers[] = {{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}, {"REPL_NONE", 0}, {"REPL_AOF", 1},
                   {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3}, {"REDIS_VERSION_NUM", 0x070200}};
    lua_pushstring(lua, name);
    luaL_openlib(lua, name, functions, 1);
    for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++) {
        lua_pushinteger(lua, numbers[index].value);
        lua_setfield(lua, -2, numbers[index].name);
    }
    lua_pushliteral(lua, "7.2.0");
    lua_setfield(lua, -2, "REDIS_VERSION");
    lua_pop(lua, 1);
}

void openRedis(lua_State *lua) {
    for (int index = 0; index < tableNameCount; index++) openTable(lua, tableNames[index]);
}
