/* token_pace.c - computes when the relay next fetches the login service's keys:
 * after their HTTP cache lifetime, after a backoff, or early for an unknown
 * key. token_pace.h has the rules. */
#include "relay/token/token_pace.h"

#include <string.h>
#include <strings.h>

#include "util/backoff.h"

#define RETRY_MS     5000
#define RETRY_MAX_MS 300000

void token_pace_ask(struct token_pace *p)
{
    p->asked = true;
}

uint64_t token_pace_due_ms(const struct token_pace *p)
{
    /* `asked` means that an early fetch is wanted, and asked_ms limits the rate
     * of those. Each fetch moves asked_ms one interval into the future. An
     * early fetch may begin once asked_ms is at most burst_ms ahead, which
     * allows TOKEN_PACE_ASKED_MAX fetches in a row. */
    const uint64_t burst_ms =
        (uint64_t)(TOKEN_PACE_ASKED_MAX - 1) * TOKEN_PACE_ASKED_MS;
    const uint64_t allowed_ms =
        p->asked_ms > burst_ms ? p->asked_ms - burst_ms : 0;
    return p->asked ? min_u64(p->next_ms, allowed_ms) : p->next_ms;
}

void token_pace_began(struct token_pace *p, uint64_t now_ms)
{
    p->asked = false;
    p->asked_ms = max_u64(p->asked_ms, now_ms) + TOKEN_PACE_ASKED_MS;
    p->next_ms = UINT64_MAX;
}

void token_pace_done(struct token_pace *p, uint64_t now_ms, uint32_t fresh_s)
{
    ASSERT(fresh_s >= TOKEN_PACE_FRESH_MIN_S);
    ASSERT(fresh_s <= TOKEN_PACE_FRESH_MAX_S);
    p->failures = 0;
    p->asked = false;
    p->next_ms = now_ms + (uint64_t)fresh_s * 1000;
}

void token_pace_failed(struct token_pace *p, uint64_t now_ms)
{
    const struct backoff retry = {RETRY_MS, RETRY_MAX_MS};
    p->asked = false;
    p->next_ms = now_ms + backoff_ms(retry, ++p->failures);
}

/* Reads the number at the start of `text`. It ignores further digits once the
 * value has reached a day, so it can't overflow. */
static uint32_t read_seconds(const char *text)
{
    uint32_t seconds = 0;
    for (; *text >= '0' && *text <= '9' && seconds < 86400; text++) {
        seconds = seconds * 10 + (uint32_t)(*text - '0');
    }
    return seconds;
}

uint32_t token_pace_fresh_s(const char *cache_control, const char *age)
{
    static const char max_age[] = "max-age=";
    uint32_t seconds = TOKEN_PACE_FRESH_S;
    const char *at = cache_control != NULL ? cache_control : "";
    while (*at != '\0') {
        at += strspn(at, " \t,");
        const size_t n = strcspn(at, ",");
        if (strncasecmp(at, "no-store", 8) == 0 ||
            strncasecmp(at, "no-cache", 8) == 0) {
            return TOKEN_PACE_FRESH_MIN_S;
        }
        if (strncasecmp(at, max_age, sizeof max_age - 1) == 0) {
            seconds = read_seconds(at + sizeof max_age - 1);
            const uint32_t old = age != NULL ? read_seconds(age) : 0;
            seconds = seconds > old ? seconds - old : 0;
        }
        at += n;
    }
    return seconds < TOKEN_PACE_FRESH_MIN_S   ? TOKEN_PACE_FRESH_MIN_S
           : seconds > TOKEN_PACE_FRESH_MAX_S ? TOKEN_PACE_FRESH_MAX_S
                                              : seconds;
}
