#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/cli_auth.h"
#include "client/system.h"
#include "util/text/digits.h"

#define RANDOM_BYTES 32

static int file_failed(const struct cli *c, const char *path, const char *why)
{
    char text[PATH_MAX + 256];
    (void)snprintf(text, sizeof text, "%s: %s", path, why);
    return cli_fail(c, BATON_INVALID, text);
}

static bool draw(char out[BEARER_BYTES_MAX + 1])
{
    uint8_t random[RANDOM_BYTES];
    if (!client_fill_random(random, sizeof random)) {
        return false;
    }
    memcpy(out, TOKEN_PREFIX, sizeof TOKEN_PREFIX);
    hex_write(out + strlen(TOKEN_PREFIX), random, sizeof random);
    return true;
}

static int write_draft(const struct cli *c, struct new_token *t, bool replaces)
{
    struct stat old;
    const bool exists = stat(t->out, &old) == 0;
    if (exists && (!replaces || !S_ISREG(old.st_mode))) {
        return file_failed(c, t->out, "it exists already: name a new file");
    }
    const int n = snprintf(t->draft, sizeof t->draft, "%s.XXXXXX", t->out);
    errno = ENAMETOOLONG;
    const int fd =
        n > 0 && (size_t)n < sizeof t->draft ? mkstemp(t->draft) : -1;
    if (fd < 0) {
        return file_failed(c, t->out, strerror(errno));
    }
    /* The program that reads the old file must be able to read the new one. */
    const bool written = (!exists || (fchown(fd, old.st_uid, old.st_gid) == 0 &&
                                      fchmod(fd, old.st_mode & 0777) == 0)) &&
                         dprintf(fd, "%s\n", t->text) > 0 && fsync(fd) == 0;
    const int error = errno;
    (void)close(fd);
    if (!written) {
        (void)unlink(t->draft);
        return file_failed(c, t->out, strerror(error));
    }
    return CLI_DONE;
}

int new_token_begin(const struct cli *c, struct new_token *t, bool replaces)
{
    char error[PATH_MAX + 256];
    if (t->from != NULL && t->out != NULL) {
        return cli_usage(c, "--from and --out exclude each other");
    }
    if (t->from != NULL &&
        !token_file_read(t->from, t->text, error, sizeof error)) {
        return cli_usage(c, "--from: %s", error);
    }
    if ((t->from == NULL && !draw(t->text)) ||
        EVP_Digest(t->text, strlen(t->text), t->hash, NULL, EVP_sha256(),
                   NULL) != 1) {
        return cli_fail(c, BATON_UNAVAILABLE,
                        "out of memory or random numbers");
    }
    return t->out != NULL ? write_draft(c, t, replaces) : CLI_DONE;
}

static void keep_draft(const struct cli *c, const struct new_token *t,
                       const char *why)
{
    char text[2 * PATH_MAX];
    (void)snprintf(text, sizeof text, "%s; the new token is in %s", why,
                   t->draft);
    cli_say(c, text);
}

int new_token_end(const struct cli *c, struct new_token *t, int rc)
{
    if (t->out != NULL && rc == CLI_NO_QUORUM) {
        keep_draft(c, t, "`baton auth list` shows whether the cluster has it");
    } else if (t->out != NULL && rc != CLI_DONE) {
        (void)unlink(t->draft);
    } else if (t->out != NULL && rename(t->draft, t->out) != 0) {
        rc = file_failed(c, t->out, strerror(errno));
        keep_draft(c, t, "the cluster has it");
    } else if (t->out == NULL && t->from == NULL && rc == CLI_DONE) {
        if (c->json) {
            json_put_text(cli_json_begin(), "token", t->text);
            cli_json_end();
        } else {
            (void)printf("%s\n", t->text);
        }
    }
    explicit_bzero(t->text, sizeof t->text);
    return rc;
}
