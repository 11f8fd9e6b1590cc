/* discovery.h - finds the other relays through the cluster's registry.
 *
 * Each relay opens one session, as an observer, which is never elected:
 *
 *   namespace      group              device                   tab
 *   baton-relays   the setting mesh   the relay's address      a random name
 *
 * The session's lease identifies the relay. All relays watch that group, and
 * report its other members to their backplane.
 *
 * A relay that stops announces that by mail (a RelayMail). So a stopping relay
 * knows whether its clients have another relay to go to. */
#ifndef RELAY_CLUSTER_DISCOVERY_H
#define RELAY_CLUSTER_DISCOVERY_H

#include <protobuf-c/protobuf-c.h>

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "domain/placement.h"
#include "relay/backplane/backplane.h"

struct discovery;

/* NULL: out of memory. */
struct discovery *discovery_open(struct baton *b, struct backplane *backplane,
                                 const char *mesh);
void discovery_close(struct discovery *d);

/* True: the event was for this module only. `m` is its message, or NULL. */
bool discovery_event(struct discovery *d, const struct baton_event *e,
                     const ProtobufCMessage *m);
/* Gets the lease of a relay whose address has become known. Earlier mail to it
 * was dropped. False: no further one. */
bool discovery_next_new(struct discovery *d, uint64_t *out_lease);
/* True: the mail was for this module. */
bool discovery_mail(struct discovery *d, const Pb__RelayMail *mail);
/* Tells the other relays that this one stops. */
void discovery_stop(struct discovery *d);
/* True if no other relay keeps running. False while that's unknown. */
bool discovery_is_last(const struct discovery *d);
/* Starts the watch and opens this relay's session, at first and after a
 * failure. */
void discovery_tick(struct discovery *d, uint64_t now_ms);

#endif
