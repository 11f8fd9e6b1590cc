/* hub_shared.h - the group's shared state and kept messages. Both live in the
 * cluster; the hub keeps only each connection's place in them.
 *
 *   TabPut, kept TabSend --> writer --> cluster --event--> feed --> GetShared
 *   (hub_writer.c: one call at a time,                 (hub_catchup.c)     |
 *    so they stay in order)            Shared (hub_catchup.c)      <--------+
 *                                      Delivery (hub_kept.c)   <--------'
 *
 * An event marks the group's connections as behind. One read then serves all of
 * them that have room in their queues; the others read when they have room. So
 * a slow client costs two pages at most, and delays nobody.
 *
 * A kept message is answered only when the cluster has it. While it waits,
 * connected devices get an early copy (hub_copies.c).
 *
 * A room has at most one read for each feed. Reads are linearizable, so a
 * cursor beyond a result's revision is none of this cluster. */
#ifndef RELAY_HUB_STATE_HUB_SHARED_H
#define RELAY_HUB_STATE_HUB_SHARED_H

#include "baton/v1/client.pb-c.h"
#include "relay/common/resource.h"
#include "relay/hub/hub.h"
#include "relay/hub/state/hub_order.h"

struct browser_conn;
struct copies;
struct hub_group;
struct packet;
struct pending_call;
struct tab;
struct writer;

enum catchup_kind {
    CATCHUP_KEPT,
    CATCHUP_CHANGES, /* of the map */
    CATCHUP_PAGES, /* the whole map, or the rest of an update with many parts */
    CATCHUP_KINDS
};

/* A connection has all data up to `revision`, or has it in its queue. */
struct catchup_cursor {
    uint64_t stream;
    uint64_t revision;
    bool behind;  /* there may be more than the pending read brings */
    bool in_read; /* the pending read is for it */
};
struct map_cursor {
    struct catchup_cursor at; /* revision 0: it needs the whole map */
    uint64_t since;           /* with `page`: of the read that continues */
    uint64_t page;            /* 0: no update is under way */
    bool refused; /* its client knows that the cluster refuses the read */
};

/* The operation of the last call given out. */
struct shared_op {
    Pb__Path path;
    Pb__WriteOrder order;
    char receiver[NAME_BYTES_MAX + 1];
    uint64_t writes_n; /* numbers those that their clients don't number */
    union {
        Pb__GetShared get;
        Pb__PutKey put;
        Pb__PostMessage post;
    };
};

struct hub_shared {
    struct writer *writers;
    struct resource writes_bytes; /* of all writers */
    struct shared_op op;
};

/* --- hub_catchup.c ---------------------------------------------------------
 */
/* Return parts of h->shared.op. */
Pb__Path *hub_shared_path(struct hub *h, const struct hub_group *g);
Pb__GetShared *hub_shared_read(struct hub *h, const struct hub_group *g);
bool hub_key_is_own(const char *key);
/* The result points into `v`. */
Pb__KeyState hub_key_state(const Pb__KeyVersion *v);

/* --- hub_catchup.c -----------------------------------------------------------
 */
/* Starts the connection's feeds, or checks them after events were missed. Call
 * it whenever the connection has got the group's state. */
void hub_catchup_join(struct hub *h, struct browser_conn *c);
/* Starts the reads that the connection needs and has room for. */
void hub_catchup_wake(struct hub *h, struct browser_conn *c);
/* Takes any event of the room's group. */
void hub_catchup_event(struct hub *h, struct hub_group *g, const Pb__Event *e);
/* Makes the read, when its turn has come. NULL: nobody needs it any more. */
ProtobufCMessage *hub_catchup_begin(struct hub *h, struct pending_call *call);
void hub_catchup_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r,
                      const Pb__SharedResult *page);

/* --- hub_map_request.c, hub_catchup.c
 * ---------------------------------------------- */
/* Handles TabSubscribe, TabPut and TabHistory. */
void hub_map_request(struct hub *h, struct browser_conn *c,
                     const Pb__TabFrame *frame);

/* --- hub_writer.c, hub_writer.c, hub_writer.c --------------------------------
 */
/* Queues a TabPut or TabHistory behind the connection's earlier ones, and
 * answers `re` when it's done. */
void hub_write(struct hub *h, struct browser_conn *c, uint32_t re,
               const ProtobufCMessage *m);
/* The same for `copy->message`. `after` UINT64_MAX: it gets no early copy. */
void hub_write_message(struct hub *h, struct browser_conn *c, uint32_t re,
                       const Pb__MailCopy *copy);
/* Continues a writer that waited for room in its connection's queue. */
void hub_writer_wake(struct hub *h, struct writer *w);
/* The client still used its connection at that revision. `w` may be NULL. */
void hub_writer_resume(struct hub *h, struct writer *w, uint64_t since);
/* NULL: it needs no call now, and may be freed. */
ProtobufCMessage *hub_write_begin(struct hub *h, struct writer *w);
void hub_write_done(struct hub *h, struct writer *w,
                    const struct baton_reply *r, const Pb__SharedResult *page);
/* The connection ends. Its writes are still carried out, if the cluster has
 * ever answered. */
void hub_writer_leave(struct hub *h, struct browser_conn *c);
/* Drop the writes that haven't begun: a writer's, or a room's. */
void hub_writer_forget(struct hub *h, struct writer *w);
void hub_writes_forget(struct hub *h, const struct hub_group *g);
void hub_writes_init(struct hub *h);
void hub_writes_fini(struct hub *h);

#endif
