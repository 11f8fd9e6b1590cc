/* node_stream.h - a blocking stream to a node, for load programs that need
 * more requests or connections than libbaton would make. Any failure or refusal
 * ends the program with a message: figures of such a run would be wrong. */
#ifndef TESTS_BENCH_NODE_STREAM_H
#define TESTS_BENCH_NODE_STREAM_H

#include "proto/codec.h"

struct node_stream;

/* A lease, and the numbers of its commands. */
struct stream_lease {
    uint64_t id;
    uint64_t sent;
    uint64_t answered;
};

_Noreturn void stream_fail(const char *what, const char *why);
/* Returns `n` zeroed items. */
void *stream_alloc(size_t n, size_t item_bytes);
/* Fills `out` with random bytes. */
void stream_draw(uint8_t *out, size_t n);

/* Connects to 127.0.0.1 and says hello. */
struct node_stream *stream_open(uint16_t port);
void stream_close(struct node_stream *s);
/* Ends our direction only. stream_close() must still follow. */
void stream_hang_up(struct node_stream *s);
/* Drops all input until the node closes the connection. */
void stream_wait_for_end(struct node_stream *s);

/* Queue a request, and set its version, id and correlation id. Requests leave
 * with stream_flush(), or when stream_next() has to wait. */
void stream_ask(struct node_stream *s, Pb__ClientRequest *request);
/* `lease`: NULL for OpenLease. The caller counts its answers. */
void stream_command(struct node_stream *s, struct stream_lease *lease,
                    Pb__Command *command);
/* The lease lasts for ten minutes without a heartbeat. */
void stream_open_lease(struct node_stream *s);
/* `names`: namespace, group, device and tab. */
void stream_open_session(struct node_stream *s, struct stream_lease *lease,
                         const char *const names[4]);
void stream_get_leader(struct node_stream *s, const char *namespace_,
                       const char *group);
void stream_flush(struct node_stream *s);

/* Waits for the next message, which is valid until the next call. */
const Pb__ClientMessage *stream_next(struct node_stream *s);
/* Waits for the reply to the lease's oldest command. Returns its id. */
uint64_t stream_reply(struct node_stream *s, struct stream_lease *lease);
/* Waits for the answer to any of its commands, and accepts BUSY, too. */
void stream_reply_or_busy(struct node_stream *s, struct stream_lease *lease);
/* Closes a lease that has no command in flight, and waits for the reply. */
void stream_close_lease(struct node_stream *s, struct stream_lease *lease);

#endif
