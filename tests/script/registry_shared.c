#include "tests/script/registry_shared.h"

#include <inttypes.h>
#include <string.h>

#include "session/shared/read.h"
#include "tests/script/registry_text.h"

#define SHOWN_BYTES_MAX 40

static char *word(const struct datadriven_command *text, const char *key)
{
    const char *value = datadriven_value(text, key);
    return (char *)(uintptr_t)(value == NULL ? "" : value);
}

static uint64_t num(const struct datadriven_command *text, const char *key)
{
    return datadriven_number(text, key, 0);
}

static Pb__Path *group_of(const struct datadriven_command *text)
{
    static struct kit_path path;
    kit_path(&path, word(text, "group"));
    return &path.path;
}

static ProtobufCBinaryData value_of(const struct datadriven_command *text)
{
    static uint8_t filler[KEY_VALUE_BYTES_MAX];
    const size_t n = num(text, "bytes");
    if (n == 0) {
        return codec_binary(codec_text(word(text, "value")));
    }
    ASSERT(n <= sizeof filler);
    memset(filler, 'x', n);
    return codec_binary((struct bytes){filler, n});
}

/* `by` is the order's writer; without it, there is no order. */
static Pb__WriteOrder *order_of(const struct datadriven_command *text)
{
    static Pb__WriteOrder m = PB__WRITE_ORDER__INIT;
    m.writer = num(text, "by");
    m.sequence = num(text, "number");
    m.since = num(text, "since");
    m.source = num(text, "source");
    m.contend_until_ms = num(text, "contend");
    m.rival = num(text, "rival");
    m.sole_source = num(text, "sole");
    m.pipeline = num(text, "pipeline");
    m.position = num(text, "position");
    m.previous = num(text, "previous");
    return m.writer == 0 ? NULL : &m;
}

static Pb__PutKey *put_of(const struct datadriven_command *text)
{
    static Pb__PutKey m;
    static struct kit_path fence;
    pb__put_key__init(&m);
    if (word(text, "fence")[0] != '\0') {
        kit_path(&fence, word(text, "fence"));
        m.fence = &fence.path;
    }
    m.group = group_of(text);
    m.key = word(text, "key");
    m.value = value_of(text);
    m.erase = num(text, "erase") != 0;
    m.conditional = datadriven_value(text, "expected") != NULL;
    m.expected = num(text, "expected");
    m.ttl_ms = num(text, "ttl");
    m.epoch = num(text, "epoch");
    m.leader_only = num(text, "leader") != 0;
    m.writer = word(text, "writer");
    m.base_revision = num(text, "base");
    m.write_id = num(text, "id");
    m.fingerprint = num(text, "fingerprint");
    m.order = order_of(text);
    return &m;
}

bool script_shared_command(const struct datadriven_command *text,
                           Pb__Command *out)
{
    static Pb__PostMessage post = PB__POST_MESSAGE__INIT;
    static Pb__Forget forget = PB__FORGET__INIT;
    static Pb__ExpireShared expire = PB__EXPIRE_SHARED__INIT;
    if (strcmp(text->verb, "put") == 0) {
        out->op_case = PB__COMMAND__OP_PUT_KEY;
        out->put_key = put_of(text);
    } else if (strcmp(text->verb, "post") == 0) {
        post.group = group_of(text);
        post.sender = word(text, "sender");
        post.payload = value_of(text);
        post.write_id = num(text, "id");
        post.fingerprint = num(text, "fingerprint");
        post.order = order_of(text);
        out->op_case = PB__COMMAND__OP_POST_MESSAGE;
        out->post_message = &post;
    } else if (strcmp(text->verb, "forget") == 0) {
        forget.group = group_of(text);
        out->op_case = PB__COMMAND__OP_FORGET;
        out->forget = &forget;
    } else if (strcmp(text->verb, "expire-shared") == 0) {
        expire.group = group_of(text);
        expire.key = word(text, "key");
        out->op_case = PB__COMMAND__OP_EXPIRE_SHARED;
        out->expire_shared = &expire;
    } else {
        return false;
    }
    return true;
}

