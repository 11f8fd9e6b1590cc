#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/cli_roles.h"
#include "client/events.h"
#include "client/names/names.h"
#include "client/system.h"
#include "util/text/utf8.h"

#define WATCH_TAG        1
#define REASON_BYTES_MAX 256 /* the registry's limit for texts */

int cli_connect_acting(struct cli *c)
{
    struct baton_options options = {.label = "baton command line"};
    return cli_connect(c, &options);
}

static int connect_moving(struct cli *c)
{
    return c->role.per_device
               ? cli_usage(c, "the cluster can't move a device's role: that "
                              "device's tabs elect by themselves")
               : cli_connect_acting(c);
}

static int finish(struct cli *c, enum baton_status status,
                  struct baton_reply *r)
{
    int code =
        status == BATON_OK
            ? CLI_DONE
            : cli_fail(c, status, cli_roles_refusal(c, r->reason, r->message));
    baton_reply_free(r);
    return code;
}

/* --- handoff -------------------------------------------------------------- */

static bool is_about(const Pb__Event *e, const struct cli_scope *s)
{
    const bool group = s->device[0] == '\0';
    return group == e->group_scope &&
           names_same(e->namespace_, s->namespace_name) &&
           names_same(e->group, s->group) &&
           (group || names_same(e->device, s->device));
}

static void handoff_done(const struct cli *c, const struct cli_scope *s,
                         const Pb__Event *e)
{
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "scope", cli_scope_text(s));
        json_put_id(w, "from", e->previous_session);
        json_put_id(w, "to", e->session);
        json_put_id(w, "epoch", e->epoch);
        cli_json_end();
        return;
    }
    (void)printf("%s passed from session %llu to %llu, epoch %llu\n",
                 cli_roles_shown(c, cli_scope_text(s)),
                 (unsigned long long)e->previous_session,
                 (unsigned long long)e->session, (unsigned long long)e->epoch);
}

/* Handles an event of the hand-off and follows its deadlines in *until. True:
 * the hand-off has ended. */
static bool handoff_event(struct cli *c, const struct cli_scope *s, uint64_t to,
                          uint64_t *until, int *out_code)
{
    const Pb__Event *e = (const Pb__Event *)client_polled(c->b);
    char text[256];
    switch (e->kind) {
    case PB__EVENT_KIND__OFFERED:
    case PB__EVENT_KIND__ACCEPTED:
        if (e->deadline_ms > e->time_ms) {
            *until =
                client_now_ms() + (e->deadline_ms - e->time_ms) + c->timeout_ms;
        }
        return false;
    case PB__EVENT_KIND__GRANTED:
        if (e->session == to) {
            handoff_done(c, s, e);
            *out_code = CLI_DONE;
            return true;
        }
        (void)snprintf(text, sizeof text,
                       "overtaken: session %llu has the baton now, epoch %llu",
                       (unsigned long long)e->session,
                       (unsigned long long)e->epoch);
        break;
    case PB__EVENT_KIND__HANDOFF_FAILED:
        (void)snprintf(text, sizeof text,
                       "the hand-off failed (%s): session %llu keeps the baton",
                       cli_enum(&pb__cause__descriptor, (int)e->cause),
                       (unsigned long long)e->previous_session);
        break;
    case PB__EVENT_KIND__VACATED:
        (void)snprintf(text, sizeof text,
                       "the scope lost its holder before the hand-off ended");
        break;
    default:
        return false;
    }
    *out_code = cli_fail(c, BATON_CONFLICT, text);
    return true;
}

static int handoff_wait(struct cli *c, const struct cli_scope *s, uint64_t to,
                        uint64_t offer)
{
    struct baton_watch w = {.tag = WATCH_TAG,
                            .namespace_name = s->namespace_name,
                            .group = s->group,
                            .from = offer};
    enum baton_status status = baton_watch(c->b, &w);
    if (status != BATON_OK) {
        return cli_fail(c, status, NULL);
    }
    uint64_t until = client_now_ms() + c->timeout_ms;
    for (;;) {
        uint64_t now_ms = client_now_ms();
        struct baton_event e;
        if (now_ms >= until || !baton_poll(c->b, (int)(until - now_ms), &e)) {
            return cli_fail(c, BATON_UNKNOWN,
                            "offered, but the result didn't arrive in time: "
                            "see baton leader");
        }
        int code = CLI_DONE;
        if (e.type == BATON_WATCH_FAILED) {
            return cli_fail(c, e.status, e.message);
        }
        if (e.type == BATON_WATCH_EVENT &&
            is_about((const Pb__Event *)client_polled(c->b), s) &&
            handoff_event(c, s, to, &until, &code)) {
            return code;
        }
    }
}

