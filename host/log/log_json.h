/* log_json.h - turns a line of the log into one JSON object.
 *
 *    ...Z warn node=1 peer_down node=2 why="it closed"
 *    {"time":"...Z","level":"warn","node":"1","event":"peer_down",
 *     "fields":{"node":"2","why":"it closed"}}
 *
 * An event's fields are nested, because they reuse names such as `node`. All
 * values are strings: a field then has the same type in every line, and 64-bit
 * numbers stay exact. No object has a key twice. */
#ifndef HOST_LOG_LOG_JSON_H
#define HOST_LOG_LOG_JSON_H

#include "util/base.h"

struct log_parts {
    const char *time;
    const char *level;
    const char *who;  /* "key=value ..."; other text is left out */
    const char *line; /* "event key=value key=\"value\" ..." */
};

/* Writes the object and a NUL. Returns its length; 0: it doesn't fit. */
MUST_USE size_t log_json(const struct log_parts *parts, char *out,
                         size_t out_bytes);

#endif
