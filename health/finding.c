#include "health/finding.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

const char *finding_action(const struct finding *one)
{
    return one->action != NULL ? one->action : finding_type(one->kind)->action;
}

struct finding_title finding_title(const struct finding *one)
{
    struct finding_title out;
    (void)snprintf(out.text, sizeof out.text, "%s%s%s",
                   finding_type(one->kind)->name,
                   one->relay[0] != '\0' ? " on relay " : "", one->relay);
    for (uint32_t i = 0; i < one->nodes_n; i++) {
        const size_t used = strlen(out.text);
        const char *first = one->nodes_n > 1 ? " on nodes" : " on node";
        (void)snprintf(out.text + used, sizeof out.text - used, "%s %u",
                       i > 0 ? "," : first, one->nodes[i]);
    }
    return out;
}

bool findings_skip(struct findings *f, const char *name)
{
    bool known = false;
    for (enum finding_kind kind = FINDING_NONE + 1; kind < FINDING_KINDS;
         kind++) {
        if (health_same(finding_type(kind)->name, name)) {
            f->skipped[kind] = true;
            known = true;
        }
    }
    return known;
}

/* Returns the equal finding, which is added if it's new. NULL: the list is
 * full of more important ones. */
static struct finding *place_of(struct findings *f, const struct finding *like)
{
    uint32_t at = 0;
    for (; at < f->n && f->all[at].kind <= like->kind; at++) {
        if (f->all[at].kind == like->kind &&
            health_same(f->all[at].relay, like->relay) &&
            health_same(f->all[at].text, like->text)) {
            return &f->all[at];
        }
    }
    if (f->n == FINDINGS_MAX) {
        f->more_n++;
        if (at == f->n) {
            return NULL;
        }
        f->n--;
    }
    memmove(&f->all[at + 1], &f->all[at], (f->n++ - at) * sizeof *like);
    f->all[at] = *like;
    return &f->all[at];
}

void findings_put(struct findings *f, const struct finding *like, uint32_t node)
{
    const uint32_t effect = finding_type(like->kind)->effect;
    ASSERT(like->nodes_n == 0);
    f->effects |= effect;
    if (f->skipped[like->kind] || (f->wanted & effect) == 0) {
        return;
    }
    struct finding *one = place_of(f, like);
    if (one == NULL || node == 0 || one->nodes_n == countof(one->nodes)) {
        return;
    }
    uint32_t at = one->nodes_n++;
    for (; at > 0 && one->nodes[at - 1] > node; at--) {
        one->nodes[at] = one->nodes[at - 1];
    }
    one->nodes[at] = node;
}

void findings_add(struct findings *f, enum finding_kind kind, uint32_t node,
                  const char *format, ...)
{
    struct finding like = {.kind = kind};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(like.text, sizeof like.text, format, args);
    va_end(args);
    findings_put(f, &like, node);
}

void findings_add_relay(struct findings *f, enum finding_kind kind,
                        const char *relay, const char *format, ...)
{
    struct finding like = {.kind = kind};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(like.text, sizeof like.text, format, args);
    va_end(args);
    (void)snprintf(like.relay, sizeof like.relay, "%s", relay);
    findings_put(f, &like, 0);
}

void findings_json(struct json_writer *w, const struct findings *f)
{
    json_key(w, "findings");
    json_array_begin(w);
    for (uint32_t i = 0; i < f->n; i++) {
        const struct finding *one = &f->all[i];
        json_object_begin(w);
        json_put_text(w, "name", finding_type(one->kind)->name);
        json_put_text(w, "level", finding_type(one->kind)->level);
        json_key(w, "nodes");
        json_array_begin(w);
        for (uint32_t j = 0; j < one->nodes_n; j++) {
            json_u64_string(w, one->nodes[j]);
        }
        json_array_end(w);
        if (one->relay[0] != '\0') {
            json_put_text(w, "relay", one->relay);
        }
        json_put_text(w, "text", one->text);
        json_put_text(w, "action", finding_action(one));
        json_object_end(w);
    }
    json_array_end(w);
    if (f->more_n > 0) {
        json_put_number(w, "findings_more", f->more_n);
    }
}
