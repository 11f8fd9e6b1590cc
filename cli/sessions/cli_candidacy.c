#include "cli/sessions/cli_candidacy.h"

#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cli/sessions/cli_term_state.h"
#include "client/calls/calls.h"
#include "client/system.h"
#include "domain/reasons.h"

struct candidacy {
    struct cli *c; /* each process has its own copy there */
    uint32_t ttl_ms;
    uint8_t secret[BATON_SECRET_BYTES];
    /* The slots' contenders, and last the session in the group; 0: none. */
    _Atomic uint64_t sessions[BATON_SLOTS_MAX + 1];
};

struct candidacy *candidacy_new(struct cli *c, uint32_t ttl_ms)
{
    struct candidacy *y = mmap(NULL, sizeof *y, PROT_READ | PROT_WRITE,
                               MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (y == MAP_FAILED) {
        return NULL;
    }
    if (!client_fill_random(y->secret, sizeof y->secret)) {
        candidacy_free(y);
        return NULL;
    }
    y->c = c;
    y->ttl_ms = ttl_ms;
    return y;
}

void candidacy_free(struct candidacy *y)
{
    for (size_t i = 0; i < countof(y->sessions); i++) {
        atomic_store(&y->sessions[i], 0);
    }
    (void)munmap(y, sizeof *y);
}

const uint8_t *candidacy_secret(const struct candidacy *y)
{
    return y->secret;
}

void candidacy_note(struct candidacy *y, uint64_t session, int slots_n)
{
    for (int slot = 0; slot < slots_n; slot++) {
        atomic_store(&y->sessions[slot], slots_contender(y->c->slots, slot));
    }
    atomic_store(&y->sessions[BATON_SLOTS_MAX], session);
}

static bool connect_guard(const struct candidacy *y)
{
    const struct baton_options options = {
        .ttl_ms = y->ttl_ms,
        .label = "baton guard",
        /* No holder may stop for a session that is about to close. */
        .answer_offers = true};
    /* Reading the token may block, if elect got it through a pipe. */
    sigset_t timeout;
    (void)sigemptyset(&timeout);
    (void)sigaddset(&timeout, SIGALRM);
    (void)signal(SIGALRM, SIG_DFL);
    (void)sigprocmask(SIG_UNBLOCK, &timeout, NULL);
    (void)alarm(y->ttl_ms / 1000 + 1);
    return cli_connect(y->c, &options) == CLI_DONE;
}

/* True: the session is gone. */
static bool close_unseen(const struct candidacy *y, uint64_t session,
                         Pb__EndReason reason)
{
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.session = session;
    op.unseen_from = 1;
    op.end_reason = reason;
    return term_state_pass_on(y->c, &op);
}

bool candidacy_close(const struct candidacy *y)
{
    bool closed = true;
    for (size_t i = 0; closed && i < countof(y->sessions); i++) {
        const uint64_t session = atomic_load(&y->sessions[i]);
        closed = session == 0 || close_unseen(y, session, END_REASON(CLOSED));
    }
    return closed;
}

/* Only a session's own lease may close it. */
static bool attach_and_close(const struct candidacy *y, uint64_t session)
{
    Pb__AttachSession op = PB__ATTACH_SESSION__INIT;
    op.session = session;
    op.secret = codec_binary((struct bytes){y->secret, BATON_SECRET_BYTES});
    op.to_close = true;
    const enum baton_status status = ops_command(y->c->b, NULL, &op.base, NULL);
    return status == BATON_OK ? close_unseen(y, session, END_REASON(CRASHED))
                              : status == BATON_NOT_FOUND;
}

void candidacy_withdraw(const struct candidacy *y)
{
    bool closed = true;
    for (size_t i = 0; closed && i < countof(y->sessions); i++) {
        const uint64_t session = atomic_load(&y->sessions[i]);
        if (session != 0) {
            closed = (y->c->b != NULL || connect_guard(y)) &&
                     attach_and_close(y, session);
        }
    }
    if (!closed) {
        cli_say(
            y->c,
            "killed while waiting, and its session stays until the lease ends");
    }
    (void)baton_close(y->c->b, BATON_LEAVE_CLOSE, 0);
}
