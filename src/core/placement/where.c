/* SPDX-License-Identifier: Apache-2.0 */
#include "core/placement/where.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/util/decimal.h"

/*
 * The grammar, loosest binding first:
 *
 *     expression:  all { "||" all }
 *     all:         one { "&&" one }
 *     one:         "!" one | "(" expression ")" | label | label comparison value
 *     comparison:  "==" "!=" "<" "<=" ">" ">="
 *     label:       a small letter, then small letters, digits and "_"
 *     value:       letters, digits and any of _ - . : / @ + , % ~, or any text without a quote in 'quotes'
 *
 * Spaces may stand between all of these. A label alone holds when the worker has it, whatever its value. A worker
 * without the label fails every comparison with it, != too; so !(zone==eu) is more than zone!=eu. Two values are
 * compared as numbers when both are: 8, -1.5, 16G (K, M, G, T, P are powers of 1024). Else they are compared as text,
 * in which == means the same bytes, and for the order the digits between other characters count as numbers: 9.2.1 <
 * 9.10.0.
 */

struct parser {
	const char *text, *p;
	struct where *where;
	const char *why; /* NULL = nothing wrong so far */
};

static const struct {
	const char *spelling;
	enum where_op op;
} comparisons[] = {
	/* longer ones first */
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

/* 8, -1.5, 16G */
static bool
number_of(const char *text, double *number)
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

/* ---- reading ---- */

/* The first thing that is wrong is told; returns false. */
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
accept_token(struct parser *parser, const char *spelling)
{
	size_t len = strlen(spelling);

	skip_spaces(parser);
	if (strncmp(parser->p, spelling, len) != 0)
		return false;
	parser->p += len;
	return true;
}

static bool
where_add(struct parser *parser, const struct where_term *term)
{
	struct where *where = parser->where;

	if (term->op == WHERE_NOT && where->terms[where->count - 1].op == WHERE_NOT) {
		where->count--; /* not not */
		return true;
	}
	if (where->count == WHERE_TERMS_MAX)
		return parse_error(parser, "more than 32 comparisons and operators");
	where->terms[where->count++] = *term;
	return true;
}

static bool
read_name(struct parser *parser, char name[RESOURCE_NAME_MAX + 1])
{
	int len = 0;

	skip_spaces(parser);
	if (!is_name_char(*parser->p, true))
		return parse_error(parser, "the name of a label is missing: small letters, digits and _");
	while (is_name_char(parser->p[len], false))
		len++;
	if (len > RESOURCE_NAME_MAX)
		return parse_error(parser, "no label has a name this long");
	memcpy(name, parser->p, (size_t)len);
	parser->p += len;
	return true;
}

static bool
read_value(struct parser *parser, char value[LABEL_VALUE_MAX + 1])
{
	int len = 0;

	skip_spaces(parser);
	bool quoted = *parser->p == '\'';
	const char *from = parser->p + quoted;
	if (quoted)
		while ((unsigned char)from[len] >= ' ' && from[len] != 0x7f && from[len] != '\'')
			len++;
	else
		while (is_value_char(from[len]))
			len++;
	if (quoted && from[len] != '\'')
		return parse_error(parser,
		    from[len] ? "a control character stands in the text" : "the closing quote is missing");
	if (!quoted && len == 0)
		return parse_error(parser, "a value is missing: a word, a number, or any text in 'quotes'");
	if (len > LABEL_VALUE_MAX)
		return parse_error(parser, "no label has a value this long");
	memcpy(value, from, (size_t)len);
	parser->p = from + len + quoted;
	return true;
}

/* Of the labels that every worker has: compared with a word they would never hold, or always. */
static bool
label_is_number(const char *name)
{
	return strcmp(name, "cores") == 0 || strcmp(name, MEMORY) == 0;
}

static bool
read_comparison(struct parser *parser)
{
	struct where_term term = { .op = WHERE_MARK };
	double number;

	if (!read_name(parser, term.label.name))
		return false;
	for (int i = 0; i < COMPARISONS && term.op == WHERE_MARK; i++)
		if (accept_token(parser, comparisons[i].spelling))
			term.op = comparisons[i].op;
	if (term.op == WHERE_MARK && *parser->p == '=')
		return parse_error(parser, "equal is written ==");
	if (term.op != WHERE_MARK) {
		const char *value = parser->p;

		if (!read_value(parser, term.label.value))
			return false;
		const bool counts = label_is_number(term.label.name);

		if (counts && strcmp(term.label.name, MEMORY) == 0 && number_of(term.label.value, &number) &&
		    number > 0 && number < 1 << 20) {
			parser->p = value;
			return parse_error(parser, "memory is counted in bytes: write mem>=16G");
		}
		if (counts && !number_of(term.label.value, &number)) {
			parser->p = value;
			return parse_error(parser, "cores and mem are numbers, such as 8 or 16G (K, M, G, T, P)");
		}
	}
	return where_add(parser, &term);
}

static bool read_any(struct parser *parser);

static bool
read_one(struct parser *parser)
{
	static const struct where_term not = { .op = WHERE_NOT };

	if (accept_token(parser, "!"))
		return read_one(parser) && where_add(parser, &not );
	if (!accept_token(parser, "("))
		return read_comparison(parser);
	return read_any(parser) &&
	    (accept_token(parser, ")") || parse_error(parser, "&&, || or a closing parenthesis is missing"));
}

static bool
read_all(struct parser *parser)
{
	static const struct where_term and = { .op = WHERE_AND };

	if (!read_one(parser))
		return false;
	while (accept_token(parser, "&&"))
		if (!read_one(parser) || !where_add(parser, &and))
			return false;
	return *parser->p != '&' || parse_error(parser, "and is written &&");
}

static bool
read_any(struct parser *parser)
{
	static const struct where_term or = { .op = WHERE_OR };

	if (!read_all(parser))
		return false;
	while (accept_token(parser, "||"))
		if (!read_all(parser) || !where_add(parser, & or))
			return false;
	return *parser->p != '|' || parse_error(parser, "or is written ||");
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
	} else if (*parser.p && read_any(&parser)) {
		skip_spaces(&parser);
		if (*parser.p)
			parse_error(&parser,
			    *parser.p == ')' ? "a parenthesis is closed that is not open" : "&& or || is missing");
	}
	*why = parser.why;
	*at = (int)(parser.p - text);
	return !parser.why;
}

