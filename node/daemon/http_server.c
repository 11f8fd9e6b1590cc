#include "node/daemon/http_server.h"

#include <stdio.h>

#include "host/settings/dry_run.h"
#include "transport/http/http.h"
#include "transport/http/http_guard.h"

/* The files of node/page/, which the build embeds (node/SConscript). */
extern const char page_index_html[], page_page_css[], page_icon_svg[];
extern const char page_relays_js[];
extern const char page_main_js[], page_charts_js[], page_dom_js[];
extern const char page_verdict_js[], page_panels_js[], page_words_js[];
extern const char page_timeline_js[];

#define SCRIPT "text/javascript; charset=utf-8"

static const struct http_file files[] = {
    {"/", HTTP_HTML, page_index_html},
    {"/page/page.css", "text/css; charset=utf-8", page_page_css},
    {"/page/icon.svg", "image/svg+xml", page_icon_svg},
    {"/page/main.js", SCRIPT, page_main_js},
    {"/page/charts.js", SCRIPT, page_charts_js},
    {"/page/dom.js", SCRIPT, page_dom_js},
    {"/page/verdict.js", SCRIPT, page_verdict_js},
    {"/page/panels.js", SCRIPT, page_panels_js},
    {"/page/timeline.js", SCRIPT, page_timeline_js},
    {"/page/relays.js", SCRIPT, page_relays_js},
    {"/page/words.js", SCRIPT, page_words_js},
    {NULL, NULL, NULL},
};

static bool complain(const struct config *c, const struct http_guard_fault *f,
                     char *error, size_t error_bytes)
{
    char named[SETTINGS_NAMED_BYTES];
    config_where(c, f->setting, named);
    (void)snprintf(error, error_bytes, "%s: %s", named, f->why);
    return dry_run_goes_on(f->setting, error);
}

bool http_server_read(struct http_server *s, const struct config *c,
                      char *error, size_t error_bytes)
{
    const struct http_guard_files paths = {.tokens = c->http_token_file,
                                           .cert_key = c->http_tls_cert_key,
                                           .key = c->http_tls_key};
    struct http_guard_fault fault;
    s->guard = http_guard_open(paths, &fault);
    if (s->guard == NULL && complain(c, &fault, error, error_bytes)) {
        /* A dry run goes on with the tokens, which the guard reads last. */
        s->guard = http_guard_open(
            (struct http_guard_files){.tokens = paths.tokens, .cert_key = ""},
            &fault);
        return s->guard != NULL || complain(c, &fault, error, error_bytes);
    }
    return s->guard != NULL;
}

bool http_server_open(struct http_server *s, const struct config *c,
                      struct transport *t, char *error, size_t error_bytes)
{
    static const char *const probes[] = {"/healthz", "/readyz", NULL};
    static const char *const with_metrics[] = {"/healthz", "/readyz",
                                               "/metrics", NULL};
    const struct config_listen l = config_listen(c, CONFIG_HTTP);
    const struct http_options options = {
        .listen = l.address,
        .connections_max = 256,
        .timeout_ms = 5000,
        .idle_ms = (uint32_t)c->http_idle_ms,
        .hosts = c->http_hosts,
        .guard = s->guard,
        .open_paths = c->http_open_metrics != 0 ? with_metrics : probes,
        .files = files,
    };
    struct http_guard_fault fault = {.setting = l.setting};
    if (l.address[0] == 0) {
        return true;
    }
    s->http = http_open(t, &options, fault.why, sizeof fault.why);
    return s->http != NULL || complain(c, &fault, error, error_bytes);
}

void http_server_look(struct http_server *s, bool all)
{
    if (s->http != NULL) {
        http_guard_look(s->guard, all);
    }
}

void http_server_close(struct http_server *s)
{
    if (s->http != NULL) {
        http_close(s->http);
    }
    if (s->guard != NULL) {
        http_guard_close(s->guard);
    }
    *s = (struct http_server){0};
}