static void show_number(FILE *f, const char *name, uint64_t value)
{
    if (value != 0) {
        (void)fprintf(f, " %s=%" PRIu64, name, value);
    }
}

static void show_value(FILE *f, ProtobufCBinaryData value)
{
    if (value.len > SHOWN_BYTES_MAX) {
        show_number(f, "bytes", value.len);
    } else if (value.len > 0) {
        (void)fprintf(f, " value=%.*s", (int)value.len,
                      (const char *)value.data);
    }
}

static void show_version(FILE *f, const Pb__KeyVersion *v)
{
    (void)fprintf(f, "  %s@%" PRIu64, v->key, v->revision);
    show_value(f, v->value);
    if (v->deleted) {
        (void)fprintf(f, v->expired ? " expired" : " deleted");
    }
    if (v->writer[0] != '\0') {
        (void)fprintf(f, " writer=%s", v->writer);
    }
    show_number(f, "base", v->base_revision);
    show_number(f, "id", v->write_id);
    show_number(f, "ttl", v->ttl_ms);
    (void)fprintf(f, "%s%s\n", v->leader_only ? " leader" : "",
                  v->replaced ? " replaced" : "");
}

static void show_page(FILE *f, const Pb__SharedResult *page)
{
    (void)fprintf(f, "at %" PRIu64, page->revision);
    show_number(f, "next", page->next);
    show_number(f, "dropped", page->dropped);
    (void)fprintf(f, "%s%s\n", page->gap ? " gap" : "",
                  page->forgetting ? " forgetting" : "");
    for (size_t i = 0; i < page->n_keys; i++) {
        show_version(f, page->keys[i]);
    }
    for (size_t i = 0; i < page->n_messages; i++) {
        (void)fprintf(f, "  message@%" PRIu64, page->messages[i]->revision);
        show_value(f, page->messages[i]->payload);
        show_number(f, "id", page->messages[i]->write_id);
        (void)fprintf(f, "\n");
    }
    if (page->prune) {
        (void)fprintf(f, "  prune, keep (");
        for (size_t i = 0; i < page->n_live; i++) {
            (void)fprintf(f, "%s%" PRIu64, i == 0 ? "" : ",", page->live[i]);
        }
        (void)fprintf(f, ")\n");
    }
}

static void run_get(const struct kit *k, const struct datadriven_command *text,
                    FILE *f)
{
    static uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    struct arena arena;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    ask.group = group_of(text);
    ask.since = num(text, "since");
    ask.cursor = num(text, "cursor");
    ask.keys = datadriven_number(text, "keys", 1) != 0;
    ask.messages = num(text, "messages") != 0;
    ask.key = word(text, "key");
    ask.prefix = num(text, "prefix") != 0;
    ask.versions = num(text, "versions") != 0;
    ask.limit_bytes = (uint32_t)num(text, "limit");
    if (num(text, "stale") != 0) {
        ask.consistency = PB__CONSISTENCY__STALE;
    }
    const enum baton_status status =
        registry_shared(k->r, &ask, k->time_ms, &arena, &page, &reason);
    if (status == BATON_OK) {
        show_page(f, &page);
    } else {
        (void)fprintf(f, "%s/%s\n", status_name(status), text_reason(reason));
    }
}

bool script_shared_show(const struct kit *k,
                        const struct datadriven_command *text, FILE *f)
{
    struct shared_counts n;
    if (strcmp(text->verb, "get") == 0) {
        run_get(k, text, f);
        return true;
    }
    if (strcmp(text->verb, "shared") != 0) {
        return false;
    }
    registry_shared_counts(k->r, &n);
    (void)fprintf(f,
                  "groups=%" PRIu64 " keys=%" PRIu64 " messages=%" PRIu64
                  " bytes=%" PRIu64 " of %" PRIu64,
                  n.groups, n.keys, n.messages, n.bytes, n.bytes_max);
    if (n.old_bytes != 0) {
        (void)fprintf(f, " old=%" PRIu64, n.old_bytes);
    }
    (void)fputc('\n', f);
    return true;
}
