/* The opening handshake of a WebSocket (RFC 6455, 4.2; RFC 7692, 7.1). */
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>

#include "proto/codec.h"
#include "transport/http/deflate.h"
#include "transport/http/http_answer.h"
#include "transport/http/httpd_inner.h"
#include "transport/http/websocket.h"
#include "util/text/digits.h"

/* 16 bytes in base64 */
#define KEY_BYTES 24

bool websocket_is_asked(const struct http_request *r)
{
    return http_lists(r->headers[HEADER_UPGRADE], "websocket");
}

static bool is_window_bits(struct bytes value)
{
    uint64_t bits = 0;
    if (value.n >= 2 && value.data[0] == '"' &&
        value.data[value.n - 1] == '"') {
        value = (struct bytes){value.data + 1, value.n - 2};
    }
    return decimal_read_bytes(value, 15, &bits) && bits >= 8 &&
           value.data[0] != '0';
}

/* One window serves all connections, so server_max_window_bits is declined. */
static bool fits_deflate(struct bytes offer)
{
    static const char *const known[] = {"client_max_window_bits",
                                        "client_no_context_takeover",
                                        "server_no_context_takeover"};
    bool seen[countof(known)] = {false};
    if (!http_is_word(http_take_item(&offer, ';'), "permessage-deflate")) {
        return false;
    }
    while (offer.n > 0) {
        struct bytes rest = http_take_item(&offer, ';');
        const size_t whole_n = rest.n;
        const struct bytes name = http_take_item(&rest, '=');
        size_t i = 0;
        while (i < countof(known) && !http_is_word(name, known[i])) {
            i++;
        }
        if (i == countof(known) || seen[i] ||
            (name.n < whole_n &&
             (i != 0 || !is_window_bits(http_take_item(&rest, ';'))))) {
            return false;
        }
        seen[i] = true;
    }
    return true;
}

static bool offers_deflate(const struct http_request *r)
{
    struct bytes offers = codec_text(r->headers[HEADER_WEBSOCKET_EXTENSIONS]);
    while (offers.n > 0) {
        if (fits_deflate(http_take_item(&offers, ','))) {
            return true;
        }
    }
    return false;
}

void websocket_accept_value(const char *key, char out[WEBSOCKET_ACCEPT_BYTES])
{
    static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t both[KEY_BYTES + sizeof guid - 1];
    uint8_t hash[SHA_DIGEST_LENGTH];
    memcpy(mempcpy(both, key, KEY_BYTES), guid, sizeof guid - 1);
    (void)SHA1(both, sizeof both, hash);
    (void)EVP_EncodeBlock((uint8_t *)out, hash, sizeof hash);
}

bool websocket_accept(struct http_conn *c, const struct http_request *r,
                      const struct websocket_terms *terms)
{
    const char *key = r->headers[HEADER_WEBSOCKET_KEY];
    ASSERT(c->phase == PHASE_ANSWER);
    ASSERT(terms->message_max <= WEBSOCKET_MESSAGE_MAX);
    if (strcmp(r->method, "GET") != 0 || r->has_body ||
        !http_lists(r->headers[HEADER_CONNECTION], "upgrade") ||
        strlen(key) != KEY_BYTES) {
        http_refuse(c, 400,
                    "a WebSocket needs GET, Connection: Upgrade, and a "
                    "Sec-WebSocket-Key of 16 bytes");
        return false;
    }
    if (strcmp(r->headers[HEADER_WEBSOCKET_VERSION], "13") != 0) {
        http_refuse_with(c, 426, "expected Sec-WebSocket-Version: 13",
                         "upgrade: websocket\r\nsec-websocket-version: 13\r\n");
        return false;
    }
    c->last = false;
    c->text = terms->text;
    c->bytes_max = terms->message_max;
    c->deflates = c->d->deflater != NULL && offers_deflate(r);
    http_put_text(c, "HTTP/1.1 101 Switching Protocols\r\n"
                     "Upgrade: websocket\r\nConnection: Upgrade\r\n"
                     "Sec-WebSocket-Accept: ");
    char accept[WEBSOCKET_ACCEPT_BYTES];
    websocket_accept_value(key, accept);
    http_put_text(c, accept);
    http_put_text(c, "\r\nSec-WebSocket-Protocol: ");
    http_put_text(c, terms->protocol);
    if (c->deflates) {
        http_put_text(c, "\r\nSec-WebSocket-Extensions: " DEFLATE_TERMS);
    }
    http_put_text(c, "\r\n\r\n");
    http_conn_enter(c, PHASE_SOCKET);
    return true;
}
