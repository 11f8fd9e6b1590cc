#include "session/election/ranking.h"

#include <string.h>
#include <xxhash.h>

#include "session/election/settle.h"

enum {
    LOWER,
    HIGHER,
};

/* One scope's tree. Items have the indexes of their contenders. Item 0 stays
 * zero, and stands for an empty subtree. */
struct tree {
    struct rank *items;
    pool_index *root;
    uint64_t seed;
};

static struct tree tree_of(const struct registry *r, struct scope_ref ref)
{
    return (struct tree){
        .items = ref.device != 0 ? r->session_ranks : r->device_ranks,
        .root = &scope_at(r, ref)->ranks,
        .seed = r->hash_seed,
    };
}

static uint64_t id_of(const struct tree *t, pool_index s)
{
    return t->items[s].standing.id;
}

/* An item weighs at least as much as those below it. */
static uint64_t weight_of(const struct tree *t, pool_index s)
{
    const uint64_t id = id_of(t, s);
    return XXH3_64bits_withSeed(&id, sizeof id, t->seed);
}

static pool_index better(const struct tree *t, pool_index x, pool_index y)
{
    if (x == 0 || y == 0) {
        return x == 0 ? y : x;
    }
    return standing_before(t->items[x].standing, t->items[y].standing) ? x : y;
}

static pool_index best_below(const struct tree *t, pool_index s)
{
    const struct rank *item = &t->items[s];
    return better(t, t->items[item->below[LOWER]].best,
                  t->items[item->below[HIGHER]].best);
}

/* --- changes -------------------------------------------------------------- */

static void refresh(const struct tree *t, pool_index s)
{
    t->items[s].best = better(t, s, best_below(t, s));
}

static void refresh_upwards(const struct tree *t, pool_index from)
{
    for (pool_index s = from; s != 0; s = t->items[s].above) {
        refresh(t, s);
    }
}

/* Returns the link that points to the item. */
static pool_index *link_to(const struct tree *t, pool_index s)
{
    const pool_index above = t->items[s].above;
    pool_index *link =
        above == 0 ? t->root
                   : &t->items[above].below[id_of(t, s) > id_of(t, above)];
    ASSERT(*link == s);
    return link;
}

static void hang(const struct tree *t, pool_index s, pool_index above,
                 pool_index *link)
{
    *link = s;
    if (s != 0) {
        t->items[s].above = above;
    }
}

/* Rotates the item into the place of the one above it. */
static void lift(const struct tree *t, pool_index s)
{
    struct rank *item = &t->items[s];
    const pool_index above = item->above;
    const bool side = id_of(t, s) > id_of(t, above);
    hang(t, s, t->items[above].above, link_to(t, above));
    hang(t, item->below[!side], above, &t->items[above].below[side]);
    hang(t, above, s, &item->below[!side]);
    refresh(t, above);
    refresh(t, s);
}

static void insert(const struct tree *t, pool_index s, struct standing standing)
{
    struct rank *item = &t->items[s];
    ASSERT(item->standing.id == 0);
    pool_index above = 0;
    pool_index *link = t->root;
    while (*link != 0) {
        above = *link;
        ASSERT(standing.id != id_of(t, above));
        link = &t->items[above].below[standing.id > id_of(t, above)];
    }
    item->standing = standing;
    hang(t, s, above, link);
    const uint64_t weight = weight_of(t, s);
    while (item->above != 0 && weight > weight_of(t, item->above)) {
        lift(t, s);
    }
    refresh_upwards(t, s);
}

static void take_out(const struct tree *t, pool_index s)
{
    struct rank *item = &t->items[s];
    const pool_index *below = item->below;
    while (below[LOWER] != 0 && below[HIGHER] != 0) {
        lift(t,
             below[weight_of(t, below[HIGHER]) > weight_of(t, below[LOWER])]);
    }
    hang(t, below[below[LOWER] == 0], item->above, link_to(t, s));
    refresh_upwards(t, item->above);
    *item = (struct rank){.above = 0};
}

