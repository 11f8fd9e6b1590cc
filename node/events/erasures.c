#include "node/events/erasures.h"

#include <string.h>
#include <xxhash.h>

#include "domain/room.h"
#include "proto/codec.h"
#include "session/shared/digest.h"
#include "session/table/spelling.h"

/* A note without checks has only the first two words of each erasure. Another
 * one begins with an erasure of zeros. */
#define UNCHECKED_BYTES offsetof(struct erasure, checks)

/* --- names ---------------------------------------------------------------- */

uint64_t erasures_hash(const char *namespace_name, const char *group)
{
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    const struct bytes first =
        spelling_key(codec_text(namespace_name), buffers[0]);
    const struct bytes second = spelling_key(codec_text(group), buffers[1]);
    return XXH3_64bits_withSeed(second.data, second.n,
                                XXH3_64bits(first.data, first.n));
}

/* Names that look the same have the same digest, too. */
static struct short_digest digest_of(const char *namespace_name,
                                     const char *group)
{
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    return digest_short(spelling_key(codec_text(namespace_name), buffers[0]),
                        spelling_key(codec_text(group), buffers[1]));
}

bool erasures_is_record(const Pb__Event *event)
{
    return event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN ||
           (event->kind == PB__EVENT_KIND__GROUP_FORGOTTEN &&
            event->cause != PB__CAUSE__CAUSE_FORGOTTEN);
}

bool erasures_is_record_of(const Pb__Event *event, const char *namespace_name,
                           const char *group)
{
    char digest[DIGEST_TEXT_BYTES];
    if (event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        uint8_t buffer[NAME_BYTES_MAX + 1];
        return bytes_same(spelling_key(codec_text(event->namespace_), buffer),
                          codec_text(namespace_name));
    }
    if (event->kind != PB__EVENT_KIND__GROUP_FORGOTTEN) {
        return false;
    }
    digest_group_text(codec_text(namespace_name), codec_text(group), digest);
    return strcmp(event->text, digest) == 0;
}

/* Returns how many keys the record has, in their order. */
static uint32_t keys_of(const Pb__Event *record, uint64_t revision,
                        struct erasure out[2])
{
    const char *name = record->namespace_;
    const struct short_digest own = digest_of(name, record->group);
    const uint64_t hash = erasures_hash(name, record->group);
    ASSERT(revision <= INT64_MAX);
    const bool parent_first = record->parent != 0 && record->parent < hash;
    out[parent_first] = (struct erasure){
        hash, revision & INT64_MAX, false, {own.head, own.rest}};
    out[!parent_first] = (struct erasure){
        record->parent,
        revision & INT64_MAX,
        true,
        {digest_of(name, "").head,
         digest_short(codec_text(name), codec_text(record->group)).rest}};
    return record->parent != 0 ? 2 : 1;
}

/* --- the list ------------------------------------------------------------- */

/* The erasures that reach `revision`. */
struct span {
    const struct erasure *all;
    uint32_t n;
    uint64_t revision;
};

