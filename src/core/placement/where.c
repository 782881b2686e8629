/* SPDX-License-Identifier: Apache-2.0 */
#include "core/placement/where.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/util/decimal.h"

/*
 * where.c: parsing, formatting and evaluation of label expressions. The grammar, from lowest to highest precedence:
 *
 *     expression:  and { "||" and }
 *     and:         unary { "&&" unary }
 *     unary:       "!" unary | "(" expression ")" | label | label comparison value
 *     comparison:  "==" "!=" "<" "<=" ">" ">="
 *     label:       a lowercase letter, then lowercase letters, digits and "_"
 *     value:       letters, digits and any of _ - . : / @ + , % ~, or any text in 'single' or "double" quotes
 *
 * Spaces are allowed between tokens. A label alone is true if the worker has it, whatever its value. Every comparison
 * with a missing label is false, including !=, so !(zone==eu) matches more workers than zone!=eu. Two values are
 * compared numerically if both are numbers: 8, -1.5, 16G (K, M, G, T and P are powers of 1024). Otherwise they are
 * compared as text: == requires identical bytes, and the order treats runs of digits as numbers, so that 9.2.1 <
 * 9.10.0.
 *
 * A value such as 3.10 may be a fraction or a version, and the two are ordered differently. It is therefore text, and
 * ordering by it requires quotes. Only for the labels cores and mem is it a number.
 */

const char where_ambiguous[] = "the value may be a version or a fraction";

struct parser {
	const char *text, *p;
	struct where *where;
	const char *why; /* the first error; NULL = none so far */
};

static const struct {
	const char *symbol;
	enum where_op op;
} comparisons[] = {
	/* Two-character operators must precede their prefixes. */
	{ "==", WHERE_EQ },
	{ "!=", WHERE_NE },
	{ "<=", WHERE_LE },
	{ ">=", WHERE_GE },
	{ "<", WHERE_LT },
	{ ">", WHERE_GT },
};
#define COMPARISONS ((int)(sizeof comparisons / sizeof *comparisons))

static bool
is_name_char(char c, bool first)
{
	return (c >= 'a' && c <= 'z') || (!first && ((c >= '0' && c <= '9') || c == '_'));
}

static bool
is_value_char(char c)
{
	return (unsigned char)c >= 0x80 || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	    (c && strchr("_-.:/@+,%~", c));
}

/* Parses a complete number with an optional binary unit, such as 8, -1.5 or 16G. Returns false for other text. */
static bool
parse_number(const char *text, double *number)
{
	static const char units[] = "KMGTP";
	const char *rest = decimal_read(text, number);

	if (!rest || !*rest)
		return rest;
	const char *unit = strchr(units, *rest == 'k' ? 'K' : *rest);
	if (!unit || (rest[1] && strcmp(rest + 1, "iB") != 0))
		return false;
	for (const char *u = units; u <= unit; u++)
		*number *= 1024;
	return true;
}

/* Returns whether a built-in label is numeric. Comparing such a label with a word is rejected as a mistake. */
static bool
label_is_number(const char *name)
{
	return strcmp(name, "cores") == 0 || strcmp(name, MEMORY) == 0;
}

/* Returns whether this value of a label could be read both as a version and as a fraction. */
static bool
is_ambiguous(const char *name, const char *value)
{
	double number;
	const char *rest = decimal_read(value, &number);

	return rest && !*rest && strchr(value, '.') && !label_is_number(name);
}

static bool
is_ordering(enum where_op op)
{
	return op == WHERE_LT || op == WHERE_LE || op == WHERE_GT || op == WHERE_GE;
}

static bool
needs_version_quotes(const struct where_term *term)
{
	return is_ordering(term->op) && is_ambiguous(term->label.name, term->label.value);
}

/* ---- parsing ---- */

/* Records an error, unless an earlier one is recorded. Always returns false. */
static bool
parse_error(struct parser *parser, const char *why)
{
	if (!parser->why)
		parser->why = why;
	return false;
}

static void
skip_spaces(struct parser *parser)
{
	while (*parser->p == ' ' || *parser->p == '\t')
		parser->p++;
}

static bool
accept_token(struct parser *parser, const char *symbol)
{
	size_t len = strlen(symbol);

	skip_spaces(parser);
	if (strncmp(parser->p, symbol, len) != 0)
		return false;
	parser->p += len;
	return true;
}

static bool
add_term(struct parser *parser, const struct where_term *term)
{
	struct where *where = parser->where;

	if (term->op == WHERE_NOT && where->terms[where->count - 1].op == WHERE_NOT) {
		where->count--; /* a double negation cancels out */
		return true;
	}
	if (where->count == WHERE_TERMS_MAX)
		return parse_error(parser, "more than 32 comparisons and operators");
	where->terms[where->count++] = *term;
	return true;
}

