#include "cli/setup/setup_tokens.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/calls/token.h"

static const struct {
    const char *name;
    const char *file;
} identities[SITE_IDENTITIES] = {{"admin", "admin/admin.token"},
                                 {"relay", SITE_AUTHORITY "/relay.token"}};

/* --- the archive ---------------------------------------------------------- */

struct setup_path site_token(struct site *site, enum site_identity who)
{
    return setup_join(&site->s, site->dir, identities[who].file);
}

static struct setup_path archived(struct site *site, enum site_identity who,
                                  uint32_t number)
{
    char name[64];
    (void)snprintf(name, sizeof name, "%s.%u", identities[who].file, number);
    return setup_join(&site->s, site->dir, name);
}

static uint32_t archived_n(struct site *site, enum site_identity who)
{
    uint32_t n = 0;
    while (setup_exists(archived(site, who, n + 1).text) && !site->s.failed) {
        n++;
    }
    return n;
}

/* False: the file is missing, or has no token. */
static bool read_token(const char *path, char out[BEARER_BYTES_MAX + 1])
{
    char error[256];
    return token_file_read(path, out, error, sizeof error);
}

/* Returns true if the file has changed. */
static bool write_token(struct site *site, const char *path, const char *token)
{
    char line[BEARER_BYTES_MAX + 2];
    (void)snprintf(line, sizeof line, "%s\n", token);
    return setup_update(&site->s, path, line);
}

static bool is_archived(struct site *site, enum site_identity who,
                        const char *token)
{
    char other[BEARER_BYTES_MAX + 1];
    for (uint32_t i = archived_n(site, who); i > 0; i--) {
        if (read_token(archived(site, who, i).text, other) &&
            strcmp(token, other) == 0) {
            return true;
        }
    }
    return false;
}

static void archive(struct site *site, enum site_identity who,
                    const char *token)
{
    if (!is_archived(site, who, token)) {
        (void)write_token(
            site, archived(site, who, archived_n(site, who) + 1).text, token);
    }
}

static void archive_used(struct site *site, enum site_identity who)
{
    char token[BEARER_BYTES_MAX + 1];
    if (read_token(site_token(site, who).text, token)) {
        archive(site, who, token);
    }
}

/* --- asking a cluster ----------------------------------------------------- */

static void take_access(const Pb__AccessResult *r, struct token_trial *t)
{
    t->needless = !r->enabled;
    t->older = r->caller_token > 1;
    t->status =
        r->caller_token != 0 || t->needless ? BATON_OK : BATON_NOT_ALLOWED;
    (void)snprintf(t->identity, sizeof t->identity, "%s", r->caller);
    for (size_t i = 0; i < r->n_roles; i++) {
        for (size_t j = 0; j < r->roles[i]->n_grants; j++) {
            t->verbs |= r->roles[i]->grants[j]->verbs;
        }
    }
    bool may_all = t->needless || (t->verbs & VERB_ADMIN) != 0;
    for (size_t i = 0; r->n_identities > 0 && i < r->identities[0]->n_roles;
         i++) {
        may_all |= strcmp(r->identities[0]->roles[i], ACCESS_ADMIN_ROLE) == 0;
    }
    t->verbs = may_all ? VERBS_ALL : t->verbs;
}

struct token_trial site_try_token(const struct baton_options *way,
                                  const char *path)
{
    const struct baton_place place = {.cluster_map = "", .token_file = path};
    struct token_trial t = {.status = BATON_NOT_ALLOWED};
    char token[BEARER_BYTES_MAX + 1];
    struct baton *b = NULL;
    (void)snprintf(t.path.text, sizeof t.path.text, "%s", path);
    if (read_token(path, token)) {
        t.status = baton_open_for(way, &place, &b, t.error, sizeof t.error);
    }
    if (t.status != BATON_OK) {
        return t;
    }
    Pb__GetAccess op = PB__GET_ACCESS__INIT;
    Pb__ClientRequest request = request_of(&op.base);
    struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    t.status = client_ask(b, &ask, &answer);
    memcpy(t.error, answer.message, sizeof t.error);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    if (t.status == BATON_OK && m != NULL &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_ACCESS) {
        take_access(m->access, &t);
    }
    answer_free(&answer);
    free(memory);
    (void)baton_close(b, BATON_LEAVE_ABANDON, 0);
    return t;
}

