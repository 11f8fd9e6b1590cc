#include "node/backup/backup_ask.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "host/clock.h"
#include "proto/frame.h"

/* Twice the arena in which the node has built the answer. */
#define ARENA_BYTES   ((size_t)32 << 20)
#define REQUEST_BYTES 1024u /* with a row's key */
#define ANSWER_S      60    /* a page waits for the data's disk */
#define PAUSE_MS      50

static bool fail(struct backup_asker *a, int code)
{
    (void)snprintf(a->error, sizeof a->error,
                   "the node's admin socket can't be used: %s", strerror(code));
    return false;
}

bool backup_asker_open(struct backup_asker *a, const char *path,
                       uint64_t patience_ms)
{
    const struct timeval limit = {.tv_sec = ANSWER_S};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    *a = (struct backup_asker){
        .memory = malloc(FRAME_CLIENT_BYTES_MAX + ARENA_BYTES),
        .fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0),
        .patience_ms = patience_ms};
    if (a->memory == NULL || a->fd < 0) {
        return fail(a, a->memory == NULL ? ENOMEM : errno);
    }
    if (strlen(path) >= sizeof to.sun_path) {
        return fail(a, ENAMETOOLONG);
    }
    memcpy(to.sun_path, path, strlen(path) + 1);
    arena_init(&a->arena, a->memory + FRAME_CLIENT_BYTES_MAX, ARENA_BYTES);
    return (setsockopt(a->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) ==
                0 &&
            connect(a->fd, (const struct sockaddr *)&to, sizeof to) == 0) ||
           fail(a, errno);
}

void backup_asker_close(struct backup_asker *a)
{
    if (a->fd >= 0) {
        (void)close(a->fd);
    }
    free(a->memory);
    a->fd = -1;
    a->memory = NULL;
}

static bool receive(struct backup_asker *a, uint8_t *out, size_t n)
{
    for (size_t at = 0; at < n;) {
        const ssize_t done = recv(a->fd, out + at, n - at, 0);
        if (done == 0 || (done < 0 && errno != EINTR)) {
            return fail(a, done == 0         ? ECONNRESET
                           : errno == EAGAIN ? ETIMEDOUT
                                             : errno);
        }
        at += done < 0 ? 0 : (size_t)done;
    }
    return true;
}

static const Pb__ClientMessage *exchange(struct backup_asker *a,
                                         struct bytes frame)
{
    uint8_t head[FRAME_HEAD_BYTES];
    size_t n = 0;
    if (send(a->fd, frame.data, frame.n, MSG_NOSIGNAL) != (ssize_t)frame.n) {
        (void)fail(a, errno);
        return NULL;
    }
    if (!receive(a, head, sizeof head)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof head; i++) {
        n = n << 8 | head[i];
    }
    if (n > FRAME_CLIENT_BYTES_MAX ? !fail(a, EMSGSIZE)
                                   : !receive(a, a->memory, n)) {
        return NULL;
    }
    arena_reset(&a->arena);
    const Pb__ClientMessage *m =
        codec_decode_message((struct bytes){a->memory, n}, &a->arena);
    if (m == NULL) {
        (void)fail(a, EBADMSG);
    }
    return m;
}

/* An election, another save, or a checkpoint that isn't on disk yet. */
static bool may_pass(Pb__Status status)
{
    return status == PB__STATUS__BUSY || status == PB__STATUS__NOT_LEADER ||
           status == PB__STATUS__NO_QUORUM || status == PB__STATUS__UNAVAILABLE;
}

const Pb__ClientMessage *backup_ask(struct backup_asker *a, Pb__GetSnapshot *op)
{
    uint8_t frame[REQUEST_BYTES];
    Pb__AdminRequest request = PB__ADMIN_REQUEST__INIT;
    request.version = PROTOCOL_VERSION;
    request.op_case = PB__ADMIN_REQUEST__OP_GET_SNAPSHOT;
    request.get_snapshot = op;
    const size_t n = codec_frame(&request.base, frame, sizeof frame);
    ASSERT(n > 0);
    const uint64_t until_ms = host_now_ms() + a->patience_ms;
    const Pb__ClientMessage *m = exchange(a, (struct bytes){frame, n});
    while (m != NULL && may_pass(m->status) && host_now_ms() < until_ms) {
        (void)poll(NULL, 0, PAUSE_MS);
        m = exchange(a, (struct bytes){frame, n});
    }
    if (m == NULL || m->status == PB__STATUS__OK ||
        m->status == PB__STATUS__COMPACTED) {
        return m;
    }
    (void)snprintf(a->error, sizeof a->error, "%s%.300s",
                   op->confirm ? "no majority confirms that this node is up "
                                 "to date"
                               : "the node doesn't send its data: ",
                   op->confirm ? "" : m->message);
    return NULL;
}
