# SPDX-License-Identifier: Apache-2.0
"""Finds the mutants of a C file, and rewrites the file so that one build contains all of them.

    always      a condition or an operand is always true
    never       a condition or an operand is never true
    boundary    a comparison gives the other answer for equal values
    statement   a call or an assignment is omitted

The rewritten code evaluates MUTANT(N) of mutant.h only where mutant N would change a value or omit a statement. A test
that never evaluates it cannot detect that mutant. Line numbers stay the same.

The parser relies on the format of the project: the braces of a function are in the first column, and each statement
begins a line.
"""
import dataclasses
import re

TOKEN = re.compile(
    r"""(?P<ignored>/\*.*?\*/|//[^\n]*|^[ \t]*\#(?:\\\n|[^\n])*)|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+"""
    r"""|<<=|>>=|->|\+\+|--|<<|>>|&&|\|\||[-+*/%&|^<>=!]=|\S""",
    re.S | re.M,
)
OPENING, CLOSING = {"(", "[", "{"}, {")", "]", "}"}
ASSIGNMENTS = set("= += -= *= /= %= &= |= ^= <<= >>=".split())
COMPARISONS = {"<", "<=", ">", ">="}
# The tokens that end an operand of each operator, because they bind less tightly.
ENDS_CONDITION = ASSIGNMENTS | set(", ; ? : return else".split())
ENDS_OR = ENDS_CONDITION | {"||"}
ENDS_AND = ENDS_OR | {"&&"}
ENDS_COMPARISON = ENDS_AND | COMPARISONS | set("== != | ^ &".split())
KEYWORDS = set("if for while switch return do else goto case default sizeof".split())
# An assertion is no behavior, and the others need constant expressions.
NOT_MUTATED = {"assert", "static", "static_assert", "_Static_assert", "enum"}
# These macros expand to statements, not to expressions.
STATEMENT_MACROS = ("HASH_", "DL_", "LL_", "CDL_", "TAILQ_")
# Only a leak checker or a reader of the log would miss these calls.
HOUSEKEEPING = re.compile(
    r"free$|^free_|_destroy$|^json_decref$|^arena_release$|^log_|^plan_note$|^va_|^close$|^abort$"
)
# The order in which mutants of the same text are nested, from the outside in.
KINDS = ("statement", "always", "never", "boundary")


@dataclasses.dataclass(frozen=True)
class Mutant:
    """start and end are offsets in the file. Each edit is (offset, length to remove, text); @ stands for the switch."""

    kind: str
    line: int
    column: int
    start: int
    end: int
    code: str
    edits: tuple

    @property
    def last_line(self):
        return self.line + self.code.count("\n")


