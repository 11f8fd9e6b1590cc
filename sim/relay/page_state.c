/* A page's writes, one at a time for each key, and its copy of the map. */
#include <string.h>

#include "sim/relay/page.h"

/* The cluster knows a write's id only while it keeps that version, so a burst
 * is longer than a key's history. */
#define BURST_MAX      24u
#define BURST_PERMILLE 150u
/* of the writes: those that come with one of each other key */
#define ALL_KEYS_PERMILLE 300u

void page_state_write(struct sim_page *p)
{
    struct sim_random *random = &p->process.client->random;
    struct page_state *s = &p->state;
    const uint32_t chosen = (uint32_t)sim_below(random, NOTE_KEYS);
    const uint32_t chosen_n =
        sim_chance(random, BURST_PERMILLE) ? BURST_MAX : 1;
    const uint32_t others_n = sim_chance(random, ALL_KEYS_PERMILLE);
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        s->due_n[key] += key == chosen ? chosen_n : others_n;
        s->due_n[key] = (uint32_t)min_u64(s->due_n[key], BURST_MAX);
    }
}

void page_state_welcome(struct sim_page *p)
{
    Pb__TabSubscribe subscribe = PB__TAB_SUBSCRIBE__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    subscribe.stream = p->state.map.stream;
    subscribe.revision = p->state.map.revision;
    f.op_case = PB__TAB_FRAME__OP_SUBSCRIBE;
    f.subscribe = &subscribe;
    (void)page_ask(p, f);
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        p->state.writes[key].id = 0;
    }
}

/* A note's number is also its id, and its place in the writer's order. Like
 * @baton/client, most pages don't number their writes. The others have a
 * writer for each key, because they repeat keys in any order. */
static void put(struct sim_page *p, uint32_t key)
{
    struct page_state *s = &p->state;
    struct page_request *write = &s->writes[key];
    struct note_text name = note_key_name(key);
    const struct note_text value = note_text(write->note);
    Pb__TabPut put = PB__TAB_PUT__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    put.key = name.text;
    put.value = codec_binary(codec_text(value.text));
    put.id = write->note;
    put.based_on = s->map.keys[key].revision;
    if (p->process.number % 3 == 1) {
        put.writer = sim_mix(p->author.id, NOTE_WRITE, key);
        put.sequence = write->note;
    }
    f.op_case = PB__TAB_FRAME__OP_PUT;
    f.put = &put;
    p->process.world->coverage.page_writes_repeated += write->repeated;
    write->id = page_ask(p, f);
}

uint64_t page_state_step(struct sim_page *p)
{
    struct page_state *s = &p->state;
    if (p->process.now_ms < s->retry_ms) {
        return s->retry_ms;
    }
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        struct page_request *write = &s->writes[key];
        if (write->note != 0 && write->id == 0) {
            write->repeated = true;
            put(p, key);
        } else if (write->note == 0 && s->due_n[key] > 0 &&
                   process_has_load(&p->process)) {
            s->due_n[key]--;
            write->note = page_oracle_note(page_oracle_of(p), &p->author,
                                           NOTE_WRITE, key);
            put(p, key);
        }
    }
    return UINT64_MAX;
}

static void take_answer(struct sim_page *p, uint32_t key,
                        const Pb__RelayFrame *f)
{
    struct page_state *s = &p->state;
    struct page_request *write = &s->writes[key];
    write->id = 0;
    if (page_must_repeat(p, f, &s->retry_ms)) {
        return;
    }
    process_log(&p->process, "write %u to k%u: %s", write->note, key,
                status_name((enum baton_status)f->status));
    if (f->status == PB__STATUS__OK) {
        ASSERT(f->body_case == PB__RELAY_FRAME__BODY_WRITTEN);
        p->process.world->coverage.page_writes++;
        page_oracle_acknowledged(page_oracle_of(p), write->note,
                                 f->written->revision);
        if (!write->repeated) {
            page_oracle_write_order(page_oracle_of(p), s->last_unrepeated,
                                    write->note);
            s->last_unrepeated = write->note;
        }
    }
    *write = (struct page_request){0};
}

static bool is_live(const Pb__Shared *update, uint64_t revision)
{
    for (size_t i = 0; i < update->n_live; i++) {
        if (update->live[i] == revision) {
            return true;
        }
    }
    return !update->prune;
}

static void take_update(struct sim_page *p, const Pb__Shared *update)
{
    struct page_state *s = &p->state;
    if (update->first) {
        s->next = update->whole ? (struct page_map){0} : s->map;
    }
    for (size_t i = 0; i < update->n_keys; i++) {
        const Pb__KeyState *k = update->keys[i];
        const uint32_t key = note_key_named(k->key);
        ASSERT(key < NOTE_KEYS);
        s->next.keys[key] = (struct page_version){
            k->deleted
                ? 0
                : page_oracle_read(page_oracle_of(p), p, codec_bytes(k->value)),
            k->revision};
        page_oracle_sender(page_oracle_of(p), s->next.keys[key].note,
                           k->writer);
    }
    if (update->revision == 0) {
        return;
    }
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        if (!is_live(update, s->next.keys[key].revision)) {
            s->next.keys[key] = (struct page_version){0};
        }
    }
    s->next.stream = update->stream;
    s->next.revision = update->revision;
    s->map = s->next;
    page_oracle_map(page_oracle_of(p), p);
}

void page_state_take(struct sim_page *p, const Pb__RelayFrame *f)
{
    for (uint32_t key = 0; f->re != 0 && key < NOTE_KEYS; key++) {
        if (f->re == p->state.writes[key].id) {
            take_answer(p, key, f);
        }
    }
    if (f->body_case == PB__RELAY_FRAME__BODY_SHARED) {
        take_update(p, f->shared);
    }
}
