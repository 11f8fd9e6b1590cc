/* canon_test.c - tests domain/canon.h, with one row for each decision in
 * docs/reference/names.md. */
#include "domain/canon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <uninorm.h>

#include <cmocka.h>

#include "proto/protocol.h"
#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

/* The flag of England: a black flag, invisible letters, and an end mark. */
#define TAGS_GBENG "\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067"
#define TAG_END    "\U000e007f"

static struct bytes view(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

/* Returns the canonical form as text, or NULL with the reason in *out_fault. */
static const char *form_of(const char *in, bool is_name,
                           struct canon_fault *out_fault)
{
    static char out[2][NAME_BYTES_MAX + 1];
    static int turn;
    turn = 1 - turn;
    const struct canon_buffer room = {(uint8_t *)out[turn], sizeof out[turn]};
    struct bytes form = is_name ? canon_name(view(in), room, out_fault)
                                : canon_text(view(in), room, out_fault);
    if (form.data == NULL) {
        return NULL;
    }
    memmove(out[turn], form.data, form.n);
    out[turn][form.n] = '\0';
    return out[turn];
}

/* --- names made equal ----------------------------------------------------- */

static const struct {
    const char *in;
    const char *form;
} equal[] = {
    /* accents, composed with their letter or as a separate character */
    {"cafe\u0301", "caf\u00e9"},
    {"caf\u00e9", "caf\u00e9"},
    {"Vie\u0323\u0302t", "Vi\u1ec7t"},
    {"Vie\u0302\u0323t", "Vi\u1ec7t"},
    {"\u1112\u1161\u11ab", "\ud55c"},
    {"\u30ab\u3099", "\u30ac"},
    {"\u212b", "\u00c5"}, /* angstrom sign */
    /* blanks and byte order marks at the ends */
    {"nightly ", "nightly"},
    {"  nightly", "nightly"},
    {"nightly\t", "nightly"},
    {"\nnightly\r\n", "nightly"},
    {"\u00a0nightly\u00a0", "nightly"},
    {"\u2003nightly\u3000", "nightly"},
    {"nightly\u2028", "nightly"},
    {"\ufeffnightly", "nightly"},
    {"\ufeff nightly \ufeff", "nightly"},
    {" caf\u00e9 ", "caf\u00e9"},
    /* unusual blanks inside */
    {"night\u00a0job", "night job"},
    {"night\u202fjob", "night job"},
    {"night\u3000job", "night job"},
    {"night job", "night job"},
    {"night  job", "night  job"},
    /* non-breaking hyphens */
    {"worker\u20110", "worker-0"},
    {"worker\u20100", "worker-0"},
    /* ligatures and Arabic presentation forms */
    {"pro\ufb01le", "profile"},
    {"o\ufb03ce", "office"},
    {"\u01c9eto", "ljeto"},
    {"\ufee3\ufeae\ufea3\ufe92\ufe8e", "\u0645\u0631\u062d\u0628\u0627"},
    {"\u00b5s", "\u03bcs"}, /* a micro sign is a mu */
    /* variation selectors after single characters */
    {"\u2764\ufe0f", "\u2764"},
    {"\u260e\ufe0e", "\u260e"},
    {"1\ufe0f\u20e3", "1\u20e3"},
    {"\u845b\U000e0100", "\u845b"},
    {"a\ufe0f", "a"},
    /* joiners without effect, for example after reh, which never joins the next
     * letter */
    {"\u06a9\u0627\u0631\u200c\u0647\u0627", "\u06a9\u0627\u0631\u0647\u0627"},
    {"\u062e\u0627\u0646\u0647\u200c", "\u062e\u0627\u0646\u0647"},
    {"\u0628\u200d\u0628", "\u0628\u0628"},
    {"\u0645\u06cc\u200c\u200c\u0631", "\u0645\u06cc\u200c\u0631"},
};

static void test_makes_equal(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(equal); i++) {
        struct canon_fault fault;
        const char *form = form_of(equal[i].in, true, &fault);
        assert_non_null(form);
        assert_string_equal(form, equal[i].form);
        form = form_of(equal[i].in, false, &fault);
        assert_string_equal(form, equal[i].form);
    }
}

/* --- names kept as they are ----------------------------------------------- */

