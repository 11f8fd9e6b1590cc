/* hub_writer.h - a connection's line of jobs for the cluster, for hub_writer.c,
 * hub_write.c and hub_keep.c alone. Only hub_keep.c changes the fields about
 * messages. */
#ifndef RELAY_HUB_STATE_HUB_WRITER_H
#define RELAY_HUB_STATE_HUB_WRITER_H

#include <string.h>

#include "relay/common/resource.h"
#include "relay/hub/hub_call.h"

struct write_job {
    struct write_job *next;
    const ProtobufCMessageDescriptor *type;
    struct packet *packet;
    struct correlation correlation;
    uint32_t re;
    /* of a message: its id, and as in MailCopy */
    uint64_t id;
    uint64_t after;
    uint64_t since;
    bool copied;
};

/* Exists while it has jobs. Only the first one can have a call. */
struct writer {
    struct writer *next;
    struct writer **at;
    struct hub_group *group;   /* a reference */
    struct browser_conn *conn; /* NULL: it has ended */
    struct write_job *first;
    struct write_job *last;
    struct share_hold bytes; /* of its jobs */
    /* of a history: the next page, and the answer's frames, newest first */
    uint64_t page;
    struct outgoing *versions;
    uint64_t posted;        /* revision of its last confirmed message */
    uint64_t copy_again_ms; /* when to offer all copies again; 0: no need */
    struct writer_order order;
    bool calling;
    bool waits;     /* the first job is a message, and the cluster was away */
    bool forgotten; /* the first job belongs to a group that was erased */
    char
        device[]; /* after its NUL, the device's key: see writer_device_key() */
};

static inline char *writer_device_key(struct writer *w)
{
    return w->device + strlen(w->device) + 1;
}

static inline bool write_job_is_message(const struct write_job *j)
{
    return j->type == &pb__kept_message__descriptor;
}

static inline bool write_job_is_history(const struct write_job *j)
{
    return j->type == &pb__tab_history__descriptor;
}

/* --- hub_writer.c --------------------------------------------------------- */
/* The result lasts until the next hub_unpack(). */
const void *write_job_unpack(struct hub *h, const struct write_job *j);
/* Appends a job; hub_writer_wake() starts it. NULL: refused, and the client has
 * its answer. */
struct write_job *hub_writer_add(struct hub *h, struct browser_conn *c,
                                 uint32_t re, const ProtobufCMessage *m);
/* The next two are about the first job. */
struct pending_call hub_writer_call(struct writer *w);
void hub_writer_answer(struct hub *h, const struct writer *w,
                       const struct baton_reply *r, Pb__RelayFrame *frame);
/* Ends the first job. `send`: its versions are the answer. */
void hub_writer_end_job(struct hub *h, struct writer *w, bool send);
/* Refuses the later jobs that have the first one's type, or all others. */
void hub_writer_refuse_later(struct hub *h, struct writer *w, bool same);
void hub_writer_free(struct hub *h, struct writer *w);

/* --- hub_keep.c ----------------------------------------------------------- */
/* A leader's message that has waited may have outlived its term. */
bool hub_keep_is_fenced(struct hub *h, const struct writer *w);
/* As hub_write_begin(), if the first job is a message. */
ProtobufCMessage *hub_keep_begin(struct hub *h, struct writer *w);
/* False: the message stays in the line for another call. */
bool hub_keep_done(struct hub *h, struct writer *w,
                   const struct baton_reply *r);

#endif
