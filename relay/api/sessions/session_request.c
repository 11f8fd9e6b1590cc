/* The fields of /v1/sessions. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/text/digits.h"
#include "relay/api/fields.h"
#include "relay/api/sessions/capability.h"

#define SESSION_TTL_MIN_MS 1000
#define SESSION_TTL_MAX_MS 600000
#define DEFAULT_TTL_MS     10000
#define DEFAULT_DEVICE     "backend"
/* as in baton_slots.h */
#define POOL_BYTES_MAX 124

/* --- handles -------------------------------------------------------------- */

/* Returns the number of pieces between dots; 0: more than `max`. */
static size_t split(struct bytes text, struct bytes *out, size_t max)
{
    for (size_t n = 0; text.data != NULL && n < max; n++) {
        const uint8_t *dot = memchr(text.data, '.', text.n);
        out[n] = (struct bytes){
            text.data, dot == NULL ? text.n : (size_t)(dot - text.data)};
        if (dot == NULL) {
            return n + 1;
        }
        text = (struct bytes){dot + 1, text.n - out[n].n - 1};
    }
    return 0;
}

static bool is_handle(const json_t *value, struct session_key *key)
{
    struct bytes pieces[4];
    uint64_t ttl_ms = 0;
    uint64_t traits = 0;
    const size_t n = split(value_string(value), pieces, countof(pieces));
    if (n == 4 && decimal_read_bytes(pieces[2], SESSION_TTL_MAX_MS, &ttl_ms) &&
        decimal_read_bytes(pieces[3], TRAITS_ALL, &traits) &&
        ttl_ms >= SESSION_TTL_MIN_MS && (traits & TRAIT_SEALED) != 0) {
        key->ttl_ms = (uint32_t)ttl_ms;
        key->traits = (uint32_t)traits;
    } else if (n != 2) {
        return false;
    }
    const char *secret = (const char *)pieces[1].data;
    return decimal_read_bytes(pieces[0], UINT64_MAX, &key->id) &&
           key->id != 0 && pieces[1].n == 2 * sizeof key->secret &&
           strspn(secret, "0123456789abcdef") == pieces[1].n &&
           hex_read(key->secret, secret, sizeof key->secret);
}

void request_handle(const struct session_key *key,
                    char out[REQUEST_HANDLE_BYTES])
{
    char secret[2 * sizeof key->secret + 1];
    hex_write(secret, key->secret, sizeof key->secret);
    if (key->traits == 0) {
        (void)snprintf(out, REQUEST_HANDLE_BYTES, "%" PRIu64 ".%s", key->id,
                       secret);
    } else {
        (void)snprintf(out, REQUEST_HANDLE_BYTES, "%" PRIu64 ".%s.%u.%u",
                       key->id, secret, key->ttl_ms, key->traits);
    }
}

static bool is_seen(const json_t *value, struct seen_roles *seen)
{
    struct bytes pieces[3];
    return value == NULL || json_is_null(value) ||
           (split(value_string(value), pieces, countof(pieces)) == 3 &&
            decimal_read_bytes(pieces[0], UINT64_MAX, &seen->epochs[0]) &&
            decimal_read_bytes(pieces[1], UINT64_MAX, &seen->epochs[1]) &&
            decimal_read_bytes(pieces[2], UINT64_MAX, &seen->yields));
}

void request_seen(const struct seen_roles *seen, char out[REQUEST_SEEN_BYTES])
{
    (void)snprintf(out, REQUEST_SEEN_BYTES, "%" PRIu64 ".%" PRIu64 ".%" PRIu64,
                   seen->epochs[0], seen->epochs[1], seen->yields);
}

static bool read_one(const struct request_reading *g, const json_t *handle,
                     struct session_named *out)
{
    return is_handle(handle, &out->key) ||
           fields_wrong(g,
                        "session: expected the string from the answer to open");
}

static bool read_seen(const struct request_reading *g, const json_t *seen,
                      struct session_named *out)
{
    return is_seen(seen, &out->seen) ||
           fields_wrong(g, "seen: expected the string from the last answer");
}

