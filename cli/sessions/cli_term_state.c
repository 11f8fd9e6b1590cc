#include "cli/sessions/cli_term_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/jobs/cli_run_state.h"
#include "client/calls/calls.h"
#include "client/client.h"
#include "client/system.h"
#include "domain/reasons.h"
#include "domain/retry.h"
#include "domain/role_state.h"
#include "host/system_clock.h"

#define FILE_NAME "state"
#define RETRY_MS  100
/* Without a majority, a close must not delay the exit for long. */
#define CLOSE_MS 2000

void term_state_open(struct term_state *s)
{
    s->open = state_files_open(&s->files);
    if (s->open) {
        (void)setenv("BATON_STATE_FILE", state_files_path(&s->files, FILE_NAME),
                     1);
    } else {
        (void)unsetenv("BATON_STATE_FILE"); /* that of an elect around us */
    }
}

void term_state_close(struct term_state *s)
{
    if (s->open) {
        state_files_close(&s->files);
    }
}

static void say_lost(const struct cli *c, const char *why)
{
    char text[BATON_MESSAGE_BYTES + 64];
    (void)snprintf(text, sizeof text, "the baton moves without its state: %s",
                   why);
    cli_say(c, text);
}

struct bytes term_state_stored(const char *key, bool of_role,
                               struct bytes content)
{
    static uint8_t
        stored[BATON_STATE_BYTES_MAX + 1 + ROLE_STATE_ENVELOPE_BYTES];
    ASSERT(content.n <= BATON_STATE_BYTES_MAX + 1);
    return key == NULL && of_role && cli_is_json(content)
               ? role_state_wrap(content, stored)
               : run_state_wrap(key, content);
}

static struct bytes content_of(const struct term_state *s,
                               const struct baton_reply *r)
{
    const struct bytes stored = {r->state, r->state_n};
    const struct bytes content = role_state_content(stored);
    return s->of_role && cli_is_json(content) ? content : stored;
}

bool term_state_fetch(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held, uint32_t state_bytes)
{
    struct baton_reply r = {0};
    /* The same epoch again, after a late lease, names no state. */
    s->offered = state_bytes > 0 ? held->epoch : s->offered;
    const bool has_state = s->offered == held->epoch;
    s->filed = false;
    while (s->open && has_state &&
           status_is_temporary(baton_state(c->b, NULL, held, &r))) {
        baton_reply_free(&r);
        if (baton_leads_ms(c->b, held) == 0) {
            return false;
        }
        client_sleep_ms(RETRY_MS);
    }
    const char *why = r.status != BATON_OK ? r.message : NULL;
    if (!s->open) {
        why = "this command has no file for it";
    } else if (state_files_write(&s->files, FILE_NAME, content_of(s, &r))) {
        s->filed = true;
    } else {
        why = strerror(errno);
    }
    if (has_state && why != NULL) {
        say_lost(c, why);
    }
    baton_reply_free(&r);
    return true;
}

/* Returns the stored form of the file's content; static. */
static struct bytes read_content(struct term_state *s)
{
    /* With one byte more, so that the library refuses a longer state. */
    static uint8_t state[BATON_STATE_BYTES_MAX + 1];
    const size_t n =
        !s->filed ? 0
                  : state_files_read(&s->files, FILE_NAME, state, sizeof state);
    return term_state_stored(s->key, s->of_role, (struct bytes){state, n});
}

void term_state_select(struct term_state *s, const struct cli *c,
                       const char *key)
{
    s->key = NULL; /* the fetched file has the stored form already */
    if (s->filed &&
        !state_files_write(&s->files, FILE_NAME,
                           run_state_unwrap(key, read_content(s)))) {
        say_lost(c, strerror(errno));
    }
    s->key = key;
}

