/* setup verify - proves that the folder restores a snapshot, and that the
 * restored cluster accepts the folder's tokens. It writes nothing into the
 * folder, and asks only its own node (setup_trial.h). */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "cli/setup/setup_tokens.h"
#include "cli/setup/setup_trial.h"
#include "host/system_clock.h"
#include "store/snapshot/snapshot_file.h"
#include "transport/tls/tls.h"

/* The new node may still be closing the snapshot's leases. */
#define ANSWER_MS   60000u
#define RELAY_VERBS (VERB_READ | VERB_REGISTER | VERB_LEAD)
/* Twice the longest list of members, for its decoded form. */
#define MEMBERS_BYTES 32768
#define DAY_MS        ((uint64_t)86400000)
/* Even daily backups have a newer snapshot than this. */
#define OLD_DAYS 2u

struct folder_proof {
    struct site *site;
    struct setup_path file;
    struct snapshot_summary snapshot;
    uint32_t unlisted; /* a member in the snapshot that the folder lacks */
    struct baton_options way;
    uint32_t faults_n;
};

__attribute__((format(printf, 4, 5))) static void tell(struct folder_proof *p,
                                                       bool good,
                                                       const char *check,
                                                       const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    p->faults_n += !good;
    if (p->site->c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "check", check);
        json_put_flag(w, "ok", good);
        json_put_text(w, "text", text);
        cli_json_end();
    } else {
        (void)printf("%-7s %-9s %s\n", good ? "ok" : "FAILED", check, text);
        (void)fflush(stdout);
    }
}

/* An old snapshot does restore, so its age doesn't change the exit code. */
static void warn_if_old(const struct folder_proof *p, uint64_t age_ms)
{
    char text[256];
    if (age_ms < OLD_DAYS * DAY_MS) {
        return;
    }
    (void)snprintf(
        text, sizeof text,
        "the snapshot is %llu days old, and a restore loses all "
        "changes since. Check that backups are still saved and copied",
        (unsigned long long)(age_ms / DAY_MS));
    if (p->site->c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "check", "age");
        json_put_flag(w, "ok", true);
        json_put_flag(w, "warning", true);
        json_put_text(w, "text", text);
        cli_json_end();
    } else {
        (void)printf("%-7s %-9s %s\n", "WARNING", "age", text);
        (void)fflush(stdout);
    }
}

/* --- the snapshot --------------------------------------------------------- */

/* Clusters may share a directory. A name that doesn't suit a file is a number
 * there, which may be ours. */
static bool is_of_another(const struct site *site, const char *name)
{
    char own[sizeof site->cluster + 16];
    (void)snprintf(own, sizeof own, "%s-node[0-9]*", site->cluster);
    return fnmatch(own, name, 0) != 0 && strspn(name, "0123456789abcdef") < 16;
}

/* A copy has a new date, so the time in a scheduled snapshot's name counts. The
 * content can't: the newest file may be the one that doesn't open. 0: skip it.
 */
static time_t time_of(struct site *site, const char *dir, const char *name)
{
    struct tm parts = {0};
    struct stat file;
    if (fnmatch("*-node[0-9]*-*Z.snap", name, 0) == 0 &&
        strptime(strrchr(name, '-'), "-%Y%m%dT%H%M%SZ", &parts) != NULL) {
        return is_of_another(site, name) ? 0 : timegm(&parts);
    }
    return fnmatch("*.snap", name, 0) == 0 &&
                   stat(setup_join(&site->s, dir, name).text, &file) == 0
               ? file.st_mtime
               : 0;
}

static void choose(struct folder_proof *p, const char *path)
{
    struct setup *s = &p->site->s;
    time_t newest = 0;
    (void)snprintf(p->file.text, sizeof p->file.text, "%s", path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        const time_t saved = time_of(p->site, path, e->d_name);
        const struct setup_path file = setup_join(s, path, e->d_name);
        if (saved > newest ||
            (saved == newest && strcmp(file.text, p->file.text) > 0)) {
            newest = saved;
            p->file = file;
        }
    }
    (void)closedir(dir);
    if (newest == 0) {
        setup_fail(s,
                   "%s has no *.snap of the cluster %s: copy them from a "
                   "node's backup-dir",
                   path, p->site->cluster);
    }
}

