#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/client.h"
#include "domain/feature.h"
#include "domain/policy.h"
#include "host/settings/file_json.h"

struct parsed {
    Pb__Policy policy;
    Pb__Weight weights[32];
    Pb__Weight *pointers[32];
    Pb__FeatureWeight features[FEATURE_WEIGHTS_MAX];
    Pb__FeatureWeight *feature_pointers[FEATURE_WEIGHTS_MAX];
    char feature_names[FEATURE_WEIGHTS_MAX][FEATURE_BYTES_MAX + 1];
};

static void set_field(Pb__Policy *policy, const ProtobufCFieldDescriptor *d,
                      uint64_t value)
{
    uint8_t *at = (uint8_t *)policy + d->offset;
    if (d->type == PROTOBUF_C_TYPE_UINT32) {
        uint32_t narrow = (uint32_t)value;
        ASSERT(narrow == value);
        memcpy(at, &narrow, sizeof narrow);
        return;
    }
    ASSERT(d->type == PROTOBUF_C_TYPE_UINT64);
    memcpy(at, &value, sizeof value);
}

static const char *type_name(const json_t *value)
{
    switch (json_typeof(value)) {
    case JSON_OBJECT:
        return "an object";
    case JSON_ARRAY:
        return "an array";
    case JSON_STRING:
        return "a string";
    case JSON_INTEGER:
        return "an integer";
    case JSON_REAL:
        return "a number with a fraction";
    case JSON_TRUE:
    case JSON_FALSE:
        return "true or false";
    case JSON_NULL:
        break;
    }
    return "null";
}

/* Accepts 50, and equal numbers such as 50.0 or 5e1. */
static bool integer_of(const json_t *value, json_int_t *out)
{
    const double real = json_real_value(value);
    if (json_is_integer(value)) {
        *out = json_integer_value(value);
        return true;
    }
    if (!json_is_real(value) || real < -1e15 || real > 1e15 ||
        real != (double)(json_int_t)real) {
        return false;
    }
    *out = (json_int_t)real;
    return true;
}

static bool take_number(Pb__Policy *policy, const ProtobufCFieldDescriptor *d,
                        const json_t *value, char *error, size_t error_bytes)
{
    const struct policy_field *field = policy_field(d->id);
    json_int_t number = 0;
    if (!integer_of(value, &number)) {
        (void)snprintf(error, error_bytes,
                       "%s is %s: it must be an integer from %llu to %llu, or "
                       "0 for its default",
                       d->name, type_name(value),
                       (unsigned long long)field->min,
                       (unsigned long long)field->max);
        return false;
    }
    bool in_range =
        number == 0 || (number > 0 && (uint64_t)number >= field->min &&
                        (uint64_t)number <= field->max);
    if (!in_range) {
        (void)snprintf(error, error_bytes,
                       "%s is %lld: it must be from %llu to %llu, or 0 for its "
                       "default",
                       d->name, (long long)number,
                       (unsigned long long)field->min,
                       (unsigned long long)field->max);
        return false;
    }
    set_field(policy, d, (uint64_t)number);
    return true;
}

/* Returns the key for a name such as "battery". */
static int weight_key(const char *name)
{
    const ProtobufCEnumDescriptor *d = &pb__capability_key__descriptor;
    for (unsigned i = 0; i < d->n_values; i++) {
        if (d->values[i].value != 0 &&
            d->values[i].value <= PB__CAPABILITY_KEY__PRIORITY &&
            strcasecmp(d->values[i].name, name) == 0) {
            return d->values[i].value;
        }
    }
    return 0;
}

static bool take_weights(struct parsed *p, const json_t *object, char *error,
                         size_t error_bytes)
{
    if (!json_is_object(object)) {
        (void)snprintf(error, error_bytes,
                       "weights is %s: it must be an object, such as "
                       "{\"battery\": 2, \"charging\": 50}",
                       type_name(object));
        return false;
    }
    size_t n = 0;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)object, name, value)
    {
        int key = weight_key(name);
        json_int_t weight = 0;
        const bool is_integer = integer_of(value, &weight);
        if (key == 0) {
            (void)snprintf(error, error_bytes,
                           "weights.%.64s isn't a capability: known are "
                           "battery, charging, kind, network, rtt_ms, visible, "
                           "cores, memory_mb, priority",
                           name);
            return false;
        }
        if (!is_integer || weight < -1000 || weight > 1000) {
            (void)snprintf(
                error, error_bytes,
                "weights.%.64s is %s: it must be an integer from -1000 to 1000",
                name, is_integer ? "out of range" : type_name(value));
            return false;
        }
        ASSERT(n < countof(p->weights));
        pb__weight__init(&p->weights[n]);
        p->weights[n].key = (Pb__CapabilityKey)key;
        p->weights[n].weight = (int32_t)weight;
        p->pointers[n] = &p->weights[n];
        n++;
    }
    p->policy.weights = p->pointers;
    p->policy.n_weights = n;
    return true;
}

