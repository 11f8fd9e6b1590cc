#include "tests/unit/relay/hub/hub_say.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DATA_SHOWN_MAX 4096

static void put(struct kit *k, const char *format, ...)
{
    struct say *s = k->arg;
    va_list args;
    va_start(args, format);
    int n = vsnprintf(s->text + s->n, sizeof s->text - s->n, format, args);
    va_end(args);
    ASSERT(n >= 0 && (size_t)n < sizeof s->text - s->n);
    s->n += (size_t)n;
}

static const char *role_name(Pb__Role role)
{
    static const char *const names[] = {"none", "observer", "candidate",
                                        "backup", "leader"};
    return names[role];
}

static const char *level_name(Pb__Level level)
{
    return level == PB__LEVEL__LEVEL_GROUP ? "group" : "device";
}

static void put_state(struct kit *k, const Pb__TabState *s)
{
    put(k, "state tab %u", s->tab);
    if (s->session == 0) {
        put(k, " without a session");
        return;
    }
    put(k, " session %llu%s", (unsigned long long)s->session,
        s->resumed ? " resumed" : "");
    if (s->device_role != 0) {
        put(k, " device %s", role_name(s->device_role));
    }
    if (s->group_role != 0) {
        put(k, " group %s", role_name(s->group_role));
    }
}

static void put_grant(struct kit *k, const Pb__Grant *g)
{
    put(k, "grant tab %u %s epoch %llu right %u echoes %u", g->tab,
        level_name(g->level), (unsigned long long)g->epoch, g->right_ms,
        g->echoes);
    put(k, "%s", g->idle ? " idle" : "");
    if (g->state.len > 0) {
        put(k, " state %.*s", (int)g->state.len, (const char *)g->state.data);
    }
}

static void put_view(struct kit *k, const Pb__View *v)
{
    put(k, "view%s%s", v->whole ? " whole" : "",
        v->recovered ? " recovered" : "");
    for (size_t i = 0; i < v->n_devices; i++) {
        const Pb__DeviceView *d = v->devices[i];
        put(k, " %s", d->device);
        if ((d->mask & PB__DEVICE_FIELD__DEVICE_PRESENCE) != 0) {
            static const char *const names[] = {"?", "active", "away", "frozen",
                                                "offline"};
            put(k, "(%s)", names[d->presence]);
        }
        if ((d->mask & PB__DEVICE_FIELD__DEVICE_ACTIVITY) != 0 &&
            d->activity[0] != '\0') {
            put(k, "[%s]", d->activity);
        }
        for (size_t j = 0; j < d->n_features; j++) {
            put(k, "+%s", d->features[j]);
        }
    }
    put(k, "%s", v->roles_whole ? " all roles" : "");
    for (size_t i = 0; i < v->n_roles; i++) {
        const Pb__RoleView *r = v->roles[i];
        put(k, " %s=%s/%s%s", r->name, r->device, r->tab,
            r->epoch == 0 ? "(vacant)" : "");
    }
    const struct say *s = k->arg;
    if (s->leaders && v->leader != NULL) {
        put(k, ", %s leads", v->leader->device);
    }
}

/* Long data is shown as its first byte and its length. */
static void put_data(struct kit *k, ProtobufCBinaryData data)
{
    if (data.len > DATA_SHOWN_MAX) {
        put(k, "%c*%zu", data.data[0], data.len);
    } else if (data.len > 0) {
        put(k, "%.*s", (int)data.len, (const char *)data.data);
    }
}

static void put_delivery(struct kit *k, const Pb__Delivery *d)
{
    put(k, "delivery from %s/%s to %zu: ", d->device, d->tab, d->n_tabs);
    put_data(k, d->data);
    if (d->role[0] != '\0') {
        put(k, " for %s%s", d->per_device ? "the device's " : "", d->role);
    }
    if (d->term_slot[0] != '\0') {
        put(k, " in a term of %s", d->term_slot);
    } else if (d->epoch != 0) {
        put(k, " as the %s's leader in session %llu", level_name(d->level),
            (unsigned long long)d->session);
    }
    put(k, "%s", d->keep ? " early" : "");
    put(k, "%s%s%s%s%s", d->revision != 0 ? " kept" : "",
        d->recovered ? " recovered" : "", d->request != 0 ? " request" : "",
        d->answers != 0 ? " answer" : "", d->failed != 0 ? " failed" : "");
}

