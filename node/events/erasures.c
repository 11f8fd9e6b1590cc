#include "node/events/erasures.h"

#include <string.h>
#include <xxhash.h>

#include "proto/codec.h"
#include "session/shared/digest.h"
#include "session/table/alike.h"

uint64_t erasures_hash(const char *namespace_name, const char *group)
{
    uint8_t rooms[2][NAME_BYTES_MAX + 1];
    const struct bytes first = alike_key(codec_text(namespace_name), rooms[0]);
    const struct bytes second = alike_key(codec_text(group), rooms[1]);
    return XXH3_64bits_withSeed(second.data, second.n,
                                XXH3_64bits(first.data, first.n));
}

bool erasures_is_record_of(const Pb__Event *event, const char *namespace_name,
                           const char *group)
{
    char digest[DIGEST_TEXT_BYTES];
    if (event->kind != PB__EVENT_KIND__GROUP_FORGOTTEN) {
        return false;
    }
    digest_group_text(codec_text(namespace_name), codec_text(group), digest);
    return strcmp(event->text, digest) == 0;
}

/* Returns the first place whose key isn't below this one. */
static uint32_t place_of(const struct erasures *list, uint64_t key)
{
    uint32_t low = 0;
    uint32_t high = list->n;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (list->all[middle].key < key) {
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

static void add_key(struct erasures *list, struct erasure erasure)
{
    const uint32_t at = place_of(list, erasure.key);
    struct erasure *place = &list->all[at];
    if (at < list->n && place->key == erasure.key) {
        if (erasure.revision > place->revision) {
            place->revision = erasure.revision;
        }
        return;
    }
    memmove(place + 1, place, (list->n - at) * sizeof *place);
    *place = erasure;
    list->n++;
    list->groups_n += !erasure.of_parent;
}

void erasures_add(struct erasures *list, const Pb__Event *event)
{
    const uint64_t hash = erasures_hash(event->namespace_, event->group);
    const uint64_t revision = event->revision;
    ASSERT(!erasures_is_full(list));
    ASSERT(revision <= INT64_MAX);
    add_key(list, (struct erasure){hash, revision & INT64_MAX, false});
    if (event->parent != 0) {
        add_key(list,
                (struct erasure){event->parent, revision & INT64_MAX, true});
    }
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

/* Little-endian, as proto/encode.h asserts. */
struct bytes erasures_note(const struct erasures *list)
{
    return (struct bytes){(const uint8_t *)list->all,
                          list->n * sizeof list->all[0]};
}

void erasures_load(struct erasures *list, struct bytes note)
{
    /* The store has verified its checksum. */
    ASSERT(note.n % sizeof list->all[0] == 0);
    ASSERT(note.n <= sizeof list->all);
    list->n = (uint32_t)(note.n / sizeof list->all[0]);
    if (note.n > 0) {
        memcpy(list->all, note.data, note.n);
    }
    count_groups(list);
}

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
    event->parent = 0;
    if (event->kind == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        event->text = text;
        event->actor = actor;
    }
}

static bool has_key(const struct erasures *list, uint64_t key,
                    uint64_t revision)
{
    const uint32_t at = place_of(list, key);
    return at < list->n && list->all[at].key == key &&
           revision <= list->all[at].revision;
}

static bool is_listed(const struct erasures *list, const Pb__Event *event,
                      uint64_t revision)
{
    if (event->group[0] == '\0') {
        return false;
    }
    const uint64_t hash = erasures_hash(event->namespace_, event->group);
    return has_key(list, hash, revision) ||
           (event->parent != 0 && has_key(list, event->parent, revision));
}

bool erasures_apply(const struct erasures *list, Pb__EventBatch *batch)
{
    bool changed = false;
    for (size_t i = 0; list != NULL && list->n > 0 && i < batch->n_events;
         i++) {
        if (is_listed(list, batch->events[i], batch->revision)) {
            erase(batch->events[i]);
            changed = true;
        }
    }
    return changed;
}

bool erasures_is_erased(const Pb__Event *event)
{
    return event->namespace_[0] != '\0' && event->group[0] == '\0' &&
           event->kind != PB__EVENT_KIND__POLICY_SET;
}
