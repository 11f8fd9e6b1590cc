/* hub_shared.h - how a write gets into a group's shared data, and from there to
 * every device.
 *
 * Shared data is the group's *map* of keys and values, and its kept messages
 * (messages/hub_messages.h). Both live in the cluster. The hub stores no copy,
 * only each connection's *cursors*: the revisions, or positions in the
 * cluster's log, up to which the client has the data.
 *
 *   TabPut --> queue ---PutKey--> cluster --event--> each relay of the group
 *   Written <----'                   ^                  |
 *                                    '--- GetShared ----+--> Shared frames
 *
 * 1. A tab sends TabPut. hub_map_request.c checks the key and the permission.
 *
 * 2. The write joins the connection's *write queue*, which has many calls to
 * the cluster in flight (hub_writes.c). Each carries a WriteOrder, so the
 * cluster can refuse a write that comes too early or too late (hub_order.h).
 *
 * 3. The cluster commits the write, and the tab gets the revision in Written.
 *
 * 4. Each relay of the group gets an event, without the value, and marks the
 * cursors of its subscribed connections as behind (hub_catchup.c).
 *
 * 5. One *catch-up read* fetches the changes for all those connections, and
 * each gets them in Shared frames. A client that reconnects catches up in the
 * same way, from the cursor that it has stored.
 *
 * A kept message takes steps 2 to 5, too. Its command is PostMessage, its
 * answer is Sent, and messages/hub_kept.c delivers it.
 *
 * A read serves only connections whose send queues have space; the others read
 * later. So a slow client costs at most two pages of results, and delays no
 * other client. */
#ifndef RELAY_HUB_STATE_HUB_SHARED_H
#define RELAY_HUB_STATE_HUB_SHARED_H

#include "baton/v1/client.pb-c.h"
#include "relay/common/resource.h"
#include "relay/hub/hub.h"
#include "relay/hub/state/hub_order.h"

struct browser_conn;
struct hub_group;
struct pending_call;
struct write_queue;

/* A group has at most one pending read of each kind. The map has two kinds, so
 * that one client's long download doesn't delay the others' small updates. */
enum catchup_kind {
    CATCHUP_KEPT,    /* kept messages */
    CATCHUP_CHANGES, /* the first page of the map's changes */
    CATCHUP_PAGES,   /* the whole map, or further pages of changes */
    CATCHUP_KINDS
};

/* A connection's position in the map or in the kept messages. */
struct catchup_cursor {
    /* The id of the cluster whose log `revision` refers to; 0 if there is
     * none. */
    uint64_t stream;
    /* All data up to this revision is sent, or is in the send queue. */
    uint64_t revision;
    /* The connection needs a new read. An event during a read sets this again,
     * because the pending read may miss that change. */
    bool behind;
    /* The group's pending read was made for this connection, among others. */
    bool in_read;
};

/* A connection's subscription to the map. An update may take several pages, and
 * `at.revision` moves only with the last page. */
struct map_cursor {
    struct catchup_cursor at; /* revision 0: the client needs the whole map */
    /* GetShared.since and GetShared.cursor for the update's next page.
     * `next_page` is 0 if no update is under way. */
    uint64_t since;
    uint64_t next_page;
    /* The client knows that the cluster refuses the read, so failed retries
     * send nothing. */
    bool refusal_sent;
};

/* Memory for the request that hub_next_call() returned last. The next read or
 * write overwrites it. */
struct shared_op {
    Pb__Path path;
    Pb__WriteOrder order;
    char receiver[NAME_BYTES_MAX + 1];
    /* The last sequence given to a write that its client didn't number. Unlike
     * the other fields, this counter lasts. */
    uint64_t writes_n;
    /* The scope of the slot under whose epoch a key is written. */
    Pb__Path fence;
    char fence_group[NAME_BYTES_MAX + 1];
    union {
        Pb__GetShared get;
        Pb__PutKey put;
        Pb__PostMessage post;
    };
};

