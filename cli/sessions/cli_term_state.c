#include "cli/sessions/cli_term_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/jobs/cli_run_state.h"
#include "client/system.h"
#include "proto/backoff.h"

#define FILE_NAME "state"
#define RETRY_MS  100

void term_state_open(struct term_state *s)
{
    s->open = state_files_open(&s->files);
    if (s->open) {
        (void)setenv("BATON_STATE_FILE", state_files_path(&s->files, FILE_NAME),
                     1);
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
    } else if (state_files_write(&s->files, FILE_NAME,
                                 (struct bytes){r.state, r.state_n})) {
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
    return run_state_wrap(s->key, (struct bytes){state, n});
}

void term_state_select(struct term_state *s, const struct cli *c,
                       const char *key)
{
    if (s->filed &&
        !state_files_write(&s->files, FILE_NAME,
                           run_state_unwrap(key, read_content(s)))) {
        say_lost(c, strerror(errno));
    }
    s->key = key;
}

void term_state_yield(struct term_state *s, const struct cli *c,
                      struct baton_handover h)
{
    const struct bytes state = read_content(s);
    struct baton_reply r = {0};
    s->filed = false;
    h.state = state.data;
    h.state_n = state.n;
    enum baton_status status = baton_yield(c->b, NULL, &h, &r);
    if (status == BATON_LIMIT && state.n > 0) {
        say_lost(c, r.message);
        baton_reply_free(&r);
        h.state_n = 0;
        status = baton_yield(c->b, NULL, &h, &r);
    }
    if (status != BATON_OK) {
        (void)cli_fail(c, status, r.message);
    }
    baton_reply_free(&r);
}

void term_state_leave(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held)
{
    const struct bytes state = read_content(s);
    if (state.n == 0 || baton_leads_ms(c->b, held) == 0) {
        return;
    }
    const enum baton_status status =
        baton_session_close(c->b, NULL, held->session, state.data, state.n);
    if (status != BATON_OK) {
        say_lost(c, status == BATON_LIMIT
                        ? "the file exceeds a limit, such as state_bytes_max"
                        : status_name(status));
    }
}
