/* token_pace.h - decides when a relay asks a login service for its keys. Pure.
 *
 *   fetched ---- fresh for 1 min to 1 h, as the service says ----> due
 *   failed  ---- 5 s, 10 s, 20 s ... 5 min ----------------------> due
 *   token by an unknown key -------------------------------------> due at once
 *
 * Unknown keys cause five fetches in a row, then one each 10 s, so forged
 * tokens can't flood the service. */
#ifndef RELAY_TOKEN_TOKEN_PACE_H
#define RELAY_TOKEN_TOKEN_PACE_H

#include "util/base.h"

#define TOKEN_PACE_FRESH_MIN_S 60
#define TOKEN_PACE_FRESH_MAX_S 3600
/* default if the service sends no caching headers */
#define TOKEN_PACE_FRESH_S   300
#define TOKEN_PACE_ASKED_MS  10000
#define TOKEN_PACE_ASKED_MAX 5

/* Zeroed: a fetch is due. */
struct token_pace {
    uint64_t next_ms; /* regular time of the next fetch */
    /* The rate limit for unknown keys. Each fetch moves this time forward by
     * TOKEN_PACE_ASKED_MS; an early fetch waits while this time is more than 40
     * s ahead. Five fetches at second 0 move it to 50, so the sixth may begin
     * at second 10. */
    uint64_t asked_ms;
    uint32_t failures; /* consecutive ones */
    bool asked;        /* a token with an unknown key waits for a fetch */
};

/* A token needs an unknown key. */
void token_pace_ask(struct token_pace *p);
/* Returns when the next fetch should begin. */
uint64_t token_pace_due_ms(const struct token_pace *p);
void token_pace_began(struct token_pace *p, uint64_t now_ms);
/* A fetch succeeded. Requests during it are dropped; repeat them if the new
 * keys don't help. `fresh_s` is from token_pace_fresh_s(). */
void token_pace_done(struct token_pace *p, uint64_t now_ms, uint32_t fresh_s);
void token_pace_failed(struct token_pace *p, uint64_t now_ms);

/* Returns how long an answer stays fresh by its headers Cache-Control and Age
 * (RFC 9111, 5.1 and 5.2.2), within the limits above. Either may be NULL. */
uint32_t token_pace_fresh_s(const char *cache_control, const char *age);

#endif
