/* reporter.h - posts a namespace's change stream to the webhook, for the
 * setting webhook-events. outbound.h tells the folder's story.
 *
 * Each relay has a reporter for each namespace, but only one relay of a mesh
 * may post. So the reporters open sessions in one group, and the holder of its
 * baton posts. The group is named like a slot of a pool, because change streams
 * hide such groups.
 *
 *   granted --> load the cursor --> read events --> POST --2xx--> save the
 *                                        ^------------------'     cursor
 *
 * One batch is under way at a time, and is retried until it succeeds. The
 * cursor, the position after the last delivered event, is a key of that group.
 * It's written under the reporter's epoch after the delivery. So a successor
 * may repeat events, but skips none. */
#ifndef RELAY_WEBHOOK_REPORTER_H
#define RELAY_WEBHOOK_REPORTER_H

#include "relay/api/watch/change_stream.h"

struct reporters;

/* The result lasts as long as the process, and so must the arguments. Without
 * webhook-events, it has no reporters. */
struct reporters *reporters_open(const struct uplinks *uplinks,
                                 struct backend *backend,
                                 struct change_streams *streams);
/* Call it after change_streams_turn(). Returns the latest time for the next
 * call. */
uint64_t reporters_turn(struct reporters *all, uint64_t now_ms);
/* Makes each reporter finish its POST, save its cursor, and close its
 * session. */
void reporters_stop(struct reporters *all);
/* After reporters_stop(): true once all reporters have done so. */
bool reporters_are_idle(const struct reporters *all);
/* Returns for how many namespaces this relay reports now. */
uint32_t reporters_leading(const struct reporters *all);

#endif
