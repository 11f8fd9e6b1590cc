/* The fields of /v1/send, /v1/state, /v1/admit and /v1/remove. */
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "client/names/room_names.h"
#include "relay/api/fields.h"
#include "relay/common/json_scan.h"
#include "relay/token/token_base64.h"

#define ID_BYTES_MAX 128
#define WAIT_MAX_MS  60000

/* Other text than a number in its shortest form is hashed, so that an app can
 * use its own ids. */
bool field_id(const struct request_reading *g, uint64_t *out)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes text = json_scan_id(g->values[F_ID], digits);
    const bool padded = text.n > 0 && text.data[0] == '0';
    if (!field_given(g, F_ID) ||
        (!padded && value_is_number(g->values[F_ID], out) && *out != 0)) {
        return true;
    }
    if (text.n == 0 || text.n > ID_BYTES_MAX) {
        return fields_wrong(
            g, "id: expected a string or whole number of 1 to %d bytes",
            ID_BYTES_MAX);
    }
    *out = max_u64(XXH3_64bits(text.data, text.n), 1);
    return true;
}

static bool read_order(const struct request_reading *g, struct api_request *r)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes name = json_scan_id(g->values[F_WRITER], digits);
    if (field_given(g, F_WRITER) != field_given(g, F_SEQUENCE)) {
        return fields_wrong(g, "writer and sequence need each other");
    }
    if (!field_given(g, F_WRITER)) {
        return true;
    }
    if (name.n == 0 || name.n > ID_BYTES_MAX) {
        return fields_wrong(
            g, "writer: expected a string or whole number of 1 to %d bytes",
            ID_BYTES_MAX);
    }
    r->writer = max_u64(XXH3_64bits(name.data, name.n), 1);
    return (value_is_number(g->values[F_SEQUENCE], &r->sequence) &&
            r->sequence > 0 && r->sequence <= INT64_MAX) ||
           fields_wrong(g,
                        "sequence: expected a whole number from 1 to 2^63 - 1");
}

/* Takes both alphabets of RFC 4648, with or without padding. */
static bool decode(struct bytes text, struct api_request *r)
{
    for (int i = 0; i < 2 && text.n > 0 && text.data[text.n - 1] == '='; i++) {
        text.n--;
    }
    uint8_t *url = malloc(text.n + 1);
    r->decoded = malloc(TOKEN_BYTES_OF(text.n));
    ASSERT(url != NULL && r->decoded != NULL);
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.data[i];
        url[i] = c == '+' ? '-' : c == '/' ? '_' : c;
    }
    r->data.data = r->decoded;
    const bool good =
        token_base64_decode((struct bytes){url, text.n}, r->decoded,
                            TOKEN_BYTES_OF(text.n), &r->data.n);
    free(url);
    return good;
}

bool field_base64(const struct request_reading *g, enum field f,
                  struct api_request *r)
{
    const struct bytes text = value_string(g->values[f]);
    return !field_given(g, f) || (text.data != NULL && decode(text, r)) ||
           fields_wrong(g, "%s: expected a string in base64", field_word(f));
}

static bool read_data(const struct request_reading *g, struct api_request *r)
{
    const enum field plain = r->op == OP_SEND ? F_DATA : F_VALUE;
    const enum field coded = r->op == OP_SEND ? F_DATA_BASE64 : F_VALUE_BASE64;
    if (r->op != OP_SEND && r->op != OP_SET) {
        return true;
    }
    /* null is the data itself, unless the other field has some. */
    if (field_given(g, coded) ? field_given(g, plain)
                              : g->texts[plain].data == NULL) {
        return fields_wrong(g, "%s needs either %s or %s",
                            fields_op_word(r->op), field_word(plain),
                            field_word(coded));
    }
    if (!field_given(g, coded)) {
        r->data = g->texts[plain];
        return true;
    }
    return field_base64(g, coded, r);
}

static bool read_message(const struct request_reading *g, struct api_request *r)
{
    const json_t *urgency = g->values[F_URGENCY];
    if (value_is_word(urgency, "urgent")) {
        r->urgency = PB__URGENCY__URGENCY_URGENT;
    } else if (value_is_word(urgency, "bulk")) {
        r->urgency = PB__URGENCY__URGENCY_BULK;
    } else if (field_given(g, F_URGENCY) && !value_is_word(urgency, "normal")) {
        return fields_wrong(g, "urgency: expected urgent, normal or bulk");
    }
    return field_name(g, F_TAB, r->tab) &&
           field_text(g, F_KIND, r->kind, sizeof r->kind);
}

