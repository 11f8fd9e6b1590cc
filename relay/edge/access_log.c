#include "relay/edge/access_log.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/system.h"
#include "host/log/log.h"
#include "util/text/utf8.h"

/* A name fits whole, unless it needs many escapes. */
#define VALUE_BYTES 176
/* The log's own limit. It holds nine such values with all keys and numbers. */
#define LINE_BYTES    2048
#define ADDRESS_BYTES 64
#define WORD_BYTES    32

struct access_client {
    uint64_t number;
    uint64_t began_ms;
    const char *via;
    const char *reason; /* NULL: the code tells it */
    bool connected;
    char address[ADDRESS_BYTES];
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char device_key[TOKEN_DIGEST_BYTES];
};

/* --- fields --------------------------------------------------------------- */

struct access_line {
    char text[LINE_BYTES];
};

static void begin_line(struct access_line *l, const char *event)
{
    (void)stpcpy(l->text, event);
}

/* For a word of the relay's own. Like the others, it omits an empty value. */
static void put_word(struct access_line *l, const char *key, const char *word)
{
    const size_t n = strlen(l->text);
    if (word[0] != '\0') {
        (void)snprintf(l->text + n, sizeof l->text - n, " %s=%s", key, word);
    }
}

static void put_count(struct access_line *l, const char *key, uint64_t count)
{
    char digits[WORD_BYTES];
    (void)snprintf(digits, sizeof digits, "%" PRIu64, count);
    put_word(l, key, digits);
}

static void put_quoted(struct access_line *l, const char *key, const char *text)
{
    char escaped[TOKEN_WHY_BYTES];
    char quoted[VALUE_BYTES + 2] = "\"";
    char *at = escaped;
    for (; *text != '\0' && at + sizeof "\\x22" < escaped + sizeof escaped;
         text++) {
        if (*text == '"' || *text == '\\') {
            at = stpcpy(at, *text == '"' ? "\\x22" : "\\x5c");
        } else {
            *at++ = *text;
        }
    }
    if (at > escaped) {
        utf8_show((struct bytes){(uint8_t *)escaped, (size_t)(at - escaped)},
                  quoted + 1, VALUE_BYTES);
        (void)stpcpy(quoted + strlen(quoted), "\"");
        put_word(l, key, quoted);
    }
}

/* Writes TARGET_LEADER as leader, and nothing for 0 or an unknown value. */
static void put_target(struct access_line *l, Pb__Target value)
{
    const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(
        &pb__target__descriptor, (int)value);
    char word[WORD_BYTES] = "";
    const char *name = known != NULL && value != 0
                           ? known->name + strcspn(known->name, "_") + 1
                           : "";
    for (size_t i = 0; name[i] != '\0' && i + 1 < sizeof word; i++) {
        word[i] = (char)(tolower)((unsigned char)name[i]);
    }
    put_word(l, "to", word);
}

/* --- connections ---------------------------------------------------------- */

struct access_client *access_log_begin(uint64_t number, const char *via,
                                       struct bytes address)
{
    struct access_client *r = malloc(sizeof *r);
    ASSERT(r != NULL);
    *r = (struct access_client){
        .number = number, .began_ms = client_now_ms(), .via = via};
    utf8_show(address, r->address, sizeof r->address);
    return r;
}

void access_log_identify(struct access_client *r,
                         const struct token_grant *grant, const char *device)
{
    if (r != NULL && !r->connected) {
        (void)stpcpy(r->namespace_name, grant->namespace_name);
        (void)stpcpy(r->user, grant->user);
        (void)stpcpy(r->device_key, grant->device_key);
        (void)snprintf(r->device, sizeof r->device, "%s", device);
    }
}

void access_log_token_refused(struct access_client *r,
                              const struct token_refusal *why)
{
    if (r != NULL && r->user[0] == '\0') {
        (void)stpcpy(r->namespace_name, why->namespace_name);
        (void)stpcpy(r->user, why->user);
    }
    access_log_blame(r, why->verdict == TOKEN_UNPROVEN ? "unproven"
                        : why->verdict == TOKEN_REVOKED
                            ? end_reason_name(END_REASON(TOKEN_REVOKED))
                        : why->verdict == TOKEN_EXPIRED
                            ? end_reason_name(END_REASON(TOKEN_EXPIRED))
                            : "token_invalid");
}

void access_log_blame(struct access_client *r, const char *reason)
{
    if (r != NULL && r->reason == NULL) {
        r->reason = reason;
    }
}

static void put_client(struct access_line *l, const struct access_client *r)
{
    put_count(l, "connection", r->number);
    put_word(l, "via", r->via);
    put_quoted(l, "address", r->address);
    put_quoted(l, "namespace", r->namespace_name);
    put_quoted(l, "user", r->user);
    put_quoted(l, "device", r->device);
}

void access_log_connected(struct access_client *r, Pb__Transport via,
                          const char *origin)
{
    struct access_line l;
    if (r == NULL) {
        return;
    }
    r->connected = true;
    r->via = session_transport_name(via);
    begin_line(&l, "connected");
    put_client(&l, r);
    put_quoted(&l, "origin", origin != NULL ? origin : "");
    put_quoted(&l, "device_key", r->device_key);
    log_access(l.text);
}

void access_log_end(const struct access_client *r, uint32_t code,
                    const char *why)
{
    struct access_line l;
    if (r == NULL) {
        return;
    }
    /* The relay hasn't refused a client that left before its hello. */
    begin_line(&l, r->connected || code == 0 ? "disconnected" : "refused");
    put_client(&l, r);
    put_count(&l, "duration_ms", client_now_ms() - r->began_ms);
    put_word(&l, "reason", r->reason != NULL ? r->reason : "");
    if (code != 0) {
        put_count(&l, "code", code);
    }
    put_quoted(&l, "why", why);
    log_access(l.text);
}

/* --- the hub's reports ---------------------------------------------------- */

static void put_message(struct access_line *l,
                        const struct hub_access_report *r)
{
    put_quoted(l, "tab", r->tab);
    put_target(l, r->target);
    put_quoted(l,
               r->target == PB__TARGET__TARGET_USER ? "to_user" : "to_device",
               r->to_device);
    put_quoted(l, "to_tab", r->to_tab);
    put_quoted(l, "to_role", r->to_role);
    put_count(l, "bytes", r->bytes);
    put_word(l, "status", r->status != BATON_OK ? status_name(r->status) : "");
}

void access_log_hub(struct hub *h)
{
    struct hub_access_report r;
    while (hub_next_access_report(h, &r)) {
        struct access_line l;
        const bool is_message = r.closed == PB__CLOSE_CODE__CLOSE_NONE;
        begin_line(&l, !is_message            ? "room_refused"
                       : r.status == BATON_OK ? "direct_message"
                                              : "message_refused");
        put_word(&l, "via", r.from_backend ? "http_api" : "");
        put_quoted(&l, "namespace", r.namespace_name);
        put_quoted(&l, "user", r.user);
        put_quoted(&l, "device", r.device);
        put_quoted(&l, "room", r.room);
        if (is_message) {
            put_message(&l, &r);
        } else {
            put_word(&l, "reason",
                     end_reason_name(hub_end_reason_of_close(r.closed)));
            put_count(&l, "code", (uint64_t)r.closed);
        }
        put_quoted(&l, "why", r.why);
        log_access(l.text);
    }
}
