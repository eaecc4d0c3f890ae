#ifndef DECREE_MATCHER_H
#define DECREE_MATCHER_H

#include "machine.h"

/// Matches the patterns of Lua 5.1. Unlike Lua's own matcher it can be stopped, and it does not call itself.

enum { capturesMax = 32, inlineChoicesMax = 12 };

typedef struct {
    const char *start;
    /// Null for a position capture.
    const char *end;
} Capture;

/// One byte, `.`, a class or a set of a pattern, without its quantifier.
typedef struct {
    const char *start, *end;
} Atom;

/// A quantifier that has another count left to try.
typedef struct {
    Atom atom;
    /// Where the rest of the pattern was last tried, and where the atom's first repetition begins.
    const char *position, *origin;
    /// A pattern has no branches, so these two restore all captures.
    int captureCount;
    uint32_t openCaptures;
} Choice;

typedef struct {
    lua_State *lua;
    const char *subject, *subjectEnd;
    /// The work that has not been charged yet.
    size_t steps;
    int captureCount;
    /// One bit for each capture that lacks its `)` so far.
    uint32_t openCaptures;
    Capture captures[capturesMax];
    /// A stack with room for every quantifier of the pattern.
    Choice *choices;
    Choice inlineChoices[inlineChoicesMax];
} Matcher;

/// The number of bytes that could be quantifiers.
size_t countQuantifiers(ScriptBytes pattern);
/// May push a value, which has to stay on the stack while the matcher is in use.
void prepareMatcher(Matcher *matcher, lua_State *lua, ScriptBytes subject, ScriptBytes pattern);
/// Finds the first match at `from`, or after it unless `isAnchored`. The pattern ends at its first zero byte. As in Lua, a malformed
/// part raises its error only when the search reaches it.
int findMatch(Matcher *matcher, const char *pattern, const char *from, int isAnchored, Capture *match);

#endif
