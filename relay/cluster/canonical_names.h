/* canonical_names.h - converts the names in all input of a hub to their
 * canonical spelling (domain/canon.h). Unicode has several spellings for
 * one name; after this step, the hub can compare names byte by byte.
 *
 *   browsers      --canonical_names_frame()--.
 *   the cluster   --canonical_names_event()--+--> hub
 *   other relays  --canonical_names_mail()---'
 *
 * The functions change the message in place, and allocate changed names in the
 * arena. An invalid name stays as it is; its receiver refuses it. */
#ifndef RELAY_CLUSTER_CANONICAL_NAMES_H
#define RELAY_CLUSTER_CANONICAL_NAMES_H

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "util/arena.h"

/* Handles all names but a hello's device. */
void canonical_names_frame(Pb__TabFrame *frame, struct arena *a);
void canonical_names_mail(Pb__RelayMail *mail, struct arena *a);

/* Sessions that older versions opened may have other spellings. `m` is the
 * event's message, or NULL. */
void canonical_names_event(struct baton_event *e, ProtobufCMessage *m,
                           struct arena *a);

#endif