/* ---- writing ---- */

struct formatter {
	const struct where *where;
	char *text;
	size_t len;
	bool full;
};

static void
where_put(struct formatter *speller, const char *text)
{
	size_t len = strlen(text);

	if (speller->len + len > WHERE_MAX) {
		speller->full = true;
		return;
	}
	memcpy(speller->text + speller->len, text, len + 1);
	speller->len += len;
}

static void
put_comparison(struct formatter *speller, const struct where_term *term)
{
	const char *value = term->label.value;
	size_t bare = 0;

	where_put(speller, term->label.name);
	for (int i = 0; i < COMPARISONS; i++)
		if (comparisons[i].op == term->op)
			where_put(speller, comparisons[i].spelling);
	while (is_value_char(value[bare]))
		bare++;
	const char *quote = value[0] && !value[bare] ? "" : "'";
	where_put(speller, quote);
	where_put(speller, value);
	where_put(speller, quote);
}

/* The first term of the expression whose operator, or only term, is at end. */
static int
begin_of(const struct where *where, int end)
{
	for (int wanted = 1;; end--) {
		enum where_op op = where->terms[end].op;

		wanted += op == WHERE_AND || op == WHERE_OR ? 1 : op == WHERE_NOT ? 0 : -1;
		if (wanted == 0)
			return end;
	}
}

