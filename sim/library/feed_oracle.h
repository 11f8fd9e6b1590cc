/* feed_oracle.h - judges the streams of /v1/watch: F1 to F3
 * (docs/internals/rules.md).
 *
 * It derives the events that streams must have from the committed log, without
 * the code of relay/api/watch/. A watch's table is right if its picture was,
 * and if it got each later event once and in order. */
#ifndef SIM_LIBRARY_FEED_ORACLE_H
#define SIM_LIBRARY_FEED_ORACLE_H

#include <jansson.h>

#include "proto/codec.h"
#include "sim/world/world.h"

/* One watch, across its connections. Its watcher sets the first three fields,
 * and clears `synced` when it changes them. */
struct feed_seen {
    const char *name;
    const char *user;  /* empty: all users and rooms */
    const char *types; /* with commas */
    uint64_t pictured; /* the revision of its last picture */
    bool synced;       /* its picture is complete */
    json_t *picture;   /* the rows so far; NULL: no picture is under way */
    uint32_t passed_n; /* of the log's events */
};
void feed_seen_fini(struct feed_seen *seen);

struct feed_oracle;

struct feed_oracle *feed_oracle_new(struct sim_world *w);
void feed_oracle_free(struct feed_oracle *o);

/* Takes each committed event once, in order. */
void feed_oracle_committed(struct feed_oracle *o, const Pb__Event *e);
/* F1, F2: the watch has got this event. */
void feed_oracle_got(struct feed_oracle *o, struct feed_seen *seen,
                     const json_t *event);
/* F3: true if each watch has all committed events. With `last`, a watch that
 * lacks one fails the run. */
bool feed_oracle_converged(struct feed_oracle *o, bool last);

#endif
