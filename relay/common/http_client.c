/* http_client.c - keeps the resolved addresses and the trusted authorities for
 * one server that the relay calls, and sets them on each request of libcurl.
 * http_client.h has the reason. */
#include "relay/common/http_client.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "host/settings/file.h"
#include "host/system_clock.h"
#include "transport/stream/names.h"
#include "util/list.h"
#include "util/text/address.h"

/* The time limit for connecting. It must cover libcurl's own lookup, which
 * needs 5 s behind a silent name server. libcurl gives a silent address half of
 * the limit, so a higher limit would delay the next address. */
#define CONNECT_MS 8000L
/* A slow lookup may fall back to the previous addresses, but only while they
 * are recent. So they are refreshed well before they expire. */
#define REFRESH_MS (NAMES_KEPT_MS / 2)
/* While the server can't be reached, its name may have got other addresses. */
#define REFRESH_FAILING_MS 1000
/* The wait for the first lookup. Each name server has been asked by then, and
 * behind a proxy none may ever answer. */
#define RESOLVE_MS 1000
/* libcurl would use a replaced file of authorities only after a day. */
#define CA_FILE_CACHE_S 10L

struct http_client {
    const char *ca_file;
    bool loopback;
    char *host;
    char *port;
    uint64_t lookup_ms;           /* the last lookup's start */
    bool failing;                 /* a request got no response since then */
    char first[NAMES_HOST_BYTES]; /* the address that requests try first */
    /* An address that connected when `first` didn't; empty: none. */
    char preferred[NAMES_HOST_BYTES];
    /* The system's authorities, loaded at their first use, and the file_stamp()
     * of their file and folder at that time. */
    X509_STORE *system;
    uint64_t system_stamps[2];
    struct names_wait wait;
    pthread_cond_t resolved;
    /* Lookups end on another thread, so this lock guards the fields below. */
    pthread_mutex_t lock;
    bool resolving;
    struct names addresses;
};

bool http_client_is_loopback(CURLU *url)
{
    char *host = NULL;
    struct in_addr ipv4;
    bool loopback =
        curl_url_get(url, CURLUPART_HOST, &host, 0) == 0 &&
        (strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
         (inet_pton(AF_INET, host, &ipv4) == 1 &&
          ntohl(ipv4.s_addr) >> 24 == 127));
    curl_free(host);
    return loopback;
}

/* --- addresses ------------------------------------------------------------ */

/* names_known() resolves numeric addresses and localhost by itself. libcurl
 * asks no name server for names under localhost either (RFC 6761). */
static bool needs_lookup(const char *host)
{
    struct names known;
    const char *dot = strrchr(host, '.');
    return strlen(host) <= HOST_BYTES_MAX && !names_known(host, &known) &&
           (dot == NULL || strcasecmp(dot, ".localhost") != 0);
}

static void on_found(struct names_wait *w, int error, const struct names *found)
{
    struct http_client *c = LIST_OWNER(w, struct http_client, wait);
    (void)pthread_mutex_lock(&c->lock);
    c->addresses = error == 0 ? *found : (struct names){0};
    c->resolving = false;
    (void)pthread_cond_signal(&c->resolved);
    (void)pthread_mutex_unlock(&c->lock);
}

static void start_lookup(struct http_client *c)
{
    c->lookup_ms = system_clock_ms(CLOCK_MONOTONIC);
    c->failing = false;
    (void)pthread_mutex_lock(&c->lock);
    const bool running = c->resolving;
    c->resolving = true;
    (void)pthread_mutex_unlock(&c->lock);
    /* If no lookup is needed or none can start, finish with no addresses.
     * libcurl then resolves the host itself. */
    if (!running && !(needs_lookup(c->host) && names_find(&c->wait, c->host))) {
        on_found(&c->wait, 0, &(struct names){0});
    }
}

uint64_t http_client_refresh(struct http_client *c)
{
    const uint64_t now_ms = system_clock_ms(CLOCK_MONOTONIC);
    const uint64_t due_ms =
        c->lookup_ms + (c->failing ? REFRESH_FAILING_MS : REFRESH_MS);
    if (now_ms < due_ms) {
        return due_ms - now_ms;
    }
    start_lookup(c);
    return REFRESH_MS;
}

void http_client_resolve(struct http_client *c)
{
    const struct timespec until = system_clock_in(CLOCK_MONOTONIC, RESOLVE_MS);
    start_lookup(c);
    (void)pthread_mutex_lock(&c->lock);
    for (int late = 0; c->resolving && late == 0;) {
        late = pthread_cond_clockwait(&c->resolved, &c->lock, CLOCK_MONOTONIC,
                                      &until);
    }
    (void)pthread_mutex_unlock(&c->lock);
}

/* Returns "+HOST:PORT:ADDRESS,..." for CURLOPT_RESOLVE, with the preferred
 * address first, or NULL. The plus lets the entry expire from libcurl's
 * cache. */
static struct curl_slist *list_addresses(struct http_client *c)
{
    char entry[HOST_BYTES_MAX + 16 + NAMES_MAX * NAMES_HOST_BYTES];
    (void)pthread_mutex_lock(&c->lock);
    const struct names all = c->addresses;
    (void)pthread_mutex_unlock(&c->lock);
    if (all.n == 0) {
        return NULL;
    }
    size_t first = 0;
    for (size_t i = 0; i < all.n; i++) {
        if (strchr(all.hosts[i], '%') != NULL) {
            return NULL; /* the option has no form for an IPv6 zone */
        }
        first = strcmp(all.hosts[i], c->preferred) == 0 ? i : first;
    }
    memcpy(c->first, all.hosts[first], sizeof c->first);
    char *at =
        entry + snprintf(entry, sizeof entry, "+%s:%s", c->host, c->port);
    for (size_t i = 0; i < all.n; i++) {
        *at++ = i == 0 ? ':' : ',';
        at = stpcpy(at, all.hosts[(first + i) % all.n]);
    }
    return curl_slist_append(NULL, entry);
}

