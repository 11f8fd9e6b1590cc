#include "domain/status_template.h"

#include <string.h>

#include "baton/v1/types.pb-c.h"
#include "domain/canon.h"
#include "domain/policy.h"

/* The output; one byte is reserved for the NUL. */
struct sink {
    char *out;
    size_t out_bytes;
    size_t n;
};

static void put(struct sink *s, const char *text, size_t n)
{
    ASSERT(s->n < s->out_bytes);
    size_t room = s->out_bytes - 1 - s->n;
    size_t fits = n < room ? n : room;
    if (fits > 0) {
        memcpy(s->out + s->n, text, fits);
    }
    s->n += fits;
}

static void put_number(struct sink *s, int64_t value)
{
    char digits[20]; /* enough for 2^64 - 1, without the sign */
    size_t at = sizeof digits;
    uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    do {
        ASSERT(at > 0);
        digits[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (value < 0) {
        put(s, "-", 1);
    }
    put(s, digits + at, sizeof digits - at);
}

static void put_text(struct sink *s, const char *text)
{
    put(s, text, strlen(text));
}

static void put_policy_field(struct sink *s, int64_t number)
{
    const struct policy_field *field = policy_field(number);
    if (field != NULL) {
        put_text(s, field->name);
        return;
    }
    put_text(s, "number ");
    put_number(s, number);
}

static void put_policy_range(struct sink *s, int64_t number)
{
    const struct policy_field *field = policy_field(number);
    if (field == NULL) {
        put_text(s, "only fields that this version knows");
    } else if (field->unit == NULL) {
        put_text(s, "each capability at most once, with -1000 to 1000 points");
    } else {
        put_number(s, (int64_t)field->min);
        put_text(s, " to ");
        put_number(s, (int64_t)field->max);
        put_text(s, " ");
        put_text(s, field->unit);
        put_text(s, field->zero_is_off ? ", or 0 for off" : "");
    }
}

/* Writes the capability's name: the one in the .proto, in lower case. */
static void put_weight(struct sink *s, int64_t key)
{
    const ProtobufCEnumValue *known = NULL;
    if (key > 0 && key <= INT32_MAX) {
        known = protobuf_c_enum_descriptor_get_value(
            &pb__capability_key__descriptor, (int)key);
    }
    if (known == NULL) {
        put_text(s, "an unknown capability");
        return;
    }
    for (const char *at = known->name; *at != '\0'; at++) {
        bool is_upper = *at >= 'A' && *at <= 'Z';
        char c = is_upper ? (char)(*at - 'A' + 'a') : *at;
        put(s, &c, 1);
    }
}

/* Writes the refused character, if there is one. */
static void put_fault(struct sink *s, int64_t detail)
{
    char text[CANON_FAULT_BYTES];
    if (canon_fault_text(canon_fault_of(detail), text, sizeof text) == 0) {
        put_text(s, "is malformed");
        return;
    }
    put_text(s, "has ");
    put_text(s, text);
}

/* Writes the value for the braces at `at`. Returns their length. */
static size_t put_part(struct sink *s, const char *at, int64_t detail)
{
    static const struct {
        const char *name;
        void (*write)(struct sink *s, int64_t detail);
    } parts[] = {
        {"{}", put_number},
        {"{field}", put_policy_field},
        {"{range}", put_policy_range},
        {"{weight}", put_weight},
        {"{is}", put_fault},
    };
    for (size_t i = 0; i < countof(parts); i++) {
        size_t n = strlen(parts[i].name);
        if (memcmp(at, parts[i].name, min_u64(n, strlen(at))) == 0) {
            parts[i].write(s, detail);
            return n;
        }
    }
    ASSERT(!"a sentence has something else in braces");
    return 0;
}

size_t status_text(enum baton_status status, uint32_t reason, int64_t detail,
                   char *out, size_t out_bytes)
{
    ASSERT(out != NULL);
    ASSERT(out_bytes > 0);
    struct sink s = {out, out_bytes, 0};
    const char *at = status_template(status, reason);
    while (*at != '\0') {
        size_t n = 0;
        while (at[n] != '\0' && at[n] != '{') {
            n++;
        }
        put(&s, at, n);
        at += n;
        if (*at == '{') {
            at += put_part(&s, at, detail);
        }
    }
    out[s.n] = '\0';
    return s.n;
}
