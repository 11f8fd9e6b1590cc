#include "cli/setup/setup_relays.h"

#include <string.h>

#include "host/settings/settings.h"

#define FORWARDED_MAX 16u /* as the relay's setting */

static const char settings_start[] =
    "cluster-tls-ca = $HERE/relay-ca.pem\n"
    "cluster-tls-cert-key = $HERE/relay.pem\n"
    "cluster-token-file = $HERE/relay.token\n"
    "mesh-secret-file = $HERE/relay-mesh.secret\n"
    "http-token-file = $HERE/relay-http.token\n"
    "\n"
    "# Your backend signs its users' tokens with this secret (HS256). For a "
    "login\n"
    "# service, set keys-url.\n"
    "secret-file = $HERE/relay-users.secret\n";

/* With one file for both, the relay never reads half of a renewal. */
static const char wss_script[] =
    "#!/bin/sh\n"
    "# Copies the certificate for browsers, since only root may read its key.\n"
    "# Run it after each renewal. The relay needs no restart.\n"
    "set -eu\n"
    "group=baton-relay copy=/etc/baton/relay-wss.pem\n"
    "both=$(cat '%s' && echo && cat '%s')\n"
    "printf '%%s\\n' \"$both\" | install -g $group -m 640 /dev/stdin "
    "$copy.new\n"
    "mv -f $copy.new $copy\n";

/* The value goes into settings and into a script without any escapes. */
static void check_text(struct setup *s, const char *option, const char *value)
{
    if (value != NULL &&
        (value[0] == '\0' || strlen(value) >= SETTINGS_PATH_BYTES ||
         strpbrk(value, "\"'\\#\n\r\t") != NULL)) {
        setup_fail(s,
                   "%s must be one line of 1 to %d bytes, without quotes, "
                   "backslashes or #",
                   option, SETTINGS_PATH_BYTES - 1);
    }
}

/* Finds the usual slips, a missing scheme and a path, before the folders
 * travel. The relay has the whole grammar. */
static void check_origins(struct setup *s, const char *list)
{
    char copy[SETTINGS_PATH_BYTES];
    char *rest = NULL;
    (void)snprintf(copy, sizeof copy, "%s", list);
    for (const char *item = strtok_r(copy, ", ", &rest); item != NULL;
         item = strtok_r(NULL, ", ", &rest)) {
        const char *host = strstr(item, "://");
        const char *path = host != NULL ? strchr(host + 3, '/') : NULL;
        if ((host == NULL && strcmp(item, "*") != 0) ||
            (path != NULL && path[1] != '\0')) {
            setup_fail(s, "--origin: expected https://HOST[:PORT], not \"%s\"",
                       item);
        }
    }
}

void relay_wishes_check(struct setup *s, const struct relay_wishes *w)
{
    check_text(s, "--origin", w->origin);
    check_text(s, "--wss-cert", w->wss_cert);
    check_text(s, "--wss-key", w->wss_key);
    check_text(s, "--keys-url", w->keys_url);
    check_text(s, "--issuer", w->issuer);
    check_text(s, "--audience", w->audience);
    check_text(s, "--namespace", w->namespace_name);
    if (w->origin != NULL) {
        check_origins(s, w->origin);
    }
    if ((w->wss_cert == NULL) != (w->wss_key == NULL)) {
        setup_fail(s, "--wss-cert and --wss-key go together");
    } else if (w->wss_cert != NULL && w->wss_key != NULL &&
               (w->wss_cert[0] != '/' || w->wss_key[0] != '/')) {
        setup_fail(s, "--wss-cert and --wss-key name files on the relays' "
                      "machines, so they must begin with /");
    }
    if (w->keys_url != NULL && strstr(w->keys_url, "://") == NULL) {
        setup_fail(s, "--keys-url: expected https://...");
    }
    if (w->forwarded > FORWARDED_MAX) {
        setup_fail(s, "--forwarded must be from 0 to %u", FORWARDED_MAX);
    }
}

static void put_given(struct setup_text *t, const char *name, const char *value)
{
    if (value != NULL) {
        setup_put(t, "%s = %s\n", name, value);
    }
}

void relay_wishes_write(struct setup *s, const struct relay_wishes *w,
                        const char *folder)
{
    struct setup_text t;
    setup_text_begin(&t);
    setup_put(&t, "%s", settings_start);
    put_given(&t, "keys-url", w->keys_url);
    put_given(&t, "issuer", w->issuer);
    put_given(&t, "audience", w->audience);
    put_given(&t, "namespace", w->namespace_name);
    /* --namespace may have given this name to the pages. */
    if (w->namespace_name == NULL || strcmp(w->namespace_name, "jobs") != 0) {
        setup_put(&t, "\n# For your servers' jobs and locks. Browser tokens "
                      "can't enter it.\n"
                      "backend-namespaces = jobs\n");
    }
    setup_put(&t, "\n# The sites whose pages may connect.\n%s",
              w->origin == NULL ? "#origin = https://app.example\n" : "");
    put_given(&t, "origin", w->origin);
    setup_put(&t,
              "# Behind a proxy, set this; otherwise tls-cert and tls-key.\n"
              "%sforwarded = %u\n",
              w->forwarded == 0 ? "#" : "", (uint32_t)max_u64(w->forwarded, 1));
    put_given(&t, "tls-cert", w->wss_cert);
    put_given(&t, "tls-key", w->wss_key);
    setup_create(s, setup_join(s, folder, "relays.conf").text,
                 setup_text_end(&t));
    file_free(&t.all);
    if (w->wss_cert != NULL) {
        setup_text_begin(&t);
        setup_put(&t, wss_script, w->wss_cert, w->wss_key);
        setup_create(s, setup_join(s, folder, RELAYS_WSS_SCRIPT).text,
                     setup_text_end(&t));
        file_free(&t.all);
    }
}
