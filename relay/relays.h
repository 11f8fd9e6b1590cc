/* relays.h - finds the other relays through the cluster's registry.
 *
 *   baton-relays / MESH / ADDRESS / tab
 *
 * Each relay opens such a session as an observer. Its lease identifies the
 * relay, its device is the address. All relays watch that group and report the
 * others to their backplane. A relay that stops tells the others, since clients
 * can't go there any more. */
#ifndef RELAY_RELAYS_H
#define RELAY_RELAYS_H

#include <protobuf-c/protobuf-c.h>

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/placement.h"
#include "relay/backplane/backplane.h"

struct relays;

/* NULL: out of memory. */
struct relays *relays_open(struct baton *b, struct backplane *backplane,
                           const char *mesh);
void relays_close(struct relays *r);

/* True: the event was for this module only. `m` is its message, or NULL. */
bool relays_event(struct relays *r, const struct baton_event *e,
                  const ProtobufCMessage *m);
/* True: the mail was for this module. */
bool relays_mail(struct relays *r, const Pb__RelayMail *mail);
/* Tells the other relays that this one stops. */
void relays_stop(struct relays *r);
/* True if no other relay keeps running. False while that's unknown. */
bool relays_is_last(const struct relays *r);
/* Retries failed steps. */
void relays_tick(struct relays *r, uint64_t now_ms);

#endif
