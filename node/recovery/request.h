/* request.h - the arguments of `batond recover` and `batond restore`. */
#ifndef NODE_RECOVERY_REQUEST_H
#define NODE_RECOVERY_REQUEST_H

#include "node/daemon/config.h"

struct recovery_request {
    bool restores; /* from a snapshot or nothing; else from its own data */
    bool together; /* with all other nodes */
    struct raft_nodes without; /* but not waiting for these */
    const char *file;          /* NULL: there is no snapshot */
    bool yes;
    uint64_t above; /* 0: not given */
    struct config config;
};

/* Takes the verb's own arguments out of source->argv, and reads the node's
 * settings from the rest. Has printed the help or the error, unless the result
 * is SETTINGS_RUN. */
enum settings_result
recovery_request_read(struct recovery_request *out,
                      const struct settings_source *source);

#endif
