/* Replaces names in requests, from clients of any version, by their canonical
 * form or by the registry's older spelling. */
#include <string.h>

#include "domain/canon.h"
#include "node/node_state.h"

/* --- commands ------------------------------------------------------------- */

static bool refuse(struct refusal *out, uint32_t reason, int64_t detail)
{
    *out = (struct refusal){BATON_INVALID, reason, detail};
    return false;
}

static bool canonical_label(Pb__OpenLease *c, struct asked *asked,
                            struct refusal *out)
{
    struct canon_fault fault;
    const struct canon_buffer room = {asked->buffer[0],
                                      sizeof asked->buffer[0]};
    const struct bytes form = canon_text(codec_text(c->label), room, &fault);
    if (form.data == NULL) {
        return refuse(out, REASON_LABEL, canon_fault_detail(fault));
    }
    c->label = (char *)(uintptr_t)form.data;
    return true;
}

/* True if an entry that isn't applied yet could create a group that looks like
 * this new one. Then its name can't be determined yet. */
static bool is_too_early(const struct node *n, const struct asked *asked)
{
    const bool waits = n->applied < n->odd_index ||
                       (registry_has_legacy(n->registry) && !node_leads(n));
    return waits &&
           registry_next_by_key(n->registry, asked->keys[ASKED_NAMESPACE],
                                asked->keys[ASKED_GROUP], 0) == 0;
}

void node_names_proposed(struct node *n, const Pb__Command *c, raft_index index)
{
    if (c->op_case == PB__COMMAND__OP_OPEN_SESSION &&
        (spelling_is_legacy(codec_text(c->open_session->path->namespace_)) ||
         spelling_is_legacy(codec_text(c->open_session->path->group)))) {
        n->odd_index = index;
    }
}

static void set_path(Pb__Path *path, const struct asked *asked)
{
    path->namespace_ = asked->parts[ASKED_NAMESPACE];
    path->group = asked->parts[ASKED_GROUP];
    path->device = asked->parts[ASKED_DEVICE];
}

static bool canonical_fence(struct node *n, Pb__PutKey *c, struct refusal *out)
{
    struct asked *asked = arena_alloc(&n->input, sizeof *asked);
    if (asked == NULL) {
        *out = (struct refusal){BATON_BUSY, REASON_NONE, 0};
        return false;
    }
    asked_of(asked, c->fence);
    out->status = registry_ask(n->registry, asked, &out->reason, &out->detail);
    if (out->status == BATON_OK) {
        set_path(c->fence, asked);
    }
    return out->status == BATON_OK;
}

/* The pool's name stays, because the scope has the hash of its bytes. */
static bool canonical_contender(struct node *n, Pb__OpenSession *c,
                                struct refusal *out)
{
    char **const names[] = {&c->parent, &c->contender->device,
                            &c->contender->tab};
    for (size_t i = 0; i < countof(names); i++) {
        uint8_t *buffer = arena_alloc(&n->input, NAME_BYTES_MAX + 1);
        if (buffer == NULL) {
            *out = (struct refusal){BATON_BUSY, REASON_NONE, 0};
            return false;
        }
        struct canon_fault fault;
        const struct canon_buffer room = {buffer, NAME_BYTES_MAX + 1};
        const struct bytes given = codec_text(*names[i]);
        const struct bytes form =
            given.n == 0 ? given : canon_name(given, room, &fault);
        if (form.data == NULL) {
            return refuse(out, REASON_CONTENDER, 0);
        }
        *names[i] = (char *)(uintptr_t)form.data;
    }
    return true;
}

