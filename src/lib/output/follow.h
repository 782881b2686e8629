/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.h: gets the output of a task.
 *
 * Each attempt writes its output to the disk of its worker, and the worker's log server gives it to others by HTTP. The
 * result contains only the end of it, for when the worker cannot be reached any more.
 */
#pragma once

#include "lib/handle/loop.h"
#include "lib/output/http.h"

/* The attempt that is being read, and how far. */
struct attempt {
	char worker[WORKER_NAME_MAX + 1];
	int number; /* 0 = none */
	uint64_t offset[2];
	bool ended[2];        /* or not wanted */
	bool placed[2];       /* offset is that of the file, not of what was given */
	unsigned prefixed[2]; /* how many bytes of the prefix of this line have been given */
	bool given;           /* something of it was given */
	bool reached;         /* its log server answered */
	char *address, *token;
};

/* An answer with both streams consists of frames. Four bytes before each tell the stream and the length. */
struct frame {
	unsigned char head[4];
	unsigned head_len;
	size_t left; /* of its data */
	int stream;
};

struct follow {
	struct zkq *handle;
	struct task_id id;
	char text[ID_MAX + 1];
	int64_t deadline;
	zkq_output_fn *output;
	void *context;
	struct reads reads;
	struct arena arena; /* of the result */
	bool answered;
	int error;
	struct rec_result result;
	bool dead;
	struct attempt attempt;
	struct http http[2]; /* the first one for both streams when the answer has frames */
	bool both; /* one answer for both streams was asked for; we do not know yet whether the worker can do that */
	struct frame frame;
	unsigned in_prefix[2]; /* how many bytes of the prefix of this line have come by this connection */
	int64_t heard_ms;      /* something came */
	int missed;
	int told; /* the last attempt that was turned to */
	struct zkq_output_options options;
	int lines; /* of the first attempt that is read */
	enum zkq_output_source source;
};

/* fetch.c: one attempt, from its worker. */

/* Whether all that is wanted of it was read. */
bool fetch_is_over(const struct attempt *attempt);
/* Turns to this attempt, unless it is being read already. Tells the caller if the task was started again. */
void fetch_select_attempt(struct follow *follow, const char *worker, int number);
/* Marks the wanted streams of the attempt as not ended, so that the next request continues them. */
void fetch_expect_more(struct follow *follow);
/* Asks the worker for what has not been read of the attempt. False if the worker cannot be reached now. */
bool fetch_open(struct follow *follow);
/* Gives the caller what has come. False if nothing more will come by these connections. */
bool fetch_work(struct follow *follow);
void fetch_close(struct follow *follow);
/* Ends the reading of this attempt. If its worker was never reached, it counts as missed. */
void fetch_forget(struct follow *follow);

/* tail.c: the end of the output, as the result holds it. */

/* Whether that is all of the output, and from one stream only. */
bool tail_is_all(const struct outcome *outcome);
/*
 * Gives it. It does not tell the streams apart: if the task wrote to both, the caller gets it as standard output if
 * both are wanted, else not at all.
 */
void tail_deliver(struct follow *follow);
/* Gives it because no worker has the output, and notes that. */
void tail_deliver_instead(struct follow *follow);
/*
 * To be called when the worker has given all that it kept. That may not be all: its disk was full, or there was more
 * than it keeps.
 */
void tail_make_up(struct follow *follow);
/*
 * After a connection broke: gives the rest of the stream. False if the stored end does not reach back so far, or
 * contains the other stream, too.
 */
bool tail_deliver_rest(struct follow *follow);

/* follow.c */

/* Reads what comes until the streams end or break, or the attempt turns out to be over. */
void follow_read(struct follow *follow);
/* Reads one attempt after the other until the result is there. */
int follow_all(struct follow *follow, zkq_info_fn *done);
