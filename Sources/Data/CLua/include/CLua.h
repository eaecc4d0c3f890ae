#ifndef DECREE_CLUA_H
#define DECREE_CLUA_H

#include <stddef.h>
#include <stdint.h>

/// Runs scripts in the system's Lua 5.1. All of Lua's own calls are made here and not in Swift, since Lua reports errors by long jumps,
/// and these must not cross Swift's frames. Confined to one thread at a time.
typedef struct ScriptMachine ScriptMachine;

typedef struct {
    const char *start;
    size_t count;
} ScriptBytes;

/// The first `keyCount` strings become KEYS, and the others ARGV.
typedef struct {
    const ScriptBytes *all;
    size_t count;
    size_t keyCount;
} ScriptOperands;

/// What a script needs of its surroundings. None of these functions may call the machine.
typedef struct {
    void *owner;
    /// `redis.call`. Returns the reply in RESP, which stays valid until the next call.
    ScriptBytes (*call)(void *owner, const ScriptBytes *arguments, size_t count, int respVersion);
    /// `redis.acl_check_cmd`. 1 if the user may send the command, 0 if not, -1 for an unknown command, -2 for wrong arguments.
    int (*mayCall)(void *owner, const ScriptBytes *arguments, size_t count);
    void (*log)(void *owner, int level, ScriptBytes text);
    /// Writes 40 hexadecimal digits.
    void (*hash)(void *owner, ScriptBytes text, char *digits);
    /// Tells the host of work done or about to be done; not 0 once the script has to end. A step is about one instruction of Lua.
    /// Called once about 1,000 steps have gathered, and sooner for a script with long strings or large tables. A run's last steps are not
    /// told. While a long source is compiled, it is called with 0 steps.
    int (*charge)(void *owner, size_t steps);
    /// Takes a part of the script's reply, in RESP.
    void (*write)(void *owner, const char *bytes, size_t count);
} ScriptHost;

typedef enum {
    /// The reply has been written. It may be an error.
    ScriptFinished = 0,
    /// `charge` has ended the script.
    ScriptStopped = 1,
    /// The script needs more memory than it may have.
    ScriptOutOfMemory = 2,
} ScriptEnd;

/// Nil if there is no memory for it.
ScriptMachine *ScriptMachineCreate(ScriptHost host, size_t memoryMax);
void ScriptMachineDestroy(ScriptMachine *machine);

/// `name` identifies the source; it is compiled once. `respVersion` is that of the client.
ScriptEnd ScriptMachineRun(
    ScriptMachine *machine, const char *name, ScriptBytes source, ScriptOperands operands, int respVersion);

/// Runs the source of a function library, and writes an array with the functions that it registers: for each its name, `r` or `w` for whether it
/// only reads, and its description or null. Writes an error where the library can't be loaded.
ScriptEnd ScriptMachineLoadLibrary(ScriptMachine *machine, const char *name, ScriptBytes source);

/// Runs a function of a library. Writes its reply, like `ScriptMachineRun`.
ScriptEnd ScriptMachineCallFunction(
    ScriptMachine *machine, const char *name, ScriptBytes source, const char *function, ScriptOperands operands, int respVersion);

/// Compiles the source without running it. Writes an error where it can't be compiled, and nothing otherwise.
ScriptEnd ScriptMachineCompile(ScriptMachine *machine, const char *name, ScriptBytes source);

#endif
