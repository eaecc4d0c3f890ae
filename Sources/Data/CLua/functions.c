#include "machine.h"
#include <ctype.h>
#include <string.h>
#include <strings.h>

/// Functions that a library registers while it is loaded. In Lua's registry stands an array of them, each a table with its fields.

static void pushRegistered(lua_State *lua) { lua_rawgeti(lua, LUA_REGISTRYINDEX, functionsKey); }

static int isName(const char *name) {
    if (name[0] == '\0') return 0;
    for (; *name; name++) if (!isalnum((unsigned char)*name) && *name != '_') return 0;
    return 1;
}

/// The function of this name, among those in the array on top of the stack; pushed, or false.
static int find(lua_State *lua, const char *name) {
    size_t steps = 5 + strlen(name) / bytesPerStep;
    for (int index = 1; index <= (int)lua_objlen(lua, -1); index++) {
        charge(lua, steps);
        lua_rawgeti(lua, -1, index);
        lua_getfield(lua, -1, "name");
        // Redis does not tell upper from lower case here.
        int isFound = strcasecmp(lua_tostring(lua, -1), name) == 0;
        lua_pop(lua, 1);
        if (isFound) return 1;
        lua_pop(lua, 1);
    }
    return 0;
}

static int refuse(lua_State *lua, const char *format) {
    withTableName(lua, format);
    return lua_error(lua);
}

/// Takes the named arguments from the table at 1, and puts name and callback at 1 and 2. The fields go into the table on top of the stack.
static int takeNamed(lua_State *lua) {
    int fields = lua_gettop(lua);
    for (lua_pushnil(lua); lua_next(lua, 1); lua_pop(lua, 1)) {
        const char *name = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
        if (strcmp(name, "function_name") == 0) {
            if (lua_type(lua, -1) != LUA_TSTRING) return refuse(lua, "function_name argument given to %s.register_function must be a string");
            lua_pushvalue(lua, -1);
            lua_setfield(lua, fields, "name");
        } else if (strcmp(name, "description") == 0) {
            if (lua_type(lua, -1) != LUA_TSTRING) return refuse(lua, "description argument given to %s.register_function must be a string");
            lua_pushvalue(lua, -1);
            lua_setfield(lua, fields, "description");
        } else if (strcmp(name, "callback") == 0) {
            if (!lua_isfunction(lua, -1)) return refuse(lua, "callback argument given to %s.register_function must be a function");
            lua_pushvalue(lua, -1);
            lua_setfield(lua, fields, "callback");
        } else if (strcmp(name, "flags") == 0) {
            if (!lua_istable(lua, -1)) return refuse(lua, "flags argument to %s.register_function must be a table representing function flags");
            for (int index = 1; index <= (int)lua_objlen(lua, -1); index++) {
                charge(lua, 5);
                lua_rawgeti(lua, -1, index);
                const char *flag = lua_type(lua, -1) == LUA_TSTRING ? lua_tostring(lua, -1) : "";
                int isReadOnly = strcmp(flag, "no-writes") == 0;
                int isKnown = isReadOnly || strcmp(flag, "allow-oom") == 0 || strcmp(flag, "allow-stale") == 0
                    || strcmp(flag, "no-cluster") == 0 || strcmp(flag, "allow-cross-slot-keys") == 0;
                if (!isKnown) return refuse(lua, "unknown flag given");
                if (isReadOnly) {
                    lua_pushboolean(lua, 1);
                    lua_setfield(lua, fields, "isReadOnly");
                }
                lua_pop(lua, 1);
            }
        } else {
            return refuse(lua, "unknown argument given to %s.register_function");
        }
    }
    return 0;
}