static const char *const kept[] = {
    "jobs",
    "Jobs", /* upper case matters */
    "a b",  /* a blank inside */
    "{}\"'\\",
    "\uff4a\uff4f\uff42",       /* full-width letters look different */
    "x\u00b2",                  /* superscript 2 */
    "\u2460",                   /* circled 1 */
    "\u0441\u0430\u0444\u0435", /* Cyrillic letters that look like Latin ones */
    "stra\u00dfe",
    "\u0e19\u0e49\u0e33", /* Thai */
    "\u05e9\u05dc\u05d5\u05dd",
    "\u6771\u4eac",
    /* Persian: a non-joiner separates letters that would join */
    "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
    "\u062e\u0627\u0646\u0647\u200c\u0647\u0627",
    /* Indic: a joiner or non-joiner selects the form of a consonant without a
     * vowel */
    "\u0915\u094d\u200c\u0937",
    "\u0915\u094d\u200d\u0937",
    "\u0dc1\u0dca\u200d\u0dbb\u0dd3",
    "\u09b0\u200d\u09cd\u09af\u09be\u09ac",
    /* emoji: a family, a scientist, a rainbow flag, the flag of England, the
     * flag of a country */
    "\U0001f468\u200d\U0001f469\u200d\U0001f467",
    "\U0001f469\U0001f3fd\u200d\U0001f52c",
    "\U0001f3f3\u200d\U0001f308",
    "\U0001f3f4\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f",
    "\U0001f1eb\U0001f1f7",
    /* Mongolian: a separated vowel, and another form of a letter */
    "\u1828\u180e\u1820",
    "\u182d\u180b\u1820",
};

static void test_keeps(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(kept); i++) {
        struct canon_fault fault;
        const char *form = form_of(kept[i], true, &fault);
        assert_non_null(form);
        assert_string_equal(form, kept[i]);
    }
}

/* --- refused names -------------------------------------------------------- */

static const struct {
    const char *in;
    const char *why;
} refused[] = {
    {"jo\u200bbs", "U+200B ZERO WIDTH SPACE at byte 3"},
    {"jobs\u200b", "U+200B ZERO WIDTH SPACE at byte 5"},
    {" jobs\u200b", "U+200B ZERO WIDTH SPACE at byte 6"},
    {"caf\u00e9\u2060", "U+2060 WORD JOINER at byte 6"},
    {"jo\ufeffbs", "U+FEFF ZERO WIDTH NO-BREAK SPACE at byte 3"},
    {"jo\u00adbs", "U+00AD SOFT HYPHEN at byte 3"},
    {"jo\u200cbs", "U+200C ZERO WIDTH NON-JOINER at byte 3"},
    {"jo\u200dbs", "U+200D ZERO WIDTH JOINER at byte 3"},
    {"jobs\u200d", "U+200D ZERO WIDTH JOINER at byte 5"},
    {"\u200ejobs", "U+200E LEFT-TO-RIGHT MARK at byte 1"},
    {"jobs\u202e", "U+202E RIGHT-TO-LEFT OVERRIDE at byte 5"},
    {"\u2066jobs\u2069", "U+2066 LEFT-TO-RIGHT ISOLATE at byte 1"},
    {"a\u061cb", "U+061C ARABIC LETTER MARK at byte 2"},
    {"a\u034fb", "U+034F COMBINING GRAPHEME JOINER at byte 2"},
    {"a\u2063b", "U+2063 INVISIBLE SEPARATOR at byte 2"},
    {"a\u3164b", "U+3164 HANGUL FILLER at byte 2"},
    {"a\u180eb", "U+180E MONGOLIAN VOWEL SEPARATOR at byte 2"},
    {"a\U000e0067", "U+E0067 TAG LATIN SMALL LETTER G at byte 2"},
    {"\U0001f3f4" TAGS_GBENG, "U+E0067 TAG LATIN SMALL LETTER G at byte 5"},
    {"a\ufff9b", "U+FFF9 INTERLINEAR ANNOTATION ANCHOR at byte 2"},
    {"a\u2028b", "U+2028 LINE SEPARATOR at byte 2"},
    {"a\nb", "U+000A (a control character) at byte 2"},
    {"a\tb", "U+0009 (a control character) at byte 2"},
    {"a\x1b[2J", "U+001B (a control character) at byte 2"},
    {"a\xC2\x85z", "U+0085 (a control character) at byte 2"},
    {"a\xEF\xBF\xBEz", "U+FFFE (no character) at byte 2"},
    {"a\xFF", "malformed UTF-8 at byte 2"},
    {"caf\xE9", "malformed UTF-8 at byte 4"},
    {" \xC3", "malformed UTF-8 at byte 2"},
};

