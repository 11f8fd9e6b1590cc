/* Reads and checks the fields of a request to /v1/sessions, and writes the two
 * strings that callers send back: `session` and `seen`. It starts at
 * route_sessions_read(), at the end. session_request.h explains the result, and
 * sessions.h tells what the relay does with it. No I/O; safe for any bytes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/api/fields.h"
#include "relay/api/sessions/capability.h"
#include "util/text/digits.h"

/* openapi.json must promise the limits that libbaton has. */
static_assert(API_OPEN_SLOTS_MAX == BATON_SLOTS_MAX, "slots");
static_assert(API_OPEN_PARTITIONS_MAX == BATON_PARTITIONS_MAX, "partitions");
static_assert(API_RENEW_PARTITION_MAX == BATON_PARTITIONS_MAX - 1, "renew");
static_assert(API_YIELD_PARTITION_MAX == BATON_PARTITIONS_MAX - 1, "yield");
static_assert(API_OPEN_WEIGHT_MAX == BATON_WEIGHT_MAX, "open's weight");
static_assert(API_UPDATE_WEIGHT_MAX == BATON_WEIGHT_MAX, "update's weight");
static_assert(API_OPEN_FEATURES_MAX == FEATURES_MAX, "features");

#define DEFAULT_DEVICE "backend"

/* --- handles -------------------------------------------------------------- */

/* Returns the number of pieces, or 0 if there are more than `max`. */
static size_t split_at_dots(struct bytes text, struct bytes *out, size_t max)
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

/* Accepts ID.SECRET and ID.SECRET.TTL.TRAITS, as request_handle() writes
 * them. */