/* An item is a handle, or an object with `session` and `seen`. */
static bool read_item(const struct request_reading *g, const json_t *item,
                      struct session_named *out)
{
    const json_t *seen = json_object_get(item, "seen");
    if (!json_is_object(item)) {
        return read_one(g, item, out);
    }
    if (json_object_size(item) > (seen != NULL ? 2 : 1)) {
        return fields_wrong(g, "sessions: an item has only session and seen");
    }
    return read_one(g, json_object_get(item, "session"), out) &&
           read_seen(g, seen, out);
}

static bool read_named(const struct request_reading *g, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    const json_t *list = g->values[F_SESSIONS];
    s->many = field_given(g, F_SESSIONS);
    if (s->many == field_given(g, F_SESSION)) {
        return fields_wrong(g, "%s needs %s", fields_op_word(r->op),
                            s->many ? "either session or sessions" : "session");
    }
    const size_t n = s->many ? json_array_size(list) : 1;
    if (n == 0 || n > REQUEST_SESSIONS_MAX) {
        return fields_wrong(g, "sessions: expected a list of 1 to %d",
                            REQUEST_SESSIONS_MAX);
    }
    s->named = calloc(n, sizeof *s->named);
    ASSERT(s->named != NULL);
    s->named_n = (uint32_t)n;
    if (!s->many) {
        return read_one(g, g->values[F_SESSION], s->named) &&
               read_seen(g, g->values[F_SEEN], s->named);
    }
    for (size_t i = 0; i < n; i++) {
        if (!read_item(g, json_array_get(list, i), &s->named[i])) {
            return false;
        }
    }
    return !field_given(g, F_SEEN) ||
           fields_wrong(g, "seen belongs into each item of sessions");
}

/* --- capabilities and features -------------------------------------------- */

static bool add_capability(const struct request_reading *g,
                           enum baton_capability_key key, const json_t *value,
                           struct session_request *s)
{
    const struct capability_form *form = capability_form(key);
    double n = json_number_value(value);
    bool good = json_is_number(value) && form->words == NULL;
    if (form->max == 1 && json_is_boolean(value)) {
        n = json_is_true(value);
        good = true;
    }
    for (int32_t i = 0; form->words != NULL && i < form->max && !good; i++) {
        n = i + 1;
        good = value_is_word(value, form->words[i]);
    }
    if (good && n >= form->min && n <= form->max && n == (int32_t)n) {
        ASSERT(s->capabilities_n < countof(s->capabilities));
        s->capabilities[s->capabilities_n++] =
            (struct baton_capability){key, (int32_t)n};
        return true;
    }
    if (form->words != NULL) {
        return fields_wrong(g, "%s: expected a word such as %s or %s",
                            form->name, form->words[0], form->words[1]);
    }
    return fields_wrong(g, "%s: expected a whole number from %d to %d",
                        form->name, form->min, form->max);
}

static bool read_capabilities(const struct request_reading *g,
                              struct session_request *s)
{
    const json_t *all = g->values[F_CAPABILITIES];
    size_t known_n = 0;
    for (enum baton_capability_key key = BATON_BATTERY;
         capability_form(key) != NULL; key++) {
        const json_t *value = json_object_get(all, capability_form(key)->name);
        known_n += value != NULL;
        if (key == BATON_PRIORITY && field_given(g, F_PRIORITY)) {
            if (!add_capability(g, key, g->values[F_PRIORITY], s)) {
                return false;
            }
        } else if (value != NULL && !json_is_null(value) &&
                   !add_capability(g, key, value, s)) {
            return false;
        }
    }
    return !field_given(g, F_CAPABILITIES) ||
           (json_is_object(all) && known_n == json_object_size(all)) ||
           fields_wrong(g, "capabilities: expected an object with battery, "
                           "charging, kind, network, rtt_ms, visible, cores, "
                           "memory_mb, priority, idle_device or idle_group");
}