static void test_refuses_by_name(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(refused); i++) {
        struct canon_fault fault;
        char why[CANON_FAULT_BYTES];
        assert_null(form_of(refused[i].in, true, &fault));
        assert_int_equal(canon_fault_text(fault, why, sizeof why),
                         strlen(refused[i].why));
        assert_string_equal(why, refused[i].why);
        assert_null(form_of(refused[i].in, false, &fault));
        fault = canon_fault_of(canon_fault_detail(fault));
        (void)canon_fault_text(fault, why, sizeof why);
        assert_string_equal(why, refused[i].why);
    }
}

static void test_distinguishes_names_from_texts(void **state)
{
    (void)state;
    struct canon_fault fault;
    char why[CANON_FAULT_BYTES];
    assert_null(form_of("a/b", true, &fault));
    (void)canon_fault_text(fault, why, sizeof why);
    assert_string_equal(why, "'/' at byte 2");
    assert_string_equal(form_of("a/b ", false, &fault), "a/b");
    static const char *const empty[] = {"", " ", "\ufeff", "\t\u00a0"};
    for (size_t i = 0; i < countof(empty); i++) {
        assert_null(form_of(empty[i], true, &fault));
        assert_int_equal(canon_fault_text(fault, why, sizeof why), 0);
        assert_string_equal(form_of(empty[i], false, &fault), "");
    }
}

/* Tries each byte at each position, because the code handles eight bytes at a
 * time. */
static void test_ascii(void **state)
{
    (void)state;
    for (size_t at = 0; at < 17; at++) {
        for (int byte = 1; byte < 0x100; byte++) {
            char text[] = "abcdefghijklmnopq";
            struct canon_fault fault;
            text[at] = (char)byte;
            const bool edge = at == 0 || at == 16;
            const bool blank = byte == ' ' || (byte >= '\t' && byte <= '\r');
            const char *form = form_of(text, true, &fault);
            if (edge && blank) {
                assert_int_equal(strlen(form), 16);
            } else if (byte < 0x20 || byte >= 0x7F || byte == '/') {
                assert_null(form);
                assert_int_equal(fault.at, at + 1);
            } else {
                assert_string_equal(form, text);
            }
        }
    }
}

/* --- limits --------------------------------------------------------------- */

/* Returns `before`, n times `text`, and `after`. */
static const char *repeat(const char *before, const char *text, size_t n,
                          const char *after)
{
    static char out[8192];
    size_t at = 0;
    out[0] = '\0';
    at += (size_t)snprintf(out, sizeof out, "%s", before);
    for (size_t i = 0; i < n; i++) {
        at += (size_t)snprintf(out + at, sizeof out - at, "%s", text);
    }
    (void)snprintf(out + at, sizeof out - at, "%s", after);
    return out;
}

static void test_counts_the_form(void **state)
{
    (void)state;
    struct canon_fault fault;
    assert_non_null(form_of(repeat("", "a", 128, ""), true, &fault));
    assert_null(form_of(repeat("", "a", 129, ""), true, &fault));
    assert_int_equal(fault.point, 0);
    /* 64 letters of 2 bytes, given as 192 bytes */
    assert_non_null(form_of(repeat("", "e\u0301", 64, ""), true, &fault));
    assert_null(form_of(repeat("", "e\u0301", 65, ""), true, &fault));
    assert_int_equal(fault.point, 0);
    assert_non_null(form_of(repeat("a", " ", 4000, ""), true, &fault));
    assert_null(form_of(repeat("a", " ", 4000, "b"), true, &fault));
    /* Accents on one letter. */
    assert_non_null(form_of(repeat("x", "\u0323", 30, ""), true, &fault));
    assert_null(form_of(repeat("x", "\u0323", 31, ""), true, &fault));
    assert_int_equal(fault.point, 0x323);
    assert_non_null(form_of(repeat("", "\u0344", 15, ""), true, &fault));
}

static uint64_t random_next(uint64_t *state)
{
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    return *state;
}