/* Returns id 0 for a contender that isn't a candidate. */
static struct standing standing_now(const struct registry *r,
                                    struct scope_ref ref, pool_index contender)
{
    return contender_may_lead(r, ref, contender)
               ? contender_standing(r, ref, contender)
               : (struct standing){.id = 0};
}

static bool is_same(struct standing x, struct standing y)
{
    return x.id == y.id && x.score == y.score && x.tier == y.tier;
}

static void place(const struct registry *r, struct scope_ref ref,
                  pool_index contender)
{
    const struct tree t = tree_of(r, ref);
    const struct standing now = standing_now(r, ref, contender);
    if (is_same(now, t.items[contender].standing)) {
        return;
    }
    if (id_of(&t, contender) != 0) {
        take_out(&t, contender);
    }
    if (now.id != 0) {
        insert(&t, contender, now);
    }
}

void ranking_update(struct registry *r, struct scope_ref ref,
                    pool_index contender)
{
    struct scope *scope = scope_at(r, ref);
    if (scope->ranked) {
        ASSERT(contender != 0);
        place(r, ref, contender);
    } else if (contenders_n(r, ref) >= r->large_from) {
        scope->ranked = true;
        for (pool_index m = contender_first(r, ref); m != 0;
             m = contender_next(r, ref, m)) {
            place(r, ref, m);
        }
    }
}

/* --- questions ------------------------------------------------------------ */

pool_index ranking_best(const struct registry *r, struct scope_ref ref,
                        pool_index not_this, uint32_t *compared_n)
{
    const struct tree t = tree_of(r, ref);
    ASSERT(scope_at(r, ref)->ranked);
    pool_index best = t.items[*t.root].best;
    ++*compared_n;
    if (best == 0 || best != not_this) {
        return best;
    }
    /* All others are below it, on its path to the root, or beside that path. */
    best = best_below(&t, not_this);
    for (pool_index s = not_this; s != *t.root; s = t.items[s].above) {
        const pool_index above = t.items[s].above;
        const pool_index beside =
            t.items[above].below[id_of(&t, s) < id_of(&t, above)];
        best = better(&t, best, better(&t, above, t.items[beside].best));
        *compared_n += 2;
    }
    return best;
}

/* Items and whole subtrees, in the order of their best candidates. Each has at
 * least one, so the first `max` candidates are in the first `max` parts. */
#define SUBTREE (1u << 31)
struct top_parts {
    pool_index *all;
    uint32_t n;
    uint32_t max;
};

static struct standing best_of_part(const struct tree *t, pool_index part)
{
    const pool_index s =
        (part & SUBTREE) != 0 ? t->items[part & ~SUBTREE].best : part;
    return t->items[s].standing;
}

static void add_part(const struct tree *t, struct top_parts *parts,
                     pool_index part)
{
    if (part == SUBTREE) {
        return; /* it's empty */
    }
    uint32_t at = 0;
    for (uint32_t end = parts->n; at < end;) {
        const uint32_t middle = (at + end) / 2;
        if (standing_before(best_of_part(t, part),
                            best_of_part(t, parts->all[middle]))) {
            end = middle;
        } else {
            at = middle + 1;
        }
    }
    if (at < parts->max) {
        parts->n += parts->n < parts->max;
        memmove(&parts->all[at + 1], &parts->all[at],
                (parts->n - 1 - at) * sizeof(pool_index));
        parts->all[at] = part;
    }
}

