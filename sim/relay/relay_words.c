#include "sim/relay/relay_words.h"

#include "sim/relay/relay_admin.h"
#include "sim/relay/relay_world.h"

bool relay_words_line(struct sentence *p)
{
    static const char *const words[] = {"pages",     "servers", "users",
                                        "rooms",     "workers", "partitions",
                                        "libraries", "roles",   "failover"};
    static const uint32_t least[] = {0, 0, 1, 0, 0, 1, 0, 0, 5};
    static const uint32_t most[] = {SIM_PAGES_MAX,
                                    SIM_SERVERS_MAX,
                                    SIM_USERS_MAX,
                                    SIM_ROOMS_MAX,
                                    SIM_WORKERS_MAX,
                                    SIM_PARTITIONS_MAX,
                                    SIM_LIBRARIES_MAX,
                                    1,
                                    120};
    struct sim_options *o = &p->s->options;
    uint32_t *const numbers[] = {
        &o->pages_n,     &o->servers_n, &o->users_n,
        &o->rooms_n,     &o->workers_n, &o->partitions_n,
        &o->libraries_n, &o->roles_n,   &o->failover_s};
    uint32_t which = 0;
    p->relays = words_place(p);
    o->pages_n = 4;
    o->users_n = 1;
    o->partitions_n = 12;
    if (!words_u32(p, 1, SIM_RELAYS_MAX, &o->relays_n)) {
        return false;
    }
    while (p->at < p->n) {
        if (!words_word(
                p,
                "pages, servers, users, rooms, roles, failover, workers, "
                "partitions or libraries",
                words, countof(words), &which) ||
            !words_u32(p, least[which], most[which], numbers[which])) {
            return false;
        }
    }
    return true;
}

bool relay_words_fit(struct sentence *p)
{
    const struct sim_options *o = &p->s->options;
    return o->relays_n == 0 || o->commands >= relay_commands_min(o) ||
           words_wrong_at(p, p->relays,
                          "these relays need \"commands\" of at least %u",
                          relay_commands_min(o));
}

/* Takes the name of one of n hosts from `first` on. */
static bool accept_host(struct sentence *p, uint32_t first, uint32_t n,
                        struct target *out)
{
    char name[16];
    for (uint32_t host = first; host < first + n; host++) {
        sim_host_text(host, name, sizeof name);
        if (words_accept(p, name)) {
            *out = (struct target){TARGET_HOST, host};
            return true;
        }
    }
    return false;
}

static bool accept_page(struct sentence *p, struct target *out)
{
    return accept_host(p, SIM_HOST_OF_PAGE(0), p->s->options.pages_n, out);
}

static bool accept_worker(struct sentence *p, struct target *out)
{
    return accept_host(p, SIM_HOST_OF_WORKER(0), p->s->options.workers_n, out);
}

static bool accept_server(struct sentence *p, struct target *out)
{
    return accept_host(p, SIM_HOST_OF_SERVER(0), p->s->options.servers_n, out);
}

static bool read_user(struct sentence *p, uint32_t *out)
{
    const uint32_t n = p->s->options.users_n;
    for (uint32_t user = 0; user < n; user++) {
        if (words_accept(p, relay_user_name(user).text)) {
            *out = user;
            return true;
        }
    }
    return words_expected(p, "a user, u0 to u%u", n - 1);
}

static bool accept_room(struct sentence *p, uint32_t *out)
{
    for (uint32_t i = 0; i < p->s->options.rooms_n; i++) {
        if (words_accept(p, relay_user_name(RELAY_ROOM(i)).word)) {
            *out = RELAY_ROOM(i);
            return true;
        }
    }
    return false;
}

static bool read_seat(struct sentence *p, uint32_t *out)
{
    uint32_t user = 0;
    uint32_t room = 0;
    if (!read_user(p, &user)) {
        return false;
    }
    if (!accept_room(p, &room)) {
        return words_expected(p, "a room, such as b0 after \"rooms 1\"");
    }
    *out = ADMIN_SEAT(user, room);
    return true;
}

bool relay_words_target(struct sentence *p, struct target *out)
{
    const struct sim_options *o = &p->s->options;
    if (o->relays_n > 0 && words_accept(p, "relays")) {
        *out = (struct target){.kind = TARGET_RELAYS};
        return true;
    }
    if (o->relays_n > 0 && words_accept(p, "pages")) {
        *out = (struct target){.kind = TARGET_PAGES};
        return true;
    }
    return accept_host(p, SIM_HOST_OF_RELAY(0), o->relays_n, out) ||
           accept_page(p, out) || accept_worker(p, out) ||
           accept_server(p, out);
}

bool relay_words_means(const struct target *t)
{
    return t->kind == TARGET_RELAYS || t->kind == TARGET_PAGES ||
           (t->kind == TARGET_HOST && t->index >= SIM_HOST_OF_RELAY(0));
}

static bool has_relays(struct sentence *p)
{
    return p->s->options.relays_n > 0 ||
           words_wrong(p, "this step needs a line \"relays N\" before it");
}

bool relay_words_login(struct sentence *p, struct step *s)
{
    uint32_t user = 0;
    if (!has_relays(p)) {
        return false;
    }
    if (!accept_page(p, &s->a)) {
        return words_expected(p, "a page, p0 to p%u",
                              p->s->options.pages_n - 1);
    }
    if (!accept_room(p, &user) && !read_user(p, &user)) {
        return false;
    }
    s->v = user;
    return true;
}

bool relay_words_operator(struct sentence *p, struct step *s)
{
    struct target whom = {TARGET_HOST, 0};
    uint32_t verb = 0;
    if (!has_relays(p) ||
        !words_word(p, "demote, handoff, resign, forget, fill, admit or remove",
                    relay_admin_words, ADMIN_VERBS_N, &verb)) {
        return false;
    }
    if (verb >= ADMIN_ADMIT && !read_seat(p, &whom.index)) {
        return false;
    }
    const bool named = verb >= ADMIN_FILL || accept_room(p, &whom.index) ||
                       accept_worker(p, &whom) || accept_server(p, &whom) ||
                       (verb != ADMIN_FORGET && accept_page(p, &whom));
    if (!named && !read_user(p, &whom.index)) {
        return false;
    }
    s->a = (struct target){TARGET_HOST, SIM_HOST_OF_ADMIN};
    s->v = ADMIN_ORDER(verb, whom.index);
    return true;
}
