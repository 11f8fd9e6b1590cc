#include "relay/cluster/canonical_names.h"

#include <string.h>

#include "baton/v1/client.pb-c.h"
#include "proto/codec.h"
#include "proto/text/canon.h"
#include "relay/hub/hub.h"

typedef struct bytes (*canon)(struct bytes in, struct canon_room room,
                              struct canon_fault *out_fault);

/* Returns the canonical form, of at most `bytes` bytes, or `given` if it has
 * none. */
static const char *canonical(const char *given, canon to_form, size_t bytes,
                             struct arena *a)
{
    struct canon_fault fault;
    const struct bytes in = codec_text(given);
    if (in.n == 0 || canon_is_plain(in)) {
        return given;
    }
    const struct canon_room room = {arena_alloc(a, bytes + 1), bytes + 1};
    if (room.data == NULL) {
        return given;
    }
    const struct bytes form = to_form(in, room, &fault);
    return form.n == 0 ? given : (const char *)form.data;
}

static void name(char **at, struct arena *a)
{
    *at = (char *)(uintptr_t)canonical(*at, canon_name, NAME_BYTES_MAX, a);
}

/* --- from browsers -------------------------------------------------------- */

static void send(Pb__TabSend *s, struct arena *a)
{
    name(&s->device, a);
    name(&s->name, a);
    for (size_t i = 0; i < s->n_had; i++) {
        name(&s->had[i], a);
    }
}

static void open_tab(Pb__TabOpen *o, struct arena *a)
{
    name(&o->name, a);
    o->slot =
        (char *)(uintptr_t)canonical(o->slot, canon_text, NAME_BYTES_MAX, a);
}

/* The hub handles the device's name, because it answers with the client's own
 * spelling. */
static void hello(Pb__TabHello *h, struct arena *a)
{
    for (size_t i = 0; i < h->n_tabs; i++) {
        open_tab(h->tabs[i], a);
    }
    for (size_t i = 0; i < h->n_resigns; i++) {
        name(&h->resigns[i]->to_device, a);
    }
    for (size_t i = 0; i < h->n_sends; i++) {
        send(h->sends[i], a);
    }
}

void canonical_names_frame(Pb__TabFrame *frame, struct arena *a)
{
    if (frame->op_case == PB__TAB_FRAME__OP_ROOM) {
        name(&frame->room->join, a);
        frame = frame->room->frame != NULL ? frame->room->frame : frame;
    }
    switch (frame->op_case) {
    case PB__TAB_FRAME__OP_HELLO:
        hello(frame->hello, a);
        break;
    case PB__TAB_FRAME__OP_OPEN:
        open_tab(frame->open, a);
        break;
    case PB__TAB_FRAME__OP_RESIGN:
        name(&frame->resign->to_device, a);
        break;
    case PB__TAB_FRAME__OP_SEND:
        send(frame->send, a);
        break;
    case PB__TAB_FRAME__OP_CLAIM:
        /* A key may be any text; only equivalent characters are unified. */
        frame->claim->key = (char *)(uintptr_t)canonical(
            frame->claim->key, canon_text, HUB_KEY_BYTES_MAX, a);
        break;
    default: /* has no names */
        break;
    }
}

/* --- from other relays ---------------------------------------------------- */

void canonical_names_mail(Pb__RelayMail *mail, struct arena *a)
{
    name(&mail->namespace_, a);
    name(&mail->group, a);
    if (mail->mail_case == PB__RELAY_MAIL__MAIL_PRESENCE) {
        name(&mail->presence->device, a);
    }
}

/* --- from the cluster ----------------------------------------------------- */

/* Handles each part of NAMESPACE/GROUP[/DEVICE]. */
static const char *scope(const char *given, struct arena *a)
{
    const size_t n = strlen(given);
    char *parts = arena_alloc(a, n + 1);
    char *out = arena_alloc(a, 3 * (NAME_BYTES_MAX + 1));
    if (parts == NULL || out == NULL) {
        return given;
    }
    memcpy(parts, given, n + 1);
    char *to = out;
    for (char *at = parts; at != NULL && to < out + 3 * NAME_BYTES_MAX;) {
        char *slash = strchr(at, '/');
        if (slash != NULL) {
            *slash = '\0';
        }
        const char *form = canonical(at, canon_name, NAME_BYTES_MAX, a);
        const size_t form_n = strlen(form);
        memcpy(to, form, form_n + 1);
        to += form_n;
        *to++ = slash != NULL ? '/' : '\0';
        at = slash != NULL ? slash + 1 : NULL;
    }
    return out;
}

static void event(Pb__Event *e, struct arena *a)
{
    name(&e->namespace_, a);
    name(&e->group, a);
    name(&e->device, a);
    name(&e->tab, a);
}

static void session(Pb__SessionInfo *s, struct arena *a)
{
    name(&s->namespace_, a);
    name(&s->group, a);
    name(&s->device, a);
    name(&s->tab, a);
}

static void leader(Pb__LeaderResult *l, struct arena *a)
{
    name(&l->device, a);
    name(&l->tab, a);
    if (l->scope != NULL) {
        name(&l->scope->namespace_, a);
        name(&l->scope->group, a);
        name(&l->scope->device, a);
    }
}

static void mark(Pb__GroupMark *m, struct arena *a)
{
    for (size_t i = 0; i < m->n_holders; i++) {
        name(&m->holders[i]->device, a);
        name(&m->holders[i]->tab, a);
    }
}

void canonical_names_event(struct baton_event *e, ProtobufCMessage *m,
                           struct arena *a)
{
    if (e->scope[0] != '\0') {
        e->scope = scope(e->scope, a);
    }
    e->device = canonical(e->device, canon_name, NAME_BYTES_MAX, a);
    e->tab = canonical(e->tab, canon_name, NAME_BYTES_MAX, a);
    if (m == NULL) {
        return;
    }
    if (m->descriptor == &pb__event__descriptor) {
        event((Pb__Event *)m, a);
    } else if (m->descriptor == &pb__session_info__descriptor) {
        session((Pb__SessionInfo *)m, a);
    } else if (m->descriptor == &pb__leader_result__descriptor) {
        leader((Pb__LeaderResult *)m, a);
    } else if (m->descriptor == &pb__group_mark__descriptor) {
        mark((Pb__GroupMark *)m, a);
    }
}