/// `redis.register_function(name, callback)`, or with a table of named arguments
static int registerFunction(lua_State *lua) {
    int count = lua_gettop(lua);
    if (count < 1 || count > 2) return refuse(lua, "wrong number of arguments to %s.register_function");
    if (count == 1 && !lua_istable(lua, 1)) {
        return refuse(
            lua, "calling %s.register_function with a single argument is only applicable to Lua table (representing named arguments).");
    }
    lua_newtable(lua);
    if (count == 1) {
        takeNamed(lua);
    } else {
        if (lua_type(lua, 1) != LUA_TSTRING) return refuse(lua, "first argument to %s.register_function must be a string");
        if (!lua_isfunction(lua, 2)) return refuse(lua, "second argument to %s.register_function must be a function");
        lua_pushvalue(lua, 1);
        lua_setfield(lua, -2, "name");
        lua_pushvalue(lua, 2);
        lua_setfield(lua, -2, "callback");
    }
    lua_getfield(lua, -1, "name");
    const char *name = lua_tostring(lua, -1);
    if (!name) return refuse(lua, "%s.register_function must get a function name argument");
    charge(lua, 20 + lua_objlen(lua, -1));
    if (!isName(name) || strlen(name) != lua_objlen(lua, -1)) {
        return refuse(lua, "Function names can only contain letters, numbers, or underscores(_) and must be at least one character long");
    }
    lua_getfield(lua, -2, "callback");
    if (lua_isnil(lua, -1)) return refuse(lua, "%s.register_function must get a callback argument");
    lua_pop(lua, 1);
    pushRegistered(lua);
    if (find(lua, name)) return refuse(lua, "Function already exists in the library");
    lua_pushvalue(lua, -3);
    lua_rawseti(lua, -2, (int)lua_objlen(lua, -2) + 1);
    return 0;
}

/// Stands in for a function that a library can't use while it loads. The text is that of Redis.
static int refuseWhileLoading(lua_State *lua) {
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", lua_tostring(lua, lua_upvalueindex(1)));
}

/// Moves a field that both tables have into the registry, or back.
static void moveField(lua_State *lua, const char *field, int key, int isBack) {
    for (int index = 0; index < tableNameCount; index++) {
        lua_getglobal(lua, tableNames[index]);
        if (isBack) {
            lua_rawgeti(lua, LUA_REGISTRYINDEX, key);
        } else {
            lua_getfield(lua, -1, field);
            lua_rawseti(lua, LUA_REGISTRYINDEX, key);
            lua_pushstring(lua, field);
            lua_pushcclosure(lua, refuseWhileLoading, 1);
        }
        lua_setfield(lua, -2, field);
        lua_pop(lua, 1);
    }
}

/// A library that loads can register functions, and can't call commands.
static void setLoading(lua_State *lua, int isLoading) {
    moveField(lua, "call", callKey, !isLoading);
    moveField(lua, "pcall", protectedCallKey, !isLoading);
    for (int index = 0; index < tableNameCount; index++) {
        lua_getglobal(lua, tableNames[index]);
        if (isLoading) {
            lua_pushstring(lua, tableNames[index]);
            lua_pushcclosure(lua, registerFunction, 1);
        } else {
            lua_pushnil(lua);
        }
        lua_setfield(lua, -2, "register_function");
        lua_pop(lua, 1);
    }
}

void beginLoading(lua_State *lua) {
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, functionsKey);
    setLoading(lua, 1);
}

void endLoading(lua_State *lua) { setLoading(lua, 0); }

int pushFunction(lua_State *lua, const char *name) {
    pushRegistered(lua);
    if (!find(lua, name)) return 0;
    lua_getfield(lua, -1, "callback");
    return 1;
}

void writeFunctions(lua_State *lua, ScriptMachine *machine) {
    pushRegistered(lua);
    int count = (int)lua_objlen(lua, -1);
    writeHeader(machine, '*', count);
    for (int index = 1; index <= count; index++) {
        lua_rawgeti(lua, -1, index);
        writeHeader(machine, '*', 3);
        lua_getfield(lua, -1, "name");
        writeBulk(machine, lua_tostring(lua, -1), lua_objlen(lua, -1));
        lua_getfield(lua, -2, "isReadOnly");
        writeBulk(machine, lua_toboolean(lua, -1) ? "r" : "w", 1);
        lua_getfield(lua, -3, "description");
        if (lua_isnil(lua, -1)) writeHeader(machine, '$', -1); else writeBulk(machine, lua_tostring(lua, -1), lua_objlen(lua, -1));
        lua_pop(lua, 4);
    }
}