static bool on_part(void *arg, const Pb__SnapshotPart *part)
{
    struct folder_proof *p = arg;
    uint8_t memory[MEMBERS_BYTES];
    struct arena arena;
    if (part->head == NULL) {
        return true;
    }
    arena_init(&arena, memory, sizeof memory);
    const Pb__ConfigData *config =
        codec_decode_config(codec_bytes(part->head->config), &arena);
    for (size_t i = 0; config != NULL && i < config->n_members; i++) {
        if (site_find_node(&p->site->nodes, config->members[i]->node) == NULL) {
            p->unlisted = config->members[i]->node;
        }
    }
    return true;
}

static void open_snapshot(struct folder_proof *p)
{
    struct site *site = p->site;
    const struct snapshot_summary *s = &p->snapshot;
    char error[SNAPSHOT_ERROR_BYTES];
    char key[DATA_KEY_NAME_BYTES];
    struct data_keys keys;
    site_read_keys(site, SITE_AUTHORITY, &keys);
    const int fd = site->s.failed
                       ? -1
                       : open(p->file.text, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        setup_fail(&site->s, "%s: %s", p->file.text, strerror(errno));
        return;
    }
    const bool sound = snapshot_walk((struct snapshot_file){fd, &keys}, on_part,
                                     p, &p->snapshot, error);
    const uint64_t now_ms = system_clock_ms(CLOCK_REALTIME);
    (void)close(fd);
    if (!sound && strstr(error, "data-key-file") != NULL) {
        tell(p, false, "snapshot",
             "%s %s %s, from a node or from a newer copy of the folder",
             p->file.text, error, site_authority(site, "data.key").text);
    } else if (!sound) {
        tell(p, false, "snapshot", "%s %s. Copy it again, or save a new one",
             p->file.text, error);
    } else if (s->cluster_name[0] != '\0' &&
               strcmp(s->cluster_name, site->cluster) != 0) {
        tell(p, false, "snapshot",
             "%s is of the cluster %s: name that cluster's folder with --dir",
             p->file.text, cli_shown(s->cluster_name));
    } else {
        const uint64_t age_ms = now_ms - min_u64(now_ms, s->saved_ms);
        tell(p, true, "snapshot", "%s, saved %s ago, opens with the key %s",
             p->file.text, cli_span(age_ms), data_key_name(s->key, key));
        warn_if_old(p, age_ms);
    }
}

/* --- the machines' folders ------------------------------------------------ */

static bool check_certificate(struct folder_proof *p, const char *folder,
                              enum cert_kind kind)
{
    const struct setup_path ca = site_authority(p->site, "ca.pem");
    const struct setup_path own =
        site_file(p->site, folder, site_forms[kind].cert_key);
    const struct tls_files files = {
        .ca = ca.text, .cert_key = own.text, .dials_only = kind == CERT_CLIENT};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    struct tls_identity *identity = tls_open(&files, &wrong, why);
    const bool good = identity != NULL;
    tls_close(identity);
    if (!good) {
        tell(p, false, "folders",
             "%s. Take a newer copy of the folder, or run baton cert renew",
             why);
    }
    return good;
}

static void check_node(struct folder_proof *p, const char *folder)
{
    struct site *site = p->site;
    const struct setup_path secret = site_authority(site, "secret");
    struct data_keys keys;
    if (!setup_exists(site_file(site, folder, "batond.conf").text)) {
        tell(p, false, "folders", "%s/%s is missing: run baton setup sync",
             site->dir, folder);
        return;
    }
    (void)check_certificate(p, folder, CERT_NODE);
    site_read_keys(site, folder, &keys);
    if (!site_has_key(&keys, p->snapshot.key)) {
        tell(p, false, "folders",
             "%s/%s lacks the snapshot's key: run baton setup sync", site->dir,
             folder);
    }
    if (!setup_same(secret.text, site_file(site, folder, "secret").text)) {
        tell(p, false, "folders",
             "%s/%s/secret differs from %s: copy the one in use over the other",
             site->dir, folder, secret.text);
    }
}

