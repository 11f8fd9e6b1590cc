/* Takes the groups that a client names for its watch. */
#include <string.h>

#include "node/events/watch_state.h"
#include "proto/codec.h"
#include "proto/frame.h"
#include "session/table/spelling.h"

#define REFUSAL_BYTES 256

/* A name that no group can have is accepted, and has no state. */
static bool is_name(const char *name)
{
    return name[0] != '\0' && strlen(name) <= NAME_BYTES_MAX;
}

static bool are_names(char *const *names, size_t n)
{
    size_t i = 0;
    while (i < n && is_name(names[i])) {
        i++;
    }
    return i == n;
}

/* The client waits for this answer, so its connection can't go on without. */
static void tell_taken(const struct watches *ws, const struct watch_env *env,
                       const struct watch *w, Pb__WatchPart *part)
{
    char text[REFUSAL_BYTES] = "";
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    if (part->n_refused > 0) {
        (void)status_text(BATON_LIMIT, REASON_WATCHED_GROUPS,
                          (int64_t)ws->sets.max, text, sizeof text);
    }
    part->taken = true;
    m.version = PROTOCOL_VERSION;
    m.id = w->id;
    m.message = text;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_WATCH;
    m.watch = part;
    const size_t n = codec_encode(&m.base, env->frame, FRAME_CLIENT_BYTES_MAX);
    ASSERT(n > 0);
    if (!transport_send(env->transport, w->conn,
                        (struct bytes){env->frame, n})) {
        transport_conn_close(env->transport, w->conn, "it doesn't read");
    }
}

enum baton_status watch_open_set(struct watches *ws,
                                 const struct watch_env *env, uint32_t slot,
                                 const Pb__Watch *watch,
                                 struct watch_refusal *out)
{
    struct watch *w = &ws->slots[slot];
    if (watch->n_groups > WATCH_GROUPS_MAX ||
        !are_names(watch->groups, watch->n_groups)) {
        out->reason = REASON_GROUP;
        return BATON_INVALID;
    }
    ws->sets.seed = env->seed;
    w->set = set_open(&ws->sets, slot, codec_text(w->namespace_name));
    for (size_t i = 0; i < watch->n_groups; i++) {
        struct set_member *m = set_add(&ws->sets, w->set, watch->groups[i]);
        if (m == NULL) {
            *out = (struct watch_refusal){REASON_WATCHED_GROUPS,
                                          (int64_t)ws->sets.max};
            return BATON_LIMIT;
        }
        set_loaded(m); /* unless the watch begins with the state */
    }
    if (watch->set) {
        Pb__WatchPart part = PB__WATCH_PART__INIT;
        tell_taken(ws, env, w, &part);
    }
    return BATON_OK;
}

/* Access control has judged the request by its namespace. */
static bool is_valid(const struct watch *w, const Pb__Watch *watch)
{
    const Pb__SetChange *c = watch->change;
    uint8_t buffer[NAME_BYTES_MAX + 1];
    const struct bytes key =
        spelling_key(codec_text(watch->namespace_), buffer);
    bool valid = w->kind == WATCH_SET && watch->lease == 0 &&
                 key.n == strlen(w->namespace_name) &&
                 memcmp(key.data, w->namespace_name, key.n) == 0 &&
                 c->n_keep + c->n_add + c->n_drop <= WATCH_CHANGE_MAX &&
                 are_names(c->keep, c->n_keep) && are_names(c->drop, c->n_drop);
    for (size_t i = 0; valid && i < c->n_add; i++) {
        valid = is_name(c->add[i]->group);
    }
    return valid;
}

static void carry_out(struct watches *ws, const struct watch *w,
                      const Pb__SetChange *c, Pb__WatchPart *answer)
{
    for (size_t i = 0; i < c->n_drop; i++) {
        set_drop(&ws->sets, w->set, c->drop[i]);
    }
    /* In any other phase, a `reset` is on its way to the client. */
    for (size_t i = 0; w->phase == WATCH_FILLING && i < c->n_keep; i++) {
        struct set_member *m = set_add(&ws->sets, w->set, c->keep[i]);
        if (m != NULL) {
            set_loaded(m);
        } else {
            answer->refused[answer->n_refused++] = c->keep[i];
        }
    }
    for (size_t i = 0; i < c->n_add; i++) {
        struct set_member *m = set_add(&ws->sets, w->set, c->add[i]->group);
        if (m != NULL) {
            m->number = c->add[i]->number;
        } else {
            answer->refused[answer->n_refused++] = c->add[i]->group;
        }
    }
}

enum baton_status watches_change(struct watches *ws,
                                 const struct watch_env *env,
                                 struct watch_asker asker,
                                 const Pb__Watch *watch,
                                 struct watch_refusal *out)
{
    const uint32_t slot = watch_find(ws, asker);
    if (slot == 0) {
        return BATON_NOT_FOUND;
    }
    const struct watch *w = &ws->slots[slot];
    if (!is_valid(w, watch)) {
        watches_close(ws, asker.conn, asker.id);
        out->reason = REASON_GROUP;
        return BATON_INVALID;
    }
    char *refused[WATCH_CHANGE_MAX];
    Pb__WatchPart answer = PB__WATCH_PART__INIT;
    answer.refused = refused;
    carry_out(ws, w, watch->change, &answer);
    tell_taken(ws, env, w, &answer);
    if (w->phase == WATCH_FILLING && !watch->change->more) {
        watch_phase_set(ws, slot, WATCH_LAGGING);
    } else if (w->phase == WATCH_LIVE) {
        watch_phase_set(ws, slot, WATCH_LIVE);
        watch_hurry(ws, slot);
    }
    return BATON_OK;
}