static bool
parse_name(struct parser *parser, char name[RESOURCE_NAME_MAX + 1])
{
	int len = 0;

	skip_spaces(parser);
	if (!is_name_char(*parser->p, true))
		return parse_error(parser, "expected a label name (lowercase letters, digits and _)");
	while (is_name_char(parser->p[len], false))
		len++;
	if (len > RESOURCE_NAME_MAX)
		return parse_error(parser, "the label name is too long");
	memcpy(name, parser->p, (size_t)len);
	parser->p += len;
	return true;
}

static bool
parse_value(struct parser *parser, struct where_term *term)
{
	int len = 0;

	skip_spaces(parser);
	const char quote = *parser->p;
	const bool quoted = quote == '\'' || quote == '"';
	const char *from = parser->p + quoted;
	if (quoted)
		while ((unsigned char)from[len] >= ' ' && from[len] != 0x7f && from[len] != quote)
			len++;
	else
		while (is_value_char(from[len]))
			len++;
	if (quoted && from[len] != quote)
		return parse_error(parser,
		    from[len] ? "control character in quoted text" : "the closing quote is missing");
	if (!quoted && len == 0)
		return parse_error(parser, "expected a value: a word, a number, or text in 'quotes'");
	if (len > LABEL_VALUE_MAX)
		return parse_error(parser, "the value is too long");
	memcpy(term->label.value, from, (size_t)len);
	if (!quoted && needs_version_quotes(term))
		return parse_error(parser, where_ambiguous);
	parser->p = from + len + quoted;
	return true;
}

static bool
parse_comparison(struct parser *parser)
{
	struct where_term term = { .op = WHERE_EXISTS };
	double number;

	if (!parse_name(parser, term.label.name))
		return false;
	for (int i = 0; i < COMPARISONS && term.op == WHERE_EXISTS; i++)
		if (accept_token(parser, comparisons[i].symbol))
			term.op = comparisons[i].op;
	if (term.op == WHERE_EXISTS && *parser->p == '=')
		return parse_error(parser, "use == to test for equality");
	if (term.op != WHERE_EXISTS) {
		const char *value = parser->p;

		if (!parse_value(parser, &term))
			return false;
		const bool numeric = label_is_number(term.label.name);

		if (numeric && strcmp(term.label.name, MEMORY) == 0 && parse_number(term.label.value, &number) &&
		    number > 0 && number < 1 << 20) {
			parser->p = value;
			return parse_error(parser, "memory is counted in bytes: write mem>=16G");
		}
		if (numeric && !parse_number(term.label.value, &number)) {
			parser->p = value;
			return parse_error(parser, "cores and mem require a number, such as 8 or 16G (K, M, G, T, P)");
		}
	}
	return add_term(parser, &term);
}

static bool parse_or(struct parser *parser);

static bool
parse_unary(struct parser *parser)
{
	static const struct where_term not = { .op = WHERE_NOT };

	if (accept_token(parser, "!"))
		return parse_unary(parser) && add_term(parser, &not );
	if (!accept_token(parser, "("))
		return parse_comparison(parser);
	return parse_or(parser) &&
	    (accept_token(parser, ")") || parse_error(parser, "expected &&, || or a closing parenthesis"));
}

static bool
parse_and(struct parser *parser)
{
	static const struct where_term and = { .op = WHERE_AND };

	if (!parse_unary(parser))
		return false;
	while (accept_token(parser, "&&"))
		if (!parse_unary(parser) || !add_term(parser, &and))
			return false;
	return *parser->p != '&' || parse_error(parser, "use && instead of &");
}

static bool
parse_or(struct parser *parser)
{
	static const struct where_term or = { .op = WHERE_OR };

	if (!parse_and(parser))
		return false;
	while (accept_token(parser, "||"))
		if (!parse_and(parser) || !add_term(parser, & or))
			return false;
	return *parser->p != '|' || parse_error(parser, "use || instead of |");
}

bool
where_parse(const char *text, struct where *where, const char **why, int *at)
{
	struct parser parser = { .text = text, .p = text, .where = where };

	memset(where, 0, sizeof *where);
	skip_spaces(&parser);
	if (strnlen(text, WHERE_MAX + 1) > WHERE_MAX) {
		parser.p = text + WHERE_MAX;
		parser.why = "longer than 256 bytes";
	} else if (*parser.p && parse_or(&parser)) {
		skip_spaces(&parser);
		if (*parser.p)
			parse_error(&parser, *parser.p == ')' ? "unmatched closing parenthesis" : "expected && or ||");
	}
	*why = parser.why;
	*at = (int)(parser.p - text);
	return !parser.why;
}

