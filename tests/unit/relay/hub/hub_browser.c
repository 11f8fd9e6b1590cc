#include "tests/unit/relay/hub/hub_browser.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* One encoded message under way. */
struct wire {
    struct wire *next;
    uint64_t at_ms;
    size_t n;
    uint8_t data[];
};

static void post(struct kit *k, struct wire **to, const ProtobufCMessage *m)
{
    const struct browsers *all = k->arg;
    const size_t n = codec_size(m);
    struct wire *w = calloc(1, sizeof *w + n);
    ASSERT(w != NULL);
    w->at_ms = k->now_ms + all->delay_ms + kit_random(k, all->latency_ms + 1);
    w->n = n;
    ASSERT(codec_encode(m, w->data, n) == n);
    while (*to != NULL) {
        w->at_ms = max_u64(w->at_ms, (*to)->at_ms);
        to = &(*to)->next;
    }
    *to = w;
}

static void drop(struct wire **first)
{
    while (*first != NULL) {
        struct wire *w = *first;
        *first = w->next;
        free(w);
    }
}

/* --- network -------------------------------------------------------------- */

static void say(void *arg, const Pb__TabFrame *f)
{
    struct device *b = arg;
    post(b->kit, &b->out, &f->base);
}

static void hang_up(struct kit *k, struct device *b)
{
    if (b->conn != 0) {
        hub_disconnect(k->hub, b->conn, k->now_ms);
        b->conn = 0;
    }
    drop(&b->in);
    drop(&b->out);
    browser_hang_up(&b->browser);
}

static void dial(struct kit *k, struct device *b)
{
    b->conn = hub_connect(k->hub, k->now_ms);
    ASSERT(b->conn != 0);
    browser_greet(&b->browser, (Pb__TabHello)PB__TAB_HELLO__INIT);
}

static struct device *device_of(struct browsers *all, hub_conn c)
{
    for (int i = 0; i < BROWSERS; i++) {
        if (all->list[i].conn == c) {
            return &all->list[i];
        }
    }
    return NULL;
}

static void on_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    struct device *b = device_of(k->arg, c);
    ASSERT(b != NULL);
    post(k, &b->in, &frame->base);
}

static void on_close(struct kit *k, hub_conn c, Pb__CloseCode code,
                     const char *why)
{
    (void)code;
    (void)why;
    struct device *b = device_of(k->arg, c);
    if (b != NULL) {
        b->conn = 0; /* the kit disconnects */
        hang_up(k, b);
    }
}

static struct wire *arrived(struct kit *k, struct wire **first)
{
    struct wire *w = *first;
    if (w == NULL || w->at_ms > k->now_ms) {
        return NULL;
    }
    *first = w->next;
    return w;
}

static void to_hub(struct kit *k, struct device *b, const struct wire *w)
{
    static uint8_t memory[65536];
    struct arena a;
    arena_init(&a, memory, sizeof memory);
    const Pb__TabFrame *f = (const Pb__TabFrame *)codec_decode(
        &pb__tab_frame__descriptor, (struct bytes){w->data, w->n}, &a);
    ASSERT(f != NULL);
    const struct token_grant grant = kit_grant(b->group);
    hub_frame(k->hub, b->conn, f,
              f->op_case == PB__TAB_FRAME__OP_HELLO ? &grant : NULL, k->now_ms);
}

static void to_browser(struct device *b, const struct wire *w)
{
    static uint8_t memory[65536];
    struct arena a;
    arena_init(&a, memory, sizeof memory);
    const Pb__RelayFrame *f = (const Pb__RelayFrame *)codec_decode(
        &pb__relay_frame__descriptor, (struct bytes){w->data, w->n}, &a);
    ASSERT(f != NULL);
    browser_take(&b->browser, f);
}

static struct device *device_now(const struct kit *k, uint64_t i)
{
    struct browsers *all = k->arg;
    all->list[i].browser.now_ms = k->now_ms;
    return &all->list[i];
}

void browsers_dial(struct kit *k, uint32_t device)
{
    struct device *b = device_now(k, device);
    hang_up(k, b);
    dial(k, b);
}

void browsers_step(struct kit *k)
{
    for (uint32_t i = 0; i < BROWSERS; i++) {
        struct device *b = device_now(k, i);
        (void)browser_step(&b->browser);
        struct wire *w = NULL;
        while ((w = arrived(k, &b->in)) != NULL) {
            to_browser(b, w);
            free(w);
        }
        while ((w = arrived(k, &b->out)) != NULL) {
            to_hub(k, b, w);
            free(w);
        }
    }
}

/* --- random actions ------------------------------------------------------- */

void browsers_act(struct kit *k)
{
    struct device *b = device_now(k, kit_random(k, BROWSERS));
    if (b->conn == 0) {
        dial(k, b);
    } else if (kit_random(k, 8) == 0) {
        hang_up(k, b);
    } else {
        browser_act(&b->browser);
    }
}

void browsers_calm(struct kit *k)
{
    for (uint32_t i = 0; i < BROWSERS; i++) {
        struct device *b = device_now(k, i);
        if (b->conn == 0) {
            dial(k, b);
        }
        browser_calm(&b->browser, BROWSER_TABS);
    }
}

/* The rule that must always hold: no other session gets the baton while a tab
 * may still believe that it leads. */
static void on_grant(struct kit *k, const struct kit_scope *s, uint64_t before)
{
    struct browsers *all = k->arg;
    const int level = s->device[0] == '\0';
    for (int i = 0; i < BROWSERS; i++) {
        struct device *b = &all->list[i];
        if (strcmp(b->group, s->group) != 0 ||
            (level == 0 && strcmp(b->browser.device, s->device) != 0)) {
            continue;
        }
        for (uint32_t j = 0; j < BROWSER_TABS; j++) {
            const struct browser_tab *t = &b->browser.tabs[j];
            if (!browser_has_right(&t->lead[level], k->now_ms) ||
                t->session == s->holder) {
                continue;
            }
            (void)fprintf(
                stderr,
                "%llu: %s/%s tab %u (session %llu) leads epoch %llu "
                "for %llu ms more, %llu after %llu has it now\n",
                (unsigned long long)k->now_ms, b->group, b->browser.device,
                j + 1, (unsigned long long)t->session,
                (unsigned long long)t->lead[level].epoch,
                (unsigned long long)(t->lead[level].until_ms - k->now_ms),
                (unsigned long long)s->holder, (unsigned long long)before);
            all->overlaps++;
        }
    }
}

void browsers_open(struct kit *k, struct browsers *all)
{
    k->arg = all;
    k->on_frame = on_frame;
    k->on_close = on_close;
    k->on_grant = on_grant;
    for (int i = 0; i < BROWSERS; i++) {
        struct device *b = &all->list[i];
        (void)snprintf(b->group, sizeof b->group, "user-%d", i % 2);
        b->kit = k;
        b->browser = (struct browser){
            .random = {kit_random(k, UINT64_MAX)}, .say = say, .arg = b};
        (void)snprintf(b->browser.device, sizeof b->browser.device, "device-%d",
                       i / 2);
    }
}

void browsers_close(struct browsers *all)
{
    for (int i = 0; i < BROWSERS; i++) {
        drop(&all->list[i].in);
        drop(&all->list[i].out);
    }
}