/* A tab contends for a role with a session of its own. Returns that session if
 * `session` is the tab's, which is the one that `baton sessions` lists. */
static uint64_t contender_of(struct cli *c, uint64_t session)
{
    const struct baton_query q = {
        .scope = {c->namespace_name, c->role.parent, NULL}, .session = session};
    struct baton_reply r = {0};
    if (baton_sessions(c->b, NULL, &q, &r) == BATON_OK && r.sessions_n == 1 &&
        names_same(r.sessions[0].namespace_name, c->namespace_name) &&
        names_same(r.sessions[0].group, c->role.parent)) {
        struct cli_contenders all;
        cli_roles_read(c, PB__CONSISTENCY__LINEARIZABLE, &all);
        for (size_t i = 0; i < all.n; i++) {
            const Pb__Contender *names = all.sessions[i]->contender;
            if (cli_roles_wants(c, names) && !names->per_device &&
                names_same(names->device, r.sessions[0].device) &&
                names_same(names->tab, r.sessions[0].tab)) {
                session = all.sessions[i]->session;
            }
        }
        cli_roles_free(&all);
    }
    baton_reply_free(&r);
    return session;
}

int cli_handoff(struct cli *c)
{
    uint64_t to = 0;
    const struct option_row options[] = {{"--to", CLI_ID, &to},
                                         {"--role", OPTION_TEXT, &c->role.name},
                                         {NULL, OPTION_FLAG, NULL}};
    struct cli_target target;
    int rc = cli_take_scope(c, options, false, &target);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (to == 0) {
        return cli_usage(c, "--to SESSION is missing (baton sessions lists "
                            "them)");
    }
    rc = connect_moving(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    to = c->role.name != NULL ? contender_of(c, to) : to;
    struct baton_scope scope = cli_scope_view(&target.scope);
    struct baton_reply r = {0};
    enum baton_status status = baton_handoff(c->b, NULL, &scope, to, &r);
    uint64_t offer = r.id;
    rc = finish(c, status, &r);
    return rc == CLI_DONE ? handoff_wait(c, &target.scope, to, offer) : rc;
}

/* --- resign, demote ------------------------------------------------------- */

static int moved(struct cli *c, const struct cli_scope *s,
                 enum baton_status status, struct baton_reply *r)
{
    if (status == BATON_OK && c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "scope", cli_scope_text(s));
        json_put_id(w, "epoch", r->epoch);
        json_put_id(w, "session", r->id);
        json_put_id(w, "revision", r->revision);
        cli_json_end();
    } else if (status == BATON_OK && r->id != 0) {
        (void)printf("%s is led by session %llu now, epoch %llu\n",
                     cli_roles_shown(c, cli_scope_text(s)),
                     (unsigned long long)r->id, (unsigned long long)r->epoch);
    } else if (status == BATON_OK) {
        (void)printf("%s is vacant now\n",
                     cli_roles_shown(c, cli_scope_text(s)));
    }
    return finish(c, status, r);
}

int cli_resign(struct cli *c)
{
    struct cli_target target;
    const struct option_row options[] = {{"--role", OPTION_TEXT, &c->role.name},
                                         {NULL, OPTION_FLAG, NULL}};
    int rc = cli_take_scope(c, options, true, &target);
    if (rc != CLI_DONE) {
        return rc;
    }
    rc = connect_moving(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    struct baton_handover h = {.scope = cli_scope_view(&target.scope),
                               .epoch = target.epoch};
    struct baton_reply r = {0};
    enum baton_status status = baton_resign(c->b, NULL, &h, &r);
    return moved(c, &target.scope, status, &r);
}

int cli_demote(struct cli *c)
{
    const char *reason = NULL;
    const struct option_row options[] = {{"--reason", OPTION_TEXT, &reason},
                                         {"--role", OPTION_TEXT, &c->role.name},
                                         {NULL, OPTION_FLAG, NULL}};
    struct cli_target target;
    int rc = cli_take_scope(c, options, false, &target);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (reason == NULL) {
        return cli_usage(
            c, "--reason TEXT is missing; the event history keeps it");
    }
    if (reason[0] == '\0' ||
        !utf8_is_text(codec_text(reason), REASON_BYTES_MAX)) {
        return cli_usage(c,
                         "--reason must be 1 to %d bytes of UTF-8 without "
                         "control characters, not \"%.300s\"",
                         REASON_BYTES_MAX, reason);
    }
    rc = connect_moving(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    struct baton_scope scope = cli_scope_view(&target.scope);
    struct baton_reply r = {0};
    enum baton_status status = baton_demote(c->b, NULL, &scope, reason, &r);
    return moved(c, &target.scope, status, &r);
}