enum baton_status term_state_save(struct baton *b,
                                  const struct baton_call *call,
                                  const struct baton_handover *h,
                                  struct baton_reply *out)
{
    Pb__Path path = path_of(&h->scope);
    Pb__SaveState op = PB__SAVE_STATE__INIT;
    op.scope = &path;
    op.epoch = h->epoch;
    op.state = codec_binary((struct bytes){h->state, h->state_n});
    /* A term stays on one machine, so its clock orders the saves. */
    op.sequence = system_clock_us(CLOCK_BOOTTIME);
    return ops_command(b, call, &op.base, out);
}

bool term_state_exceeds(const struct baton_reply *r)
{
    return r->status == BATON_LIMIT || r->reason == REASON_STATE_BYTES;
}

/* The cluster keeps the progress at a yield or close without a state. */
static void erase_if_emptied(struct term_state *s, const struct cli *c,
                             const struct baton_handover *held)
{
    if (!s->filed || !state_files_emptied(&s->files, FILE_NAME)) {
        return;
    }
    const enum baton_status status = term_state_save(c->b, NULL, held, NULL);
    /* UNSUPPORTED: an older cluster has no progress. */
    if (status != BATON_OK && status != BATON_UNSUPPORTED) {
        char text[96];
        (void)snprintf(text, sizeof text, "can't erase the saved progress: %s",
                       status_name(status));
        cli_say(c, text);
    }
}

void term_state_yield(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held,
                      struct baton_handover h)
{
    const struct bytes state = read_content(s);
    struct baton_reply r = {0};
    erase_if_emptied(s, c, held);
    h.state = state.data;
    h.state_n = state.n;
    enum baton_status status = baton_yield(c->b, NULL, &h, &r);
    if (term_state_exceeds(&r) && state.n > 0) {
        say_lost(c, r.message);
        baton_reply_free(&r);
        s->filed = false;
        h.state_n = 0;
        status = baton_yield(c->b, NULL, &h, &r);
    }
    if (status == BATON_OK) {
        s->filed = false;
    } else {
        (void)cli_fail(c, status, r.message);
    }
    baton_reply_free(&r);
}

/* A close names no epoch. The session may have lost the baton and got it again,
 * with the events still on their way. */
static bool is_over(const struct cli *c, const struct baton_handover *held)
{
    const struct baton_query q = {.scope = held->scope, .epoch = held->epoch};
    struct baton_reply r = {0};
    const bool over = baton_verify(c->b, NULL, &q, &r) == BATON_OK && !r.valid;
    baton_reply_free(&r);
    return over;
}

static void say_unkept(const struct cli *c, const struct baton_reply *closed)
{
    char text[224];
    if (closed->status == BATON_OK && closed->detail > 0) {
        (void)snprintf(
            text, sizeof text,
            "states lost without a successor: %lld; the cluster keeps them "
            "only from a current term, with --stop-timeout, and within the "
            "policy's keys_max, shared_bytes_max and value_bytes_max",
            (long long)closed->detail);
        cli_say(c, text);
    }
}

bool term_state_pass_on(const struct cli *c, Pb__CloseSession *op)
{
    const struct baton_call call = {
        .timeout_ms = (uint32_t)min_u64(c->timeout_ms, CLOSE_MS)};
    struct baton_reply r = {0};
    const enum baton_status status = ops_command(c->b, &call, &op->base, &r);
    say_unkept(c, &r);
    baton_reply_free(&r);
    return status == BATON_OK || status == BATON_NOT_FOUND;
}

void term_state_leave(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held)
{
    if (!s->filed || baton_leads_ms(c->b, held) == 0) {
        return;
    }
    erase_if_emptied(s, c, held);
    const struct bytes state = read_content(s);
    if (state.n == 0) {
        return;
    }
    if (is_over(c, held)) {
        say_lost(c, "the term is over");
        return;
    }
    struct baton_reply r = {0};
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.end_reason = c->b->end_reason;
    op.finished = op.end_reason == END_REASON(FINISHED);
    op.session = held->session;
    op.state = codec_binary(state);
    if (ops_command(c->b, NULL, &op.base, &r) != BATON_OK) {
        say_lost(c, r.message);
    }
    say_unkept(c, &r);
    baton_reply_free(&r);
}
