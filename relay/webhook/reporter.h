/* reporter.h - posts the events of change_stream.h to the webhook
 * (webhook-events).
 *
 * For each namespace, the relays of a mesh elect one reporter. Their sessions
 * are in a group that looks like a slot's, so no user and no reader sees it.
 *
 *   granted --> read the cursor --> read events --> POST --2xx--> save the
 * cursor
 *                                       ^-------------------'
 *
 * One call is under way at a time, and is repeated until it succeeds. The
 * cursor is a key of that group, written under the reporter's epoch. So a
 * successor may repeat events, but skips none. */
#ifndef RELAY_WEBHOOK_REPORTER_H
#define RELAY_WEBHOOK_REPORTER_H

#include "relay/api/watch/change_stream.h"

struct reporters;

/* It lasts as long as the process, and so must the arguments. It does nothing
 * without webhook-events. */
struct reporters *reporters_open(const struct uplinks *uplinks,
                                 struct backend *backend,
                                 struct change_streams *streams);
/* Call it after change_streams_turn(). Returns the latest time for the next
 * call. */
uint64_t reporters_turn(struct reporters *all, uint64_t now_ms);
/* Each reporter finishes its call, saves its cursor, and leaves. */
void reporters_stop(struct reporters *all);
/* After reporters_stop(): true once they have left. */
bool reporters_are_idle(const struct reporters *all);
/* Returns for how many namespaces this relay reports now. */
uint32_t reporters_leading(const struct reporters *all);

#endif
