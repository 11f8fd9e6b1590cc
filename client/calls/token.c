#include "client/calls/token.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/client.h"
#include "client/system.h"
#include "host/settings/file.h"
#include "transport/dial.h"

#define READ_AGAIN_MS 1000

static bool is_token(struct bytes text)
{
    for (size_t i = 0; i < text.n; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~') {
            return false;
        }
    }
    return text.n >= BEARER_BYTES_MIN && text.n <= BEARER_BYTES_MAX;
}

bool token_file_read(const char *path, char out[BEARER_BYTES_MAX + 1],
                     char *error, size_t error_bytes)
{
    static const struct file_limit limit = {"a token", 4096};
    struct file_text file;
    if (!file_read_secret(path, limit, &file,
                          (struct file_error){error, error_bytes})) {
        return false;
    }
    const struct bytes text = file_within_quotes(&file);
    const bool good = is_token(text);
    if (good) {
        memcpy(out, text.data, text.n);
        out[text.n] = '\0';
    } else {
        (void)snprintf(error, error_bytes,
                       "%s: expected one token of %d to %d ASCII characters "
                       "without spaces, as `baton auth add` makes it",
                       path, BEARER_BYTES_MIN, BEARER_BYTES_MAX);
    }
    file_free(&file);
    return good;
}

/* A pipe can't be read twice, and may block. */
static bool is_file(const char *path)
{
    struct stat file;
    return stat(path, &file) == 0 && S_ISREG(file.st_mode);
}

bool token_file_open(struct cluster_token *t, const char *path, char *error,
                     size_t error_bytes)
{
    char why[PATH_MAX + 256];
    char folder[PATH_MAX] = "";
    const char *source = path != NULL ? "the token file" : "BATON_TOKEN_FILE";
    path = path != NULL ? path : getenv("BATON_TOKEN_FILE");
    if (path == NULL || path[0] == '\0') {
        return true;
    }
    if (!token_file_read(path, t->text, why, sizeof why)) {
        (void)snprintf(error, error_bytes, "%s: %s", source, why);
        return false;
    }
    t->unsent = true;
    /* The program may change its directory. Links aren't resolved, because a
     * new token often comes by replacing one. */
    const bool relative =
        path[0] != '/' && getcwd(folder, sizeof folder) != NULL;
    const int n = snprintf(t->path, sizeof t->path, "%s%s%s",
                           relative ? folder : "", relative ? "/" : "", path);
    if (n < 0 || (size_t)n >= sizeof t->path || !is_file(t->path)) {
        t->path[0] = '\0';
    }
    return true;
}

bool client_token(struct baton *b, char out[BEARER_BYTES_MAX + 1])
{
    (void)pthread_mutex_lock(&b->lock);
    memcpy(out, b->token.text, sizeof b->token.text);
    (void)pthread_mutex_unlock(&b->lock);
    return out[0] != '\0';
}

void client_share_token(struct baton *from, struct baton *to)
{
    (void)pthread_mutex_lock(&from->lock);
    (void)pthread_mutex_lock(&to->lock);
    to->token = from->token;
    to->token.unsent = to->token.text[0] != '\0';
    (void)pthread_mutex_unlock(&to->lock);
    (void)pthread_mutex_unlock(&from->lock);
}

bool client_forbidden(struct baton *b, char out[BATON_MESSAGE_BYTES])
{
    (void)pthread_mutex_lock(&b->lock);
    memcpy(out, b->renew_forbidden, sizeof b->renew_forbidden);
    (void)pthread_mutex_unlock(&b->lock);
    return out[0] != '\0';
}

bool token_is_refusal(uint32_t reason)
{
    return reason == REASON_UNIDENTIFIED || reason == REASON_VERB ||
           reason == REASON_LEASE_OWNER;
}

static void read_again(struct baton *b, uint64_t now_ms)
{
    struct cluster_token *t = &b->token;
    char text[BEARER_BYTES_MAX + 1];
    char why[256];
    t->read_ms = now_ms + READ_AGAIN_MS;
    if (is_file(t->path) && token_file_read(t->path, text, why, sizeof why) &&
        strcmp(text, t->text) != 0) {
        memcpy(t->text, text, strlen(text) + 1);
        t->changed_ms = now_ms;
        link_loop_set_token(b->loop, codec_text(t->text));
    }
    explicit_bzero(text, sizeof text);
}

void token_step(struct baton *b, uint64_t now_ms)
{
    if (b->token.unsent) {
        b->token.unsent = false;
        b->token.read_ms = now_ms + READ_AGAIN_MS;
        link_loop_set_token(b->loop, codec_text(b->token.text));
    }
    if (now_ms >= token_next_ms(b)) {
        read_again(b, now_ms);
    }
}

uint64_t token_next_ms(const struct baton *b)
{
    return b->token.path[0] != '\0' ? b->token.read_ms : UINT64_MAX;
}

bool token_asks_again(struct baton *b, const Pb__ClientMessage *m,
                      uint64_t sent_ms, bool at_leader)
{
    if (m->reason == REASON_OTHER_CLUSTER || m->reason == REASON_MOVING) {
        return !at_leader && m->leader != 0;
    }
    if (m->status != PB__STATUS__NOT_ALLOWED || !token_is_refusal(m->reason)) {
        return false;
    }
    if (m->reason == REASON_UNIDENTIFIED && b->token.path[0] != '\0') {
        read_again(b, client_now_ms());
    }
    return (b->token.changed_ms != 0 && b->token.changed_ms >= sent_ms) ||
           (!at_leader && m->leader != 0);
}
