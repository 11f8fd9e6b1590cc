#include "transport/http/http_guard.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "host/log/log.h"
#include "host/settings/file.h"

#define TOKEN_BYTES_MIN 16
#define TOKEN_BYTES_MAX 255

struct bearer_hashes {
    uint32_t n;
    uint8_t all[HTTP_TOKENS_MAX][SHA256_DIGEST_LENGTH];
};

struct http_guard {
    struct http_guard_files files;
    struct tls_public *certificate; /* NULL: no TLS */
    struct bearer_hashes hashes;
    /* file_stamp() of the files as last read */
    uint64_t tokens_stamp;
    uint64_t cert_key_stamp;
    time_t looked_s;
};

/* --- tokens --------------------------------------------------------------- */

static bool is_token(struct bytes line)
{
    for (size_t i = 0; i < line.n; i++) {
        if (line.data[i] <= ' ' || line.data[i] > '~') {
            return false;
        }
    }
    return line.n >= TOKEN_BYTES_MIN && line.n <= TOKEN_BYTES_MAX;
}

/* Returns what is wrong in the line *out_line, or NULL. */
static const char *hash_lines(struct bytes rest, struct bearer_hashes *out,
                              uint32_t *out_line)
{
    static_assert(HTTP_TOKENS_MAX == 16, "as in the sentence");
    out->n = 0;
    for (*out_line = 1; rest.n > 0; (*out_line)++) {
        const struct bytes line = http_take_item(&rest, '\n');
        if (line.n == 0 || line.data[0] == '#') {
            continue;
        }
        if (!is_token(line)) {
            return "expected a token of 16 to 255 ASCII characters, without "
                   "blanks";
        }
        if (out->n == HTTP_TOKENS_MAX) {
            return "expected at most 16 tokens";
        }
        (void)SHA256(line.data, line.n, out->all[out->n++]);
    }
    return out->n > 0 ? NULL
                      : "expected a token; make one with openssl rand -hex 32";
}

static bool read_tokens(struct http_guard *g, struct http_guard_fault *out)
{
    static const struct file_limit limit = {"a file of tokens", 64u << 10};
    const char *path = g->files.tokens;
    struct file_text file;
    struct bearer_hashes hashes;
    uint32_t line = 0;
    out->setting = "http-token-file";
    g->tokens_stamp = file_stamp(path);
    const char *fault = tls_library_fault();
    if (fault != NULL) {
        (void)snprintf(out->why, sizeof out->why, "%s", fault);
        return false;
    }
    if (!file_read(path, limit, &file,
                   (struct file_error){out->why, sizeof out->why})) {
        return false;
    }
    const char *wrong = hash_lines(
        (struct bytes){(const uint8_t *)file.text, file.n}, &hashes, &line);
    file_free(&file);
    if (wrong != NULL) {
        (void)snprintf(out->why, sizeof out->why, "%s:%u: %s", path, line,
                       wrong);
        return false;
    }
    g->hashes = hashes;
    return true;
}

bool http_guard_admits(const struct http_guard *g, const struct http_request *r)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (g->files.tokens[0] == 0) {
        return true;
    }
    const char *token = http_bearer(r);
    if (token == NULL) {
        return false;
    }
    (void)SHA256((const uint8_t *)token, strlen(token), hash);
    uint32_t equal_n = 0;
    for (uint32_t i = 0; i < g->hashes.n; i++) {
        equal_n += CRYPTO_memcmp(hash, g->hashes.all[i], sizeof hash) == 0;
    }
    return equal_n > 0;
}

/* --- files ---------------------------------------------------------------- */

bool http_certificate_read(struct tls_public **certificate,
                           const char *cert_file, const char *key_file,
                           char why[TLS_WHY_BYTES])
{
    struct tls_public *fresh = tls_public_open(cert_file, key_file, why);
    if (fresh == NULL) {
        return false;
    }
    const char *fault = tls_public_fault(fresh);
    if (fault != NULL && *certificate != NULL) {
        (void)snprintf(why, TLS_WHY_BYTES, "%s", fault);
        tls_public_close(fresh);
        return false;
    }
    if (fault != NULL) {
        log_write(
            LOG_WARN,
            "certificate_not_valid why=\"%s\" action=\"browsers refuse it; "
            "renew it, the file is read again then\"",
            fault);
    }
    tls_public_close(*certificate);
    *certificate = fresh;
    return true;
}

static uint64_t certificate_stamp(const struct http_guard_files *f)
{
    return file_stamp(f->cert_key) * 31 + file_stamp(f->key);
}

static bool read_certificate(struct http_guard *g, struct http_guard_fault *out)
{
    static_assert(sizeof out->why >= TLS_WHY_BYTES, "room for the sentence");
    const struct http_guard_files *f = &g->files;
    const bool apart = f->key[0] != 0;
    g->cert_key_stamp = certificate_stamp(f);
    if (http_certificate_read(&g->certificate, f->cert_key,
                              apart ? f->key : f->cert_key, out->why)) {
        return true;
    }
    /* The sentence begins with the file at fault. */
    const size_t n = strlen(f->key);
    const bool of_key = strncmp(out->why, f->key, n) == 0 && out->why[n] == ':';
    out->setting = !apart   ? "http-tls-cert-key"
                   : of_key ? "http-tls-key"
                            : "http-tls-cert";
    return false;
}

struct tls_public *const *http_guard_certificate(const struct http_guard *g)
{
    return &g->certificate;
}

struct http_guard *http_guard_open(struct http_guard_files files,
                                   struct http_guard_fault *out)
{
    struct http_guard *g = calloc(1, sizeof *g);
    ASSERT(g != NULL);
    g->files = files;
    if ((files.cert_key[0] != 0 && !read_certificate(g, out)) ||
        (files.tokens[0] != 0 && !read_tokens(g, out))) {
        http_guard_close(g);
        return NULL;
    }
    return g;
}

void http_guard_close(struct http_guard *g)
{
    tls_public_close(g->certificate);
    free(g);
}

static void tell(const char *what, bool done, const char *why)
{
    if (done) {
        log_write(LOG_INFO, "reloaded what=%s", what);
    } else {
        log_write(LOG_WARN,
                  "not_reloaded what=%s why=\"%s\" action=\"the old one stays "
                  "in use; correct the file, it's read again then\"",
                  what, why);
    }
}

/* A file that is read while it's being written is complete the next time. */
void http_guard_look(struct http_guard *g, bool all)
{
    const struct http_guard_files *f = &g->files;
    const time_t now_s = time(NULL);
    struct http_guard_fault fault;
    if (!all && now_s == g->looked_s) {
        return;
    }
    g->looked_s = now_s;
    if (f->tokens[0] != 0 &&
        (all || file_stamp(f->tokens) != g->tokens_stamp)) {
        tell("http_tokens", read_tokens(g, &fault), fault.why);
    }
    if (f->cert_key[0] != 0 &&
        (all || certificate_stamp(f) != g->cert_key_stamp)) {
        tell("http_certificate", read_certificate(g, &fault), fault.why);
    }
}