/* This folder's part of struct hub. */
struct hub_shared {
    /* The list of all write queues, including those without a connection. */
    struct write_queue *queues;
    struct resource writes_bytes; /* memory of all write queues' jobs */
    struct shared_op op;
};

/* --- hub_catchup.c -------------------------------------------------------- */
/* These two start a request about the group, in h->shared.op. The caller of
 * hub_shared_read() adds what to read. */
Pb__Path *hub_shared_path(struct hub *h, const struct hub_group *g);
Pb__GetShared *hub_shared_read(struct hub *h, const struct hub_group *g);
/* True for the keys that relays use themselves, and hide from tabs. */
bool hub_key_is_own(const char *key);
/* Converts a key's version from the cluster's form to the client's. The result
 * points into `v`. */
Pb__KeyState hub_key_state(const Pb__KeyVersion *v);

/* Starts the connection's cursors, or marks them as behind, since events may
 * have been missed. Call it whenever the connection has got the group's
 * state. */
void hub_catchup_join(struct hub *h, struct browser_conn *c);
/* Queues the reads that the connection needs and has space for. */
void hub_catchup_wake(struct hub *h, struct browser_conn *c);
/* Takes any event of the group, and queues reads if shared data has changed. */
void hub_catchup_event(struct hub *h, struct hub_group *g, const Pb__Event *e);
/* Builds the GetShared when a queued read may start. Returns NULL if no
 * connection needs the read any more. */
ProtobufCMessage *hub_catchup_begin(struct hub *h, struct pending_call *call);
/* Takes the cluster's answer. `page` is NULL if the read has failed. */
void hub_catchup_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r,
                      const Pb__SharedResult *page);

/* --- hub_map_request.c ---------------------------------------------------- */
/* Handles TabSubscribe, TabPut and TabHistory. */
void hub_map_request(struct hub *h, struct browser_conn *c,
                     const Pb__TabFrame *frame);

/* --- hub_writes.c --------------------------------------------------------- */
/* Queues a copy of a TabPut or TabHistory behind the connection's earlier jobs.
 * The frame with the id `re` is answered when the job is done or refused. */
void hub_write(struct hub *h, struct browser_conn *c, uint32_t re,
               const ProtobufCMessage *m);
/* The same for the kept message `copy->message`. `copy->after` and
 * `copy->since` are stored for an early copy, which goes directly to the
 * receivers if the cluster can't take the message. If `after` is UINT64_MAX
 * (unknown), the message gets a copy only behind another waiting message. */
void hub_write_message(struct hub *h, struct browser_conn *c, uint32_t re,
                       const Pb__MailCopy *copy);
/* Queues the call for the write queue's next job unless that job must wait,
 * and frees a write queue that has nothing left to do. `w` may be NULL. */
void hub_writes_wake(struct hub *h, struct write_queue *w);
/* Continues a write queue after an echo has proved that the client still used
 * its connection. `w` may be NULL. */
void hub_writes_resume(struct hub *h, struct write_queue *w);
/* Builds the request when a write queue's call may start. Returns NULL if no
 * call is to be made now; the queue may then have been freed. */
ProtobufCMessage *hub_write_begin(struct hub *h,
                                  const struct pending_call *call);
/* Takes the cluster's answer; `page` is the result of reading a history. May
 * free the call's queue. */
void hub_write_done(struct hub *h, const struct pending_call *call,
                    const struct baton_reply *r, const Pb__SharedResult *page);
/* Call it when the connection ends. Its writes are still carried out, if the
 * cluster has ever answered this relay. */
void hub_writes_leave(struct hub *h, struct browser_conn *c);
/* Frees `w` without answers, because its client has lost its access. Jobs that
 * have gone to the cluster may still take effect. */
void hub_writes_forget(struct hub *h, struct write_queue *w);
/* The same for all write queues of a group that was erased. */
void hub_writes_forget_group(struct hub *h, const struct hub_group *g);
void hub_writes_init(struct hub *h);
void hub_writes_fini(struct hub *h);

#endif
