/* token_fetch.c - downloads and parses a login service's keys (a JWKS) from the
 * setting keys-url. The relay calls it on a separate thread (token_source.h).
 * token_fetch.h has the limits. */
#include "relay/token/token_fetch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <curl/curl.h>

#include "relay/common/http_client.h"
#include "relay/token/token_pace.h"
#include "util/text/text.h"

#define BODY_BYTES_MAX (1024 * 1024)
#define TIMEOUT_MS     10000L
#define REDIRECTS_MAX  3L
#define NAME_BYTES     256

/* --- the address ---------------------------------------------------------- */

/* Returns NULL for an invalid URL. */
static CURLU *parse(const char *url)
{
    CURLU *parts = curl_url();
    if (parts != NULL && curl_url_set(parts, CURLUPART_URL, url, 0) != 0) {
        curl_url_cleanup(parts);
        parts = NULL;
    }
    return parts;
}

static bool has_scheme(CURLU *parts, const char *scheme)
{
    char *found = NULL;
    bool same = curl_url_get(parts, CURLUPART_SCHEME, &found, 0) == 0 &&
                strcasecmp(found, scheme) == 0;
    curl_free(found);
    return same;
}

const char *token_fetch_url_error(const char *url)
{
    const char *error = NULL;
    CURLU *parts = parse(url);
    if (parts == NULL ||
        (!has_scheme(parts, "https") && !has_scheme(parts, "http"))) {
        error = "expected https://HOST/PATH, where the login service has its "
                "JWKS";
    } else if (!has_scheme(parts, "https") && !http_client_is_loopback(parts)) {
        error = "expected https://: with http://, others on the network could "
                "replace the keys, so it works for this machine only";
    }
    curl_url_cleanup(parts);
    return error;
}

/* Writes the URL without user, password and query. */
static void show_address(CURLU *parts, char out[NAME_BYTES])
{
    char *host = NULL;
    char *port = NULL;
    char *path = NULL;
    (void)curl_url_get(parts, CURLUPART_HOST, &host, 0);
    (void)curl_url_get(parts, CURLUPART_PORT, &port, 0);
    (void)curl_url_get(parts, CURLUPART_PATH, &path, 0);
    (void)snprintf(out, NAME_BYTES, "%s://%s%s%s%s",
                   has_scheme(parts, "https") ? "https" : "http",
                   host != NULL ? host : "", port != NULL ? ":" : "",
                   port != NULL ? port : "", path != NULL ? path : "");
    curl_free(host);
    curl_free(port);
    curl_free(path);
}

/* --- the answer ----------------------------------------------------------- */

struct body {
    uint8_t *data; /* has space for BODY_BYTES_MAX */
    size_t n;
    bool full;
};

/* libcurl's write callback. Returning 0 aborts the download. */
static size_t take_body(char *data, size_t size, size_t n, void *arg)
{
    struct body *b = arg;
    const size_t more = size * n;
    if (more > BODY_BYTES_MAX - b->n) {
        b->full = true;
        return 0;
    }
    if (more > 0) {
        memcpy(b->data + b->n, data, more);
    }
    b->n += more;
    return more;
}

/* Returns a header of the last HTTP response (-1), after any redirects, or NULL
 * if it has none of this name. */
static const char *header(CURL *curl, const char *name)
{
    struct curl_header *found = NULL;
    return curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &found) ==
                   CURLHE_OK
               ? found->value
               : NULL;
}

/* Converts the body to plain UTF-8, and parses it as a JWKS. `name` is the URL
 * as error messages show it. */
static void read_keys(const struct body *body, const char *name,
                      struct token_fetched *out)
{
    struct text_wrong wrong;
    size_t n = 0;
    char *text = malloc(TEXT_ROOM(body->n));
    if (text == NULL) {
        (void)snprintf(out->error, sizeof out->error, "%s: out of memory",
                       name);
    } else if (!text_plain((struct bytes){body->data, body->n}, TEXT_STRICT,
                           text, &n, &wrong)) {
        (void)snprintf(out->error, sizeof out->error, "%s: line %zu: %s", name,
                       wrong.line, wrong.reason);
    } else {
        out->keys = token_keys_parse(
            text, n, name, (struct token_error){out->error, sizeof out->error});
    }
    free(text);
}

/* --- the request ---------------------------------------------------------- */

/* Redirects are followed only from https to https, so that keys never cross the
 * network unprotected. */
static bool set_up(CURL *curl, CURLU *parts, struct body *body)
{
    const bool safe = has_scheme(parts, "https");
    const char *scheme = safe ? "https" : "http";
    return curl_easy_setopt(curl, CURLOPT_CURLU, parts) == 0 &&
           curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, scheme) == 0 &&
           curl_easy_setopt(curl, CURLOPT_REDIR_PROTOCOLS_STR, scheme) == 0 &&
           curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, safe ? 1L : 0L) ==
               0 &&
           curl_easy_setopt(curl, CURLOPT_MAXREDIRS, REDIRECTS_MAX) == 0 &&
           curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, TIMEOUT_MS) == 0 &&
           curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body) == 0 &&
           curl_easy_setopt(curl, CURLOPT_WRITEDATA, body) == 0;
}

static void perform(CURL *curl, struct body *body, const char *name,
                    struct token_fetched *out)
{
    char reason[CURL_ERROR_SIZE] = "";
    long status = 0;
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, reason);
    const CURLcode code = curl_easy_perform(curl);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    if (body->full) {
        (void)snprintf(out->error, sizeof out->error,
                       "%s: the answer has more than 1 MiB", name);
    } else if (code != CURLE_OK) {
        (void)snprintf(out->error, sizeof out->error, "%s: %s", name,
                       reason[0] != '\0' ? reason : curl_easy_strerror(code));
    } else if (status != 200) {
        (void)snprintf(out->error, sizeof out->error,
                       "%s: HTTP status %ld, expected 200", name, status);
    } else {
        out->fresh_s = token_pace_fresh_s(header(curl, "Cache-Control"),
                                          header(curl, "Age"));
        read_keys(body, name, out);
    }
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
}

void token_fetch(const struct token_fetch *from, struct token_fetched *out)
{
    char name[NAME_BYTES] = "";
    struct body body = {malloc(BODY_BYTES_MAX), 0, false};
    CURLU *parts = parse(from->url);
    CURL *curl = curl_easy_init();
    /* `client` resolves the host and sets the connection's options; `curl`
     * makes the request. */
    struct http_client *client = http_client_open(
        (struct http_client_options){from->url, from->ca_file});
    struct curl_slist *addresses = NULL;
    *out = (struct token_fetched){.keys = NULL};
    if (client != NULL) {
        http_client_resolve(client);
    }
    if (parts != NULL) {
        show_address(parts, name);
    }
    if (body.data != NULL && parts != NULL && curl != NULL && client != NULL &&
        http_client_set_up(client, curl, &addresses) &&
        set_up(curl, parts, &body)) {
        perform(curl, &body, name, out);
    } else {
        (void)snprintf(out->error, sizeof out->error,
                       "%s: out of memory, or libcurl lacks something", name);
    }
    curl_easy_cleanup(curl);
    curl_slist_free_all(addresses);
    http_client_close(client);
    curl_url_cleanup(parts);
    free(body.data);
}