/* Returns the first place whose key isn't below this one. */
static uint32_t place_of(struct span list, uint64_t key)
{
    uint32_t low = 0;
    uint32_t high = list.n;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (list.all[middle].key < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool erasures_is_full(const struct erasures *list)
{
    return list->groups_n == ERASURES_MAX ||
           list->n - list->groups_n == ERASURES_MAX;
}

static void add_key(struct erasures *list, const struct erasure *erasure)
{
    uint32_t at = place_of((struct span){list->all, list->n, 0}, erasure->key);
    for (; at < list->n && list->all[at].key == erasure->key; at++) {
        struct erasure *known = &list->all[at];
        if (memcmp(known->checks, erasure->checks, sizeof known->checks) == 0) {
            *known = erasure->revision > known->revision ? *erasure : *known;
            return;
        }
    }
    struct erasure *place = &list->all[at];
    memmove(place + 1, place, (list->n - at) * sizeof *place);
    *place = *erasure;
    list->n++;
    list->groups_n += !erasure->of_parent;
}

struct bytes erasures_encode(const Pb__Event *record, uint64_t revision,
                             struct erasure buffer[2])
{
    return (struct bytes){(const uint8_t *)buffer,
                          keys_of(record, revision, buffer) * sizeof *buffer};
}

void erasures_add_encoded(struct erasures *list, struct bytes encoded)
{
    struct erasure keys[2];
    const size_t n = encoded.n / sizeof *keys;
    ASSERT(!erasures_is_full(list));
    if (n == 0 || n > countof(keys)) {
        return;
    }
    memcpy(keys, encoded.data, n * sizeof *keys);
    add_key(list, &keys[0]);
    /* The list has space for one of each kind. */
    if (n == 2 && keys[0].of_parent != keys[1].of_parent) {
        add_key(list, &keys[1]);
    }
}

void erasures_add(struct erasures *list, const Pb__Event *event)
{
    struct erasure keys[2];
    erasures_add_encoded(list, erasures_encode(event, event->revision, keys));
}

static void count_groups(struct erasures *list)
{
    list->groups_n = 0;
    for (uint32_t i = 0; i < list->n; i++) {
        list->groups_n += !list->all[i].of_parent;
    }
}

void erasures_remove(struct erasures *list, uint64_t revision)
{
    uint32_t kept_n = 0;
    for (uint32_t i = 0; i < list->n; i++) {
        if (list->all[i].revision > revision) {
            list->all[kept_n++] = list->all[i];
        }
    }
    list->n = kept_n;
    count_groups(list);
}

uint64_t erasures_oldest(const struct erasures *list)
{
    uint64_t oldest = UINT64_MAX;
    for (uint32_t i = 0; i < list->n; i++) {
        oldest = min_u64(oldest, list->all[i].revision);
    }
    return oldest;
}

/* --- the note ------------------------------------------------------------- */

/* Older releases need each key once. */
static size_t write_unchecked(const struct erasures *list, uint8_t *buffer)
{
    size_t n = 0;
    for (uint32_t i = 0; i < list->n;) {
        const struct erasure *newest = &list->all[i];
        for (; i < list->n && list->all[i].key == newest->key; i++) {
            newest = list->all[i].revision > newest->revision ? &list->all[i]
                                                              : newest;
        }
        memcpy(buffer + n, newest, UNCHECKED_BYTES);
        n += UNCHECKED_BYTES;
    }
    return n;
}

/* Little-endian, as proto/encode.h asserts. */
struct bytes erasures_note(const struct erasures *list, bool checked,
                           uint8_t buffer[ERASURES_NOTE_BYTES])
{
    const size_t each = sizeof list->all[0];
    if (!checked || list->n == 0) {
        return (struct bytes){buffer, write_unchecked(list, buffer)};
    }
    memset(buffer, 0, each);
    memcpy(buffer + each, list->all, list->n * each);
    return (struct bytes){buffer, (list->n + 1) * each};
}

/* Since version 6, each group is listed as a parent, too, with the same
 * revision. That key is from another hash, so it can serve as a check. The
 * second check of such a group becomes 1. */
static void find_twins(struct erasures *list)
{
    for (struct erasure *e = list->all; e < list->all + list->n; e++) {
        for (uint32_t i = 0; !e->of_parent && i < list->n; i++) {
            e->checks[1] |=
                list->all[i].of_parent && list->all[i].revision == e->revision;
        }
    }
}

bool erasures_load(struct erasures *list, struct bytes note)
{
    static const uint8_t zeros[sizeof(struct erasure)] = {0};
    const bool checked =
        note.n > sizeof zeros && memcmp(note.data, zeros, sizeof zeros) == 0;
    const size_t each = checked ? sizeof zeros : UNCHECKED_BYTES;
    /* The store has verified its checksum. */
    ASSERT(note.n % each == 0);
    ASSERT(note.n / each - checked <= countof(list->all));
    list->n = (uint32_t)(note.n / each - checked);
    for (uint32_t i = 0; i < list->n; i++) {
        list->all[i] = (struct erasure){0};
        memcpy(&list->all[i], note.data + (i + checked) * each, each);
    }
    if (!checked) {
        find_twins(list);
    }
    count_groups(list);
    return checked;
}

/* --- events --------------------------------------------------------------- */

/* Goes by the descriptor, so that it also erases a text that is added to Event
 * later. */
static void erase(Pb__Event *event)
{
    static const Pb__Event empty = PB__EVENT__INIT;
    char *const text = event->text;
    char *const actor = event->actor;
    for (unsigned i = 0; i < pb__event__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &pb__event__descriptor.fields[i];
        if (f->type != PROTOBUF_C_TYPE_STRING ||
            f->offset == offsetof(Pb__Event, namespace_)) {
            continue;
        }
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            memset((uint8_t *)event + f->quantifier_offset, 0, sizeof(size_t));
        } else {
            memcpy((uint8_t *)event + f->offset,
                   (const uint8_t *)&empty + f->offset, sizeof(char *));
        }
    }
    event->n_capabilities = 0;
    event->contender = NULL;
    event->end_reason = empty.end_reason;
    event->win_reason = empty.win_reason;
    event->win_points = 0;
    event->states_lost = 0;
    event->states_abandoned = 0;
    event->win_capability = empty.win_capability;
    event->transport = empty.transport;
    event->message_id = 0; /* a backend may derive it from a name */
    event->parent = 0;
    event->parent_rest = 0;
    event->parent_namespace = 0;
    if (event->kind == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        event->text = text;
        event->actor = actor;
    }
}

/* Returns the erasure after `after` (NULL: the first) that has this key;
 * NULL: none. */
static const struct erasure *next_of(struct span list, uint64_t key,
                                     const struct erasure *after)
{
    const struct erasure *e =
        after != NULL ? after + 1 : list.all + place_of(list, key);
    for (; e < list.all + list.n && e->key == key; e++) {
        if (list.revision <= e->revision) {
            return e;
        }
    }
    return NULL;
}

/* A twin has the digest of only one spelling. */
static bool has_twin(struct span list, const Pb__Event *event,
                     const char *group)
{
    const struct bytes first = codec_text(event->namespace_);
    const struct bytes second = codec_text(group);
    return spelling_is_legacy(first) || spelling_is_legacy(second) ||
           next_of(list, digest_parent(first, second), NULL) != NULL;
}

static bool has_names(struct span list, const Pb__Event *event,
                      const char *group)
{
    const uint64_t key = erasures_hash(event->namespace_, group);
    const struct erasure *e = NULL;
    while ((e = next_of(list, key, e)) != NULL) {
        const struct short_digest own = digest_of(event->namespace_, group);
        if (e->checks[0] == 0
                ? e->checks[1] == 0 || has_twin(list, event, group)
                : e->checks[0] == own.head && e->checks[1] == own.rest) {
            return true;
        }
    }
    return false;
}

/* An older session has no rest. Its parent is in its own namespace, unless it
 * is a reservation. */
static bool is_parent(const struct erasure *e, const Pb__Event *event)
{
    if (e->checks[0] == 0) {
        return true;
    }
    return event->parent_rest != 0
               ? e->checks[1] == event->parent_rest
               : strcmp(event->namespace_, CLAIMS_NAMESPACE) == 0 ||
                     e->checks[0] == digest_of(event->namespace_, "").head;
}

static bool has_parent(struct span list, const Pb__Event *event)
{
    const struct erasure *e = NULL;
    do {
        e = next_of(list, event->parent, e);
    } while (e != NULL && !is_parent(e, event));
    return e != NULL;
}

/* Only a namespace has its own digest as its first check. */
static bool has_parent_namespace(struct span list, uint64_t key)
{
    const struct erasure *e = NULL;
    do {
        e = next_of(list, key, e);
    } while (e != NULL && e->checks[0] != key);
    return e != NULL;
}

/* A parent isn't enough: an event about a scope may name a device whose
 * sessions have ended, and a write has no session. */
static bool has_member(struct span list, const Pb__Event *event,
                       const char *device)
{
    char user[NAME_BYTES_MAX + 1];
    const struct bytes name = room_member_in(event->group, device);
    if (name.n == 0 || name.n >= sizeof user) {
        return false;
    }
    memcpy(user, name.data, name.n);
    user[name.n] = '\0';
    return has_names(list, event, user);
}

static bool is_listed(struct span list, const Pb__Event *event)
{
    return event->group[0] != '\0' &&
           (has_names(list, event, event->group) ||
            has_names(list, event, "") ||
            has_member(list, event, event->device) ||
            has_member(list, event, event->sender) ||
            (event->parent_namespace != 0 &&
             has_parent_namespace(list, event->parent_namespace)) ||
            (event->parent != 0 && has_parent(list, event)));
}

bool erasures_covers(const Pb__Event *record, const Pb__Event *event)
{
    struct erasure keys[2];
    return is_listed(
        (struct span){keys, keys_of(record, record->revision, keys), 0}, event);
}

bool erasures_apply(const struct erasures *list, Pb__EventBatch *batch)
{
    bool changed = false;
    for (size_t i = 0; list != NULL && list->n > 0 && i < batch->n_events;
         i++) {
        const struct span later = {list->all, list->n, batch->revision};
        if (is_listed(later, batch->events[i])) {
            erase(batch->events[i]);
            changed = true;
        }
    }
    return changed;
}

bool erasures_is_erased(const Pb__Event *event)
{
    return event->namespace_[0] != '\0' && event->group[0] == '\0' &&
           event->kind != PB__EVENT_KIND__POLICY_SET &&
           event->kind != PB__EVENT_KIND__LIMITS_SET;
}
