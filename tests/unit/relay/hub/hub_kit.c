#include "tests/unit/relay/hub/hub_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "tests/unit/relay/hub/hub_cluster.h"

/* --- time ----------------------------------------------------------------- */

uint64_t kit_random(struct kit *k, uint64_t below)
{
    k->random += 0x9E3779B97F4A7C15u;
    uint64_t z = k->random;
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
    return (z ^ (z >> 31)) % below;
}

static void read_all(struct kit *k)
{
    for (hub_conn c = hub_next_ready(k->hub); c != 0;
         c = hub_next_ready(k->hub)) {
        const Pb__RelayFrame *frame = NULL;
        uint32_t ping = 0;
        while (c != k->stuck && hub_next_frame(k->hub, c, &frame)) {
            if (frame->body_case == PB__RELAY_FRAME__BODY_PING) {
                k->ping = frame->ping->seq;
                ping = k->answers ? k->ping : 0;
            }
            if (k->on_frame != NULL) {
                k->on_frame(k, c, frame);
            }
        }
        if (ping != 0) {
            kit_echo(k, c, ping, 1);
        }
        const char *why = "";
        Pb__CloseCode code = hub_closing(k->hub, c, &why);
        if (code != PB__CLOSE_CODE__CLOSE_NONE) {
            if (k->on_close != NULL) {
                k->on_close(k, c, code, why);
            }
            hub_disconnect(k->hub, c, k->now_ms);
        }
    }
}

void kit_turn(struct kit *k)
{
    bool any = true;
    for (int round = 0; any && round < 1000; round++) {
        any = kit_cluster_events(k);
        hub_right(k->hub, kit_cluster_right_ms(k), k->now_ms);
        struct hub_call call;
        while (hub_next_call(k->hub, &call)) {
            any = true;
            k->calls[call.type]++;
            k->correlated[call.type] =
                call.correlation == NULL ? 0 : call.correlation[0];
            if (k->on_call == NULL || !k->on_call(k, &call)) {
                kit_cluster_call(k, &call);
            }
        }
        any = hub_tick(k->hub, k->now_ms) <= k->now_ms || any;
        hub_check(k->hub);
        read_all(k);
    }
    hub_check(k->hub);
}

void kit_wait(struct kit *k, uint64_t ms)
{
    const uint64_t end_ms = k->now_ms + ms;
    while (k->now_ms < end_ms) {
        k->now_ms = min_u64(end_ms, k->now_ms + 10);
        kit_turn(k);
    }
}

void kit_read(struct kit *k, hub_conn c)
{
    k->stuck = 0;
    hub_make_ready(k->hub, hub_conn_of(k->hub, c));
    kit_wait(k, 100);
}

void kit_open(struct kit *k, const struct hub_options *options)
{
    k->now_ms = 1000000;
    k->revision = 100;
    k->cluster = 77;
    k->ttl_ms = options->ttl_ms == 0 ? 5000 : options->ttl_ms;
    k->hub = hub_open(options);
}

void kit_close(struct kit *k)
{
    hub_close(k->hub);
    kit_cluster_close(k);
}

/* --- frames --------------------------------------------------------------- */

void kit_secret(const char *tab, uint8_t out[BATON_SECRET_BYTES])
{
    memset(out, 's', BATON_SECRET_BYTES);
    memcpy(out, tab, strnlen(tab, BATON_SECRET_BYTES));
}

struct token_grant kit_grant(const char *group)
{
    struct token_grant grant = {.scopes = TOKEN_SCOPE_ALL,
                                .expires_at = 4000000000};
    (void)snprintf(grant.namespace_name, sizeof grant.namespace_name, "acme");
    (void)snprintf(grant.user, sizeof grant.user, "%s", group);
    return grant;
}

void kit_send(struct kit *k, hub_conn c, Pb__TabFrame *frame)
{
    struct token_grant grant = kit_grant("alice");
    grant.key = k->key;
    const bool token = frame->op_case == PB__TAB_FRAME__OP_TOKEN;
    hub_frame(k->hub, c, frame, token ? &grant : NULL, k->now_ms);
}

hub_conn kit_hello(struct kit *k, const struct kit_hello *hello)
{
    hub_conn c = hub_connect(k->hub, k->now_ms);
    ASSERT(c != 0);
    if (k->before_hello != NULL) {
        k->before_hello(k);
    }
    uint8_t secret[BATON_SECRET_BYTES];
    kit_secret(hello->tab == NULL ? "" : hello->tab, secret);
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = 1;
    open.name = (char *)hello->tab;
    open.session = hello->session;
    open.idle = k->idle;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabOpen *tabs[] = {&open};
    Pb__TabHello h = PB__TAB_HELLO__INIT;
    h.version = 1;
    h.device = (char *)hello->device;
    h.tabs = tabs;
    h.n_tabs = hello->tab == NULL ? 0 : 1;
    h.stream = k->seen_stream;
    h.revision = k->seen_revision;
    h.writer = k->writer;
    h.features = k->features;
    h.user = (char *)(k->user == NULL ? "" : k->user);
    h.kept = k->kept;
    h.sends = k->sends;
    h.n_sends = k->sends_n;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_HELLO;
    frame.hello = &h;
    struct token_grant grant = kit_grant(hello->group);
    grant.scopes = k->allowed == 0 ? grant.scopes : k->allowed;
    grant.key = k->key;
    hub_frame(k->hub, c, &frame, &grant, k->now_ms);
    return c;
}

void kit_open_tab(struct kit *k, hub_conn c, uint32_t number, const char *name)
{
    uint8_t secret[BATON_SECRET_BYTES];
    kit_secret(name, secret);
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = number;
    open.name = (char *)name;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.id = 50 + number;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &open;
    kit_send(k, c, &f);
    kit_turn(k);
}

void kit_answer_pings(struct kit *k, bool answer)
{
    k->answers = answer;
}

void kit_echo(struct kit *k, hub_conn c, uint32_t seq, uint32_t tab)
{
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.seq = seq;
    echo.tabs = &tab;
    echo.n_tabs = tab == 0 ? 0 : 1;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_ECHO;
    frame.echo = &echo;
    kit_send(k, c, &frame);
}