static bool parse_handle(const json_t *value, struct session_key *key)
{
    struct bytes pieces[4];
    uint64_t ttl_ms = 0;
    uint64_t traits = 0;
    const size_t n =
        split_at_dots(value_string(value), pieces, countof(pieces));
    if (n == 4 && decimal_read_bytes(pieces[2], API_OPEN_TTL_MS_MAX, &ttl_ms) &&
        decimal_read_bytes(pieces[3], TRAITS_ALL, &traits) &&
        ttl_ms >= API_OPEN_TTL_MS_MIN && (traits & TRAIT_SEALED) != 0) {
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

/* Accepts the text of request_seen() for the session with out->key. A missing
 * value leaves out->seen unchanged. */
static bool parse_seen(const json_t *value, struct session_named *out)
{
    struct bytes pieces[3];
    struct seen_roles *seen = &out->seen;
    uint64_t *first = (out->key.traits & TRAIT_WORKER) != 0
                          ? &seen->partitions_hash
                          : &seen->epochs[OF_GROUP];
    out->has_seen = value != NULL && !json_is_null(value);
    return !out->has_seen ||
           (split_at_dots(value_string(value), pieces, countof(pieces)) == 3 &&
            decimal_read_bytes(pieces[0], UINT64_MAX, first) &&
            decimal_read_bytes(pieces[1], UINT64_MAX,
                               &seen->epochs[OF_DEVICE]) &&
            decimal_read_bytes(pieces[2], UINT64_MAX, &seen->yields));
}

void request_seen(const struct seen_roles *seen, char out[REQUEST_SEEN_BYTES])
{
    (void)snprintf(out, REQUEST_SEEN_BYTES, "%" PRIu64 ".%" PRIu64 ".%" PRIu64,
                   seen->partitions_hash != 0 ? seen->partitions_hash
                                              : seen->epochs[OF_GROUP],
                   seen->epochs[OF_DEVICE], seen->yields);
}

static bool read_handle(const struct request_fields *in, const json_t *handle,
                        struct session_named *out)
{
    return parse_handle(handle, &out->key) ||
           fields_refuse(
               in, "session: expected the string from the answer to open");
}

static bool read_seen(const struct request_fields *in, const json_t *seen,
                      struct session_named *out)
{
    return parse_seen(seen, out) ||
           fields_refuse(in, "seen: expected the string from the last answer");
}

/* An item is a handle, or an object with `session` and `seen`. */
static bool read_item(const struct request_fields *in, const json_t *item,
                      struct session_named *out)
{
    const json_t *seen = json_object_get(item, "seen");
    if (!json_is_object(item)) {
        return read_handle(in, item, out);
    }
    if (json_object_size(item) > (seen != NULL ? 2 : 1)) {
        return fields_refuse(in, "sessions: an item has only session and seen");
    }
    return read_handle(in, json_object_get(item, "session"), out) &&
           read_seen(in, seen, out);
}

/* Reads `session` or the list `sessions` into r->sessions.named. */
static bool read_sessions(const struct request_fields *in,
                          struct api_request *r)
{
    struct session_request *s = &r->sessions;
    const json_t *list = in->values[F_SESSIONS];
    s->many = field_given(in, F_SESSIONS);
    if (s->many == field_given(in, F_SESSION)) {
        return fields_refuse(in, "%s needs %s", api_operations[r->op].name,
                             s->many ? "either session or sessions"
                                     : "session");
    }
    const size_t n = s->many ? json_array_size(list) : 1;
    if (n == 0 || n > API_RENEW_SESSIONS_MAX) {
        return fields_refuse(in, "sessions: expected a list of 1 to %d",
                             API_RENEW_SESSIONS_MAX);
    }
    s->named = calloc(n, sizeof *s->named);
    ASSERT(s->named != NULL);
    s->named_n = (uint32_t)n;
    if (!s->many) {
        return read_handle(in, in->values[F_SESSION], s->named) &&
               read_seen(in, in->values[F_SEEN], s->named);
    }
    for (size_t i = 0; i < n; i++) {
        if (!read_item(in, json_array_get(list, i), &s->named[i])) {
            return false;
        }
    }
    return !field_given(in, F_SEEN) ||
           fields_refuse(in, "seen belongs into each item of sessions");
}

/* --- capabilities and features -------------------------------------------- */

/* Converts a number, boolean or word to the capability's number
 * (capability.h). */
static bool add_capability(const struct request_fields *in,
                           enum baton_capability_key key, const json_t *value,
                           struct session_request *s)
{
    const struct api_rule *rule = capability_rule(key);
    double n = json_number_value(value);
    bool good = json_is_number(value) && rule->words == NULL;
    /* The range 0 to 1 marks a boolean. */
    if (rule->max == 1 && json_is_boolean(value)) {
        n = json_is_true(value);
        good = true;
    }
    for (int32_t i = 0; rule->words != NULL && i < rule->max && !good; i++) {
        n = i + 1;
        good = value_is_word(value, rule->words[i]);
    }
    if (good && n >= (double)rule->min && n <= (double)rule->max &&
        n == (int32_t)n) {
        ASSERT(s->capabilities_n < countof(s->capabilities));
        s->capabilities[s->capabilities_n++] =
            (struct baton_capability){key, (int32_t)n};
        return true;
    }
    if (rule->words != NULL) {
        return fields_refuse(in, "%s: expected a word such as %s or %s",
                             rule->name, rule->words[0], rule->words[1]);
    }
    return fields_refuse(
        in, "%s: expected a whole number from %" PRId64 " to %" PRId64,
        rule->name, rule->min, rule->max);
}

/* Reads the object `capabilities`. The field `priority` beside it overrides the
 * capability of that name. */
static bool read_capabilities(const struct request_fields *in,
                              struct session_request *s)
{
    const json_t *all = in->values[F_CAPABILITIES];
    size_t known_n = 0;
    /* BATON_BATTERY is the lowest key. */
    for (enum baton_capability_key key = BATON_BATTERY;
         capability_rule(key) != NULL; key++) {
        const json_t *value = json_object_get(all, capability_rule(key)->name);
        known_n += value != NULL;
        if (key == BATON_PRIORITY && field_given(in, F_PRIORITY)) {
            if (!add_capability(in, key, in->values[F_PRIORITY], s)) {
                return false;
            }
        } else if (value != NULL && !json_is_null(value) &&
                   !add_capability(in, key, value, s)) {
            return false;
        }
    }
    return !field_given(in, F_CAPABILITIES) ||
           (json_is_object(all) && known_n == json_object_size(all)) ||
           fields_refuse(
               in,
               "capabilities: expected an object with " API_CAPABILITIES_TEXT);
}

static bool read_features(const struct request_fields *in,
                          struct session_request *s)
{
    const json_t *list = in->values[F_FEATURES];
    char *names[FEATURES_MAX];
    const size_t n = json_array_size(list);
    bool good = json_is_array(list) && n <= FEATURES_MAX;
    s->set_features = field_given(in, F_FEATURES);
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
           fields_refuse(in,
                         "features: expected a list of at most 16 different "
                         "names of up to 32 letters, digits, '_', '.', ':' "
                         "or '-', and 128 bytes in all");
}

/* --- operations ----------------------------------------------------------- */

/* Like field_in_range(), for a field whose maximum fits 32 bits. */
static bool read_u32(const struct request_fields *in, enum field f,
                     uint32_t *out)
{
    uint64_t n = *out;
    const bool good = field_in_range(in, f, &n);
    *out = (uint32_t)n;
    return good;
}

/* With `slots`, the request opens a session for each slot of a pool, so its
 * answer is a list. */
static bool read_slots(const struct request_fields *in, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    if (!field_given(in, F_SLOTS)) {
        return !field_given(in, F_POOL) ||
               fields_refuse(in, "pool needs slots");
    }
    if (!read_u32(in, F_SLOTS, &s->slots)) {
        return false;
    }
    if (field_given(in, F_DEVICE) || s->observer ||
        (s->traits & TRAIT_DEVICE_BATON) != 0) {
        return fields_refuse(in,
                             "slots takes no device, device_baton or observer");
    }
    if (strlen(r->tab) > NAME_BYTES_MAX - TAB_SUFFIX_BYTES) {
        return fields_refuse(in, "tab: expected at most %d bytes with slots",
                             NAME_BYTES_MAX - TAB_SUFFIX_BYTES);
    }
    s->traits |= TRAIT_SLOT;
    s->many = true;
    return fields_read_pool(in, s->pool);
}

/* With `role`, the request opens one session, for slot 0 of the pool with that
 * name. `device` then only names the server. */
static bool read_role(const struct request_fields *in, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    if (!field_given(in, F_ROLE)) {
        return !field_given(in, F_ROOM) ||
               fields_refuse(in, "open takes no room without role");
    }
    if (s->slots != 0 || s->partitions != 0 ||
        (s->traits & TRAIT_DEVICE_BATON) != 0) {
        return fields_refuse(in,
                             "role takes no slots, partitions or device_baton");
    }
    if (strlen(r->tab) > NAME_BYTES_MAX - TAB_SUFFIX_BYTES) {
        return fields_refuse(in, "tab: expected at most %d bytes with role",
                             NAME_BYTES_MAX - TAB_SUFFIX_BYTES);
    }
    if (!fields_read_role(in, r)) {
        return false;
    }
    s->traits |= TRAIT_SLOT | TRAIT_ROLE;
    memcpy(s->pool, r->role.name, sizeof s->pool);
    return true;
}

/* With `partitions`, the request opens a worker, which gets a share of the
 * group's partitions instead of its baton. */
static bool read_partitions(const struct request_fields *in,
                            struct session_request *s)
{
    if (!field_given(in, F_PARTITIONS)) {
        return !s->set_weight || fields_refuse(in, "weight needs partitions");
    }
    if (!read_u32(in, F_PARTITIONS, &s->partitions)) {
        return false;
    }
    s->traits |= TRAIT_WORKER;
    return (!field_given(in, F_DEVICE) && !s->observer &&
            (s->traits & (TRAIT_DEVICE_BATON | TRAIT_SLOT)) == 0) ||
           fields_refuse(in,
                         "partitions takes no device, device_baton, observer "
                         "or slots");
}

/* Reads how the session waits for a baton, and how long it may take to stop. */
static bool read_succession(const struct request_fields *in,
                            struct session_request *s)
{
    if (!read_u32(in, F_STOP_MS, &s->stop_ms) ||
        !field_flag(in, F_IN_ORDER, &s->in_order) ||
        !field_flag(in, F_TRY, &s->only_try) ||
        !field_flag(in, F_REPARTITION, &s->repartition) ||
        !field_text(in, F_PROCESS, s->process, sizeof s->process)) {
        return false;
    }
    if (s->partitions == 0 && (s->process[0] != 0 || s->repartition)) {
        return fields_refuse(in, "process and repartition need partitions");
    }
    return !s->only_try || (s->partitions == 0 && !s->observer) ||
           fields_refuse(in, "try takes no partitions or observer");
}

static bool read_open(const struct request_fields *in, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    bool long_right = false;
    bool device_baton = false;
    r->ttl_ms = API_OPEN_TTL_MS_DEFAULT;
    if (!field_in_range(in, F_TTL_MS, &r->ttl_ms) || !field_id(in, &r->id) ||
        !field_name(in, F_TAB, r->tab) ||
        !field_flag(in, F_LONG_RIGHT, &long_right) ||
        !field_flag(in, F_DEVICE_BATON, &device_baton)) {
        return false;
    }
    if (strncmp(r->tab, PLAIN_TAB_PREFIX, strlen(PLAIN_TAB_PREFIX)) == 0) {
        return fields_refuse(
            in,
            "tab: expected a name that doesn't begin with " PLAIN_TAB_PREFIX);
    }
    if (r->device[0] == 0) {
        memcpy(r->device, DEFAULT_DEVICE, sizeof DEFAULT_DEVICE);
    }
    /* An open with only the first release's fields (see is_detailed()) makes a
     * *plain* session, which has no traits. */
    s->traits = (s->detailed ? TRAIT_SEALED : 0u) |
                (long_right ? TRAIT_LONG_RIGHT : 0u) |
                (device_baton ? TRAIT_DEVICE_BATON : 0u);
    /* A plain session always states a priority, which is 0 by default. */
    if (!s->detailed && s->capabilities_n == 0) {
        s->capabilities[s->capabilities_n++] =
            (struct baton_capability){BATON_PRIORITY, 0};
    }
    return read_slots(in, r) && read_partitions(in, s) && read_role(in, r) &&
           read_succession(in, s);
}

/* Reads the state for a successor, and the epochs under which the caller has
 * stopped its work. */
static bool read_handoff(const struct request_fields *in, struct api_request *r)
{
    const bool plain = field_given(in, F_STATE);
    const bool coded = field_given(in, F_STATE_BASE64);
    if ((plain && coded) || ((plain || coded) && r->sessions.many)) {
        return fields_refuse(in, "expected either state or state_base64, and "
                                 "only with one session");
    }
    if (plain) {
        r->data = in->texts[F_STATE];
    }
    if (!field_base64(in, F_STATE_BASE64, r) ||
        !field_number(in, F_EPOCH, &r->epoch) ||
        !field_number(in, F_DEVICE_EPOCH, &r->sessions.device_epoch)) {
        return false;
    }
    /* One epoch can't describe the terms of several batons. */
    const uint32_t traits = r->sessions.named[0].key.traits;
    if (r->op == OP_CLOSE && r->epoch != 0 &&
        (r->sessions.many ||
         (traits & (TRAIT_WORKER | TRAIT_DEVICE_BATON)) != 0)) {
        return fields_refuse(in, "close takes epoch only for one session, "
                                 "without partitions or device_baton");
    }
    return r->op != OP_YIELD || r->epoch != 0 ||
           r->sessions.device_epoch != 0 ||
           fields_refuse(in, "yield needs epoch or device_epoch");
}

static bool read_begun(const struct request_fields *in,
                       struct session_request *s)
{
    if (!field_given(in, F_BEGUN)) {
        return true;
    }
    if ((s->named[0].key.traits & TRAIT_WORKER) == 0) {
        return fields_refuse(
            in, "begun is for a session that was opened with partitions");
    }
    const json_t *all = in->values[F_BEGUN];
    size_t unread_n = json_object_size(all);
    s->begun = calloc(BATON_PARTITIONS_MAX, sizeof *s->begun);
    ASSERT(s->begun != NULL);
    for (uint32_t p = 0; p < BATON_PARTITIONS_MAX && unread_n > 0; p++) {
        char name[12];
        (void)snprintf(name, sizeof name, "%u", p);
        const json_t *epoch = json_object_get(all, name);
        if (epoch != NULL && value_is_number(epoch, &s->begun[p]) &&
            s->begun[p] != 0) {
            unread_n--;
        }
    }
    return (json_is_object(all) && unread_n == 0) ||
           fields_refuse(
               in, "begun: expected an object with epochs by partition number");
}

static bool read_end_reason(const struct request_fields *in,
                            struct session_request *s)
{
    s->end_reason =
        end_reason_find(json_string_value(in->values[F_END_REASON]));
    return field_in_enum(in, F_END_REASON);
}

/* Reads the fields that only a worker with partitions may have. Its answer can
 * list thousands of partitions, so a list of `sessions` must not name a
 * worker. */
static bool read_worker_fields(const struct request_fields *in,
                               struct api_request *r)
{
    struct session_request *s = &r->sessions;
    bool is_worker = false;
    for (uint32_t i = 0; i < s->named_n; i++) {
        is_worker |= (s->named[i].key.traits & TRAIT_WORKER) != 0;
    }
    if (!field_flag(in, F_DETACH, &s->detach) ||
        !field_flag(in, F_FINISHED, &s->finished) || !read_end_reason(in, s) ||
        !read_u32(in, F_PARTITION, &s->partition)) {
        return false;
    }
    if (!is_worker) {
        return (!s->detach && !s->set_weight &&
                !field_given(in, F_PARTITION)) ||
               fields_refuse(in,
                             "partition, weight and detach are for a session "
                             "that was opened with partitions");
    }
    if (s->many) {
        return fields_refuse(in, "sessions: a session with partitions needs a "
                                 "request of its own");
    }
    if (field_given(in, F_PARTITION)) {
        (void)baton_partition_name(s->partition, s->partition_name);
    }
    return (r->op != OP_YIELD && r->op != OP_SAVE) ||
           (field_given(in, F_PARTITION) && r->epoch != 0) ||
           fields_refuse(in, "%s needs partition and epoch for this session",
                         in->operation->name);
}

/* Reads the fields that only `save` and `publish` have. */
static bool read_term_write(const struct request_fields *in,
                            struct api_request *r)
{
    struct session_request *s = &r->sessions;
    const bool is_worker = (s->named[0].key.traits & TRAIT_WORKER) != 0;
    if (!fields_read_sequence(in, r) ||
        !field_flag(in, F_STOPPED, &s->stopped)) {
        return false;
    }
    if (r->epoch == 0) {
        return fields_refuse(in,
                             "epoch: expected the epoch of a leader, not 0");
    }
    if (s->finished && !s->stopped) {
        return fields_refuse(in, "finished needs stopped");
    }
    if (r->op == OP_SAVE) {
        return is_worker || !s->stopped ||
               fields_refuse(in, "stopped needs partition");
    }
    if (field_given(in, F_VALUE)) {
        r->data = in->texts[F_VALUE];
    }
    return !is_worker ||
           fields_refuse(
               in, "publish is for a baton or a slot, not for partitions");
}

/* True if the request uses a field or an operation that the first release
 * lacked. */
static bool is_detailed(const struct request_fields *in, enum request_op op)
{
    for (enum field f = 0; f < F_END; f++) {
        if (field_given(in, f) && f != F_OP && f != F_USER && f != F_DEVICE &&
            f != F_TTL_MS && f != F_PRIORITY && f != F_SESSION) {
            return true;
        }
    }
    return op == OP_UPDATE;
}

bool route_sessions_read(const struct request_fields *in, struct api_request *r)
{
    struct session_request *s = &r->sessions;
    s->detailed = is_detailed(in, r->op);
    s->set_observer = field_given(in, F_OBSERVER);
    s->set_weight = field_given(in, F_WEIGHT);
    s->weight = API_OPEN_WEIGHT_DEFAULT;
    if (!read_capabilities(in, s) || !read_features(in, s) ||
        !field_flag(in, F_OBSERVER, &s->observer) ||
        !read_u32(in, F_WEIGHT, &s->weight)) {
        return false;
    }
    if (r->op == OP_OPEN) {
        return read_open(in, r);
    }
    return read_sessions(in, r) && field_number(in, F_WAIT_MS, &r->wait_ms) &&
           read_handoff(in, r) && read_worker_fields(in, r) &&
           read_begun(in, s) &&
           ((r->op != OP_SAVE && r->op != OP_PUBLISH) ||
            read_term_write(in, r));
}
