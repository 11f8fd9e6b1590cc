#include <stdlib.h>
#include <string.h>

#include "sim/history/linear_inner.h"
#include "util/growing.h"

#define NONE UINT32_MAX

/* The start or end of a step, in a linked list. A step is unlinked while it's
 * taken. */
struct mark {
    uint32_t step;
    bool is_end;
    uint32_t other; /* the other end of the step */
    uint32_t previous;
    uint32_t next;
};

/* A possible next step. Those that advance the scope least are tried first. */
struct linear_choice {
    uint64_t rank; /* of the state after the step */
    uint32_t mark; /* 0: none */
};

struct linear_taken {
    struct linear_choice choice;
    bool only; /* no alternative can be better */
    struct state before;
};

/* The step that must be taken before the scope advances beyond `rank`. */
struct deadline {
    uint64_t rank;
    uint32_t step;
};

/* One part of the history, which overlaps with no other. `done` has a bit for
 * each taken step, the most urgent first. `memory` is a hash table from these
 * bits to the lowest rank reached with them; an entry has 1 + words numbers.
 *
 * A scope can advance by itself at any time, so a lower rank allows everything
 * that a higher one does. With the same steps taken, only the lowest rank
 * matters; the same holds for the end of a part. */
struct search {
    const struct linear_limits *limits;
    struct linear_report *report;
    const struct linear_step *steps;
    uint32_t n;
    uint32_t words;
    struct mark *marks;         /* [0] is the list's head */
    struct deadline *deadlines; /* most urgent first */
    uint32_t *bits; /* bit of each step in `done`: its index in `deadlines` */
    struct linear_taken *stack;
    uint32_t depth;
    uint64_t *done;
    uint64_t *memory;
    uint32_t memory_n;
    struct map known; /* entries of `memory`, by the hash of their bits */
    struct state end; /* lowest final state found so far */
    bool has_end;
    bool gave_up;
};

/* --- urgency -------------------------------------------------------------- */

/* Numbers the states in the order in which a scope passes them. */
static uint64_t rank_of(const struct state *state)
{
    return state->epoch * 2 + state->over;
}

/* Returns the last rank in which the step is possible. */
static uint64_t last_rank(const struct linear_step *step)
{
    switch (step->kind) {
    case STEP_HOLD:
    case STEP_PASS:
        return step->epoch * 2;
    case STEP_GRANT:
        return step->next * 2 - 1;
    case STEP_BEGIN:
        return step->epoch * 2 - 1;
    case STEP_VACANT:
    case STEP_NOT:
    case STEP_SEEN:
    case STEP_END:
        break;
    }
    return UINT64_MAX;
}

static int by_rank(const void *left, const void *right)
{
    const struct deadline *a = left;
    const struct deadline *b = right;
    if (a->rank != b->rank) {
        return a->rank < b->rank ? -1 : 1;
    }
    return a->step < b->step ? -1 : a->step > b->step;
}

static void deadlines_make(struct search *s)
{
    s->deadlines = calloc(s->n, sizeof *s->deadlines);
    s->bits = calloc(s->n, sizeof *s->bits);
    ASSERT(s->deadlines != NULL && s->bits != NULL);
    for (uint32_t i = 0; i < s->n; i++) {
        s->deadlines[i] = (struct deadline){last_rank(&s->steps[i]), i};
    }
    qsort(s->deadlines, s->n, sizeof *s->deadlines, by_rank);
    for (uint32_t i = 0; i < s->n; i++) {
        s->bits[s->deadlines[i].step] = i;
    }
}

/* True if a remaining step has become impossible. */
static bool is_too_late(const struct search *s, const struct state *state)
{
    for (uint32_t i = 0; i < s->words; i++) {
        if (s->done[i] != UINT64_MAX) {
            uint32_t bit = 64 * i + (uint32_t)__builtin_ctzll(~s->done[i]);
            return bit < s->n && s->deadlines[bit].rank < rank_of(state);
        }
    }
    return false;
}

/* --- memory --------------------------------------------------------------- */

static uint64_t hash_of(const uint64_t *numbers, uint32_t n)
{
    uint64_t h = 0x9E3779B97F4A7C15u;
    for (uint32_t i = 0; i < n; i++) {
        h = (h ^ numbers[i]) * 0xBF58476D1CE4E5B9u;
        h ^= h >> 29;
    }
    return h ^ (h >> 32);
}

/* True unless this or a lower state was reached before with the same steps.
 * Remembers the state. */
