#include "domain/canon.h"

#include <stdio.h>
#include <string.h>
#include <unictype.h>
#include <uniname.h>
#include <uninorm.h>
#include <unistr.h>

#include "proto/protocol.h"
#include "util/text/utf8.h"

/* Longer input can't become a valid name or key: accents, joiners and selectors
 * make a character at most four times as long. */
#define GIVEN_BYTES_MAX 1024u
/* NFC makes text at most three times as long, and so does splitting
 * ligatures. */
#define FORM_BYTES_MAX (3 * GIVEN_BYTES_MAX)
/* Each round but the last changes something. More than two are rare. */
#define ROUNDS_MAX 8u
/* Accents on one letter: Unicode's Stream-Safe Text Format (UAX 15).
 * u8_normalize() allocates memory only for more than 64. */
#define MARKS_MAX 30u

#define BOM        0xFEFFu
#define JOINER     0x200Du
#define NON_JOINER 0x200Cu
#define BLACK_FLAG 0x1F3F4u
#define TAG_FIRST  0xE0020u
#define TAG_CANCEL 0xE007Fu

struct form {
    uint8_t data[FORM_BYTES_MAX];
    size_t n;
};

/* The treatment of a character. */
enum char_fate {
    FATE_KEEP,
    FATE_DROP,
    FATE_BLANK, /* replaced by a space */
    FATE_PARTS, /* replaced by the letters that it consists of */
    FATE_REFUSE,
};

/* The position of a round in its text. */
struct canon_position {
    uint32_t before; /* the last character kept; 0: none */
    uint32_t letter; /* the last one that isn't an accent */
    uint32_t point;
    struct bytes rest; /* after `point` */
    bool has_slash;    /* '/' is allowed */
};

static bool is_in(uint32_t point, uint32_t first, uint32_t last)
{
    return point - first <= last - first;
}

/* --- names that are certainly canonical ----------------------------------- */

/* Letters that never depend on their neighbours. Most names have no others.
 * canon_test.c compares the result with the full algorithm. */
static bool is_plain_letter(uint32_t point)
{
    static const struct {
        uint32_t first;
        uint32_t last;
    } plain[] = {
        {0xC0, 0x131},    {0x134, 0x148},     {0x14A, 0x1C3},
        {0x388, 0x3CE},   {0x400, 0x482},     {0x48A, 0x52F},
        {0x5D0, 0x5EA},   {0x621, 0x64A},     {0x904, 0x939},
        {0x93E, 0x950},   {0xE01, 0xE37},     {0xE40, 0xE47},
        {0x3041, 0x3096}, {0x30A1, 0x30FA},   {0x4E00, 0x9FFF},
        {0xAC00, 0xD7A3}, {0x1F600, 0x1F64F},
    };
    for (size_t i = 0; i < countof(plain); i++) {
        if (is_in(point, plain[i].first, plain[i].last)) {
            return true;
        }
    }
    return false;
}

static bool is_canonical(struct bytes in, bool has_slash)
{
    if (in.n == 0 || in.data[0] == ' ' || in.data[in.n - 1] == ' ') {
        return in.n == 0;
    }
    if (utf8_is_ascii_name(in)) {
        return true;
    }
    while (in.n > 0) {
        uint32_t point = in.data[0];
        size_t n = 1;
        if (point >= 0x80) {
            n = utf8_next(in, &point);
            if (n == 0 || !is_plain_letter(point)) {
                return false;
            }
        } else if (point < 0x20 || point == 0x7F ||
                   (point == '/' && !has_slash)) {
            return false;
        }
        in.data += n;
        in.n -= n;
    }
    return true;
}

/* --- invisible characters ------------------------------------------------- */

static bool is_mongolian(uint32_t point)
{
    return is_in(point, 0x1820, 0x18AA);
}

/* In Indic scripts: no vowel follows, so the next letter may join this one. */
static bool is_virama(uint32_t point)
{
    return uc_combining_class(point) == UC_CCC_VR;
}

/* Returns the next character that affects joining; 0: none. */
static uint32_t letter_in(struct bytes rest)
{
    uint32_t point = 0;
    size_t n = 0;
    while (rest.n > 0 && (n = utf8_next(rest, &point)) > 0) {
        if (point != JOINER && point != NON_JOINER &&
            uc_joining_type(point) != UC_JOINING_TYPE_T) {
            return point;
        }
        rest.data += n;
        rest.n -= n;
    }
    return 0;
}

static bool is_joined_emoji(const struct canon_position *p)
{
    uint32_t after = 0;
    return p->point == JOINER && p->rest.n > 0 &&
           utf8_next(p->rest, &after) > 0 &&
           uc_is_property_extended_pictographic(after) &&
           (uc_is_property_extended_pictographic(p->before) ||
            uc_is_property_emoji_modifier(p->before) ||
            p->before == TAG_CANCEL);
}