static void check_form(struct bytes in)
{
    uint8_t once[NAME_BYTES_MAX + 1];
    uint8_t twice[NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    const struct bytes form =
        canon_name(in, (struct canon_buffer){once, sizeof once}, &fault);
    if (form.data == NULL) {
        return;
    }
    assert_in_range(form.n, 1, NAME_BYTES_MAX);
    assert_true(utf8_is_name(form, NAME_BYTES_MAX));
    const struct bytes again =
        canon_name(form, (struct canon_buffer){twice, sizeof twice}, &fault);
    assert_int_equal(again.n, form.n);
    assert_memory_equal(again.data, form.data, form.n);
}

/* Combines characters that interact in the canonical form. */
static void test_form_of_a_form_is_itself(void **state)
{
    (void)state;
    static const char *const parts[] = {
        "a",      "e",          " ",        "-",          "/",
        "\u00e9", "\u0301",     "\u0323",   "\u0338",     "\u0344",
        "\u00a0", "\u200b",     "\u200c",   "\u200d",     "\u200c",
        "\u200d", "\ufe0f",     "\ufeff",   "\u0915",     "\u094d",
        "\u093c", "\u0dd9",     "\u0dca",   "\u0dbb",     "\u0627",
        "\u0628", "\u0631",     "\u064b",   "\u0653",     "\u0654",
        "\u06cc", "\u1112",     "\u1161",   "\u11ab",     "\uac00",
        "\u1820", "\u180b",     "\u180e",   "\U0001f468", "\U0001f3fd",
        "\u2764", "\U0001f3f4", TAGS_GBENG, TAG_END,      "\ufb01",
        "\ufedf", "\ufefb",     "\u17ca",   "\u0958",     "\u2011",
        "\u3099", "\u30ab",     "\u2126",   "\U0001d15e", "\n",
    };
    uint64_t seed = 0x9E3779B97F4A7C15ull;
    for (int run = 0; run < 50000; run++) {
        char text[512];
        size_t at = 0;
        const uint64_t n = 1 + random_next(&seed) % 12;
        for (uint64_t i = 0; i < n; i++) {
            const char *part = parts[random_next(&seed) % countof(parts)];
            at += (size_t)snprintf(text + at, sizeof text - at, "%s", part);
        }
        check_form(view(text));
    }
}

/* Tries every character alone and between letters. The fast check must agree
 * with the full algorithm. */
static void test_every_character(void **state)
{
    (void)state;
    /* After U+20000 come ideographs, then only selectors and tags. */
    for (uint32_t point = 0x80; point < 0xE1000;
         point += point < 0x20000 || point >= 0xE0000 ? 1 : 0x1000) {
        char text[16];
        uint8_t letters[16];
        uint8_t composed[64];
        if (point >= 0xD800 && point < 0xE000) {
            continue;
        }
        int n = 0;
        if (point < 0x800) {
            n = snprintf(text, sizeof text, "%c%c", (int)(0xC0 | point >> 6),
                         (int)(0x80 | (point & 63)));
        } else if (point < 0x10000) {
            n = snprintf(text, sizeof text, "%c%c%c", (int)(0xE0 | point >> 12),
                         (int)(0x80 | (point >> 6 & 63)),
                         (int)(0x80 | (point & 63)));
        } else {
            n = snprintf(
                text, sizeof text, "%c%c%c%c", (int)(0xF0 | point >> 18),
                (int)(0x80 | (point >> 12 & 63)),
                (int)(0x80 | (point >> 6 & 63)), (int)(0x80 | (point & 63)));
        }
        struct canon_fault fault;
        check_form(view(text));
        const char *form = form_of(text, true, &fault);
        if (form == NULL || strcmp(form, text) != 0) {
            continue;
        }
        size_t composed_n = sizeof composed;
        const uint8_t *made = u8_normalize(UNINORM_NFC, (uint8_t *)text,
                                           (size_t)n, composed, &composed_n);
        assert_ptr_equal(made, composed);
        assert_int_equal(composed_n, n);
        assert_memory_equal(composed, text, (size_t)n);
        n = snprintf((char *)letters, sizeof letters, "a%sb", text);
        assert_true(n > 2);
        check_form((struct bytes){letters, (size_t)n});
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_makes_equal),
        cmocka_unit_test(test_keeps),
        cmocka_unit_test(test_refuses_by_name),
        cmocka_unit_test(test_ascii),
        cmocka_unit_test(test_distinguishes_names_from_texts),
        cmocka_unit_test(test_counts_the_form),
        cmocka_unit_test(test_form_of_a_form_is_itself),
        cmocka_unit_test(test_every_character),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