/* Status 0 means that no response came. If a new connection reached another
 * address than the first, later requests begin with that address. */
void http_client_note_result(struct http_client *c, CURL *curl)
{
    long status = 0;
    long connects_n = 0;
    char *address = NULL;
    struct names used;
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(curl, CURLINFO_NUM_CONNECTS, &connects_n);
    (void)curl_easy_getinfo(curl, CURLINFO_PRIMARY_IP, &address);
    if (status == 0) {
        c->failing = true;
        c->preferred[0] = '\0';
    } else if (connects_n > 0 && address != NULL &&
               names_known(address, &used) &&
               strcmp(used.hosts[0], c->first) != 0) {
        memcpy(c->preferred, used.hosts[0], sizeof c->preferred);
    }
}

/* --- authorities ---------------------------------------------------------- */

/* Runs for each new connection. Trusts the file and the folder that libcurl was
 * built with, and reads them again only after a change. */
static CURLcode trust_system(CURL *curl, void *context, void *arg)
{
    struct http_client *c = arg;
    char *file = NULL;
    char *folder = NULL;
    (void)curl_easy_getinfo(curl, CURLINFO_CAINFO, &file);
    (void)curl_easy_getinfo(curl, CURLINFO_CAPATH, &folder);
    const uint64_t stamps[] = {file == NULL ? 0 : file_stamp(file),
                               file_stamp(folder)};
    if (c->system == NULL ||
        memcmp(stamps, c->system_stamps, sizeof stamps) != 0) {
        X509_STORE *store = X509_STORE_new();
        if (store == NULL ||
            X509_STORE_load_locations(store, file, folder) != 1) {
            X509_STORE_free(store);
            ERR_clear_error();
            return CURLE_SSL_CACERT_BADFILE;
        }
        /* Like libcurl, trusts an intermediate authority without its root. */
        (void)X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
        X509_STORE_free(c->system);
        c->system = store;
        memcpy(c->system_stamps, stamps, sizeof stamps);
    }
    return SSL_CTX_set1_verify_cert_store(context, c->system) == 1
               ? CURLE_OK
               : CURLE_OUT_OF_MEMORY;
}

/* libcurl caches a file of authorities, but not beside a folder of them. Then
 * it would parse the whole file for each connection. So the folder is turned
 * off, and without ca_file, trust_system() supplies the system's
 * authorities. */
static bool set_authorities(struct http_client *c, CURL *curl)
{
    char *folder = NULL;
    (void)curl_easy_getinfo(curl, CURLINFO_CAPATH, &folder);
    (void)curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, CA_FILE_CACHE_S);
    if (c->ca_file == NULL && folder == NULL) {
        return true;
    }
    return curl_easy_setopt(curl, CURLOPT_CAINFO, c->ca_file) == 0 &&
           curl_easy_setopt(curl, CURLOPT_CAPATH, NULL) == 0 &&
           (c->ca_file != NULL ||
            (curl_easy_setopt(curl, CURLOPT_SSL_CTX_FUNCTION, trust_system) ==
                 0 &&
             curl_easy_setopt(curl, CURLOPT_SSL_CTX_DATA, (void *)c) == 0));
}

/* --- the client ----------------------------------------------------------- */

bool http_client_set_up(struct http_client *c, CURL *curl,
                        struct curl_slist **out_addresses)
{
    *out_addresses = list_addresses(c);
    return curl_easy_setopt(curl, CURLOPT_RESOLVE, *out_addresses) == 0 &&
           /* Without this, ending a request waits for libcurl's lookup. */
           curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L) == 0 &&
           /* A proxy would resolve a loopback address to itself. */
           (!c->loopback || curl_easy_setopt(curl, CURLOPT_PROXY, "") == 0) &&
           set_authorities(c, curl) &&
           /* A resumed TLS session would outlive the removal of its CA. */
           curl_easy_setopt(curl, CURLOPT_SSL_SESSIONID_CACHE, 0L) == 0 &&
           curl_easy_setopt(curl, CURLOPT_SSLVERSION,
                            (long)CURL_SSLVERSION_TLSv1_2) == 0 &&
           curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_MS) == 0 &&
           curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L) == 0 &&
           curl_easy_setopt(curl, CURLOPT_USERAGENT, "baton/" BATON_VERSION) ==
               0;
}

struct http_client *http_client_open(struct http_client_options o)
{
    struct http_client *c = calloc(1, sizeof *c);
    if (c == NULL) {
        return NULL;
    }
    c->ca_file = o.ca_file;
    c->wait.done = on_found;
    (void)pthread_mutex_init(&c->lock, NULL);
    (void)pthread_cond_init(&c->resolved, NULL);
    CURLU *url = curl_url();
    if (url != NULL && curl_url_set(url, CURLUPART_URL, o.url, 0) == 0 &&
        curl_url_get(url, CURLUPART_HOST, &c->host, 0) == 0 &&
        curl_url_get(url, CURLUPART_PORT, &c->port, CURLU_DEFAULT_PORT) == 0) {
        c->loopback = http_client_is_loopback(url);
    } else {
        http_client_close(c);
        c = NULL;
    }
    curl_url_cleanup(url);
    return c;
}

void http_client_close(struct http_client *c)
{
    if (c == NULL) {
        return;
    }
    (void)names_forget(&c->wait);
    (void)pthread_cond_destroy(&c->resolved);
    (void)pthread_mutex_destroy(&c->lock);
    X509_STORE_free(c->system);
    curl_free(c->host);
    curl_free(c->port);
    free(c);
}