static bool is_indic_joiner(const struct canon_position *p)
{
    uint32_t after = 0;
    if (is_virama(p->before)) {
        return true;
    }
    if (p->point == NON_JOINER) {
        return is_in(p->before, 0x17C9, 0x17CA); /* Khmer's register shifters */
    }
    return p->rest.n > 0 && utf8_next(p->rest, &after) > 0 && is_virama(after);
}

/* Arabic, Syriac, Mongolian and other scripts join letters automatically. Keeps
 * a joiner that changes this, and drops one that doesn't. */
static enum char_fate joiner_fate(const struct canon_position *p)
{
    if (p->before == JOINER || p->before == NON_JOINER) {
        return FATE_DROP;
    }
    if (is_joined_emoji(p) || is_indic_joiner(p)) {
        return FATE_KEEP;
    }
    const int left = uc_joining_type(p->letter);
    const int right = uc_joining_type(letter_in(p->rest));
    const bool forth = left == UC_JOINING_TYPE_D || left == UC_JOINING_TYPE_L ||
                       left == UC_JOINING_TYPE_C;
    const bool back = right == UC_JOINING_TYPE_D ||
                      right == UC_JOINING_TYPE_R || right == UC_JOINING_TYPE_C;
    if (p->point == NON_JOINER ? forth && back : forth != back) {
        return FATE_KEEP;
    }
    const bool is_cursive =
        left != UC_JOINING_TYPE_U || right != UC_JOINING_TYPE_U;
    return is_cursive ? FATE_DROP : FATE_REFUSE;
}

/* The flags of England, Scotland and Wales are a black flag followed by
 * invisible letters. Returns their size, or 0 for anything else. */
static size_t flag_bytes(uint32_t point, struct bytes rest)
{
    static const char *const flags[] = {"gbeng", "gbsct", "gbwls"};
    for (size_t i = 0; point == BLACK_FLAG && i < countof(flags); i++) {
        struct bytes at = rest;
        uint32_t tag = 0;
        size_t n = 0;
        size_t same = 0;
        while (at.n > 0 && (n = utf8_next(at, &tag)) > 0 && same < 5 &&
               tag == TAG_FIRST - 0x20 + (uint8_t)flags[i][same]) {
            at.data += n;
            at.n -= n;
            same++;
        }
        if (same == 5 && n > 0 && tag == TAG_CANCEL) {
            return rest.n - at.n + n;
        }
    }
    return 0;
}

static enum char_fate hidden_fate(const struct canon_position *p)
{
    uint32_t after = 0;
    if (p->point == JOINER || p->point == NON_JOINER) {
        return joiner_fate(p);
    }
    if (uc_is_property_variation_selector(p->point)) {
        /* In other scripts they choose between pictures of one character. */
        return is_in(p->point, 0x180B, 0x180F) && is_mongolian(p->before)
                   ? FATE_KEEP
                   : FATE_DROP;
    }
    if (p->point == 0x180E && is_mongolian(p->before) && p->rest.n > 0 &&
        utf8_next(p->rest, &after) > 0 && is_mongolian(after)) {
        return FATE_KEEP;
    }
    return FATE_REFUSE;
}

/* --- characters that look like others ------------------------------------- */

/* Ligatures, and the four forms of Arabic letters that PDF files contain. They
 * look like the plain letters. */
static bool is_ligature(uint32_t point)
{
    return is_in(point, 0x132, 0x133) || is_in(point, 0x1C4, 0x1CC) ||
           is_in(point, 0x1F1, 0x1F3) || is_in(point, 0xFB00, 0xFB06) ||
           is_in(point, 0xFB13, 0xFB17) || is_in(point, 0xFB50, 0xFBB1) ||
           is_in(point, 0xFBD3, 0xFC5D) || is_in(point, 0xFC64, 0xFCF1) ||
           is_in(point, 0xFCF5, 0xFD3D) || is_in(point, 0xFD50, 0xFDC7) ||
           is_in(point, 0xFE80, 0xFEFC) || point == 0x587 || point == 0xB5;
}

static bool is_blank(uint32_t point)
{
    return point == 0x2800 || uc_is_property_white_space(point);
}

static bool is_control(uint32_t point)
{
    return point < 0x20 || is_in(point, 0x7F, 0x9F) ||
           is_in(point, 0x2028, 0x2029);
}

static bool is_hyphen(uint32_t point)
{
    return is_in(point, 0x2010, 0x2011);
}