static void check_nodes(struct folder_proof *p)
{
    const struct site_machines *nodes = &p->site->nodes;
    for (size_t i = 0; i < nodes->n; i++) {
        check_node(p, site_node_name(nodes->all[i].id).text);
    }
    if (p->unlisted != 0) {
        tell(p, false, "folders",
             "the snapshot's node %u has none: run baton setup sync. If that "
             "node was removed since, save a new snapshot",
             p->unlisted);
    }
    if (p->faults_n == 0) {
        tell(p, true, "folders",
             "all nodes have that key, the secret and a valid certificate");
    }
}

/* --- tokens --------------------------------------------------------------- */

static void judge_token(struct folder_proof *p, const char *path,
                        const struct token_trial *t, uint32_t verbs)
{
    char missing[VERBS_TEXT_BYTES];
    if (t->status == BATON_NOT_ALLOWED) {
        tell(p, false, "token",
             "the restored cluster refuses %s: copy the token in use to that "
             "file, run baton setup sync, and save a new snapshot",
             path);
    } else if (t->status != BATON_OK) {
        setup_fail(&p->site->s, "the restored node doesn't answer: %s",
                   t->error);
    } else if (strcmp(t->path.text, path) != 0) {
        tell(p, false, "token",
             "the restored cluster refuses %s, and accepts %s: run baton setup "
             "sync, and save a new snapshot. This one works, too, with that "
             "command after its restore",
             path, t->path.text);
    } else if ((verbs & ~t->verbs) != 0) {
        access_verbs_text(verbs & ~t->verbs, missing);
        tell(p, false, "token",
             "%s is of the identity %s, whose roles lack %s: correct the file "
             "or the roles, and save a new snapshot",
             path, t->identity, missing);
    } else if (t->needless) {
        tell(p, true, "token", "%s isn't needed: access control is off", path);
    } else {
        tell(p, true, "token", "%s works, as the identity %s", path,
             t->identity);
    }
}

static void check_token(struct folder_proof *p, enum site_identity who)
{
    const struct setup_path path = site_token(p->site, who);
    if (p->site->s.failed || (who == SITE_RELAY && !setup_exists(path.text))) {
        return;
    }
    struct token_trial t = site_try_token(&p->way, path.text);
    if (t.status == BATON_NOT_ALLOWED) {
        t = site_find_token(p->site, &p->way, who);
    }
    judge_token(p, path.text, &t, who == SITE_ADMIN ? VERB_ADMIN : RELAY_VERBS);
}

static void check_relay(struct site *site, const char *folder, void *arg)
{
    struct folder_proof *p = arg;
    const struct setup_path path = site_file(site, folder, "relay.token");
    if (!setup_exists(site_file(site, folder, "baton-relay.conf").text)) {
        return;
    }
    (void)check_certificate(p, folder, CERT_RELAY);
    if (!setup_same(path.text, site_token(site, SITE_RELAY).text)) {
        const struct token_trial t = site_try_token(&p->way, path.text);
        judge_token(p, path.text, &t, RELAY_VERBS);
    }
}

static void restore(struct folder_proof *p)
{
    struct site *site = p->site;
    const struct setup_path ca = site_file(site, "admin", "ca.pem");
    const struct setup_path own = site_file(site, "admin", "client.pem");
    struct trial_node node;
    cli_signals();
    trial_start(&node, site, p->file.text);
    if (!site->s.failed) {
        tell(p, true, "restore",
             "a node runs with its %llu rows, of revision %llu",
             (unsigned long long)p->snapshot.rows_n,
             (unsigned long long)p->snapshot.revision);
    }
    p->way = (struct baton_options){.endpoints = node.endpoint,
                                    .timeout_ms = ANSWER_MS,
                                    .tls_ca_file = ca.text,
                                    .tls_cert_key_file = own.text};
    if (check_certificate(p, "admin", CERT_CLIENT)) {
        check_token(p, SITE_ADMIN);
        check_token(p, SITE_RELAY);
        site_each_folder(site, check_relay, p);
    }
    p->way = (struct baton_options){0};
    trial_end(&node);
}

void site_verify(struct site *site, const char *path)
{
    struct folder_proof p = {.site = site};
    choose(&p, path);
    open_snapshot(&p);
    if (!site->s.failed && p.faults_n == 0) {
        check_nodes(&p);
        restore(&p);
    }
    if (p.faults_n > 0) {
        setup_fail(&site->s, "%s isn't ready to restore this snapshot",
                   site->dir);
    }
}
