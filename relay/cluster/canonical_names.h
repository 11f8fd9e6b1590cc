/* canonical_names.h - gives all incoming names their canonical form
 * (proto/text/canon.h), so that the relay can compare them byte by byte.
 *
 *   browsers --canonical_names_frame()--> hub <--canonical_names_event()--
 * cluster
 *                                ^
 *                                '----canonical_names_mail()---- other relays
 *
 * Changed names are allocated in the arena. An invalid name stays as it is; its
 * receiver refuses it. */
#ifndef RELAY_CLUSTER_CANONICAL_NAMES_H
#define RELAY_CLUSTER_CANONICAL_NAMES_H

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/arena.h"

/* Handles all names but a hello's device. */
void canonical_names_frame(Pb__TabFrame *frame, struct arena *a);
void canonical_names_mail(Pb__RelayMail *mail, struct arena *a);

/* Sessions opened by older versions may have other forms. `m` is the event's
 * message, or NULL. */
void canonical_names_event(struct baton_event *e, ProtobufCMessage *m,
                           struct arena *a);

#endif
