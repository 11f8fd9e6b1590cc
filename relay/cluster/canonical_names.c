/* canonical_names.c - lists the fields of each message that hold a name, and
 * gives each name its one canonical Unicode spelling before the hub sees them.
 * A new field with a name needs a line here. canonical_names.h has the
 * reason. */
#include "relay/cluster/canonical_names.h"

#include <string.h>

#include "baton/v1/client.pb-c.h"
#include "domain/canon.h"
#include "proto/codec.h"
#include "relay/hub/hub.h"

typedef struct bytes (*canon_function)(struct bytes in,
                                       struct canon_buffer buffer,
                                       struct canon_fault *out_error);

/* Returns the canonical spelling, of at most `bytes` bytes. Returns `given` if
 * that is canonical already or invalid, or if the arena is full. */
static const char *canonical(const char *given, canon_function convert,
                             size_t bytes, struct arena *a)
{
    struct canon_fault error;
    const struct bytes in = codec_text(given);
    if (in.n == 0 || canon_is_plain(in)) {
        return given;
    }
    const struct canon_buffer buffer = {arena_alloc(a, bytes + 1), bytes + 1};
    if (buffer.data == NULL) {
        return given;
    }
    const struct bytes spelling = convert(in, buffer, &error);
    return spelling.n == 0 ? given : (const char *)spelling.data;
}

static void convert_name(char **at, struct arena *a)
{
    *at = (char *)(uintptr_t)canonical(*at, canon_name, NAME_BYTES_MAX, a);
}

/* A slot or role may be any text; only equivalent characters are unified. */
static void convert_slot(char **at, struct arena *a)
{
    *at = (char *)(uintptr_t)canonical(*at, canon_text, NAME_BYTES_MAX, a);
}

/* --- from browsers -------------------------------------------------------- */

static void convert_send(Pb__TabSend *s, struct arena *a)
{
    convert_name(&s->device, a);
    convert_name(&s->name, a);
    convert_slot(&s->role, a);
    convert_slot(&s->term_slot, a);
    for (size_t i = 0; i < s->n_had; i++) {
        convert_name(&s->had[i], a);
    }
}

static void convert_open_tab(Pb__TabOpen *o, struct arena *a)
{
    convert_name(&o->name, a);
    convert_slot(&o->slot, a);
}

/* The hello's own device name stays as it is: the hub converts that name,
 * because it must answer in the page's spelling. */
static void convert_hello(Pb__TabHello *h, struct arena *a)
{
    for (size_t i = 0; i < h->n_tabs; i++) {
        convert_open_tab(h->tabs[i], a);
    }
    for (size_t i = 0; i < h->n_resigns; i++) {
        convert_name(&h->resigns[i]->to_device, a);
    }
    for (size_t i = 0; i < h->n_sends; i++) {
        convert_send(h->sends[i], a);
    }
}

void canonical_names_frame(Pb__TabFrame *frame, struct arena *a)
{
    if (frame->op_case == PB__TAB_FRAME__OP_ROOM) {
        convert_name(&frame->room->join, a);
        frame = frame->room->frame != NULL ? frame->room->frame : frame;
    }
    switch (frame->op_case) {
    case PB__TAB_FRAME__OP_HELLO:
        convert_hello(frame->hello, a);
        break;
    case PB__TAB_FRAME__OP_OPEN:
        convert_open_tab(frame->open, a);
        break;
    case PB__TAB_FRAME__OP_RESIGN:
        convert_name(&frame->resign->to_device, a);
        break;
    case PB__TAB_FRAME__OP_SEND:
        convert_send(frame->send, a);
        break;
    case PB__TAB_FRAME__OP_PUT:
        convert_slot(&frame->put->term_slot, a);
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
    convert_name(&mail->namespace_, a);
    convert_name(&mail->group, a);
    if (mail->mail_case == PB__RELAY_MAIL__MAIL_PRESENCE) {
        convert_name(&mail->presence->device, a);
    }
}

/* --- from the cluster ----------------------------------------------------- */

/* Handles each part of NAMESPACE/GROUP[/DEVICE]. */
static const char *convert_scope(const char *given, struct arena *a)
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
        const char *spelling = canonical(at, canon_name, NAME_BYTES_MAX, a);
        const size_t spelling_n = strlen(spelling);
        memcpy(to, spelling, spelling_n + 1);
        to += spelling_n;
        *to++ = slash != NULL ? '/' : '\0';
        at = slash != NULL ? slash + 1 : NULL;
    }
    return out;
}

static void convert_event(Pb__Event *e, struct arena *a)
{
    convert_name(&e->namespace_, a);
    convert_name(&e->group, a);
    convert_name(&e->device, a);
    convert_name(&e->tab, a);
}

static void convert_session(Pb__SessionInfo *s, struct arena *a)
{
    convert_name(&s->namespace_, a);
    convert_name(&s->group, a);
    convert_name(&s->device, a);
    convert_name(&s->tab, a);
}

static void convert_leader(Pb__LeaderResult *l, struct arena *a)
{
    convert_name(&l->device, a);
    convert_name(&l->tab, a);
    if (l->scope != NULL) {
        convert_name(&l->scope->namespace_, a);
        convert_name(&l->scope->group, a);
        convert_name(&l->scope->device, a);
    }
}

static void convert_mark(Pb__GroupMark *m, struct arena *a)
{
    for (size_t i = 0; i < m->n_holders; i++) {
        convert_name(&m->holders[i]->device, a);
        convert_name(&m->holders[i]->tab, a);
    }
}

void canonical_names_event(struct baton_event *e, ProtobufCMessage *m,
                           struct arena *a)
{
    if (e->scope[0] != '\0') {
        e->scope = convert_scope(e->scope, a);
    }
    e->device = canonical(e->device, canon_name, NAME_BYTES_MAX, a);
    e->tab = canonical(e->tab, canon_name, NAME_BYTES_MAX, a);
    if (m == NULL) {
        return;
    }
    if (m->descriptor == &pb__event__descriptor) {
        convert_event((Pb__Event *)m, a);
    } else if (m->descriptor == &pb__session_info__descriptor) {
        convert_session((Pb__SessionInfo *)m, a);
    } else if (m->descriptor == &pb__leader_result__descriptor) {
        convert_leader((Pb__LeaderResult *)m, a);
    } else if (m->descriptor == &pb__role_holder__descriptor) {
        convert_name(&((Pb__RoleHolder *)m)->group, a);
    } else if (m->descriptor == &pb__group_mark__descriptor) {
        convert_mark((Pb__GroupMark *)m, a);
    }
}