static void put_keys(struct kit *k, Pb__KeyState *const *keys, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        put(k, " %s%s", keys[i]->key, keys[i]->deleted ? " deleted" : "=");
        put_data(k, keys[i]->value);
    }
}

/* False: the frame isn't about shared data. */
static bool put_shared(struct kit *k, const Pb__RelayFrame *f)
{
    switch (f->body_case) {
    case PB__RELAY_FRAME__BODY_SHARED:
        put(k, "shared%s%s", f->shared->first ? " first" : "",
            f->shared->whole ? " whole" : "");
        put_keys(k, f->shared->keys, f->shared->n_keys);
        put(k, "%s", f->shared->revision != 0 ? " last" : "");
        return true;
    case PB__RELAY_FRAME__BODY_VERSIONS:
        put(k, "versions");
        put_keys(k, f->versions->versions, f->versions->n_versions);
        put(k, "%s", f->versions->more ? " more" : "");
        return true;
    case PB__RELAY_FRAME__BODY_WRITTEN:
        put(k, "written");
        return true;
    case PB__RELAY_FRAME__BODY_KEPT:
        put(k, "cursor%s%s", f->kept->gap ? " gap" : "",
            f->kept->current ? " current" : "");
        return true;
    case PB__RELAY_FRAME__BODY_SENT:
        put(k, "sent %s", f->sent->revision != 0 ? "kept" : "directly");
        return true;
    default:
        return false;
    }
}

static void put_body(struct kit *k, const Pb__RelayFrame *f)
{
    switch (f->body_case) {
    case PB__RELAY_FRAME__BODY_WELCOME:
        put(k, "welcome %s/%s/%s", f->welcome->namespace_, f->welcome->group,
            f->welcome->device);
        break;
    case PB__RELAY_FRAME__BODY_PING:
        put(k, "ping %u right %u echoes %u next %u", f->ping->seq,
            f->ping->right_ms, f->ping->echoes, f->ping->next_ms);
        break;
    case PB__RELAY_FRAME__BODY_STATE:
        put_state(k, f->state);
        break;
    case PB__RELAY_FRAME__BODY_OFFER:
        put(k, "offer tab %u %s %llu within %u", f->offer->tab,
            level_name(f->offer->level), (unsigned long long)f->offer->offer,
            f->offer->deadline_ms);
        break;
    case PB__RELAY_FRAME__BODY_GRANT:
        put_grant(k, f->grant);
        break;
    case PB__RELAY_FRAME__BODY_REVOKE:
        put(k, "revoke tab %u %s epoch %llu within %u", f->revoke->tab,
            level_name(f->revoke->level), (unsigned long long)f->revoke->epoch,
            f->revoke->deadline_ms);
        break;
    case PB__RELAY_FRAME__BODY_VIEW:
        put_view(k, f->view);
        break;
    case PB__RELAY_FRAME__BODY_DELIVERY:
        put_delivery(k, f->delivery);
        break;
    case PB__RELAY_FRAME__BODY_CLAIMED:
        put(k, "claimed %s", f->claimed->won ? "won" : "lost");
        if (f->claimed->left_ms != 0) {
            put(k, " for %u", f->claimed->left_ms);
        }
        break;
    case PB__RELAY_FRAME__BODY_GO_AWAY:
        put(k, "go away within %u", f->go_away->window_ms);
        break;
    case PB__RELAY_FRAME__BODY_CLUSTER:
        put(k, "cluster %s", f->cluster->stale ? "stale" : "fresh");
        break;
    default:
        if (!put_shared(k, f)) {
            put(k, "answer");
        }
        break;
    }
}

