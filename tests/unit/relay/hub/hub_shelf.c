#include "tests/unit/relay/hub/hub_shelf.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "tests/unit/relay/hub/hub_news.h"

static struct shelf_item *add(struct kit *k, const char *key,
                              struct bytes value)
{
    struct shelf *s = k->shelf;
    ASSERT(s->n < SHELF_ITEMS_MAX);
    struct shelf_item *item = &s->items[s->n];
    s->n++;
    k->revision++;
    (void)snprintf(item->key, sizeof item->key, "%s", key);
    item->revision = k->revision;
    item->value = hub_copy(value);
    struct kit_news *n = kit_news_show(
        k,
        key[0] == '\0' ? PB__EVENT_KIND__MESSAGE_KEPT : PB__EVENT_KIND__KEY_SET,
        NULL);
    (void)snprintf(n->group, sizeof n->group, "alice");
    n->event.text = item->key;
    return item;
}

void shelf_add(struct kit *k, const char *key, struct bytes value)
{
    (void)add(k, key, value);
}

/* 0: the key has no version. */
static uint64_t newest(const struct shelf *s, const char *key)
{
    uint64_t revision = 0;
    for (uint32_t i = 0; i < s->n; i++) {
        revision =
            strcmp(s->items[i].key, key) == 0 ? s->items[i].revision : revision;
    }
    return revision;
}

static void write_item(struct kit *k, const ProtobufCMessage *op,
                       struct baton_reply *r)
{
    const bool is_put = op->descriptor == &pb__put_key__descriptor;
    const Pb__PutKey *put = (const Pb__PutKey *)op;
    const Pb__PostMessage *post = (const Pb__PostMessage *)op;
    const uint64_t id = is_put ? put->write_id : post->write_id;
    if (!is_put) {
        k->shelf->sole_source = post->order->sole_source;
    }
    for (uint32_t i = 0; id != 0 && i < k->shelf->n; i++) {
        if (k->shelf->items[i].id == id) {
            r->id = k->shelf->items[i].revision;
            r->detail = 1;
            return;
        }
    }
    if (is_put && put->conditional &&
        newest(k->shelf, put->key) != put->expected) {
        r->status = BATON_CONFLICT;
        return;
    }
    struct shelf_item *item = is_put ? add(k, put->key, codec_bytes(put->value))
                                     : add(k, "", codec_bytes(post->payload));
    item->id = id;
    item->deleted = is_put && put->erase;
    r->id = item->revision;
}

struct shelf_page {
    Pb__SharedResult result;
    Pb__KeyVersion keys[SHELF_ITEMS_MAX];
    Pb__KeyVersion *key_list[SHELF_ITEMS_MAX];
    Pb__SharedMessage messages[SHELF_ITEMS_MAX];
    Pb__SharedMessage *message_list[SHELF_ITEMS_MAX];
};

static bool matches(const struct shelf *s, const struct shelf_item *item,
                    const Pb__GetShared *get)
{
    if (item->revision <= max_u64(get->since, get->cursor)) {
        return false;
    }
    if (item->key[0] == '\0') {
        return get->messages && item->revision > s->dropped;
    }
    return get->versions ? strcmp(item->key, get->key) == 0
                         : get->keys && newest(s, item->key) == item->revision;
}

static void add_to_page(struct shelf_page *p, struct shelf_item *item)
{
    Pb__SharedResult *r = &p->result;
    if (item->key[0] == '\0') {
        Pb__SharedMessage *m = &p->messages[r->n_messages];
        pb__shared_message__init(m);
        m->revision = item->revision;
        m->payload = codec_binary(item->value);
        p->message_list[r->n_messages++] = m;
        return;
    }
    Pb__KeyVersion *v = &p->keys[r->n_keys];
    pb__key_version__init(v);
    v->key = item->key;
    v->revision = item->revision;
    v->deleted = item->deleted;
    v->value = codec_binary(item->value);
    p->key_list[r->n_keys++] = v;
}

static void read_page(struct kit *k, const Pb__GetShared *get,
                      struct shelf_page *p)
{
    struct shelf *s = k->shelf;
    pb__shared_result__init(&p->result);
    p->result.keys = p->key_list;
    p->result.messages = p->message_list;
    p->result.revision = k->revision;
    p->result.gap = get->messages && get->since < s->dropped;
    p->result.dropped = s->dropped;
    size_t bytes = 0;
    uint64_t last = 0;
    for (uint32_t i = 0; i < s->n && p->result.next == 0; i++) {
        struct shelf_item *item = &s->items[i];
        if (!matches(s, item, get)) {
            continue;
        }
        bytes += item->value.n;
        if (last != 0 && bytes > get->limit_bytes) {
            p->result.next = last;
        } else {
            add_to_page(p, item);
            last = item->revision;
        }
    }
}

static bool on_call(struct kit *k, const struct hub_call *call)
{
    static struct shelf_page page;
    if (call->type != HUB_READ && call->type != HUB_WRITE) {
        return false;
    }
    struct baton_reply r = {.status =
                                k->away ? BATON_NO_QUORUM : k->shelf->refusal,
                            .reason = k->shelf->reason};
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    if (r.status == BATON_OK && call->type == HUB_WRITE) {
        write_item(k, call->op, &r);
    } else if (r.status == BATON_OK &&
               ((const Pb__GetShared *)call->op)->since > k->revision) {
        r.status = BATON_INVALID;
        r.reason = REASON_BEHIND;
    } else if (r.status == BATON_OK) {
        read_page(k, (const Pb__GetShared *)call->op, &page);
        m.result_case = PB__CLIENT_MESSAGE__RESULT_SHARED;
        m.shared = &page.result;
    }
    const struct baton_event e = {
        .type = BATON_DONE, .tag = call->tag, .reply = &r};
    hub_event(k->hub, &e, &m.base, k->now_ms);
    return true;
}

struct kit *shelf_open(const struct hub_options *o)
{
    static Pb__Cursor none = PB__CURSOR__INIT;
    struct kit *k = say_open(o);
    k->shelf = calloc(1, sizeof *k->shelf);
    ASSERT(k->shelf != NULL);
    k->on_call = on_call;
    k->features = ~(uint64_t)PB__FEATURE__FEATURE_WHY;
    k->kept = &none;
    ((struct say *)k->arg)->quiet = true;
    say_two(k);
    return k;
}

int shelf_tear_down(void **state)
{
    struct shelf *s = ((struct kit *)*state)->shelf;
    for (uint32_t i = 0; i < s->n; i++) {
        free((void *)(uintptr_t)s->items[i].value.data);
    }
    free(s);
    return say_tear_down(state);
}

struct bytes shelf_filler(char letter, size_t n)
{
    static uint8_t data[2 * HUB_DATA_BYTES_MAX];
    ASSERT(n <= sizeof data);
    memset(data, letter, n);
    return (struct bytes){data, n};
}

void shelf_send(struct kit *k, hub_conn c, Pb__TabSend *send, struct bytes data)
{
    send->tab = 1;
    send->data = codec_binary(data);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_SEND;
    f.id = 9;
    f.send = send;
    kit_send(k, c, &f);
}
