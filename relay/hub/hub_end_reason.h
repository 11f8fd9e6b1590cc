/* hub_end_reason.h - why a connection ends, in the words of the history.
 *
 * A close code tells a client what to do next, so one code has several reasons.
 * Code that knows more notes its reason before it closes the connection. Tabs
 * that don't return end for their connection's reason. */
#ifndef RELAY_HUB_HUB_END_REASON_H
#define RELAY_HUB_HUB_END_REASON_H

#include "domain/reasons.h"

struct hub;
struct browser_conn;

/* Has no effect on a connection that is closing: the first reason counts. */
void hub_conn_note_end(struct browser_conn *c, Pb__EndReason reason);
Pb__EndReason hub_conn_end_reason(const struct hub *h,
                                  const struct browser_conn *c);
/* Returns RelayFrame.why for that client. The result is static. */
char *hub_conn_why(const struct browser_conn *c, Pb__EndReason reason);

#endif