static enum char_fate fate_of(const struct canon_position *p)
{
    if (is_control(p->point) || (p->point == '/' && !p->has_slash) ||
        is_in(p->point, 0xFFF9, 0xFFFB) ||
        uc_is_property_not_a_character(p->point)) {
        return FATE_REFUSE;
    }
    if (is_blank(p->point)) {
        return FATE_BLANK;
    }
    if (uc_is_property_default_ignorable_code_point(p->point)) {
        return hidden_fate(p);
    }
    return is_ligature(p->point) || is_hyphen(p->point) ? FATE_PARTS
                                                        : FATE_KEEP;
}

/* --- a round -------------------------------------------------------------- */

static void put(struct form *f, const uint8_t *data, size_t n)
{
    ASSERT(f->n + n <= sizeof f->data);
    memcpy(f->data + f->n, data, n);
    f->n += n;
}

static void put_point(struct form *f, uint32_t point)
{
    uint8_t bytes[6];
    const int n = u8_uctomb(bytes, point, sizeof bytes);
    ASSERT(n > 0);
    put(f, bytes, (size_t)n);
}

static void put_parts(struct form *f, uint32_t point)
{
    ucs4_t parts[UC_DECOMPOSITION_MAX_LENGTH];
    int tag = 0;
    if (is_hyphen(point)) {
        put_point(f, '-');
        return;
    }
    const int n = uc_decomposition(point, &tag, parts);
    if (n <= 0) {
        put_point(f, point); /* not assigned in Unicode yet */
    }
    for (int i = 0; i < n; i++) {
        put_point(f, parts[i]);
    }
}

/* Removes spaces and byte order marks around a name, which files, forms and
 * keyboards add. */
static struct bytes trim(struct bytes in)
{
    uint32_t point = 0;
    size_t n = 0;
    while (in.n > 0 && (n = utf8_next(in, &point)) > 0 &&
           (is_blank(point) || point == BOM)) {
        in.data += n;
        in.n -= n;
    }
    for (size_t at = in.n; at > 0;) {
        at--;
        n = utf8_next((struct bytes){in.data + at, in.n - at}, &point);
        if (n == in.n - at) {
            if (!is_blank(point) && point != BOM) {
                break;
            }
            in.n = at;
        } else if (in.n - at >= 4) {
            break; /* malformed */
        }
    }
    return in;
}

/* Copies the character at p->point, or its replacement. */
static enum char_fate take(struct canon_position *p, const uint8_t *data,
                           size_t n, struct form *out)
{
    const size_t flag_n = flag_bytes(p->point, p->rest);
    const enum char_fate fate = fate_of(p);
    switch (fate) {
    case FATE_KEEP:
        put(out, data, n + flag_n);
        p->before = flag_n > 0 ? TAG_CANCEL : p->point;
        p->rest.data += flag_n;
        p->rest.n -= flag_n;
        break;
    case FATE_PARTS:
        put_parts(out, p->point);
        p->before = p->point;
        break;
    case FATE_BLANK:
        put_point(out, ' ');
        p->before = ' ';
        break;
    case FATE_DROP:
    case FATE_REFUSE:
        return fate;
    }
    if (uc_joining_type(p->point) != UC_JOINING_TYPE_T) {
        p->letter = p->point;
    }
    return fate;
}

/* Applies all rules except composing accents. On failure, returns false and
 * sets *fault to the character and its position in `in`. */
static bool replace(struct bytes in, bool has_slash, struct form *out,
                    struct canon_fault *fault)
{
    struct canon_position p = {.rest = in, .has_slash = has_slash};
    uint32_t marks_n = 0;
    out->n = 0;
    while (p.rest.n > 0) {
        const uint8_t *at = p.rest.data;
        const uint32_t place = (uint32_t)(at - in.data) + 1;
        const size_t n = utf8_next(p.rest, &p.point);
        if (n == 0) {
            *fault = (struct canon_fault){CANON_MALFORMED, place};
            return false;
        }
        p.rest.data += n;
        p.rest.n -= n;
        marks_n = uc_combining_class(p.point) == 0 ? 0 : marks_n + 1;
        if (marks_n > MARKS_MAX || take(&p, at, n, out) == FATE_REFUSE) {
            *fault = (struct canon_fault){p.point, place};
            return false;
        }
    }
    return true;
}

static void compose(const struct form *in, struct form *out)
{
    out->n = sizeof out->data;
    const uint8_t *made =
        u8_normalize(UNINORM_NFC, in->data, in->n, out->data, &out->n);
    ASSERT(made == out->data); /* it had enough room, so it allocated nothing */
}

/* Returns the first position of a character that a later round refused. */
static uint32_t place_of(struct bytes in, uint32_t fault)
{
    uint32_t point = 0;
    size_t n = 0;
    for (size_t at = 0; at < in.n; at += n) {
        n = utf8_next((struct bytes){in.data + at, in.n - at}, &point);
        ASSERT(n > 0); /* the first round checked the text */
        if (point == fault) {
            return (uint32_t)at + 1;
        }
    }
    return 0;
}

