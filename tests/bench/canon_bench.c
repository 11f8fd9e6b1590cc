/* canon_bench.c - measures the canonical form of names.
 *
 *     canon_bench
 *
 * Prints the nanoseconds for one name, the best of five rounds. Each request
 * has up to four names. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "domain/canon.h"
#include "proto/protocol.h"
#include "tests/unit/assert_stub.h"

#define ROUNDS 5
#define TIMES  200000

static double now_ns(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

static double best_ns(struct bytes name)
{
    double best = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        const double began = now_ns();
        for (unsigned i = 0; i < TIMES; i++) {
            uint8_t room[NAME_BYTES_MAX + 1];
            struct canon_fault fault;
            const struct bytes form = canon_name(
                name, (struct canon_buffer){room, sizeof room}, &fault);
            ASSERT(form.n > 0);
        }
        const double took = (now_ns() - began) / TIMES;
        best = round == 0 || took < best ? took : best;
    }
    return best;
}

int main(void)
{
    static const struct {
        const char *what;
        const char *name;
    } rows[] = {
        {"ASCII, 5 bytes", "alice"},
        {"ASCII, 36 bytes", "36fa0f91-f94d-4a0c-afed-6b7d952e47da"},
        {"accents", "Ren\u00e9e M\u00fcller"},
        {"Chinese", "\u6771\u4eac\u30aa\u30d5\u30a3\u30b9"},
        {"accents, decomposed", "Rene\u0301e Mu\u0308ller"},
        {"a blank behind", "nightly "},
        {"emoji", "Anna \u2764\ufe0f"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        const struct bytes name = {(const uint8_t *)rows[i].name,
                                   strlen(rows[i].name)};
        printf("%-22s %6.0f ns\n", rows[i].what, best_ns(name));
    }
    return 0;
}
