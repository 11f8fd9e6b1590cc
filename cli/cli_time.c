#include "cli/cli_time.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "domain/period.h"
#include "util/text/digits.h"
#include "util/text/span.h"
#include "util/text/value.h"

#define DIGITS "0123456789"
/* Far beyond any history. */
#define AGE_MAX_MS (1000000 * PERIOD_DAY_MS)

/* Copies the text without the blanks and quotes around it. */
static bool trim(const char *text, char out[VALUE_BYTES_MAX + 1])
{
    const struct bytes in = {(const uint8_t *)text, strlen(text)};
    size_t n = 0;
    return in.n <= VALUE_BYTES_MAX &&
           value_plain(in, VALUE_ONE, out, &n) == NULL;
}

/* Each take_ function moves *at past what it accepts. */

static bool take_word(const char **at, const char *word)
{
    const char *from = *at + strspn(*at, " ");
    const bool found =
        word[0] != '\0' && strncasecmp(from, word, strlen(word)) == 0;
    *at = found ? from + strlen(word) : *at;
    return found;
}

/* Returns -1 if no digit follows. */
static int take_number(const char **at, int digits_max)
{
    int number = -1;
    for (; digits_max > 0 && **at >= '0' && **at <= '9'; digits_max--) {
        number = (number < 0 ? 0 : number * 10) + *(*at)++ - '0';
    }
    return number;
}

/* Reads "90m", "-1h", "1 hour ago" or "an hour ago", in any case. */
static bool read_age(const char *text, uint64_t *out_ms)
{
    char span[VALUE_BYTES_MAX + 1];
    size_t n = 0;
    if (take_word(&text, "an ") || take_word(&text, "a ")) {
        span[n++] = '1';
    } else {
        (void)take_word(&text, "-");
    }
    for (; *text != '\0'; text++) {
        span[n++] = (char)(tolower)((unsigned char)*text);
    }
    span[n] = '\0';
    const size_t ago_n = strlen("ago");
    if (n > ago_n && strcmp(span + n - ago_n, "ago") == 0) {
        span[n - ago_n] = '\0';
    }
    return span_read(span, AGE_MAX_MS, out_ms) && strcmp(span, "0") != 0;
}

/* Reads seconds or milliseconds since 1970. The lengths cover the years from
 * 2001 on, so that no shorter number is mistaken for one. */
static bool read_timestamp(const char *text, struct typed_time *out)
{
    text += text[0] == '@';
    const struct bytes whole = {(const uint8_t *)text, strspn(text, DIGITS)};
    const char *rest = text + whole.n;
    const bool in_seconds = whole.n == 10;
    uint64_t number = 0;
    if (in_seconds && *rest == '.') {
        rest += 1 + strspn(rest + 1, DIGITS);
    }
    if ((!in_seconds && whole.n != 13) || *rest != '\0' ||
        !decimal_read_bytes(whole, UINT64_MAX, &number)) {
        return false;
    }
    *out = (struct typed_time){in_seconds ? number * 1000 : number, 1000};
    return number > 0;
}

bool cli_time_duration(const char *text, uint64_t max_ms, uint64_t *out_ms)
{
    char plain[VALUE_BYTES_MAX + 1];
    return trim(text, plain) && span_read(plain, max_ms, out_ms);
}

static bool take_date(const char **at, struct tm *out)
{
    const char *rest = *at;
    struct tm date = {.tm_year = take_number(&rest, 4) - 1900};
    date.tm_mon = take_word(&rest, "-") ? take_number(&rest, 2) - 1 : -1;
    date.tm_mday = take_word(&rest, "-") ? take_number(&rest, 2) : -1;
    struct tm normal = date;
    if (timegm(&normal) < 0 || normal.tm_mon != date.tm_mon) {
        return false;
    }
    (void)take_word(&rest, "T");
    *at = rest;
    *out = date;
    return true;
}

