"""Applies the edits of mutants to Swift sources, and puts each mutant behind a switch, so that one build serves all of them.

A function that a mutant changes becomes `if activeMutant == 7 { changed body } else { body }`. The sources are formatted, so indentation
tells where a function ends. Lines that a mutant adds outside of functions stay for all, and so does wider access.
"""
import difflib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

VARIABLE = "DECREE_MUTANT"
SWITCH = f"""import Glibc

@usableFromInline let activeMutant: Int = getenv("{VARIABLE}").flatMap {{ Int(String(cString: $0)) }} ?? 0
"""
DECLARATION = re.compile(
    r"^( *)(?:@\w+(?:\([^)]*\))? +)*(?:(?:public|package|internal|private|fileprivate|static|final|override|mutating|nonisolated"
    r"|convenience|required|consuming|borrowing|indirect|lazy)(?:\(\w+\))? +)*(func|init|deinit|subscript|var|get|set|didSet|willSet)\b")
ACCESSOR = re.compile(r"^ *(?:mutating |nonmutating )?(?:get|set|didSet|willSet|_read|_modify|yield)\b")
# A string, a word, an operator or any other character. Comments and a list's trailing comma match outside of the group: they do not count.
TOKEN = re.compile(r'''//.*|,(?=\s*\])|("(?:\\.|[^"\\\n])*"|[\w$]+|[-+*/%<>=!&|^~?]+|\S)''')


@dataclass
class Function:
    """Its declaration, up to the brace, and the lines between the braces."""
    declaration: str
    keyword: str
    indentation: int
    body: list[str]

    @property
    def returns(self) -> bool:
        return self.keyword in ("var", "get", "subscript") or self.keyword == "func" and "->" in self.declaration.rsplit(")", 1)[-1]

    @property
    def name(self) -> str:
        """The name without argument labels. An initializer or an accessor goes by its keyword."""
        named = re.search(r"\b(?:func|var) ([^\s(<:]+)", self.declaration)
        return named[1] if named else self.keyword

    def statements(self) -> list[str]:
        """The body, with a `return` where Swift takes a single expression for one."""
        lines = list(self.body)
        code = [index for index, line in enumerate(lines) if line.strip() and not line.strip().startswith("//")]
        if not self.returns or not code:
            return lines
        depth = len(lines[code[0]]) - len(lines[code[0]].lstrip())
        # Closing brackets, branches and chained calls go on with the statement before them.
        begins = [index for index in code
                  if re.match(rf"^ {{{depth}}}[^ \])}}.?:&|+]", lines[index]) and not re.match(r" *(?:case|default|#)\b", lines[index])]
        first = lines[code[0]].strip()
        branches = re.match(r"(?:if|switch)\b", first)
        has_return = any(re.search(r"\b(?:return|throw)\b", lines[index]) for index in code)
        if len(begins) == 1 and not re.match(r"(?:return|throw|guard|do|for|while|let|var)\b", first) and not (branches and has_return):
            lines[code[0]] = " " * depth + "return " + first
        return lines


Part = str | Function