bool node_names_command(struct node *n, Pb__Command *c, struct refusal *out)
{
    if (c->open_lease == NULL) {
        return true; /* it will be refused for any operation */
    }
    struct asked *asked = arena_alloc(&n->input, sizeof *asked);
    if (asked == NULL) {
        *out = (struct refusal){BATON_BUSY, REASON_NONE, 0};
        return false;
    }
    if (c->op_case == PB__COMMAND__OP_OPEN_LEASE) {
        return canonical_label(c->open_lease, asked, out);
    }
    Pb__Path *path = asked_of_command(c, asked);
    out->status = registry_ask(n->registry, asked, &out->reason, &out->detail);
    if (out->status != BATON_OK) {
        return false;
    }
    if (path != NULL) {
        set_path(path, asked);
    }
    if (c->op_case == PB__COMMAND__OP_OPEN_SESSION) {
        if (is_too_early(n, asked)) {
            *out = (struct refusal){BATON_BUSY, REASON_NONE, 0};
            return false;
        }
        c->open_session->tab = asked->parts[ASKED_TAB];
        if (c->open_session->contender != NULL) {
            return canonical_contender(n, c->open_session, out);
        }
    } else if (c->op_case == PB__COMMAND__OP_FORGET_NAMESPACE) {
        c->forget_namespace->namespace_ = asked->parts[ASKED_NAMESPACE];
    } else if (c->op_case == PB__COMMAND__OP_SET_POLICY) {
        c->set_policy->namespace_ = asked->parts[ASKED_NAMESPACE];
    } else if (c->op_case == PB__COMMAND__OP_SET_QUOTA) {
        c->set_quota->namespace_ = asked->parts[ASKED_NAMESPACE];
    } else if (c->op_case == PB__COMMAND__OP_PUT_KEY &&
               c->put_key->fence != NULL) {
        return canonical_fence(n, c->put_key, out);
    }
    return true;
}

/* --- reads ---------------------------------------------------------------- */

void node_names_put(struct read_names *names,
                    const struct bytes parts[ASKED_TAB], bool plain)
{
    char *at = names->text;
    names->plain = plain;
    names->key_bytes = 0;
    for (size_t i = 0; i < ASKED_TAB; i++) {
        spelling_copy(parts[i], at);
        names->n[i] = (uint8_t)parts[i].n;
        at += parts[i].n + 1;
    }
}

bool node_names_keep(const struct node *n, struct read_names *names,
                     const Pb__Path *path, struct refusal *out)
{
    struct bytes given[ASKED_TAB] = {{NULL, 0}};
    struct asked asked;
    if (path != NULL) {
        given[ASKED_NAMESPACE] = codec_text(path->namespace_);
        given[ASKED_GROUP] = codec_text(path->group);
        given[ASKED_DEVICE] = codec_text(path->device);
    }
    bool plain = true;
    for (size_t i = 0; i < ASKED_TAB; i++) {
        plain = plain && (given[i].n == 0 || canon_is_plain(given[i]));
    }
    if (!plain) {
        asked_of(&asked, path);
        out->status =
            registry_ask(n->registry, &asked, &out->reason, &out->detail);
        if (out->status != BATON_OK) {
            return false;
        }
        for (size_t i = 0; i < ASKED_TAB; i++) {
            /* The registry can't have a longer name. */
            given[i] = given[i].n > NAME_BYTES_MAX ? asked.keys[i] : given[i];
        }
    }
    node_names_put(names, given, plain);
    return true;
}

bool node_names_read(const struct node *n, struct named_read *read,
                     struct asked *asked, struct refusal *out)
{
    char *at = read->names.text;
    asked_of(asked, NULL);
    for (size_t i = 0; i < ASKED_TAB; i++) {
        asked->parts[i] = at;
        asked->keys[i] = (struct bytes){(const uint8_t *)at, read->names.n[i]};
        at += read->names.n[i] + 1;
    }
    if (read->names.plain && !registry_has_legacy(n->registry)) {
        return true;
    }
    asked->session = read->read.session;
    /* A check of an epoch is about the named scope, not about any scope that
     * has this epoch. */
    asked->epoch = read->read.kind == READ_VERIFY ? 0 : read->read.epoch;
    out->status = registry_ask(n->registry, asked, &out->reason, &out->detail);
    return out->status == BATON_OK;
}