struct token_trial site_find_token(struct site *site,
                                   const struct baton_options *way,
                                   enum site_identity who)
{
    struct token_trial best = site_try_token(way, site_token(site, who).text);
    for (uint32_t i = archived_n(site, who);
         i > 0 && (best.status == BATON_NOT_ALLOWED ||
                   (best.older && who == SITE_RELAY));
         i--) {
        const struct token_trial t =
            site_try_token(way, archived(site, who, i).text);
        if (t.status != BATON_NOT_ALLOWED) {
            best = t;
        }
    }
    return best;
}

/* A token that was never the identity relay's is that of one tenant's relay. */
static void update_relay(struct site *site, const char *folder, void *token)
{
    char own[BEARER_BYTES_MAX + 1];
    const struct setup_path path = site_file(site, folder, "relay.token");
    if (read_token(path.text, own) && is_archived(site, SITE_RELAY, own) &&
        write_token(site, path.text, token)) {
        (void)site_update_script(site, folder);
        site->changed = true;
        site_say(site,
                 "%s/%s has another token: copy it to its machine, and run "
                 "its install.sh --update",
                 site->dir, folder);
    }
}

struct token_trial site_sync_token(struct site *site,
                                   const struct baton_options *way,
                                   enum site_identity who)
{
    char token[BEARER_BYTES_MAX + 1];
    const struct setup_path used = site_token(site, who);
    const struct token_trial t = site_find_token(site, way, who);
    if (t.status != BATON_OK || !read_token(t.path.text, token)) {
        return t;
    }
    if (strcmp(t.path.text, used.text) != 0) {
        archive_used(site, who);
        if (write_token(site, used.text, token)) {
            site->changed = true;
            site_say(site, "%s now has the cluster's token", used.text);
        }
    }
    if (who == SITE_RELAY) {
        site_each_folder(site, update_relay, token);
    }
    return t;
}

/* --- for baton auth ------------------------------------------------------- */

/* Returns SITE_IDENTITIES if no folder would have that identity's token. */
static enum site_identity identity_of(const struct cli *c, const char *name)
{
    enum site_identity who = SITE_ADMIN;
    while (who < SITE_IDENTITIES && strcmp(name, identities[who].name) != 0) {
        who++;
    }
    return c->tls_ca != NULL ? who : SITE_IDENTITIES;
}

/* Looks above the context's files, and in the default place. The authority
 * tells whether a folder is of this cluster. */
static bool find_site(const struct cli *c, struct site *out)
{
    static char real[PATH_MAX];
    const char *const places[] = {
        realpath(c->tls_ca, real) != NULL ? dirname(dirname(real)) : SITE_DIR,
        SITE_DIR};
    for (size_t i = 0; i < countof(places); i++) {
        *out = (struct site){.c = c, .dir = places[i]};
        if (setup_same(site_authority(out, "ca.pem").text, c->tls_ca)) {
            return true;
        }
    }
    return false;
}

void site_before_token(const struct cli *c, const char *identity,
                       const char *token)
{
    struct site site;
    const enum site_identity who = identity_of(c, identity);
    if (who == SITE_IDENTITIES) {
        return;
    }
    if (find_site(c, &site)) {
        archive_used(&site, who);
        archive(&site, who, token);
    } else {
        setup_fail(&site.s, "no folder of baton init is here");
    }
    if (site.s.failed) {
        site_say(&site,
                 "%s. If the cluster has a safe folder, copy the new token to "
                 "its %s, and run baton setup sync",
                 site.s.error, identities[who].file);
    }
}

void site_after_token(const struct cli *c, const char *identity)
{
    struct site site;
    const enum site_identity who = identity_of(c, identity);
    if (who == SITE_IDENTITIES || !find_site(c, &site)) {
        return;
    }
    const struct setup_path own = site_file(&site, "admin", "client.pem");
    struct baton_options way = c->options;
    way.tls_cert_key_file =
        c->tls_cert_key != NULL ? c->tls_cert_key : own.text;
    if (site_sync_token(&site, &way, who).status != BATON_OK || site.s.failed) {
        site_say(&site, "%s may be out of date: run baton setup sync",
                 site.dir);
    } else {
        site_advise_copy(&site);
    }
}
