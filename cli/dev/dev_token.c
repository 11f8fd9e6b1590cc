#include "cli/dev/dev_token.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>
#include <time.h>

#include "proto/codec.h"
#include "util/text/json.h"

/* In base64, it fits a token with the head and the signature. */
#define CLAIMS_BYTES (DEV_TOKEN_BYTES / 2)

/* Writes base64url without padding, and a NUL. Returns the place of that. */
static char *put_part(char *out, struct bytes part)
{
    (void)EVP_EncodeBlock((uint8_t *)out, part.data, (int)part.n);
    for (; *out != 0 && *out != '='; out++) {
        *out = (char)(*out == '+' ? '-' : *out == '/' ? '_' : *out);
    }
    *out = 0;
    return out;
}

static size_t write_claims(const struct dev_claims *c, char out[CLAIMS_BYTES])
{
    struct json_writer w;
    const int64_t now_s = time(NULL);
    json_init(&w, out, CLAIMS_BYTES);
    json_object_begin(&w);
    json_put_text(&w, "ns", c->namespace_name);
    json_put_text(&w, "sub", c->user);
    json_put_number(&w, "iat", (uint64_t)now_s);
    json_key(&w, "exp");
    json_i64(&w, now_s + c->seconds);
    if (c->backend) {
        json_put_text(&w, "baton_scope", "baton:backend");
    }
    if (c->rooms != NULL) {
        json_key(&w, "baton_rooms");
        json_object_begin(&w);
        json_key(&w, c->rooms);
        json_cstring(&w, "read write send lead");
        json_object_end(&w);
    }
    json_object_end(&w);
    return json_finish(&w);
}

bool dev_token(struct bytes secret, const struct dev_claims *c,
               char out[DEV_TOKEN_BYTES])
{
    char claims[CLAIMS_BYTES];
    uint8_t signature[EVP_MAX_MD_SIZE];
    unsigned signature_n = 0;
    if (write_claims(c, claims) == 0) {
        return false;
    }
    char *end = put_part(out, codec_text("{\"alg\":\"HS256\"}"));
    *end++ = '.';
    end = put_part(end, codec_text(claims));
    const uint8_t *made =
        HMAC(EVP_sha256(), secret.data, (int)secret.n, (const uint8_t *)out,
             (size_t)(end - out), signature, &signature_n);
    ASSERT(made != NULL);
    *end++ = '.';
    (void)put_part(end, (struct bytes){signature, signature_n});
    return true;
}
