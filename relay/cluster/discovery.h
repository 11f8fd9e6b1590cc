/* discovery.h - finds the other relays through the cluster's registry.
 *
 *   baton-relays / MESH / ADDRESS / tab
 *
 * Each relay opens such a session as an observer. Its lease identifies the
 * relay, its device is the address. All relays watch that group and report the
 * others to their backplane. A relay that stops tells the others, since clients
 * can't go there any more. */
#ifndef RELAY_CLUSTER_DISCOVERY_H
#define RELAY_CLUSTER_DISCOVERY_H

#include <protobuf-c/protobuf-c.h>

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/placement.h"
#include "relay/backplane/backplane.h"

struct discovery;

/* NULL: out of memory. */
struct discovery *discovery_open(struct baton *b, struct backplane *backplane,
                                 const char *mesh);
void discovery_close(struct discovery *r);

/* True: the event was for this module only. `m` is its message, or NULL. */
bool discovery_event(struct discovery *r, const struct baton_event *e,
                     const ProtobufCMessage *m);
/* True: the mail was for this module. */
bool discovery_mail(struct discovery *r, const Pb__RelayMail *mail);
/* Tells the other relays that this one stops. */
void discovery_stop(struct discovery *r);
/* True if no other relay keeps running. False while that's unknown. */
bool discovery_is_last(const struct discovery *r);
/* Retries failed steps. */
void discovery_tick(struct discovery *r, uint64_t now_ms);

#endif