class Parser:
    def __init__(self, text):
        self.text = text
        self.tokens = [match for match in TOKEN.finditer(text) if not match["ignored"]]
        self.words = [token[0] for token in self.tokens]
        self.partner, unclosed = {}, []
        for index, word in enumerate(self.words):
            if word in OPENING:
                unclosed.append(index)
            elif word in CLOSING:
                self.partner[index] = unclosed.pop()
                self.partner[self.partner[index]] = index

    def indentation(self, index):
        """Returns the text between the start of the line and the token."""
        start = self.tokens[index].start()
        return self.text[self.text.rfind("\n", 0, start) + 1 : start]

    def far_end(self, index, step, ends):
        """Returns the last token of the operand that lies after (step 1) or before (step -1) the token at index."""
        inner, outer = (OPENING, CLOSING) if step > 0 else (CLOSING, OPENING)
        while True:
            word = self.words[index + step]
            is_address = word == "&" and not re.search(r"[\w)\]]$", self.words[index + step - 1])
            if word in outer or (word in ends and not is_address) or self.ends_head(index + step):
                return index
            index = self.partner[index + step] if word in inner else index + step

    def ends_head(self, index):
        """Whether the token closes the head of an if or a loop."""
        return self.words[index] == ")" and self.words[self.partner[index] - 1] in ("if", "for", "while")

    def mutant(self, kind, first, last, before, after, *inner_edits):
        start, end = self.tokens[first].start(), self.tokens[last].end()
        line, column = self.text.count("\n", 0, start) + 1, len(self.indentation(first)) + 1
        edits = ((start, 0, before), *inner_edits, (end, 0, after))
        return Mutant(kind, line, column, start, end, self.text[start:end], edits)

    def force(self, kind, first, last):
        return self.mutant(kind, first, last, "((", ") || @)" if kind == "always" else ") && !@)")

    def top_operators(self, first, last):
        index = first
        while index <= last:
            yield self.words[index]
            index = (self.partner[index] if self.words[index] in OPENING else index) + 1

    def mutate_condition(self, first, last):
        """The mutants of the operands already make a conjunction true, and a disjunction false."""
        operators = set(self.top_operators(first, last))
        if "||" in operators or "&&" not in operators:
            yield self.force("always", first, last)
        if "||" not in operators:
            yield self.force("never", first, last)

    def mutate_operands(self, index):
        kind, ends = ("always", ENDS_AND) if self.words[index] == "&&" else ("never", ENDS_OR)
        yield self.force(kind, self.far_end(index, -1, ends), index - 1)
        yield self.force(kind, index + 1, self.far_end(index, 1, ends))

    def mutate_comparison(self, index):
        operator = self.words[index]
        # __auto_type refuses a bit field, unless it is part of an expression.
        return self.mutant(
            "boundary",
            self.far_end(index, -1, ENDS_COMPARISON),
            self.far_end(index, 1, ENDS_COMPARISON),
            "({ __auto_type mutant_left = (",
            ") + 0; (mutant_left %s mutant_right) ^ (mutant_left == mutant_right && @); })" % operator,
            (self.tokens[index].start(), len(operator), ") + 0; __auto_type mutant_right = ("),
        )

    def mutate_statement(self, index):
        """Yields a mutant if a call or an assignment begins at the token."""
        word, following = self.words[index : index + 2]
        if self.indentation(index).strip("\t") or self.words[index - 1] not in (";", "{", "}", ")", "else", ":"):
            return
        # A word follows the parentheses of a macro that is a loop, a declaration or a list of statements.
        is_call = following == "(" and self.words[self.partner[index + 1] + 1] in {*ASSIGNMENTS, ";", "->", ".", "["}
        is_name = word.isidentifier() and word not in KEYWORDS and not HOUSEKEEPING.search(word)
        if word == "*" or (is_name and (is_call or following in {*ASSIGNMENTS, "->", ".", "[", "++", "--"})):
            last = self.far_end(index - 1, 1, {";"})
            if self.words[last + 1] != ";":
                return
            if word.startswith(STATEMENT_MACROS):
                yield self.mutant("statement", index, last, "({ if (!@) ", "; })")
            else:
                yield self.mutant("statement", index, last, "(@ ? (void)0 : (void)(", "))")

    def mutate_function(self, opening_brace):
        index = opening_brace + 1
        while index < self.partner[opening_brace]:
            word = self.words[index]
            if word in NOT_MUTATED and (word != "enum" or "{" in self.words[index + 1 : index + 3]):
                index = self.far_end(index, 1, {";"})
            elif word == "if":
                yield from self.mutate_condition(index + 2, self.partner[index + 1] - 1)
            elif word == "?" and self.words[index + 1] != ":":
                yield from self.mutate_condition(self.far_end(index, -1, ENDS_CONDITION), index - 1)
            elif word in ("&&", "||"):
                yield from self.mutate_operands(index)
            elif word in COMPARISONS:
                yield self.mutate_comparison(index)
            else:
                yield from self.mutate_statement(index)
            index += 1


def find_mutants(text):
    """Returns the mutants of a C file, in the order of the text."""
    parser = Parser(text)
    functions = [index for index, word in enumerate(parser.words) if word == "{" and not parser.indentation(index)]
    # An operand between two operators is found twice.
    mutants = {mutant for brace in functions for mutant in parser.mutate_function(brace)}
    return sorted(mutants, key=lambda mutant: (mutant.start, -mutant.end, KINDS.index(mutant.kind)))


def insert_mutants(text, mutants, first_number):
    """Returns the text with switches for the mutants, which get consecutive numbers."""
    edits = []
    for number, mutant in enumerate(mutants, first_number):
        depth = KINDS.index(mutant.kind)
        for offset, length, new in mutant.edits:
            # At one offset, mutants close before others open. Inner ones close first, and open last.
            order = (0, -mutant.start, -depth) if offset == mutant.end else (1, -mutant.end, depth)
            edits.append((offset, order, length, new.replace("@", "MUTANT(%d)" % number)))
    pieces, position = [], 0
    for offset, _, length, new in sorted(edits):
        pieces += text[position:offset], new
        position = offset + length
    return "".join(pieces) + text[position:]
