/* SPDX-License-Identifier: Apache-2.0 */
/*
 * model.h: what the checker (main.c, search.c, store.c) needs from a model. There are four models, each of which is
 * linked with the checker into a program: protocol.c, jobs.c, history.c and inventory.c.
 */
#ifndef ZKQ_TESTS_MODEL_MODEL_H
#define ZKQ_TESTS_MODEL_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WORDS_MAX 160
#define PACKED_MAX 512 /* bytes of a packed state */

struct state; /* defined by the model */

/* How a reply can be lost, for loops over all outcomes of a request. */
enum loss {
	LOSS_NONE,
	LOSS_REPLY,
	LOSS_REQUEST,
	LOSSES
};

struct steps {
	/* Is given each successor, with what follows here. */
	void (*take)(struct steps *steps, const struct state *next);
	const char *violation; /* the invariant that this very step breaks, or NULL */
	bool fault;            /* it is a fault, or a choice of users: nothing may rely on it */
	bool wants_words;
	char words[WORDS_MAX]; /* what happens, when words are wanted */
	bool bounds;           /* a step was left out because the model's world ends there */
};

/* Hands one step over. An invariant that it breaks has been put into steps->violation before; it is cleared. */
void steps_take(struct steps *steps, const struct state *next, bool fault, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

static inline const char *
loss_text(enum loss loss)
{
	return loss == LOSS_REQUEST ? ", but the request is lost" : loss == LOSS_REPLY ? ", but the reply is lost" : "";
}

/* The names for the options -p and -b. Each table ends with a row without a name. */
extern const struct protection {
	const char *name;
	bool *force;
	const char *text;
} model_protections[];
extern const struct number {
	const char *name;
	int *value;
	const char *text;
} model_numbers[];

/* Called once, after the options. Returns the size of a packed state, or 0 if the numbers do not fit together. */
size_t model_open(bool symmetry);
void model_pack_initial(uint8_t packed[PACKED_MAX]);
/* Two states that differ in nothing that can matter any more are packed alike. */
void model_pack(const struct state *state, uint8_t packed[PACKED_MAX]);
/* The state is valid until the next call. */
const struct state *model_unpack(const uint8_t *packed);
/* Calls steps->take for each successor of the state. */
void model_steps(const struct state *state, struct steps *steps);
/* The invariant that is violated in this state, or NULL. */
const char *invariant_violation(const struct state *state);
/* Whether all is done: nothing waits, nothing is claimed, nothing is left over. From every state this must be
 * reachable without any further fault. */
bool invariant_drained(const struct state *state);

#endif
