/* node_alarms.h - what an operator must know: logged once, and shown in the
 * status until it is over.
 *
 * Owner of `struct alarms`. */
#ifndef NODE_STATUS_NODE_ALARMS_H
#define NODE_STATUS_NODE_ALARMS_H

#include "baton/v1/peer.pb-c.h"
#include "node/node.h"

#define ALARMS_MAX 16

/* A new alarm replaces the one with the same format about the same node. */
struct alarm {
    const char *format;
    Pb__AlarmKind kind;
    /* Ends when this node recovers or leaves; 0: with the process. */
    raft_id about;
    uint64_t until_ms; /* it also ends then; 0: never */
    char text[400];
};

struct alarms {
    struct alarm all[ALARMS_MAX]; /* oldest first */
    uint32_t n;
};

/* Logs an alarm once, and shows it until `about` recovers or leaves. */
void node_alarm(struct node *n, Pb__AlarmKind kind, raft_id about,
                const char *format, ...) __attribute__((format(printf, 4, 5)));
/* The same for an alarm that ends unless it's raised again by `until_ms`. */
void node_alarm_until(struct node *n, Pb__AlarmKind kind, raft_id about,
                      uint64_t until_ms, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
void node_alarms_expire(struct node *n);
void node_alarms_end(struct node *n, raft_id about);
/* Ends alarms about nodes that are no longer members. */
void node_alarms_end_of_strangers(struct node *n);
uint32_t node_alarms_n(const struct node *n);
const char *node_alarm_text(const struct node *n, uint32_t i);
Pb__AlarmKind node_alarm_kind(const struct node *n, uint32_t i);

#endif