static bool is_about_roles(const Pb__RelayFrame *f)
{
    return f->body_case >= PB__RELAY_FRAME__BODY_WELCOME &&
           f->body_case <= PB__RELAY_FRAME__BODY_CLUSTER &&
           f->body_case != PB__RELAY_FRAME__BODY_DELIVERY;
}

void say_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    const struct say *s = k->arg;
    if (frame->body_case == PB__RELAY_FRAME__BODY_PING && !s->pings) {
        return;
    }
    if (s->quiet && is_about_roles(frame)) {
        return;
    }
    put(k, "%u: ", c);
    put_body(k, frame);
    if (frame->re != 0) {
        put(k, " re %u", frame->re);
    }
    if (frame->status != 0) {
        put(k, " %s", status_name((enum baton_status)frame->status));
    }
    put(k, "\n");
}

void say_close(struct kit *k, hub_conn c, Pb__CloseCode code, const char *why)
{
    put(k, "%u: close %d %s\n", c, (int)code, why);
}

void say_mail(struct kit *k, uint64_t lease, const Pb__RelayMail *mail)
{
    put(k, "mail to %llu about %s/%s: ", (unsigned long long)lease,
        mail->namespace_, mail->group);
    switch (mail->mail_case) {
    case PB__RELAY_MAIL__MAIL_DELIVERY:
        put(k, "from %s/%s to %zu: %.*s\n", mail->delivery->delivery->device,
            mail->delivery->delivery->tab, mail->delivery->n_sessions,
            (int)mail->delivery->delivery->data.len,
            (const char *)mail->delivery->delivery->data.data);
        break;
    case PB__RELAY_MAIL__MAIL_COPY:
        put(k, "copy of %llu behind %llu\n",
            (unsigned long long)mail->copy->message->delivery->id,
            (unsigned long long)mail->copy->previous);
        break;
    case PB__RELAY_MAIL__MAIL_PRESENCE:
        put(k, "%s %s%s%s\n", mail->presence->device, mail->presence->activity,
            mail->presence->frozen ? " frozen" : "",
            mail->presence->gone ? " gone" : "");
        break;
    default:
        put(k, "who is there?\n");
        break;
    }
}

bool say_has(const struct kit *k, const char *text)
{
    return strstr(((const struct say *)k->arg)->text, text) != NULL;
}

void say_forget(struct kit *k)
{
    struct say *s = k->arg;
    s->n = 0;
    s->text[0] = '\0';
}

void say_expect_at(struct kit *k, const char *lines, int line)
{
    struct say *s = k->arg;
    if (strcmp(s->text, lines) != 0) {
        (void)fprintf(stderr, "--- line %d expected\n%s--- was said\n%s---\n",
                      line, lines, s->text);
        abort();
    }
    s->n = 0;
    s->text[0] = '\0';
}

struct kit *say_open(const struct hub_options *o)
{
    struct kit *k = calloc(1, sizeof *k);
    ASSERT(k != NULL);
    kit_open(k, o);
    kit_answer_pings(k, true);
    k->on_frame = say_frame;
    k->on_close = say_close;
    k->arg = calloc(1, sizeof(struct say));
    ASSERT(k->arg != NULL);
    return k;
}

void say_two(struct kit *k)
{
    static const struct kit_hello laptop = {"alice", "laptop", "mail", 0};
    static const struct kit_hello phone = {"alice", "phone", "app", 0};
    (void)kit_hello(k, &laptop);
    kit_wait(k, 100);
    (void)kit_hello(k, &phone);
    kit_wait(k, 100);
    say_forget(k);
}

int say_set_up_two(void **state)
{
    const struct hub_options o = {.label = "r1", .connections_max = 16};
    struct kit *k = say_open(&o);
    say_two(k);
    *state = k;
    return 0;
}

int say_tear_down(void **state)
{
    struct kit *k = *state;
    kit_close(k);
    free(k->arg);
    free(k);
    return 0;
}
