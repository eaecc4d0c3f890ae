#ifndef DECREE_MACHINE_H
#define DECREE_MACHINE_H

#include "CLua.h"
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>

struct ScriptMachine {
    lua_State *lua;
    ScriptHost host;
    size_t memory;
    size_t memoryMax;
    /// The bytes of this run's reply so far.
    size_t written;
    int isStopped;
    /// The client's, and the one that the script has chosen by `redis.setresp`.
    int clientVersion;
    int scriptVersion;
};

ScriptMachine *machineOf(lua_State *lua);

/// What scripts get instead of some of Lua's own functions, so that nothing of one script is left for the next.
void openSandbox(lua_State *lua);
/// The global variables, on top of the stack, for the text that a script loads.
void useEnvironment(lua_State *lua);
/// The metatable on top of the stack makes its tables read-only.
void protect(lua_State *lua);
int lookUpGlobal(lua_State *lua);
/// An error of a command is a table. For a script that catches it, it is the error's text.
void simplifyError(lua_State *lua, int index);

/// Replies of commands as values of Lua, and back.
void pushReply(lua_State *lua, ScriptBytes reply);
void writeReply(lua_State *lua, ScriptMachine *machine);
void writeError(ScriptMachine *machine, const char *text, size_t count);

int openJSON(lua_State *lua);
int openBits(lua_State *lua);
int openStruct(lua_State *lua);
int openMessagePack(lua_State *lua);
void openRedis(lua_State *lua);

/// While a library is loaded, `redis` registers functions, and reaches no keys.
void beginLoading(lua_State *lua);
void endLoading(lua_State *lua);
/// Pushes the function that the library has registered under this name, or returns false.
int pushFunction(lua_State *lua, const char *name);
void writeFunctions(lua_State *lua, ScriptMachine *machine);
void writeHeader(ScriptMachine *machine, char type, long long number);
void writeBulk(ScriptMachine *machine, const char *text, size_t count);

#endif
