#include "cli/sessions/cli_name.h"

#include <poll.h>
#include <stdlib.h>

#include "cli/cli_signals.h"
#include "client/system.h"

#define LOOK_MS 500
/* an expired lease may exist this much longer, until the leader has checked
 * it */
#define LATE_MS 1000

/* The session that has the name. */
struct owner {
    bool there;
    bool left; /* its process is gone, so the name may be taken */
    uint32_t ttl_ms;
};

/* Reads the session; reads cost no log entry. */
static enum baton_status look(struct cli *c, uint64_t session,
                              struct owner *out)
{
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.session = session;
    Pb__ClientRequest request = request_of(&op.base);
    struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    enum baton_status status = client_ask(c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    *out = (struct owner){.there = status != BATON_NOT_FOUND};
    if (status == BATON_OK && m != NULL &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
        m->sessions->n_sessions == 1) {
        out->left = m->sessions->sessions[0]->detached;
        out->ttl_ms = m->sessions->sessions[0]->lease_ttl_ms;
    }
    answer_free(&answer);
    free(memory);
    return status;
}

struct wait {
    uint64_t until_ms;
    uint64_t session; /* has the name */
    uint64_t told;    /* the session that we last reported to wait for */
    bool replaced; /* we tried to replace it, but the name was still in use */
};

static void tell(const struct cli *c, const struct baton_session_options *o,
                 uint64_t session, const struct owner *owner)
{
    char text[2 * NAME_BYTES_MAX + 256];
    char within[64] = "";
    if (owner->ttl_ms > 0) {
        (void)snprintf(within, sizeof within, " within %s",
                       cli_span(owner->ttl_ms + LATE_MS));
    }
    (void)snprintf(text, sizeof text,
                   "waiting for the name %s on %s, which session %llu has: "
                   "free%s if its process was killed, else once that ends",
                   o->tab,
                   o->scope.device != NULL ? o->scope.device : o->scope.group,
                   (unsigned long long)session, within);
    cli_say(c, text);
}

/* True: a signal came. */
static bool wait_a_little(const struct cli *c)
{
    struct pollfd signals = {.fd = cli_signal_fd(), .events = POLLIN};
    struct baton_event e;
    /* Events can't concern us yet, since we have no session. */
    while (cli_next_event(c, &e)) {
    }
    return poll(&signals, 1, LOOK_MS) > 0;
}

/* True if the session is ours: its open succeeded without an answer, or our
 * lease ended. */
static bool is_ours(struct cli *c, const struct baton_session_options *o,
                    uint64_t session, struct baton_reply *out,
                    enum baton_status *out_status)
{
    if (o->secret == NULL) {
        return false;
    }
    baton_reply_free(out);
    *out_status = baton_session_attach(c->b, NULL, session, o->secret, out);
    return *out_status != BATON_NOT_ALLOWED && *out_status != BATON_NOT_FOUND;
}

/* False: a signal came, or the time is over. */
static bool await_name(struct cli *c, const struct baton_session_options *o,
                       struct wait *w)
{
    struct owner owner;
    do {
        (void)look(c, w->session, &owner);
        /* Older nodes don't allow the replacement; then the name is free after
         * the session's grace. */
        const bool waits = owner.there && (!owner.left || w->replaced);
        if (waits && client_now_ms() >= w->until_ms) {
            return false;
        }
        if (waits && w->told != w->session) {
            tell(c, o, w->session, &owner);
            w->told = w->session;
        }
        if (waits && wait_a_little(c)) {
            return false;
        }
    } while (owner.there && !owner.left);
    w->replaced = owner.left;
    return true;
}

static bool is_in_use(const struct baton_reply *r)
{
    return r->status == BATON_CONFLICT && r->reason != REASON_PARTITION_COUNT &&
           r->reason != REASON_HELD;
}

enum baton_status cli_open_with(struct cli *c,
                                const struct baton_session_options *o,
                                struct ops_opening more, uint64_t until_ms,
                                struct baton_reply *out)
{
    enum baton_status status = ops_open(c->b, NULL, o, more, out);
    if (!is_in_use(out)) {
        return status;
    }
    struct wait w = {.until_ms = until_ms, .session = (uint64_t)out->detail};
    if (is_ours(c, o, w.session, out, &status)) {
        return status;
    }
    more.replace = true;
    do {
        if (!await_name(c, o, &w)) {
            return BATON_CONFLICT;
        }
        baton_reply_free(out);
        status = ops_open(c->b, NULL, o, more, out);
        w.session = (uint64_t)out->detail;
    } while (is_in_use(out));
    return status;
}

enum baton_status cli_open_session(struct cli *c,
                                   const struct baton_session_options *o,
                                   struct baton_reply *out)
{
    return cli_open_with(c, o, (struct ops_opening){.replace = false},
                         UINT64_MAX, out);
}

bool cli_may_pass(enum baton_status status)
{
    return status == BATON_UNKNOWN || status == BATON_NO_QUORUM ||
           status == BATON_UNAVAILABLE || status == BATON_BUSY ||
           status == BATON_EXPIRED || status == BATON_NOT_FOUND;
}