static bool read_features(const struct request_reading *g,
                          struct session_request *s)
{
    const json_t *list = g->values[F_FEATURES];
    char *names[FEATURES_MAX];
    const size_t n = json_array_size(list);
    bool good = json_is_array(list) && n <= FEATURES_MAX;
    s->set_features = field_given(g, F_FEATURES);
    for (size_t i = 0; good && i < n; i++) {
        const struct bytes name = value_string(json_array_get(list, i));
        good = name.data != NULL && memchr(name.data, 0, name.n) == NULL &&
               name.n < sizeof s->features - s->features_bytes;
        if (good) {
            names[i] =
                memcpy(s->features + s->features_bytes, name.data, name.n);
            s->features_bytes += name.n + 1;
        }
    }
    return !s->set_features || (good && features_are_valid(names, n)) ||
           fields_wrong(g, "features: expected a list of at most 16 different "
                           "names of up to 32 letters, digits, '_', '.', ':' "
                           "or '-', and 128 bytes in all");
}

/* --- operations ----------------------------------------------------------- */

static bool read_flag(const struct request_reading *g, enum field f, bool *out)
{
    *out = json_is_true(g->values[f]);
    return !field_given(g, f) || json_is_boolean(g->values[f]) ||
           fields_wrong(g, "%s: expected true or false", field_word(f));
}

static bool read_slots(const struct request_reading *g, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    uint64_t n = 0;
    if (!field_given(g, F_SLOTS)) {
        return !field_given(g, F_POOL) || fields_wrong(g, "pool needs slots");
    }
    if (!value_is_number(g->values[F_SLOTS], &n) || n == 0 ||
        n > BATON_SLOTS_MAX) {
        return fields_wrong(g, "slots: expected 1 to %d", BATON_SLOTS_MAX);
    }
    if (field_given(g, F_DEVICE) || s->observer ||
        (s->traits & TRAIT_DEVICE_BATON) != 0) {
        return fields_wrong(g,
                            "slots takes no device, device_baton or observer");
    }
    if (strlen(r->tab) > NAME_BYTES_MAX - TAB_SUFFIX_BYTES) {
        return fields_wrong(g, "tab: expected at most %d bytes with slots",
                            NAME_BYTES_MAX - TAB_SUFFIX_BYTES);
    }
    s->slots = (uint32_t)n;
    s->traits |= TRAIT_SLOT;
    s->many = true;
    return field_text(g, F_POOL, s->pool, POOL_BYTES_MAX + 1) &&
           (s->pool[0] != 0 || !field_given(g, F_POOL) ||
            fields_wrong(g, "pool: expected a name that isn't empty"));
}

static bool read_up_to(const struct request_reading *g, enum field f,
                       uint32_t max, uint32_t *out)
{
    uint64_t n = *out;
    if (field_given(g, f) && (!value_is_number(g->values[f], &n) || n > max)) {
        return fields_wrong(g, "%s: expected a whole number up to %u",
                            field_word(f), max);
    }
    *out = (uint32_t)n;
    return true;
}

static bool read_partitions(const struct request_reading *g,
                            struct session_request *s)
{
    if (!field_given(g, F_PARTITIONS)) {
        return !s->set_weight || fields_wrong(g, "weight needs partitions");
    }
    if (!read_up_to(g, F_PARTITIONS, BATON_PARTITIONS_MAX, &s->partitions) ||
        s->partitions == 0) {
        return fields_wrong(g, "partitions: expected 1 to %d",
                            BATON_PARTITIONS_MAX);
    }
    s->traits |= TRAIT_WORKER;
    return (!field_given(g, F_DEVICE) && !s->observer &&
            (s->traits & (TRAIT_DEVICE_BATON | TRAIT_SLOT)) == 0) ||
           fields_wrong(g, "partitions takes no device, device_baton, observer "
                           "or slots");
}

