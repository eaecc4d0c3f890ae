#include "matcher.h"
#include <string.h>

/// `string.find`, `match`, `gmatch` and `gsub`, with the results and errors of Lua 5.1.

/// Bounds the matcher's stack of choices.
enum { quantifiersMax = 5000 };

static ScriptBytes checkBytes(lua_State *lua, int index) {
    ScriptBytes bytes;
    bytes.start = luaL_checklstring(lua, index, &bytes.count);
    return bytes;
}

static ScriptBytes checkPattern(lua_State *lua) {
    ScriptBytes pattern = checkBytes(lua, 2);
    if (pattern.count <= quantifiersMax) return pattern;
    charge(lua, pattern.count / 4);
    if (countQuantifiers(pattern) > quantifiersMax) luaL_error(lua, "pattern too complex: more than %d quantifiers", (int)quantifiersMax);
    return pattern;
}

// MARK: Captures

/// A pattern without captures has the whole match as its first.
static Capture captureAt(const Matcher *matcher, int index, Capture match) {
    if (index == 0 && matcher->captureCount == 0) return match;
    if (index >= matcher->captureCount) luaL_error(matcher->lua, "invalid capture index");
    if (matcher->openCaptures >> index & 1) luaL_error(matcher->lua, "unfinished capture");
    return matcher->captures[index];
}

static void pushCapture(const Matcher *matcher, Capture capture) {
    if (!capture.end) return lua_pushinteger(matcher->lua, capture.start - matcher->subject + 1);
    size_t length = (size_t)(capture.end - capture.start);
    charge(matcher->lua, 2 + length / bytesPerStep);
    lua_pushlstring(matcher->lua, capture.start, length);
}

static int pushCaptures(const Matcher *matcher, Capture match) {
    int count = matcher->captureCount > 0 ? matcher->captureCount : 1;
    if (count > LUA_MINSTACK / 2) luaL_checkstack(matcher->lua, count + 1, "too many captures");
    for (int index = 0; index < count; index++) pushCapture(matcher, captureAt(matcher, index, match));
    return count;
}

// MARK: Finding

/// The place in the subject that the third argument names.
static const char *checkStart(lua_State *lua, ScriptBytes subject) {
    lua_Integer position = luaL_optinteger(lua, 3, 1), length = (lua_Integer)subject.count;
    lua_Integer offset = position < 0 ? length + position : position - 1;
    return subject.start + (offset < 0 ? 0 : offset > length ? length : offset);
}

static const char *findText(lua_State *lua, const char *from, const char *end, ScriptBytes text) {
    enum { pieceMax = 256 };
    if (text.count == 0) return from;
    while ((size_t)(end - from) >= text.count) {
        size_t span = (size_t)(end - from) - text.count + 1;
        const char *candidate = memchr(from, text.start[0], span);
        size_t scanned = candidate ? (size_t)(candidate - from) : span, equal = 0;
        // Comparing in pieces shows how much was read, so that an early difference is cheap.
        while (candidate && equal < text.count) {
            size_t piece = text.count - equal < pieceMax ? text.count - equal : pieceMax;
            if (memcmp(candidate + equal, text.start + equal, piece) != 0) break;
            equal += piece;
        }
        charge(lua, 1 + (scanned + equal) / bytesPerStep);
        if (!candidate || equal == text.count) return candidate;
        from = candidate + 1;
    }
    return NULL;
}

static int pushNil(lua_State *lua) {
    lua_pushnil(lua);
    return 1;
}

static int pushRange(lua_State *lua, ScriptBytes subject, Capture match) {
    lua_pushinteger(lua, match.start - subject.start + 1);
    lua_pushinteger(lua, match.end - subject.start);
    return 2;
}

static int findFirst(Matcher *matcher, lua_State *lua, ScriptBytes subject, ScriptBytes pattern, Capture *match) {
    const char *from = checkStart(lua, subject);
    int isAnchored = pattern.start[0] == '^';
    prepareMatcher(matcher, lua, subject, pattern);
    return findMatch(matcher, pattern.start + isAnchored, from, isAnchored, match);
}

static int find(lua_State *lua) {
    ScriptBytes subject = checkBytes(lua, 1);
    int isPlain = lua_toboolean(lua, 4);
    ScriptBytes pattern = isPlain ? checkBytes(lua, 2) : checkPattern(lua);
    if (isPlain || !strpbrk(pattern.start, "^$*+?.([%-")) {
        const char *start = findText(lua, checkStart(lua, subject), subject.start + subject.count, pattern);
        return start ? pushRange(lua, subject, (Capture){start, start + pattern.count}) : pushNil(lua);
    }
    Matcher matcher;
    Capture match;
    if (!findFirst(&matcher, lua, subject, pattern, &match)) return pushNil(lua);
    pushRange(lua, subject, match);
    return 2 + (matcher.captureCount > 0 ? pushCaptures(&matcher, match) : 0);
}

static int matchFirst(lua_State *lua) {
    ScriptBytes subject = checkBytes(lua, 1);
    Matcher matcher;
    Capture match;
    return findFirst(&matcher, lua, subject, checkPattern(lua), &match) ? pushCaptures(&matcher, match) : pushNil(lua);
}

/// The upvalues are the subject, the pattern and the offset of the next search. A leading `^` is an ordinary byte here.
static int matchNext(lua_State *lua) {
    ScriptBytes subject = checkBytes(lua, lua_upvalueindex(1)), pattern = checkBytes(lua, lua_upvalueindex(2));
    size_t offset = (size_t)lua_tointeger(lua, lua_upvalueindex(3));
    if (offset > subject.count) return 0;
    Matcher matcher;
    Capture match;
    prepareMatcher(&matcher, lua, subject, pattern);
    if (!findMatch(&matcher, pattern.start, subject.start + offset, 0, &match)) return 0;
    lua_pushinteger(lua, match.end - subject.start + (match.end == match.start));
    lua_replace(lua, lua_upvalueindex(3));
    return pushCaptures(&matcher, match);
}

