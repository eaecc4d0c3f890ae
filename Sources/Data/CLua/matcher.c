#include "matcher.h"
#include <ctype.h>
#include <string.h>

/// Charging in batches keeps the inner loops fast.
enum { batchSteps = 256 };

static inline void spend(Matcher *matcher, size_t steps) {
    matcher->steps += steps;
    if (matcher->steps < batchSteps) return;
    charge(matcher->lua, matcher->steps);
    matcher->steps = 0;
}

static inline int isQuantifier(char byte) { return byte == '?' || byte == '*' || byte == '+' || byte == '-'; }

size_t countQuantifiers(ScriptBytes pattern) {
    size_t count = 0;
    for (size_t index = 0; index < pattern.count; index++) count += (size_t)isQuantifier(pattern.start[index]);
    return count;
}

void prepareMatcher(Matcher *matcher, lua_State *lua, ScriptBytes subject, ScriptBytes pattern) {
    matcher->lua = lua;
    matcher->subject = subject.start;
    matcher->subjectEnd = subject.start + subject.count;
    matcher->steps = 0;
    matcher->choices = matcher->inlineChoices;
    // Each quantifier follows an atom of at least one byte.
    if (pattern.count <= 2 * inlineChoicesMax) return;
    spend(matcher, pattern.count / 4);
    size_t count = countQuantifiers(pattern);
    if (count > inlineChoicesMax) matcher->choices = lua_newuserdata(lua, count * sizeof(Choice));
}

// MARK: Atoms

/// Whether `%name` stands for the byte. A name in upper case means the complement, and any other name means itself.
static inline int isInClass(unsigned char name, unsigned char byte) {
    int isMember;
    switch (name | 0x20) {
    case 'a': isMember = isalpha(byte); break;
    case 'c': isMember = iscntrl(byte); break;
    case 'd': isMember = isdigit(byte); break;
    case 'l': isMember = islower(byte); break;
    case 'p': isMember = ispunct(byte); break;
    case 's': isMember = isspace(byte); break;
    case 'u': isMember = isupper(byte); break;
    case 'w': isMember = isalnum(byte); break;
    case 'x': isMember = isxdigit(byte); break;
    case 'z': isMember = byte == 0; break;
    default: return name == byte;
    }
    return (isMember != 0) == (name >= 'a');
}

static int isInSet(Atom set, unsigned char byte) {
    int isComplement = set.start[1] == '^';
    const unsigned char *next = (const unsigned char *)set.start + 1 + isComplement, *bracket = (const unsigned char *)set.end - 1;
    int isMember = 0;
    while (!isMember && next < bracket) {
        if (next[0] == '%') {
            isMember = isInClass(next[1], byte);
            next += 2;
        } else if (next[1] == '-' && bracket - next > 2) {
            isMember = next[0] <= byte && byte <= next[2];
            next += 3;
        } else {
            isMember = *next++ == byte;
        }
    }
    return isMember != isComplement;
}

static inline size_t stepsOf(Atom atom) { return 1 + (size_t)(atom.end - atom.start) / 8; }

static inline int accepts(const Matcher *matcher, Atom atom, const char *position) {
    if (position == matcher->subjectEnd) return 0;
    if (atom.end - atom.start == 1) return *atom.start == '.' || *atom.start == *position;
    unsigned char byte = (unsigned char)*position;
    return *atom.start == '%' ? isInClass((unsigned char)atom.start[1], byte) : isInSet(atom, byte);
}

static Atom readSet(Matcher *matcher, const char *start) {
    const char *first = start + 1 + (start[1] == '^'), *next = first;
    // A bracket in the first place is a member.
    for (; *next != ']' || next == first; next += next[0] == '%' && next[1] ? 2 : 1) {
        if (*next == '\0') luaL_error(matcher->lua, "malformed pattern (missing ']')");
    }
    Atom set = {start, next + 1};
    spend(matcher, stepsOf(set));
    return set;
}

static inline Atom readAtom(Matcher *matcher, const char *start) {
    if (*start == '[') return readSet(matcher, start);
    if (*start != '%') return (Atom){start, start + 1};
    if (start[1] == '\0') luaL_error(matcher->lua, "malformed pattern (ends with '%%')");
    return (Atom){start, start + 2};
}

static inline const char *skipAccepted(Matcher *matcher, Atom atom, const char *position) {
    size_t steps = stepsOf(atom);
    for (; accepts(matcher, atom, position); position++) spend(matcher, steps);
    return position;
}

// MARK: Items without a choice

/// A place in the pattern and one in the subject. The functions that take it move both past one item, or return false.
typedef struct {
    const char *item, *position;
} Cursor;

static int openCapture(Matcher *matcher, Cursor *cursor) {
    if (matcher->captureCount == capturesMax) luaL_error(matcher->lua, "too many captures");
    int isPosition = cursor->item[1] == ')';
    if (!isPosition) matcher->openCaptures |= 1u << matcher->captureCount;
    matcher->captures[matcher->captureCount++] = (Capture){cursor->position, NULL};
    cursor->item += 1 + isPosition;
    return 1;
}

static int closeCapture(Matcher *matcher, Cursor *cursor) {
    if (matcher->openCaptures == 0) luaL_error(matcher->lua, "invalid pattern capture");
    int innermost = 31 - __builtin_clz(matcher->openCaptures);
    matcher->openCaptures &= ~(1u << innermost);
    matcher->captures[innermost].end = cursor->position;
    cursor->item++;
    return 1;
}