static bool read_open(const struct request_reading *g, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    bool long_right = false;
    bool device_baton = false;
    r->ttl_ms = field_given(g, F_TTL_MS) ? r->ttl_ms : DEFAULT_TTL_MS;
    if (r->ttl_ms < SESSION_TTL_MIN_MS || r->ttl_ms > SESSION_TTL_MAX_MS) {
        return fields_wrong(g, "ttl_ms: expected %d to %d", SESSION_TTL_MIN_MS,
                            SESSION_TTL_MAX_MS);
    }
    if (!field_id(g, &r->id) || !field_name(g, F_TAB, r->tab) ||
        !read_flag(g, F_LONG_RIGHT, &long_right) ||
        !read_flag(g, F_DEVICE_BATON, &device_baton)) {
        return false;
    }
    if (strncmp(r->tab, PLAIN_TAB_PREFIX, strlen(PLAIN_TAB_PREFIX)) == 0) {
        return fields_wrong(
            g,
            "tab: expected a name that doesn't begin with " PLAIN_TAB_PREFIX);
    }
    if (r->device[0] == 0) {
        memcpy(r->device, DEFAULT_DEVICE, sizeof DEFAULT_DEVICE);
    }
    s->traits = (s->detailed ? TRAIT_SEALED : 0u) |
                (long_right ? TRAIT_LONG_RIGHT : 0u) |
                (device_baton ? TRAIT_DEVICE_BATON : 0u);
    if (!s->detailed && s->capabilities_n == 0) {
        s->capabilities[s->capabilities_n++] =
            (struct baton_capability){BATON_PRIORITY, 0};
    }
    return read_slots(g, r) && read_partitions(g, s);
}

static bool read_handover(const struct request_reading *g,
                          struct api_request *r)
{
    const bool plain = field_given(g, F_STATE);
    const bool coded = field_given(g, F_STATE_BASE64);
    if ((plain && coded) || ((plain || coded) && r->sessions.many)) {
        return fields_wrong(g, "expected either state or state_base64, and "
                               "only with one session");
    }
    if (plain) {
        r->data = g->texts[F_STATE];
    }
    if (!field_base64(g, F_STATE_BASE64, r) ||
        !field_number(g, F_EPOCH, &r->epoch) ||
        !field_number(g, F_DEVICE_EPOCH, &r->sessions.device_epoch)) {
        return false;
    }
    return r->op != OP_YIELD || r->epoch != 0 ||
           r->sessions.device_epoch != 0 ||
           fields_wrong(g, "yield needs epoch or device_epoch");
}

/* A list of workers could make an answer of any size. */
static bool read_of_worker(const struct request_reading *g,
                           struct api_request *r)
{
    struct session_request *s = &r->sessions;
    bool is_worker = false;
    for (uint32_t i = 0; i < s->named_n; i++) {
        is_worker |= (s->named[i].key.traits & TRAIT_WORKER) != 0;
    }
    if (!read_flag(g, F_DETACH, &s->detach) ||
        !read_up_to(g, F_PARTITION, BATON_PARTITIONS_MAX - 1, &s->partition)) {
        return false;
    }
    if (!is_worker) {
        return (!s->detach && !s->set_weight && !field_given(g, F_PARTITION)) ||
               fields_wrong(g, "partition, weight and detach are for a session "
                               "that was opened with partitions");
    }
    if (s->many) {
        return fields_wrong(g, "sessions: a session with partitions needs a "
                               "request of its own");
    }
    if (field_given(g, F_PARTITION)) {
        (void)baton_partition_name(s->partition, s->partition_name);
    }
    return r->op != OP_YIELD ||
           (field_given(g, F_PARTITION) && r->epoch != 0) ||
           fields_wrong(g, "yield needs partition and epoch for this session");
}

static bool is_detailed(const struct request_reading *g, enum request_op op)
{
    for (enum field f = 0; f < F_END; f++) {
        if (field_given(g, f) && f != F_OP && f != F_USER && f != F_DEVICE &&
            f != F_TTL_MS && f != F_PRIORITY && f != F_SESSION) {
            return true;
        }
    }
    return op == OP_UPDATE;
}

bool fields_of_session(const struct request_reading *g, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    s->body_bytes = g->body.n;
    s->detailed = is_detailed(g, r->op);
    s->set_observer = field_given(g, F_OBSERVER);
    s->set_weight = field_given(g, F_WEIGHT);
    s->weight = 1;
    if (!read_capabilities(g, s) || !read_features(g, s) ||
        !read_flag(g, F_OBSERVER, &s->observer) ||
        !read_up_to(g, F_WEIGHT, BATON_WEIGHT_MAX, &s->weight)) {
        return false;
    }
    if (r->op == OP_OPEN) {
        return read_open(g, r);
    }
    return read_named(g, r) && field_number(g, F_WAIT_MS, &r->wait_ms) &&
           read_handover(g, r) && read_of_worker(g, r);
}