/* Reads the fields that make a message direct. */
static bool read_receiver(const struct request_reading *g,
                          struct api_request *r)
{
    if (value_is_word(g->values[F_TO], "leader")) {
        r->role = PB__TARGET__TARGET_LEADER;
    } else if (value_is_word(g->values[F_TO], "backup")) {
        r->role = PB__TARGET__TARGET_BACKUP;
    } else if (field_given(g, F_TO)) {
        return fields_wrong(g, "to: expected leader or backup");
    }
    const bool waits = field_given(g, F_WAIT_MS);
    if (waits && (!value_is_number(g->values[F_WAIT_MS], &r->wait_ms) ||
                  r->wait_ms == 0 || r->wait_ms > WAIT_MAX_MS)) {
        return fields_wrong(g, "wait_ms: expected 1 to %d", WAIT_MAX_MS);
    }
    if (field_given(g, F_TO) && field_given(g, F_TAB)) {
        return fields_wrong(g, "send takes either to or tab");
    }
    if (r->member[0] != 0 &&
        (waits || field_given(g, F_TO) || field_given(g, F_DEVICE))) {
        return fields_wrong(g,
                            "user in a room means all of that user's devices: "
                            "it goes with none of to, device and wait_ms");
    }
    if (waits && !field_given(g, F_TO) && !field_given(g, F_DEVICE)) {
        return fields_wrong(g, "wait_ms needs one receiver: to or device");
    }
    return r->writer == 0 || (!waits && !field_given(g, F_TO)) ||
           fields_wrong(g, "writer orders only kept messages: it goes with "
                           "neither to nor wait_ms");
}

static bool read_state(const struct request_reading *g, struct api_request *r)
{
    r->conditional = field_given(g, F_IF_REVISION);
    r->leader_only = json_is_true(g->values[F_LEADER_ONLY]);
    if (!field_text(g, r->op == OP_LIST ? F_PREFIX : F_KEY, r->key,
                    sizeof r->key) ||
        !field_number(g, F_IF_REVISION, &r->if_revision) ||
        !field_number(g, F_EPOCH, &r->epoch)) {
        return false;
    }
    if (field_given(g, F_KEY) &&
        (r->key[0] == 0 ||
         strncmp(r->key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0)) {
        return fields_wrong(
            g, "key: expected one that isn't empty and doesn't begin "
               "with " HUB_OWN_KEYS);
    }
    /* The cluster would take 0 for a write without an epoch. */
    if (field_given(g, F_EPOCH) && r->epoch == 0) {
        return fields_wrong(g, "epoch: expected the epoch of a leader, not 0");
    }
    if (field_given(g, F_LEADER_ONLY) &&
        !json_is_boolean(g->values[F_LEADER_ONLY])) {
        return fields_wrong(g, "leader_only: expected true or false");
    }
    return !r->leader_only || r->epoch != 0 ||
           fields_wrong(g, "leader_only needs epoch");
}

bool fields_of_send(const struct request_reading *g, struct api_request *r)
{
    return field_id(g, &r->id) && read_order(g, r) && read_data(g, r) &&
           read_message(g, r) && read_receiver(g, r);
}

bool fields_of_state(const struct request_reading *g, struct api_request *r)
{
    return field_id(g, &r->id) && read_order(g, r) && read_data(g, r) &&
           read_state(g, r);
}

static bool read_rights(const struct request_reading *g, uint32_t *out)
{
    const json_t *list = g->values[F_RIGHTS];
    bool known = true;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const uint32_t right =
            room_right_find(value_string(json_array_get(list, i)));
        known = known && right != 0;
        *out |= right;
    }
    return !field_given(g, F_RIGHTS) || (known && (*out & ROOM_READ) != 0) ||
           fields_wrong(g, "rights: expected a list with read, and any of "
                           "write, send and lead");
}

bool fields_of_admission(const struct request_reading *g, struct api_request *r)
{
    uint32_t rights = 0;
    if (!field_id(g, &r->id) || !read_order(g, r) || !read_rights(g, &rights)) {
        return false;
    }
    room_names_admission(
        (struct room_member){room_of_group(r->user), r->member}, r->key);
    memcpy(r->user, r->member, sizeof r->user);
    r->member[0] = 0;
    char *words = malloc(ROOM_RIGHTS_BYTES);
    ASSERT(words != NULL);
    room_rights_write(rights, words);
    r->decoded = (uint8_t *)words;
    r->data = codec_text(words);
    return true;
}