static int passBackReference(Matcher *matcher, Cursor *cursor) {
    int index = cursor->item[1] - '1';
    int isClosed = index >= 0 && index < matcher->captureCount && !(matcher->openCaptures >> index & 1);
    if (!isClosed) luaL_error(matcher->lua, "invalid capture index");
    Capture capture = matcher->captures[index];
    if (!capture.end || capture.end - capture.start > matcher->subjectEnd - cursor->position) return 0;
    size_t length = (size_t)(capture.end - capture.start);
    spend(matcher, length / bytesPerStep);
    cursor->item += 2;
    cursor->position += length;
    return memcmp(capture.start, cursor->position - length, length) == 0;
}

static int passBalanced(Matcher *matcher, Cursor *cursor) {
    if (cursor->item[2] == '\0' || cursor->item[3] == '\0') luaL_error(matcher->lua, "unbalanced pattern");
    char opening = cursor->item[2], closing = cursor->item[3];
    const char *next = cursor->position;
    if (next == matcher->subjectEnd || *next++ != opening) return 0;
    for (size_t depth = 1; depth > 0; next++) {
        if (next == matcher->subjectEnd) return 0;
        spend(matcher, 1);
        if (*next == closing) depth--; else depth += *next == opening;
    }
    *cursor = (Cursor){cursor->item + 4, next};
    return 1;
}

static int passFrontier(Matcher *matcher, Cursor *cursor) {
    if (cursor->item[2] != '[') luaL_error(matcher->lua, "missing '[' after '%%f' in pattern");
    Atom set = readSet(matcher, cursor->item + 2);
    cursor->item = set.end;
    unsigned char before = cursor->position > matcher->subject ? (unsigned char)cursor->position[-1] : 0;
    unsigned char after = cursor->position < matcher->subjectEnd ? (unsigned char)cursor->position[0] : 0;
    return isInSet(set, after) && !isInSet(set, before);
}

// MARK: Searching

/// Takes the count that the atom's quantifier prefers, and pushes a choice if there are others.
static inline int passAtom(Matcher *matcher, Cursor *cursor, Choice **top) {
    Atom atom = readAtom(matcher, cursor->item);
    char quantifier = *atom.end;
    const char *origin = cursor->position, *position = origin;
    if (!isQuantifier(quantifier)) {
        if (!accepts(matcher, atom, position)) return 0;
        *cursor = (Cursor){atom.end, position + 1};
        return 1;
    }
    if (quantifier == '?') position += accepts(matcher, atom, position);
    else if (quantifier != '-') position = skipAccepted(matcher, atom, position);
    if (quantifier == '+' && position == origin++) return 0;
    if (quantifier == '-' || position > origin) *(*top)++ = (Choice){atom, position, origin, matcher->captureCount, matcher->openCaptures};
    *cursor = (Cursor){atom.end + 1, position};
    return 1;
}

/// Goes on with the next count of the newest choice that has one left.
static inline int backtrack(Matcher *matcher, Cursor *cursor, Choice **top) {
    for (; *top > matcher->choices; --*top) {
        Choice *choice = *top - 1;
        if (*choice->atom.end == '-') {
            spend(matcher, stepsOf(choice->atom));
            if (!accepts(matcher, choice->atom, choice->position)) continue;
            choice->position++;
        } else {
            if (choice->position == choice->origin) continue;
            choice->position--;
        }
        matcher->captureCount = choice->captureCount;
        matcher->openCaptures = choice->openCaptures;
        *cursor = (Cursor){choice->atom.end + 1, choice->position};
        return 1;
    }
    return 0;
}

static inline int passItem(Matcher *matcher, Cursor *cursor, Choice **top) {
    const char *item = cursor->item;
    if (item[0] == '(') return openCapture(matcher, cursor);
    if (item[0] == ')') return closeCapture(matcher, cursor);
    if (item[0] == '$' && item[1] == '\0') {
        cursor->item++;
        return cursor->position == matcher->subjectEnd;
    }
    if (item[0] == '%') {
        if (item[1] == 'b') return passBalanced(matcher, cursor);
        if (item[1] == 'f') return passFrontier(matcher, cursor);
        if (item[1] >= '0' && item[1] <= '9') return passBackReference(matcher, cursor);
    }
    return passAtom(matcher, cursor, top);
}

/// The end of the match that begins at `start`, or null.
static inline const char *matchAt(Matcher *matcher, const char *pattern, const char *start) {
    Cursor cursor = {pattern, start};
    Choice *top = matcher->choices;
    matcher->captureCount = 0;
    matcher->openCaptures = 0;
    while (*cursor.item != '\0') {
        spend(matcher, 1);
        if (!passItem(matcher, &cursor, &top) && !backtrack(matcher, &cursor, &top)) return NULL;
    }
    return cursor.position;
}

int findMatch(Matcher *matcher, const char *pattern, const char *from, int isAnchored, Capture *match) {
    const char *last = isAnchored ? from : matcher->subjectEnd, *end;
    while (!(end = matchAt(matcher, pattern, from)) && from < last) from++;
    charge(matcher->lua, matcher->steps + 2);
    matcher->steps = 0;
    *match = (Capture){from, end};
    return end != NULL;
}