class Source:
    """A file as lines and functions, in their order."""
    def __init__(self, text: str) -> None:
        self.parts: list[Part] = []
        # For each line, the name of the function that it belongs to, or "".
        self.function_names: list[str] = []
        lines, index = text.split("\n"), 0
        while index < len(lines):
            function, end = self.function(lines, index) or (None, index + 1)
            self.parts.append(function or lines[index])
            self.function_names += [function.name if function else ""] * (end - index)
            index = end

    @staticmethod
    def function(lines: list[str], index: int) -> tuple[Function, int] | None:
        """The function that is declared at this line, and the line after it."""
        match = DECLARATION.match(lines[index])
        if not match:
            return None
        indentation, word = len(match.group(1)), match.group(2)
        alone = re.match(r"^(.*?[^{]) \{ (.*) \}$", lines[index])
        if alone:
            header, body = alone.groups()
            if re.match(r"(?:get|set|mutating)\b", body) or word == "var" and " = " in header:
                return None
            return Function(header, word, indentation, [" " * (indentation + 4) + body]), index + 1
        opening = index
        while not lines[opening].endswith(" {") and lines[opening] != " " * indentation + "{":
            opening += 1
            # A declaration that goes on is indented, or closes its parameters or generic arguments.
            if opening == len(lines) or not re.match(rf"^ {{{indentation}}}(?: |\)|>|\{{|where)", lines[opening]):
                return None
        declaration = "\n".join(lines[index:opening + 1]).rstrip("{").rstrip()
        if word == "var" and " = " in declaration:
            return None
        end = lines.index(" " * indentation + "}", opening) if " " * indentation + "}" in lines[opening:] else None
        if end is None or word in ("var", "subscript") and ACCESSOR.match(lines[opening + 1]):
            return None
        return Function(declaration, word, indentation, lines[opening + 1:end]), end + 1


class Misfit(Exception):
    """A mutant does not fit the sources. The message says why, in one line."""


@dataclass(frozen=True)
class Edit:
    """Replaces `piece`, which occurs once in the file, or once in the file's functions of the given name."""
    file: str
    function: str
    piece: str
    replacement: str

    @cached_property
    def tokens(self) -> list[str]:
        return [token for token in TOKEN.findall(self.piece) if token]


@dataclass(frozen=True, order=True)
class Occurrence:
    """The offsets of a piece in a file."""
    path: str
    start: int
    end: int


class SwiftFile:
    def __init__(self, path: str, text: str) -> None:
        self.path = path
        self.text = text

    @cached_property
    def tokens(self) -> list[re.Match[str]]:
        return [token for token in TOKEN.finditer(self.text) if token[1]]

    @cached_property
    def source(self) -> Source:
        return Source(self.text)

    def has_name(self, name: str) -> bool:
        """`name` is `File.swift` or `Target/File.swift`."""
        target, _, base = name.rpartition("/")
        return self.path.endswith(f"/{base}") and (not target or f"/{target}/" in self.path)

    def line(self, offset: int) -> int:
        return self.text.count("\n", 0, offset) + 1

    def occurrences(self, edit: Edit) -> Iterator[Occurrence]:
        wanted = edit.tokens
        # This spares a search of all files from splitting most of them into tokens.
        if not all(token in self.text for token in wanted):
            return
        for index, first in enumerate(self.tokens):
            if first[0] != wanted[0] or [token[0] for token in self.tokens[index:index + len(wanted)]] != wanted:
                continue
            # `count` does not match in `other.count`, where its replacement would make no sense.
            if self.text[first.start() - 1] == ".":
                continue
            if not edit.function or self.source.function_names[self.line(first.start()) - 1] == edit.function:
                yield Occurrence(self.path, first.start(), self.tokens[index + len(wanted) - 1].end())


class Tree:
    """The Swift files of a checkout, by their paths from its root."""
    def __init__(self, root: Path) -> None:
        paths = sorted(str(path.relative_to(root)) for folder in ("Sources", "Tests") for path in (root / folder).rglob("*.swift"))
        self.files = {path: SwiftFile(path, (root / path).read_text()) for path in paths}

    def locate(self, edit: Edit) -> Occurrence:
        """Looks in the named file first. If the piece is not there, it may have moved to another file of Sources."""
        named = [one for file in self.files.values() if file.has_name(edit.file) for one in file.occurrences(edit)]
        found = named or [one for file in self.files.values() if file.path.startswith("Sources/") for one in file.occurrences(edit)]
        if len(found) == 1:
            return found[0]
        subject = f"`{' '.join(edit.piece.split())}`" + (f" in {edit.function}" if edit.function else "")
        if not found:
            raise Misfit(f"neither {edit.file} nor another source file has {subject}")
        lines = ", ".join(f"{Path(one.path).name}:{self.files[one.path].line(one.start)}" for one in found[:4])
        where = f"{edit.file} has {subject}" if named else f"{edit.file} lacks {subject}, and other files have it"
        raise Misfit(f"{where} {len(found)} times: {lines}" + (", …" if len(found) > 4 else ""))

    def edited(self, edits: list[Edit]) -> dict[str, str]:
        """Each file that the edits change, and its text afterwards. No edit sees the result of another."""
        texts: dict[str, str] = {}
        behind = None
        for one, replacement in sorted(((self.locate(edit), edit.replacement) for edit in edits), reverse=True):
            file = self.files[one.path]
            if behind and behind.path == one.path and behind.start < one.end:
                raise Misfit(f"two edits overlap at {Path(one.path).name}:{file.line(behind.start)}")
            texts[one.path] = replaced(texts.get(one.path, file.text), one, replacement)
            behind = one
        return texts