/* above: the operator that this is an operand of. */
static void
put_expression(struct formatter *speller, int end, enum where_op above)
{
	const struct where_term *term = &speller->where->terms[end];
	bool brackets = (above == WHERE_NOT && term->op != WHERE_MARK) || (above == WHERE_AND && term->op == WHERE_OR);

	if (brackets)
		where_put(speller, "(");
	switch (term->op) {
	case WHERE_OR:
	case WHERE_AND:
		put_expression(speller, begin_of(speller->where, end - 1) - 1, term->op);
		where_put(speller, term->op == WHERE_AND ? " && " : " || ");
		put_expression(speller, end - 1, term->op);
		break;
	case WHERE_NOT:
		where_put(speller, "!");
		put_expression(speller, end - 1, WHERE_NOT);
		break;
	case WHERE_MARK:
		where_put(speller, term->label.name);
		break;
	default:
		put_comparison(speller, term);
	}
	if (brackets)
		where_put(speller, ")");
}

bool
where_format(const struct where *where, char text[WHERE_MAX + 1])
{
	struct formatter speller = { .where = where, .text = text };

	text[0] = '\0';
	if (where->count > 0)
		put_expression(&speller, where->count - 1, WHERE_OR);
	return !speller.full;
}

/* ---- asking ---- */

/* As strcmp(), but digits between other characters count as a number. */
static int
natural_compare(const char *a, const char *b)
{
	static const char digits[] = "0123456789";
	const char *x = a, *y = b;

	while (*x && *y) {
		size_t zeros_x = strspn(x, "0"), zeros_y = strspn(y, "0"), len = strspn(x + zeros_x, digits);

		if (zeros_x + len > 0 && strspn(y, digits) > 0) {
			size_t other = strspn(y + zeros_y, digits);
			int order = len != other ? (len < other ? -1 : 1) : memcmp(x + zeros_x, y + zeros_y, len);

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
	return *x ? 1 : *y ? -1 : strcmp(a, b);
}

static bool
where_compare(enum where_op op, const char *has, const char *wanted)
{
	double a, b;
	int order = number_of(has, &a) && number_of(wanted, &b) ? (a > b) - (a < b) : natural_compare(has, wanted);

	switch (op) {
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
	default: /* a mark */
		return true;
	}
}

bool
where_holds(const struct where *where, const struct labels *labels)
{
	bool held[WHERE_TERMS_MAX + 1] = { true }; /* [0]: of no expression */
	int top = 0;

	for (int i = 0; i < where->count; i++) {
		const struct where_term *term = &where->terms[i];

		if (term->op == WHERE_OR || term->op == WHERE_AND) {
			top--;
			held[top] = term->op == WHERE_OR ? held[top] || held[top + 1] : held[top] && held[top + 1];
		} else if (term->op == WHERE_NOT) {
			held[top] = !held[top];
		} else {
			const char *value = label_value(labels, term->label.name);

			held[++top] = value && where_compare(term->op, value, term->label.value);
		}
	}
	return held[top];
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
label_is_always(const char *name)
{
	static const char *const always[LABELS_ALWAYS] = { "worker", "host", "cores", MEMORY, "version" };

	for (int i = 0; i < LABELS_ALWAYS; i++)
		if (strcmp(always[i], name) == 0)
			return true;
	return false;
}

static void
add_label(struct labels *labels, const char *name, const char *value)
{
	struct label *label = &labels->list[labels->count];

	if (!value || label_value(labels, name) || labels->count == LABELS_MAX + LABELS_ALWAYS)
		return;
	snprintf(label->name, sizeof label->name, "%s", name);
	snprintf(label->value, sizeof label->value, "%s", value);
	labels->count++;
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
	add_label(labels, "host", worker->process.host);
	add_label(labels, "cores", cores);
	add_label(labels, MEMORY, bytes > 0 ? memory : NULL);
	add_label(labels, "version", worker->version);
	for (int i = 0; i < worker->labels.count; i++)
		add_label(labels, worker->labels.list[i].name, worker->labels.list[i].value);
}
