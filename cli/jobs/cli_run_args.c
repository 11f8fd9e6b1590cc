#include "cli/jobs/cli_run_args.h"

#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "cli/cli_time.h"
#include "cli/jobs/cli_zone.h"
#include "domain/canon.h"
#include "util/text/utf8.h"

/* A short commit hash such as 012345d is a key, not a number of days. */
#define HASH_DIGITS_MIN 7

static bool is_listed(const char *word, const char *const *list)
{
    while (*list != NULL && strcasecmp(*list, word) != 0) {
        list++;
    }
    return *list != NULL;
}

/* Also recognizes periods that Baton can't parse, such as 1w or daily. */
static bool looks_like_period(const char *key)
{
    static const char *const names[] = {
        "hourly", "daily", "nightly", "weekly", "monthly", "yearly", NULL};
    static const char *const units[] = {
        "s",       "sec",    "seconds", "m",    "min",   "minute",
        "minutes", "h",      "hr",      "hour", "hours", "d",
        "day",     "days",   "w",       "week", "weeks", "mo",
        "month",   "months", "y",       "year", NULL};
    uint64_t ms = 0;
    const size_t hex_n = strspn(key, "0123456789abcdefABCDEF");
    if (hex_n >= HASH_DIGITS_MIN && key[hex_n] == '\0') {
        return false;
    }
    const char *unit = key + strspn(key, "0123456789. ");
    return (cli_time_duration(key, PERIOD_MAX_MS, &ms) && ms > 0) ||
           is_listed(unit, unit == key ? names : units) ||
           strstr(key, "* *") != NULL;
}

/* In `once NS/JOB ./wrapper -- ./report`, the "--" may be the wrapper's. But a
 * script's path is a good key for a COMMAND that runs this script. */
static bool looks_like_command(const char *key, char **command)
{
    struct stat file;
    for (char **word = command; *word != NULL; word++) {
        if (strstr(*word, key) != NULL) {
            return false;
        }
    }
    return strchr(key, '/') != NULL && stat(key, &file) == 0 &&
           S_ISREG(file.st_mode) && (file.st_mode & S_IXUSR) != 0;
}

static bool has_one_spelling(const char *key)
{
    uint8_t room[JOBS_KEY_BYTES_MAX + 1];
    struct canon_fault fault;
    const struct bytes text = codec_text(key);
    const struct bytes form =
        canon_text(text, (struct canon_buffer){room, sizeof room}, &fault);
    return bytes_same(form, text);
}

/* Returns the likely mistake in a positional KEY, or NULL. */
static const char *mistake_in(const char *key, char **command)
{
    if (key[0] == '$') {
        return "looks like a variable that wasn't expanded";
    }
    if (looks_like_period(key)) {
        return "looks like a period, but would run only once: write a period "
               "with @, such as @1d, or give the key a prefix";
    }
    if (looks_like_command(key, command)) {
        return "is a program: COMMAND goes behind --";
    }
    return has_one_spelling(key)
               ? NULL
               : "has extra blanks, invisible characters or decomposed "
                 "accents, so it would differ from a key that looks the same";
}

/* Sets a->key and a->every from the positional arguments. */
static int take_words(const struct cli *c, struct run_args *a)
{
    int at = 0;
    if (a->key != NULL || a->every != NULL) {
        return cli_usage(
            c,
            "too many arguments, from \"%s\" on: COMMAND goes behind --, and "
            "KEY or @PERIOD can't be mixed with --key or --every",
            a->words[0]);
    }
    if (a->words[at][0] != '@') {
        a->key = a->words[at++];
    }
    if (at < a->words_n && a->words[at][0] == '@') {
        a->every = a->words[at++] + 1;
    }
    return at == a->words_n ? CLI_DONE
                            : cli_usage(c,
                                        "too many arguments, from \"%s\" on: "
                                        "expected [KEY] [@PERIOD] -- COMMAND",
                                        a->words[at]);
}

static int check_key(const struct cli *c, const struct run_args *a)
{
    const bool positional = a->words_n > 0;
    const char *what = positional ? "KEY" : "--key";
    if (a->key[0] == '\0') {
        return cli_usage(c, "%s is empty: is a shell variable unset?", what);
    }
    if (!utf8_is_text(codec_text(a->key), JOBS_KEY_BYTES_MAX)) {
        return cli_usage(
            c, "%s must be 1 to %d bytes of UTF-8 without control characters",
            what, JOBS_KEY_BYTES_MAX);
    }
    const char *mistake = positional ? mistake_in(a->key, a->command) : NULL;
    return mistake == NULL ? CLI_DONE
                           : cli_usage(c, "the key \"%s\" %s", a->key, mistake);
}

static int fill_call(const struct cli *c, const struct run_args *a,
                     struct jobs_call *out)
{
    if (a->every == NULL && a->key == NULL) {
        return cli_usage(c, "KEY or @PERIOD is missing, such as v42 or @1d");
    }
    if (a->every != NULL &&
        (!cli_time_duration(a->every, PERIOD_MAX_MS, &out->every_ms) ||
         out->every_ms < PERIOD_MIN_MS)) {
        return cli_usage(c,
                         "%s must be a duration from 1s to 3650d, such as 5m, "
                         "1h or 1d, not \"%s\"",
                         a->words_n > 0 ? "the period after @" : "--every",
                         a->every);
    }
    if (a->attempts > JOBS_ATTEMPTS_MAX) {
        return cli_usage(c, "--attempts must be from 1 to %d",
                         JOBS_ATTEMPTS_MAX);
    }
    if (!zone_read_clock(a->time_zone, &out->clock)) {
        return cli_usage(c,
                         "unknown time zone \"%s\": --time-zone needs a name "
                         "such as Europe/London, and the package tzdata",
                         a->time_zone);
    }
    (void)snprintf(out->key, sizeof out->key, "%s",
                   a->key != NULL ? a->key : "");
    (void)snprintf(out->device, sizeof out->device, "%s", a->device);
    out->attempts = (uint32_t)a->attempts;
    out->backoff_ms = a->backoff_ms;
    return CLI_DONE;
}

int run_args_read(const struct cli *c, const struct run_args *a,
                  struct jobs_call *out)
{
    struct run_args all = *a;
    int rc = all.words_n > 0 ? take_words(c, &all) : CLI_DONE;
    if (rc == CLI_DONE && all.key != NULL) {
        rc = check_key(c, &all);
    }
    return rc == CLI_DONE ? fill_call(c, &all, out) : rc;
}