/* ---- formatting ---- */

struct formatter {
	const struct where *where;
	char *text;
	size_t len;
	bool full;
};

static void
append_text(struct formatter *formatter, const char *text)
{
	size_t len = strlen(text);

	if (formatter->len + len > WHERE_MAX) {
		formatter->full = true;
		return;
	}
	memcpy(formatter->text + formatter->len, text, len + 1);
	formatter->len += len;
}

static void
put_comparison(struct formatter *formatter, const struct where_term *term)
{
	const char *value = term->label.value;
	size_t bare = 0;

	append_text(formatter, term->label.name);
	for (int i = 0; i < COMPARISONS; i++)
		if (comparisons[i].op == term->op)
			append_text(formatter, comparisons[i].symbol);
	while (is_value_char(value[bare]))
		bare++;

	const char *quote = "";
	if (!value[0] || value[bare] || needs_version_quotes(term))
		quote = strchr(value, '\'') ? "\"" : "'";
	append_text(formatter, quote);
	append_text(formatter, value);
	append_text(formatter, quote);
}

/* Returns the index of the first term of the subexpression whose last term is at index end. */
static int
subexpression_start(const struct where *where, int end)
{
	for (int wanted = 1;; end--) {
		enum where_op op = where->terms[end].op;

		if (op == WHERE_AND || op == WHERE_OR)
			wanted++;
		else if (op != WHERE_NOT)
			wanted--;
		if (wanted == 0)
			return end;
	}
}

/* Formats the subexpression that ends at index end. parent is the operator of which it is an operand. */
static void
put_expression(struct formatter *formatter, int end, enum where_op parent)
{
	const struct where_term *term = &formatter->where->terms[end];
	bool brackets =
	    (parent == WHERE_NOT && term->op != WHERE_EXISTS) || (parent == WHERE_AND && term->op == WHERE_OR);

	if (brackets)
		append_text(formatter, "(");
	switch (term->op) {
	case WHERE_OR:
	case WHERE_AND:
		put_expression(formatter, subexpression_start(formatter->where, end - 1) - 1, term->op);
		append_text(formatter, term->op == WHERE_AND ? " && " : " || ");
		put_expression(formatter, end - 1, term->op);
		break;
	case WHERE_NOT:
		append_text(formatter, "!");
		put_expression(formatter, end - 1, WHERE_NOT);
		break;
	case WHERE_EXISTS:
		append_text(formatter, term->label.name);
		break;
	default:
		put_comparison(formatter, term);
	}
	if (brackets)
		append_text(formatter, ")");
}

bool
where_format(const struct where *where, char text[WHERE_MAX + 1])
{
	struct formatter formatter = { .where = where, .text = text };

	text[0] = '\0';
	if (where->count > 0)
		put_expression(&formatter, where->count - 1, WHERE_OR);
	return !formatter.full;
}

/* ---- evaluation ---- */

/* Compares like strcmp(), but treats each run of digits as a number. */
static int
natural_compare(const char *a, const char *b)
{
	static const char digits[] = "0123456789";
	const char *x = a, *y = b;

	while (*x && *y) {
		size_t zeros_x = strspn(x, "0"), zeros_y = strspn(y, "0"), len = strspn(x + zeros_x, digits);

		if (zeros_x + len > 0 && strspn(y, digits) > 0) {
			size_t other = strspn(y + zeros_y, digits);

			if (len != other)
				return len < other ? -1 : 1;
			int order = memcmp(x + zeros_x, y + zeros_y, len);

			if (order)
				return order;
			x += zeros_x + len;
			y += zeros_y + len;
		} else if (*x != *y)
			return (unsigned char)*x < (unsigned char)*y ? -1 : 1;
		else {
			x++;
			y++;
		}
	}
	if (*x || *y)
		return *x ? 1 : -1;
	return strcmp(a, b);
}

/* Copies a version without its trailing zeros, so that 12, 12.0 and 12.0.0 are ordered alike. */
static const char *
trim_version(const char *version, char copy[LABEL_VALUE_MAX + 1])
{
	size_t len = strlen(version);

	while (len > 2 && strncmp(version + len - 2, ".0", 2) == 0)
		len -= 2;
	snprintf(copy, LABEL_VALUE_MAX + 1, "%.*s", (int)len, version);
	return copy;
}