static bool take_features(struct parsed *p, const json_t *object, char *error,
                          size_t error_bytes)
{
    if (!json_is_object(object) ||
        json_object_size(object) > FEATURE_WEIGHTS_MAX) {
        (void)snprintf(error, error_bytes,
                       "feature_weights must be an object with at most %u "
                       "features, such as {\"print\": 500}",
                       FEATURE_WEIGHTS_MAX);
        return false;
    }
    size_t n = 0;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)object, name, value)
    {
        json_int_t weight = 0;
        if (!feature_is_name(name) || !integer_of(value, &weight) ||
            weight < -POLICY_WEIGHT_MAX || weight > POLICY_WEIGHT_MAX) {
            (void)snprintf(error, error_bytes,
                           "feature_weights.%.64s is invalid: a feature has up "
                           "to 32 letters, digits, '_', '.', ':' or '-', and "
                           "its weight is an integer from -1000 to 1000",
                           name);
            return false;
        }
        pb__feature_weight__init(&p->features[n]);
        p->features[n].name =
            memcpy(p->feature_names[n], name, strlen(name) + 1);
        p->features[n].weight = (int32_t)weight;
        p->feature_pointers[n] = &p->features[n];
        n++;
    }
    p->policy.feature_weights = p->feature_pointers;
    p->policy.n_feature_weights = n;
    return true;
}

static bool take_all(struct parsed *p, const json_t *root, char *error,
                     size_t error_bytes)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)root, name, value)
    {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(
                &pb__policy__descriptor, name);
        bool ok = false;
        if (strcmp(name, "weights") == 0) {
            ok = take_weights(p, value, error, error_bytes);
        } else if (strcmp(name, "feature_weights") == 0) {
            ok = take_features(p, value, error, error_bytes);
        } else if (field != NULL) {
            ok = take_number(&p->policy, field, value, error, error_bytes);
        } else {
            (void)snprintf(error, error_bytes,
                           "%.64s isn't a field of a policy: see "
                           "`baton policy get NAMESPACE` for those there are",
                           name);
        }
        if (!ok) {
            return false;
        }
    }
    return true;
}

/* Puts the line number of the field that `error` begins with in front of it:
 * "line 3: weights.colour isn't ..." */
static void add_line(const char *json, char *error, size_t error_bytes)
{
    char text[BATON_MESSAGE_BYTES];
    char name[80];
    const size_t n = strcspn(error, " ");
    const char *dot = memchr(error, '.', n);
    const char *from = dot == NULL ? error : dot + 1;
    (void)snprintf(name, sizeof name, "\"%.*s\"", (int)(error + n - from),
                   from);
    const char *found = strstr(json, name);
    if (found == NULL) {
        return; /* written with escapes */
    }
    unsigned line = 1;
    for (const char *at = json; at < found; at++) {
        line += *at == '\n';
    }
    (void)snprintf(text, sizeof text, "%s", error);
    (void)snprintf(error, error_bytes, "line %u: %s", line, text);
}

Pb__Policy *policy_parse(const char *json, void **out_memory, char *error,
                         size_t error_bytes)
{
    json_t *root = file_json(codec_text(json), FILE_MAY_QUOTE,
                             (struct file_error){error, error_bytes});
    if (root == NULL) {
        return NULL;
    }
    if (!json_is_object(root)) {
        (void)snprintf(error, error_bytes,
                       "a policy is an object, such as {\"margin\": 50}");
        json_decref(root);
        return NULL;
    }
    struct parsed *p = client_alloc(sizeof *p);
    pb__policy__init(&p->policy);
    /* For these fields 0 means "off", so a missing one needs its default
     * here. */
    p->policy.breaker_moves = POLICY_BREAKER_MOVES;
    p->policy.demote_after_ms = POLICY_DEMOTE_AFTER_MS;
    bool ok = take_all(p, root, error, error_bytes);
    json_decref(root);
    if (!ok) {
        add_line(json, error, error_bytes);
        free(p);
        return NULL;
    }
    *out_memory = p;
    return &p->policy;
}