static int matchAll(lua_State *lua) {
    checkBytes(lua, 1);
    checkPattern(lua);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, matchNext, 3);
    return 1;
}

// MARK: Substituting

/// The result of `gsub`. Callbacks may nest 200 calls of it, and Lua's own buffer would take 8 KB of the C stack for each.
typedef struct {
    luaL_Buffer *overflow;
    lua_State *lua;
    size_t count;
    char start[512];
} Output;

static void append(Output *output, const char *bytes, size_t count) {
    if (!output->overflow && count <= sizeof output->start - output->count) {
        memcpy(output->start + output->count, bytes, count);
        output->count += count;
        return;
    }
    if (!output->overflow) {
        output->overflow = lua_newuserdata(output->lua, sizeof *output->overflow);
        luaL_buffinit(output->lua, output->overflow);
        luaL_addlstring(output->overflow, output->start, output->count);
    }
    charge(output->lua, count / 4);
    luaL_addlstring(output->overflow, bytes, count);
}

/// The buffer needs the top of the stack, so the value moves to a place below it.
enum { replacementIndex = 3, valueIndex = 4 };

static void appendValue(Output *output) {
    if (lua_type(output->lua, -1) == LUA_TNUMBER) charge(output->lua, numberTextSteps);
    lua_replace(output->lua, valueIndex);
    ScriptBytes text = checkBytes(output->lua, valueIndex);
    append(output, text.start, text.count);
}

static void appendCapture(Output *output, const Matcher *matcher, Capture capture) {
    if (capture.end) return append(output, capture.start, (size_t)(capture.end - capture.start));
    pushCapture(matcher, capture);
    appendValue(output);
}

static void appendTemplate(Output *output, const Matcher *matcher, Capture match, ScriptBytes template) {
    const char *next = template.start, *end = next + template.count;
    while (next < end) {
        const char *escape = memchr(next, '%', (size_t)(end - next));
        append(output, next, (size_t)((escape ? escape : end) - next));
        if (!escape) return;
        charge(output->lua, 2);
        // After a last `%` this is the zero that ends each string of Lua, and Lua appends it too.
        char name = escape[1];
        if (name < '0' || name > '9') append(output, &name, 1);
        else appendCapture(output, matcher, name == '0' ? match : captureAt(matcher, name - '1', match));
        next = escape + 1 < end ? escape + 2 : end;
    }
}

/// Asks the table or the function what replaces the match.
static void appendLookedUp(Output *output, const Matcher *matcher, Capture match) {
    lua_State *lua = output->lua;
    charge(lua, 5);
    luaL_checkstack(lua, LUA_MINSTACK, "too many captures");
    if (lua_istable(lua, replacementIndex)) {
        pushCapture(matcher, captureAt(matcher, 0, match));
        lua_gettable(lua, replacementIndex);
    } else {
        lua_pushvalue(lua, replacementIndex);
        lua_call(lua, pushCaptures(matcher, match), 1);
    }
    if (lua_isstring(lua, -1)) return appendValue(output);
    if (lua_toboolean(lua, -1)) luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    lua_pop(lua, 1);
    appendCapture(output, matcher, match);
}

static int substitute(lua_State *lua) {
    ScriptBytes subject = checkBytes(lua, 1), pattern = checkPattern(lua), template = {NULL, 0};
    int countMax = luaL_optint(lua, 4, (lua_Integer)subject.count + 1), count = 0;
    if (lua_isstring(lua, replacementIndex)) template = checkBytes(lua, replacementIndex);
    int isLookedUp = lua_istable(lua, replacementIndex) || lua_isfunction(lua, replacementIndex);
    luaL_argcheck(lua, template.start || isLookedUp, replacementIndex, "string/function/table expected");
    lua_settop(lua, valueIndex);
    Matcher matcher;
    prepareMatcher(&matcher, lua, subject, pattern);
    Output output;
    output.overflow = NULL;
    output.lua = lua;
    output.count = 0;
    int isAnchored = pattern.start[0] == '^';
    if (isAnchored && countMax > 1) countMax = 1;
    const char *copied = subject.start, *from = subject.start;
    Capture match;
    while (count < countMax && from <= matcher.subjectEnd && findMatch(&matcher, pattern.start + isAnchored, from, isAnchored, &match)) {
        count++;
        append(&output, copied, (size_t)(match.start - copied));
        if (isLookedUp) appendLookedUp(&output, &matcher, match); else appendTemplate(&output, &matcher, match, template);
        copied = match.end;
        from = match.end + (match.end == match.start);
    }
    if (count == 0) {
        lua_pushvalue(lua, 1);
    } else {
        append(&output, copied, (size_t)(matcher.subjectEnd - copied));
        if (output.overflow) luaL_pushresult(output.overflow); else lua_pushlstring(lua, output.start, output.count);
    }
    lua_pushinteger(lua, count);
    return 2;
}

void openPatterns(lua_State *lua) {
    const luaL_Reg functions[] = {
        {"find", find}, {"match", matchFirst}, {"gmatch", matchAll}, {"gfind", matchAll}, {"gsub", substitute}, {NULL, NULL}};
    luaL_register(lua, LUA_STRLIBNAME, functions);
    lua_pop(lua, 1);
}