static bool take_clock(const char **at, struct tm *t, uint64_t *out_length_ms)
{
    *at += strspn(*at, " ");
    t->tm_hour = take_number(at, 2);
    const bool has_minutes = take_word(at, ":");
    t->tm_min = has_minutes ? take_number(at, 2) : 0;
    *out_length_ms = 60000;
    if (take_word(at, ":")) {
        t->tm_sec = take_number(at, 2);
        *out_length_ms = 1000;
        if (take_word(at, ".")) {
            (void)take_number(at, 9);
        }
    }
    const bool pm = take_word(at, "pm");
    if (pm || take_word(at, "am")) {
        if (t->tm_hour < 1 || t->tm_hour > 12) {
            return false;
        }
        t->tm_hour = t->tm_hour % 12 + (pm ? 12 : 0);
    } else if (!has_minutes) {
        return false;
    }
    return (unsigned)t->tm_hour < 24 && (unsigned)t->tm_min < 60 &&
           (unsigned)t->tm_sec < 60;
}

/* False: the zone is the local one. Its name may follow, as we print it. */
static bool take_zone(const char **at, time_t *out_offset_s)
{
    const char *rest = *at;
    const bool west = take_word(&rest, "-");
    if (west || take_word(&rest, "+")) {
        const int hours = take_number(&rest, 2);
        (void)take_word(&rest, ":");
        const int minutes = *rest == '\0' ? 0 : take_number(&rest, 2);
        *out_offset_s = (west ? -60 : 60) * (hours * 60 + minutes);
        *at = (unsigned)hours < 24 && (unsigned)minutes < 60 ? rest : *at;
        return true;
    }
    if (take_word(at, "UTC") || take_word(at, "Z")) {
        return true;
    }
    tzset();
    (void)(take_word(at, tzname[1]) || take_word(at, tzname[0]));
    return false;
}

static time_t seconds_of(struct tm t, bool has_zone, time_t offset_s)
{
    t.tm_isdst = -1;
    return has_zone ? timegm(&t) - offset_s : mktime(&t);
}

bool cli_time_read(const char *text, uint64_t now_ms, struct typed_time *out)
{
    char plain[VALUE_BYTES_MAX + 1];
    uint64_t age_ms = 0;
    if (!trim(text, plain)) {
        return false;
    }
    text = plain;
    if (strcasecmp(text, "now") == 0 || read_age(text, &age_ms)) {
        *out = (struct typed_time){now_ms - min_u64(age_ms, now_ms - 1), 1000};
        return true;
    }
    if (read_timestamp(text, out)) {
        return true;
    }
    struct tm t = {0};
    const bool has_date = take_date(&text, &t);
    const bool yesterday = !has_date && take_word(&text, "yesterday");
    const bool has_day = has_date || yesterday || take_word(&text, "today");
    uint64_t length_ms = PERIOD_DAY_MS;
    if ((!has_day || *text != '\0') && !take_clock(&text, &t, &length_ms)) {
        return false;
    }
    time_t offset_s = 0;
    const bool has_zone = take_zone(&text, &offset_s);
    const time_t now_s = (time_t)(now_ms / 1000);
    if (!has_date) {
        struct tm today = {0};
        const time_t there_s = now_s + offset_s;
        (void)(has_zone ? gmtime_r(&there_s, &today)
                        : localtime_r(&now_s, &today));
        t.tm_year = today.tm_year;
        t.tm_mon = today.tm_mon;
        t.tm_mday = today.tm_mday - yesterday;
    }
    t.tm_mday -= !has_day && seconds_of(t, has_zone, offset_s) > now_s;
    const time_t seconds = seconds_of(t, has_zone, offset_s);
    if (*text != '\0' || seconds <= 0) {
        return false;
    }
    *out = (struct typed_time){(uint64_t)seconds * 1000, length_ms};
    return true;
}

struct time_text cli_time_local(uint64_t wall_ms, enum time_form form)
{
    struct time_text out = {"?"};
    struct tm t;
    const time_t seconds = (time_t)(wall_ms / 1000);
    if (localtime_r(&seconds, &t) != NULL) {
        (void)strftime(out.text, sizeof out.text,
                       form == TIME_CLOCK ? "%T"
                       : form == TIME_DAY ? "%A, %F (%Z)"
                                          : "%F %T %Z",
                       &t);
    }
    return out;
}
