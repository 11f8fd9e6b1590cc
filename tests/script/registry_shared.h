/* registry_shared.h - the verbs of registry_script.c about shared data.
 *
 *   put lease=1 group=ns/g key=K value=TEXT|bytes=N [erase=1] [expected=N]
 *       [ttl=N] [epoch=N] [leader=1] [writer=W] [base=N] [id=N]
 *       [fingerprint=N]
 *   post lease=1 group=ns/g value=TEXT|bytes=N [id=N] [fingerprint=N]
 *       [sender=DEVICE]
 *   both take an order: by=N [number=N] [since=N] [source=N] [contend=N]
 *       [rival=N] [sole=N]
 *   forget lease=1 group=ns/g
 *   expire-shared group=ns/g [key=K]
 *   get group=ns/g [since=N] [cursor=N] [key=K] [prefix=1] [versions=1]
 *       [keys=0] [messages=1] [limit=N] [stale=1]
 *   shared         shows the counts of the cluster */
#ifndef TESTS_SCRIPT_REGISTRY_SHARED_H
#define TESTS_SCRIPT_REGISTRY_SHARED_H

#include "tests/script/datadriven.h"
#include "tests/unit/session/registry_kit.h"

/* Sets the operation for that verb; false: it isn't one of the first four. The
 * operation is valid until the next call. */
bool script_shared_command(const struct datadriven_command *text,
                           Pb__Command *out);
/* Runs `get` or `shared`; false: the verb is another. */
bool script_shared_show(const struct kit *k,
                        const struct datadriven_command *text, FILE *f);

#endif
