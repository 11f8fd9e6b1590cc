/* A page's kept messages to all of its user's devices, and those that it
 * gets. Only a tab's own messages have an order, so the first tab sends all. */
#include <string.h>

#include "sim/relay/page.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/facts.h"

/* of the messages in a room: those to one user */
#define TO_ONE_PERMILLE 250u
/* A burst has several messages in flight between relay and cluster. */
#define BURST_N        6u
#define BURST_PERMILLE 150u

struct letter {
    Pb__TabSend send;
    struct note_text data;
    struct user_name to;
};

static void add_message(struct sim_page *p)
{
    struct page_mail *m = &p->mail;
    struct sim_random *random = &p->process.client->random;
    const bool to_one =
        relay_is_room(p->user) && sim_chance(random, TO_ONE_PERMILLE);
    const uint32_t to =
        to_one
            ? 1 + (uint32_t)sim_below(random, p->process.world->options.users_n)
            : 0;
    if (m->waiting_n < PAGE_WAITING_MAX) {
        m->waiting[m->waiting_n++] = (struct page_request){
            .note = page_oracle_note(page_oracle_of(p), &p->author,
                                     NOTE_MESSAGE, to)};
    }
}

void page_mail_send(struct sim_page *p)
{
    const bool burst = sim_chance(&p->process.client->random, BURST_PERMILLE);
    for (uint32_t i = 0; i < (burst ? BURST_N : 1); i++) {
        add_message(p);
    }
}

/* `out` points into itself. */
static void write_letter(const struct sim_page *p, uint32_t note,
                         struct letter *out)
{
    out->data = note_text(note);
    pb__tab_send__init(&out->send);
    out->send.tab = 1;
    out->send.target = PB__TARGET__TARGET_ALL;
    out->send.data = codec_binary(codec_text(out->data.text));
    out->send.keep = true;
    out->send.id = note;
    const uint32_t to = page_oracle_key(page_oracle_of(p), note);
    if (to != 0) {
        out->to = relay_user_name(to - 1);
        out->send.target = PB__TARGET__TARGET_USER;
        out->send.device = out->to.text;
    }
    if (!p->old) {
        out->send.writer = sim_mix(p->author.id, NOTE_MESSAGE, 0);
        out->send.sequence = note;
        out->send.after = p->mail.after;
    }
}

void page_mail_greet(struct sim_page *p, Pb__TabHello hello)
{
    struct page_mail *m = &p->mail;
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = m->stream;
    cursor.revision = m->revision;
    hello.kept = &cursor;
    for (uint32_t i = 0; i < m->waiting_n; i++) {
        m->waiting[i].id = 0;
    }
    browser_greet(&p->browser, hello);
}

uint64_t page_mail_step(struct sim_page *p)
{
    struct page_mail *m = &p->mail;
    if (p->process.now_ms < m->retry_ms) {
        return m->retry_ms;
    }
    for (uint32_t i = 0; i < m->waiting_n && page_seated_tab(p) == 1; i++) {
        struct page_request *r = &m->waiting[i];
        struct letter letter;
        Pb__TabFrame f = PB__TAB_FRAME__INIT;
        if (r->id != 0) {
            continue;
        }
        write_letter(p, r->note, &letter);
        f.op_case = PB__TAB_FRAME__OP_SEND;
        f.send = &letter.send;
        p->process.world->coverage.page_messages_repeated += r->repeated;
        r->id = page_ask(p, f);
        r->repeated = true;
    }
    return UINT64_MAX;
}

static void take_answer(struct sim_page *p, uint32_t at,
                        const Pb__RelayFrame *f)
{
    struct page_mail *m = &p->mail;
    struct page_request *r = &m->waiting[at];
    r->id = 0;
    if (page_must_repeat(p, f, &m->retry_ms)) {
        process_log(&p->process, "message %u must be repeated: %s", r->note,
                    f->message);
        return;
    }
    process_log(&p->process, "message %u: %s", r->note,
                status_name((enum baton_status)f->status));
    if (f->status == PB__STATUS__OK) {
        const uint64_t revision = f->sent == NULL ? 0 : f->sent->revision;
        page_oracle_acknowledged(page_oracle_of(p), r->note, revision);
        m->after = max_u64(m->after, revision);
    }
    p->process.world->coverage.page_messages_refused +=
        f->status == PB__STATUS__LIMIT;
    m->waiting_n--;
    memmove(r, r + 1, (m->waiting_n - at) * sizeof *r);
}

/* False for a repeat, and for a message that a later one has passed. */
static bool is_news(struct sim_page *p, const Pb__Delivery *d)
{
    const bool ordered = d->writer != 0 && !p->old;
    const uint64_t key = ordered ? d->writer : d->id;
    uint64_t highest = 0;
    if (facts_get(&p->mail.heard, key, &highest) &&
        (!ordered || d->sequence <= highest)) {
        return false;
    }
    facts_drop(&p->mail.heard, key);
    (void)facts_first(&p->mail.heard, key, d->sequence);
    return true;
}

static void take_delivery(struct sim_page *p, const Pb__Delivery *d)
{
    struct page_mail *m = &p->mail;
    const uint32_t note =
        page_oracle_read(page_oracle_of(p), p, codec_bytes(d->data));
    m->revision = d->revision != 0 ? d->revision : m->revision;
    page_oracle_sender(page_oracle_of(p), note, d->device);
    if (note == 0 || !is_news(p, d)) {
        return;
    }
    process_log(&p->process, "gets message %u, revision %llu", note,
                (unsigned long long)d->revision);
    p->process.world->coverage.page_messages++;
    p->process.world->coverage.page_room_messages += relay_is_room(p->user);
    p->process.world->coverage.page_messages_early += d->keep != 0;
    page_oracle_message(page_oracle_of(p), p, note, d);
}

static void take_cursor(struct sim_page *p, const Pb__Kept *kept)
{
    struct sim_world *w = p->process.world;
    struct page_mail *m = &p->mail;
    m->stream = kept->stream;
    m->revision = kept->revision;
    m->since_us = min_u64(m->since_us, w->now_us);
    if (kept->gap) {
        process_log(&p->process, "gets a gap");
        w->coverage.page_gaps++;
        m->gap_us = w->now_us;
    }
}

void page_mail_take(struct sim_page *p, const Pb__RelayFrame *f)
{
    if (f->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        take_delivery(p, f->delivery);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_KEPT) {
        take_cursor(p, f->kept);
    }
    for (uint32_t i = 0; f->re != 0 && i < p->mail.waiting_n; i++) {
        if (p->mail.waiting[i].id == f->re) {
            take_answer(p, i, f);
        }
    }
}