def replaced(text: str, occurrence: Occurrence, replacement: str) -> str:
    """Keeps the indentation intact, since `Source` relies on it."""
    before, after = text[:occurrence.start], text[occurrence.end:]
    if not replacement:
        leaves_gap = before.endswith((" ", "(", "[")) and after.startswith(" ")
        return before + after.lstrip(" ") if leaves_gap else before.rstrip(" ") + after
    line = before.rpartition("\n")[2]
    return before + replacement.replace("\n", "\n" + " " * (len(line) - len(line.lstrip()))) + after


def text_of(part: Part) -> str:
    return part if isinstance(part, str) else part.declaration


def kind_of(part: Part) -> tuple[str, bool]:
    """What has to stay. A bug may need wider access, which changes nothing for others."""
    return re.sub(r"\b(?:file)?private(?:\(set\))? ", "", text_of(part)), isinstance(part, Function)


class Switched:
    """A file with the bugs of several mutants behind switches. `changed` has each one's number, and the file as it leaves it."""

    def __init__(self, original: str, changed: dict[int, str]) -> None:
        self.lines: list[str] = []
        self.fitting: set[int] = set()
        # Which numbers are to blame for an error in a line.
        self.blamed: dict[int, set[int]] = {}
        parts = Source(original).parts
        kinds = [kind_of(part) for part in parts]
        versions: list[list[tuple[int, Part]]] = [[] for _ in parts]
        added: list[list[tuple[int, Part]]] = [[] for _ in range(len(parts) + 1)]
        for number, text in changed.items():
            others = Source(text).parts
            steps = difflib.SequenceMatcher(None, kinds, [kind_of(part) for part in others], autojunk=False).get_opcodes()
            if any(step[0] not in ("equal", "insert") for step in steps):
                continue
            self.fitting.add(number)
            for step, start, end, other, other_end in steps:
                if step == "insert":
                    added[start] += [(number, part) for part in others[other:other_end]]
                for offset in range(end - start):
                    versions[start + offset].append((number, others[other + offset]))
        for place, part in enumerate(parts):
            self.add(added[place])
            self.write(part, versions[place])
        self.add(added[-1])

    @property
    def text(self) -> str:
        return "\n".join(self.lines)

    def add(self, parts: list[tuple[int, Part]]) -> None:
        for number, part in parts:
            self.write(part, [])
            self.blamed[len(self.lines)] = {number}

    def write(self, part: Part, versions: list[tuple[int, Part]]) -> None:
        widest = min([part, *(other for _, other in versions)], key=lambda one: len(text_of(one)))
        if isinstance(part, str):
            self.lines.append(text_of(widest))
            return
        changed = [(number, other) for number, other in versions if isinstance(other, Function) and other.body != part.body]
        start = len(self.lines) + 1
        self.lines += (text_of(widest) + " {").split("\n")
        for number, other in changed:
            self.lines += [f"if activeMutant == {number} {{", *other.statements(), "} else"]
        self.lines += ["{", *part.statements(), "}"] if changed else part.body
        self.lines.append(" " * part.indentation + "}")
        for line in range(start, len(self.lines) + 1):
            self.blamed[line] = {number for number, _ in changed}