static bool is_new(struct search *s, const struct state *state)
{
    const uint64_t hash = hash_of(s->done, s->words);
    const size_t entry = 1 + (size_t)s->words;
    const size_t bytes = s->words * sizeof *s->done;
    void *at = NULL; /* its number, from 1 */
    while ((at = map_next(&s->known, hash, at)) != NULL) {
        uint64_t *known = &s->memory[((uintptr_t)at - 1) * entry];
        if (memcmp(known + 1, s->done, bytes) == 0) {
            const bool lower = rank_of(state) < *known;
            *known = min_u64(*known, rank_of(state));
            return lower;
        }
    }
    if (s->known.n == s->memory_n) {
        s->memory_n = s->memory_n == 0 ? 64 : s->memory_n * 2;
        s->memory = realloc(s->memory, s->memory_n * entry * sizeof *s->memory);
        ASSERT(s->memory != NULL);
    }
    uint64_t *made = &s->memory[s->known.n * entry];
    made[0] = rank_of(state);
    memcpy(made + 1, s->done, bytes);
    map_put(&s->known, hash, (void *)(uintptr_t)(s->known.n + 1));
    s->gave_up |= s->known.n >= s->limits->states;
    return true;
}

/* --- list of steps -------------------------------------------------------- */

static void lift(struct search *s, uint32_t mark)
{
    const uint32_t both[2] = {mark, s->marks[mark].other};
    for (uint32_t i = 0; i < 2; i++) {
        const struct mark *m = &s->marks[both[i]];
        s->marks[m->previous].next = m->next;
        if (m->next != NONE) {
            s->marks[m->next].previous = m->previous;
        }
    }
}

static void unlift(struct search *s, uint32_t mark)
{
    const uint32_t both[2] = {s->marks[mark].other, mark};
    for (uint32_t i = 0; i < 2; i++) {
        const struct mark *m = &s->marks[both[i]];
        s->marks[m->previous].next = both[i];
        if (m->next != NONE) {
            s->marks[m->next].previous = both[i];
        }
    }
}

struct when {
    uint64_t at_us;
    uint32_t step;
    bool is_end;
};

/* At equal times, starts come before ends, so that the steps overlap. */
static int by_when(const void *left, const void *right)
{
    const struct when *a = left;
    const struct when *b = right;
    if (a->at_us != b->at_us) {
        return a->at_us < b->at_us ? -1 : 1;
    }
    if (a->is_end != b->is_end) {
        return a->is_end ? 1 : -1;
    }
    return a->step < b->step ? -1 : a->step > b->step;
}

static void list_make(struct search *s)
{
    uint32_t n = 2 * s->n;
    struct when *when = calloc(n + 1u, sizeof *when);
    uint32_t *begin = calloc(s->n + 1u, sizeof *begin);
    s->marks = calloc(n + 1u, sizeof *s->marks);
    ASSERT(when != NULL && begin != NULL && s->marks != NULL);
    for (uint32_t i = 0; i < s->n; i++) {
        when[2 * i] = (struct when){s->steps[i].from_us, i, false};
        when[2 * i + 1] = (struct when){s->steps[i].to_us, i, true};
    }
    qsort(when, n, sizeof *when, by_when);
    for (uint32_t i = 0; i < n; i++) {
        struct mark *m = &s->marks[i + 1];
        *m = (struct mark){.step = when[i].step,
                           .is_end = when[i].is_end,
                           .previous = i,
                           .next = i + 1 < n ? i + 2 : NONE};
        if (m->is_end) {
            s->marks[begin[m->step]].other = i + 1;
        } else {
            begin[m->step] = i + 1;
        }
    }
    s->marks[0] = (struct mark){.next = n > 0 ? 1 : NONE};
    free(when);
    free(begin);
}

/* --- the search ----------------------------------------------------------- */

static bool is_less(const struct linear_choice *a,
                    const struct linear_choice *b)
{
    return a->rank != b->rank ? a->rank < b->rank : a->mark < b->mark;
}

/* Finds the next choice after `last`. False: none is left, or a step has become
 * impossible. */
