/* Brings the machines' folders in line with the authority's. Lines of settings
 * that an operator has added stay. */
#include <string.h>
#include <strings.h>

#include "cli/setup/cli_context.h"
#include "cli/setup/setup_site.h"

/* --- settings ------------------------------------------------------------- */

bool site_set_line(struct site *site, const char *path, const char *line)
{
    const size_t name_n = strcspn(line, " ");
    struct file_text old = setup_read(&site->s, path);
    struct setup_text t;
    const char *missing = line;
    bool inside = false;
    setup_text_begin(&t);
    for (size_t at = 0; at < old.n;) {
        const char *text = old.text + at;
        const size_t n = strcspn(text, "\n");
        /* A list may continue on indented lines. */
        inside = (inside && strspn(text, " \t") > 0) ||
                 (strcspn(text, " \t=:\n") == name_n &&
                  strncasecmp(text, line, name_n) == 0);
        if (inside) {
            setup_put(&t, "%s", missing);
            missing = "";
        } else {
            setup_put(&t, "%.*s\n", (int)n, text);
        }
        at += n + 1;
    }
    setup_put(&t, "%s", missing);
    const bool changed = setup_update(&site->s, path, setup_text_end(&t));
    file_free(&t.all);
    file_free(&old);
    return changed;
}

static bool set_nodes(struct site *site, const char *path, const char *setting,
                      int port)
{
    struct setup_text t;
    setup_text_begin(&t);
    site_put_nodes(&t, site, setting, port);
    const bool changed = site_set_line(site, path, setup_text_end(&t));
    file_free(&t.all);
    return changed;
}

static bool copy_generation(struct site *site, const char *path)
{
    char line[64] = "";
    struct file_text common =
        setup_read(&site->s, site_authority(site, "nodes.conf").text);
    const char *at =
        common.text != NULL ? strstr(common.text, "\ngeneration = ") : NULL;
    if (at != NULL) {
        (void)snprintf(line, sizeof line, "%.*s\n", (int)strcspn(at + 1, "\n"),
                       at + 1);
    }
    file_free(&common);
    return line[0] != '\0' && site_set_line(site, path, line);
}

/* --- data keys ------------------------------------------------------------ */

void site_read_keys(struct site *site, const char *folder,
                    struct data_keys *out)
{
    struct setup *s = &site->s;
    const struct setup_path path = site_file(site, folder, "data.key");
    *out = (struct data_keys){.n = 0};
    s->failed = s->failed ||
                !data_keys_read(path.text, out,
                                (struct file_error){s->error, sizeof s->error});
}

bool site_has_key(const struct data_keys *keys, uint64_t id)
{
    char why[DATA_KEYS_WHY_BYTES];
    return id == DATA_KEY_NONE || data_keys_find(keys, id, why) != NULL;
}

/* A node may run from the folder, with a key that was added by hand. */
static bool copy_keys(struct site *site, const char *folder)
{
    const struct setup_path from = site_authority(site, "data.key");
    const struct setup_path to = site_file(site, folder, "data.key");
    struct data_keys safe;
    struct data_keys own = {.n = 0};
    site_read_keys(site, SITE_AUTHORITY, &safe);
    if (setup_exists(to.text)) {
        site_read_keys(site, folder, &own);
    }
    if (!site_has_key(&safe, own.all[0].id)) {
        setup_fail(&site->s,
                   "%s lacks keys of %s: add them at its top, and repeat this",
                   from.text, to.text);
    }
    struct file_text keys = setup_read(&site->s, from.text);
    const bool changed = setup_update(&site->s, to.text, keys.text);
    file_free(&keys);
    return changed;
}

/* --- folders -------------------------------------------------------------- */

static void report(struct site *site, const char *folder, bool changed)
{
    if (changed) {
        site->changed = true;
        site_report(site, folder, "updated");
    }
}

static void update_node(struct site *site, const struct site_machine *m)
{
    const struct site_name folder = site_node_name(m->id);
    const struct setup_path path = site_file(site, folder.text, "batond.conf");
    if (!site_has_folder(site, folder.text)) {
        site_write_node(site, m, true);
        site->changed |= !site->s.failed;
        return;
    }
    bool changed = copy_keys(site, folder.text);
    changed |= set_nodes(site, path.text, "peers", SITE_PEER);
    changed |= set_nodes(site, path.text, "clients", SITE_CLIENT);
    changed |= set_nodes(site, path.text, "http", SITE_HTTP);
    changed |= copy_generation(site, path.text);
    changed |= site_update_script(site, folder.text);
    report(site, folder.text, changed);
}

/* A stored context learns members only while it is used, and its next use may
 * come after its only node has failed. */
static void update_stored(const char *file, void *arg)
{
    struct site *site = arg;
    const struct setup before = site->s;
    if (set_nodes(site, file, "endpoints", SITE_CLIENT)) {
        site_say(site, "%s has the new endpoints", file);
    } else if (site->s.failed && !before.failed) {
        site_say(site, "a context keeps its old endpoints: %s", site->s.error);
        site->s = before;
    }
}

static void update_client(struct site *site, const char *folder, void *unused)
{
    const struct setup_path relay = site_file(site, folder, "baton-relay.conf");
    const struct setup_path context = site_file(site, folder, CONTEXT_FILE);
    bool changed = false;
    (void)unused;
    if (setup_exists(relay.text)) {
        changed = set_nodes(site, relay.text, "endpoints", SITE_CLIENT);
        changed |= site_update_script(site, folder);
    } else if (setup_exists(context.text)) {
        context_each_copy(context.text, update_stored, site);
        changed = set_nodes(site, context.text, "endpoints", SITE_CLIENT);
    }
    report(site, folder, changed);
}

void site_update(struct site *site)
{
    site_write(site);
    for (size_t i = 0; i < site->nodes.n; i++) {
        update_node(site, &site->nodes.all[i]);
    }
    site_each_folder(site, update_client, NULL);
}