uint32_t ranking_top(const struct registry *r, struct scope_ref ref,
                     pool_index *out, uint32_t max)
{
    const struct tree t = tree_of(r, ref);
    struct top_parts parts = {out, 0, max};
    ASSERT(scope_at(r, ref)->ranked);
    add_part(&t, &parts, *t.root | SUBTREE);
    for (uint32_t i = 0; i < parts.n; i++) {
        while ((out[i] & SUBTREE) != 0) {
            const pool_index s = out[i] & ~SUBTREE;
            parts.n--;
            memmove(&out[i], &out[i + 1], (parts.n - i) * sizeof(pool_index));
            add_part(&t, &parts, s);
            add_part(&t, &parts, t.items[s].below[LOWER] | SUBTREE);
            add_part(&t, &parts, t.items[s].below[HIGHER] | SUBTREE);
        }
    }
    return parts.n;
}

static bool fits(const struct tree *t, pool_index s, uint8_t tier_max)
{
    return s != 0 && t->items[s].standing.tier <= tier_max;
}

/* A subtree's best candidate has its lowest tier. */
static bool has_fit(const struct tree *t, pool_index subtree, uint8_t tier_max)
{
    return fits(t, t->items[subtree].best, tier_max);
}

/* Returns the fitting candidate with the lowest id from `id` on; 0: none. */
static pool_index first_from(const struct tree *t, uint64_t id,
                             uint8_t tier_max)
{
    /* The answer is this item, or among the higher ones below it. */
    pool_index found = 0;
    for (pool_index s = *t->root; s != 0;
         s = t->items[s].below[id_of(t, s) < id]) {
        if (id_of(t, s) >= id &&
            (fits(t, s, tier_max) ||
             has_fit(t, t->items[s].below[HIGHER], tier_max))) {
            found = s;
        }
    }
    while (found != 0 && !fits(t, found, tier_max)) {
        found = t->items[found].below[HIGHER];
        while (has_fit(t, t->items[found].below[LOWER], tier_max)) {
            found = t->items[found].below[LOWER];
        }
    }
    return found;
}

static pool_index ring_from(const struct tree *t, uint64_t id, uint8_t tier_max)
{
    const pool_index s = first_from(t, id, tier_max);
    return s != 0 ? s : first_from(t, 0, tier_max);
}

pool_index ranking_after_holder(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    const struct tree t = tree_of(r, ref);
    uint32_t compared_n = 0;
    const pool_index best = ranking_best(r, ref, scope->holder, &compared_n);
    if (best == 0) {
        return 0;
    }
    const uint8_t tier_max = t.items[best].standing.tier;
    pool_index next = ring_from(&t, scope->holder_session, tier_max);
    if (next == scope->holder) {
        next = ring_from(&t, id_of(&t, next) + 1, tier_max);
    }
    ASSERT(next != 0);
    ASSERT(next != scope->holder);
    return next;
}

/* Returns the number of items directly below it. */
static uint32_t check_item(const struct tree *t, pool_index s)
{
    const struct rank *item = &t->items[s];
    ASSERT(item->best == better(t, s, best_below(t, s)));
    ASSERT(item->above == 0 || weight_of(t, item->above) >= weight_of(t, s));
    ASSERT(*link_to(t, s) == s);
    ASSERT(first_from(t, item->standing.id, UINT8_MAX) == s);
    return (uint32_t)(item->below[LOWER] != 0) + (item->below[HIGHER] != 0);
}

void ranking_check(const struct registry *r, struct scope_ref ref)
{
    const struct tree t = tree_of(r, ref);
    if (!scope_at(r, ref)->ranked) {
        ASSERT(*t.root == 0);
        ASSERT(contenders_n(r, ref) < r->large_from);
        return;
    }
    uint32_t candidates_n = 0;
    uint32_t links_n = *t.root != 0;
    for (pool_index m = contender_first(r, ref); m != 0;
         m = contender_next(r, ref, m)) {
        ASSERT(is_same(t.items[m].standing, standing_now(r, ref, m)));
        if (id_of(&t, m) != 0) {
            candidates_n++;
            links_n += check_item(&t, m);
        }
    }
    ASSERT(links_n == candidates_n);
}