static bool choose(struct search *s, const struct state *state,
                   const struct linear_choice *last, struct linear_choice *out)
{
    struct linear_choice best = {.rank = UINT64_MAX, .mark = NONE};
    uint32_t at = s->marks[0].next;
    /* Stop at the first end: steps that begin later must come after it. */
    for (; !s->marks[at].is_end; at = s->marks[at].next) {
        struct state after = *state;
        s->report->steps++;
        if (!step_take(&s->steps[s->marks[at].step], &after)) {
            return false;
        }
        const struct linear_choice choice = {rank_of(&after), at};
        if (is_less(last, &choice) && is_less(&choice, &best)) {
            best = choice;
        }
    }
    s->gave_up |= s->report->steps >= s->limits->steps;
    *out = best;
    return best.mark != NONE;
}

static void flip(struct search *s, uint32_t step)
{
    uint32_t bit = s->bits[step];
    s->done[bit / 64] ^= (uint64_t)1 << (bit % 64);
}

/* Undoes steps up to the last one with an alternative and returns it in `last`.
 * False: none. */
static bool go_back(struct search *s, struct state *state,
                    struct linear_choice *last)
{
    while (s->depth > 0) {
        const struct linear_taken *t = &s->stack[--s->depth];
        unlift(s, t->choice.mark);
        flip(s, s->marks[t->choice.mark].step);
        *state = t->before;
        *last = t->choice;
        if (!t->only) {
            return true;
        }
    }
    return false;
}

/* Takes a step; false: that leads nowhere. */
static bool advance(struct search *s, const struct linear_choice *choice,
                    struct state *state)
{
    uint32_t step = s->marks[choice->mark].step;
    struct state after = *state;
    bool taken = step_take(&s->steps[step], &after);
    ASSERT(taken);
    flip(s, step);
    if ((s->has_end && rank_of(&after) >= rank_of(&s->end)) ||
        is_too_late(s, &after) || !is_new(s, &after)) {
        flip(s, step);
        return false;
    }
    /* A step that keeps the epoch can't block others, so it needs no
     * alternative. */
    bool only = state->epoch == after.epoch;
    s->stack[s->depth++] = (struct linear_taken){*choice, only, *state};
    *state = after;
    lift(s, choice->mark);
    return true;
}

static void put_end(struct search *s, const struct state *state)
{
    if (!s->has_end || rank_of(state) < rank_of(&s->end)) {
        s->end = *state;
    }
    s->has_end = true;
}

/* Finds the lowest final state of this part from the given initial state. */
static void explore(struct search *s, struct state state)
{
    struct linear_choice last = {.mark = 0};
    bool more = true;
    while (more && !s->gave_up) {
        struct linear_choice choice;
        if (s->marks[0].next == NONE) {
            put_end(s, &state);
            more = go_back(s, &state, &last);
        } else if (!choose(s, &state, &last, &choice)) {
            more = go_back(s, &state, &last);
        } else if (advance(s, &choice, &state)) {
            last = (struct linear_choice){.mark = 0};
        } else {
            last = choice;
        }
    }
    ASSERT(s->gave_up || s->depth == 0);
}

/* `end` has the initial state before, and the final state afterwards. */
static void search_piece(struct search *s, const struct linear_step *steps,
                         uint32_t n)
{
    s->steps = steps;
    s->n = n;
    s->words = (n + 63) / 64;
    s->has_end = false;
    s->depth = 0;
    s->memory_n = 0;
    s->memory = NULL;
    s->known = (struct map){0};
    s->stack = calloc(n, sizeof *s->stack);
    s->done = calloc(s->words, sizeof *s->done);
    ASSERT(s->stack != NULL && s->done != NULL);
    deadlines_make(s);
    list_make(s);
    explore(s, s->end);
    free(s->stack);
    free(s->done);
    free(s->marks);
    free(s->deadlines);
    free(s->bits);
    free(s->memory);
    map_fini(&s->known);
}

enum linear_verdict search_order(const struct steps *all,
                                 const struct linear_limits *limits,
                                 struct linear_report *out)
{
    struct search s = {.limits = limits, .report = out, .has_end = true};
    uint32_t at = 0;
    while (at < all->n && s.has_end && !s.gave_up) {
        uint64_t until_us = all->steps[at].to_us;
        uint32_t n = 1;
        while (at + n < all->n && all->steps[at + n].from_us <= until_us) {
            until_us = max_u64(until_us, all->steps[at + n].to_us);
            n++;
        }
        search_piece(&s, &all->steps[at], n);
        out->pieces++;
        out->widest = n > out->widest ? n : out->widest;
        at += n;
    }
    if (s.gave_up) {
        return LINEAR_UNKNOWN;
    }
    return s.has_end ? LINEAR_OK : LINEAR_BAD;
}