/* Compares the value that a worker has with that of the term, like strcmp(). */
static int
compare_values(const struct where_term *term, const char *has)
{
	const char *name = term->label.name;
	const char *wanted = term->label.value;
	const bool is_text = is_ambiguous(name, wanted) || (is_ambiguous(name, has) && !is_ordering(term->op));
	char copies[2][LABEL_VALUE_MAX + 1];
	double a, b;

	if (!is_text && parse_number(has, &a) && parse_number(wanted, &b))
		return (a > b) - (a < b);
	if (!is_ordering(term->op))
		return strcmp(has, wanted);
	return natural_compare(trim_version(has, copies[0]), trim_version(wanted, copies[1]));
}

static bool
term_holds(const struct where_term *term, const char *has)
{
	const int order = compare_values(term, has);

	switch (term->op) {
	case WHERE_EQ:
		return order == 0;
	case WHERE_NE:
		return order != 0;
	case WHERE_LT:
		return order < 0;
	case WHERE_LE:
		return order <= 0;
	case WHERE_GT:
		return order > 0;
	case WHERE_GE:
		return order >= 0;
	default: /* WHERE_EXISTS: the label exists */
		return true;
	}
}

bool
where_holds(const struct where *where, const struct labels *labels)
{
	bool stack[WHERE_TERMS_MAX + 1] = { true }; /* evaluation stack; [0] is the value of an empty expression */
	int top = 0;

	for (int i = 0; i < where->count; i++) {
		const struct where_term *term = &where->terms[i];

		if (term->op == WHERE_OR || term->op == WHERE_AND) {
			top--;
			stack[top] = term->op == WHERE_OR ? stack[top] || stack[top + 1] : stack[top] && stack[top + 1];
		} else if (term->op == WHERE_NOT) {
			stack[top] = !stack[top];
		} else {
			const char *value = label_value(labels, term->label.name);

			stack[++top] = value && term_holds(term, value);
		}
	}
	return stack[top];
}

bool
where_is_pinned(const struct where *where)
{
	bool pinned[WHERE_TERMS_MAX + 1] = { false }; /* a stack, as in where_holds() */
	int top = 0;

	for (int i = 0; i < where->count; i++) {
		const struct where_term *term = &where->terms[i];

		if (term->op == WHERE_OR || term->op == WHERE_AND) {
			top--;
			pinned[top] =
			    term->op == WHERE_OR ? pinned[top] && pinned[top + 1] : pinned[top] || pinned[top + 1];
		} else if (term->op == WHERE_NOT) {
			pinned[top] = false;
		} else {
			pinned[++top] = term->op == WHERE_EQ &&
			    (strcmp(term->label.name, "worker") == 0 || strcmp(term->label.name, "host") == 0);
		}
	}
	return pinned[top];
}

/* ---- labels ---- */

const char *
label_value(const struct labels *labels, const char *name)
{
	for (int i = 0; i < labels->count; i++)
		if (strcmp(labels->list[i].name, name) == 0)
			return labels->list[i].value;
	return NULL;
}

bool
label_is_builtin(const char *name)
{
	static const char *const always[LABELS_BUILTIN] = { "worker", "host", "cores", MEMORY, "version" };

	for (int i = 0; i < LABELS_BUILTIN; i++)
		if (strcmp(always[i], name) == 0)
			return true;
	return false;
}

static void
add_label(struct labels *labels, const char *name, const char *value)
{
	struct label *label = &labels->list[labels->count];

	if (!value || label_value(labels, name) || labels->count == LABELS_MAX + LABELS_BUILTIN)
		return;
	snprintf(label->name, sizeof label->name, "%s", name);
	snprintf(label->value, sizeof label->value, "%s", value);
	labels->count++;
}

/* In a container, the host ends with a colon and the number of the PID namespace, which changes at each start. */
static void
add_host_label(struct labels *labels, const char *host)
{
	char name[sizeof labels->list->value];

	if (!host)
		return;
	snprintf(name, sizeof name, "%.*s", (int)strcspn(host, ":"), host);
	add_label(labels, "host", name);
}

void
labels_of(const char *name, const struct rec_worker *worker, struct labels *labels)
{
	char cores[16], memory[24];
	int64_t bytes = amount_of(&worker->resources, MEMORY);

	memset(labels, 0, sizeof *labels);
	snprintf(cores, sizeof cores, "%d", worker->slots);
	snprintf(memory, sizeof memory, "%" PRId64, bytes);
	add_label(labels, "worker", name);
	add_host_label(labels, worker->process.host);
	add_label(labels, "cores", cores);
	add_label(labels, MEMORY, bytes > 0 ? memory : NULL);
	add_label(labels, "version", worker->version);
	for (int i = 0; i < worker->labels.count; i++)
		add_label(labels, worker->labels.list[i].name, worker->labels.list[i].value);
}