static bool is_same(const struct form *a, struct bytes b)
{
    return a->n == b.n && (b.n == 0 || memcmp(a->data, b.data, b.n) == 0);
}

/* Repeats until nothing changes: dropping a character can combine an accent
 * with its letter, which can affect their neighbours. */
static bool canonicalize(struct bytes in, bool has_slash, struct form *out,
                         struct canon_fault *fault)
{
    struct form replaced;
    const struct bytes given = in;
    for (uint32_t round = 0; round < ROUNDS_MAX; round++) {
        const struct bytes kept = trim(in);
        if (kept.n > GIVEN_BYTES_MAX) {
            break;
        }
        if (!replace(kept, has_slash, &replaced, fault)) {
            fault->at = round > 0
                            ? place_of(given, fault->point)
                            : fault->at + (uint32_t)(kept.data - given.data);
            return false;
        }
        const bool kept_all = is_same(&replaced, in);
        compose(&replaced, out);
        in = (struct bytes){out->data, out->n};
        if (kept_all && is_same(&replaced, in)) {
            return true;
        }
    }
    *fault = (struct canon_fault){0};
    return false;
}

/* A separate function, because it needs several KiB of stack and few names need
 * it. */
static __attribute__((noinline)) struct bytes
make(struct bytes in, bool has_slash, struct canon_buffer room,
     struct canon_fault *out_fault)
{
    struct form form;
    if (!canonicalize(in, has_slash, &form, out_fault) || form.n >= room.n) {
        return (struct bytes){NULL, 0};
    }
    memcpy(room.data, form.data, form.n);
    room.data[form.n] = '\0';
    return (struct bytes){room.data, form.n};
}

bool canon_is_plain(struct bytes in)
{
    return in.n > 0 && in.n <= NAME_BYTES_MAX && is_canonical(in, false);
}

struct bytes canon_name(struct bytes in, struct canon_buffer room,
                        struct canon_fault *out_fault)
{
    ASSERT(room.data != NULL && room.n > 0);
    ASSERT_IMPLIES(in.n > 0, in.data != NULL);
    *out_fault = (struct canon_fault){0};
    if (in.n > 0 && in.n < room.n && is_canonical(in, false)) {
        return in;
    }
    struct bytes form = make(in, false, room, out_fault);
    if (form.n == 0) {
        form.data = NULL;
    }
    ASSERT_IMPLIES(form.data != NULL, utf8_is_name(form, room.n - 1));
    return form;
}

struct bytes canon_text(struct bytes in, struct canon_buffer room,
                        struct canon_fault *out_fault)
{
    ASSERT(room.data != NULL && room.n > 0);
    ASSERT_IMPLIES(in.n > 0, in.data != NULL);
    *out_fault = (struct canon_fault){0};
    if (in.n < room.n && is_canonical(in, true)) {
        return in;
    }
    const struct bytes form = make(in, true, room, out_fault);
    ASSERT_IMPLIES(form.data != NULL, utf8_is_text(form, room.n - 1));
    return form;
}

/* --- faults --------------------------------------------------------------- */

int64_t canon_fault_detail(struct canon_fault fault)
{
    return (int64_t)fault.at << 32 | (int64_t)fault.point;
}

struct canon_fault canon_fault_of(int64_t detail)
{
    return (struct canon_fault){.point = (uint32_t)detail,
                                .at = (uint32_t)((uint64_t)detail >> 32)};
}

size_t canon_fault_text(struct canon_fault fault, char *out, size_t out_bytes)
{
    char name[UNINAME_MAX];
    ASSERT(out_bytes >= CANON_FAULT_BYTES);
    out[0] = '\0';
    if (fault.point == 0) {
        return 0;
    }
    int n = 0;
    if (fault.point == CANON_MALFORMED) {
        n = snprintf(out, out_bytes, "malformed UTF-8");
    } else if (fault.point == '/') {
        n = snprintf(out, out_bytes, "'/'");
    } else if (unicode_character_name(fault.point, name) != NULL) {
        n = snprintf(out, out_bytes, "U+%04X %s", fault.point, name);
    } else {
        n = snprintf(out, out_bytes, "U+%04X (%s)", fault.point,
                     is_control(fault.point) ? "a control character"
                                             : "no character");
    }
    ASSERT(n > 0);
    if (fault.at > 0) {
        n += snprintf(out + n, out_bytes - (size_t)n, " at byte %u", fault.at);
    }
    ASSERT((size_t)n < out_bytes);
    return (size_t)n;
}
