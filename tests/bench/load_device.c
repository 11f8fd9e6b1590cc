#include "tests/bench/load_device.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "proto/codec.h"
#include "relay/token/token_base64.h"
#include "transport/hello.h"

#define TOKEN_SECONDS 86400
#define TOKEN_BYTES   1024

static struct hello_secret signs;
static uint8_t arena_memory[4 * LOAD_MEMORY_BYTES];
static struct arena arena;

void load_device_begin(const char *secret_path)
{
    char error[256];
    if (!hello_read_secret(secret_path, &signs, error, sizeof error)) {
        load_fail(secret_path, error);
    }
    arena_init(&arena, arena_memory, sizeof arena_memory);
}

void load_device_init(struct load_device *d, uint32_t number, uint32_t user)
{
    *d = (struct load_device){.number = number,
                              .user = user,
                              .namespace_name = "load",
                              .user_prefix = "u",
                              .tabs_n = 1};
    ASSERT(hello_nonce(d->secret));
}

const Pb__RelayFrame *load_device_read(struct bytes message)
{
    arena_reset(&arena);
    const Pb__RelayFrame *frame = (const Pb__RelayFrame *)codec_decode(
        &pb__relay_frame__descriptor, message, &arena);
    ASSERT(frame != NULL);
    return frame;
}

/* --- requests ------------------------------------------------------------- */

void load_device_say(struct ws *w, const Pb__TabFrame *frame)
{
    uint8_t body[WS_SEND_BYTES_MAX];
    size_t n = codec_encode(&frame->base, body, sizeof body);
    ASSERT(n > 0);
    ws_send(w, (struct bytes){body, n});
}

void load_device_tell(const struct load_device *d, struct ws *w,
                      Pb__TabFrame *frame)
{
    Pb__TabRoom room = PB__TAB_ROOM__INIT;
    room.number = 1;
    room.frame = frame;
    if (frame->op_case == PB__TAB_FRAME__OP_HELLO) {
        room.join = (char *)(uintptr_t)d->room;
    }
    Pb__TabFrame outer = PB__TAB_FRAME__INIT;
    outer.op_case = PB__TAB_FRAME__OP_ROOM;
    outer.room = &room;
    load_device_say(w, d->room != NULL ? &outer : frame);
}

static void make_token(const struct load_device *d, char out[TOKEN_BYTES])
{
    static const char head[] = "{\"alg\":\"HS256\"}";
    static const char rooms[] =
        ",\"baton_rooms\":{\"*\":\"read write send lead\"}";
    char claims[256];
    int n = snprintf(claims, sizeof claims,
                     "{\"ns\":\"%s\",\"sub\":\"%s%" PRIu32
                     "\",\"dev\":\"d%" PRIu32 "\",\"exp\":%lld%s}",
                     d->namespace_name, d->user_prefix, d->user, d->number,
                     (long long)time(NULL) + TOKEN_SECONDS,
                     d->may_join ? rooms : "");
    size_t at = token_base64_encode(
        (struct bytes){(const uint8_t *)head, sizeof head - 1}, out);
    out[at++] = '.';
    at += token_base64_encode(
        (struct bytes){(const uint8_t *)claims, (size_t)n}, out + at);
    uint8_t mac[EVP_MAX_MD_SIZE];
    unsigned int mac_n = 0;
    ASSERT(HMAC(EVP_sha256(), signs.bytes, (int)signs.n, (const uint8_t *)out,
                at, mac, &mac_n) != NULL);
    out[at++] = '.';
    at += token_base64_encode((struct bytes){mac, mac_n}, out + at);
    out[at] = 0;
}

#define NAME_BYTES 32

static Pb__TabOpen open_of(struct load_device *d, uint32_t number,
                           char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "tab%" PRIu32 ".%" PRIu32, number,
                   d->names);
    Pb__TabOpen tab = PB__TAB_OPEN__INIT;
    tab.tab = number;
    tab.name = name;
    tab.slot = number > d->tabs_n ? name : tab.slot;
    tab.session = number == 1 ? d->session : 0;
    tab.secret = codec_binary((struct bytes){d->secret, sizeof d->secret});
    return tab;
}

void load_device_hello(struct load_device *d, struct ws *w, uint64_t now_ms)
{
    char token[TOKEN_BYTES];
    char device[16];
    char names[LOAD_TABS_MAX][NAME_BYTES];
    const uint32_t n = d->tabs_n + d->slots_n;
    ASSERT(n <= LOAD_TABS_MAX);
    make_token(d, token);
    (void)snprintf(device, sizeof device, "d%" PRIu32, d->number);
    Pb__Capability visible = PB__CAPABILITY__INIT;
    visible.key = PB__CAPABILITY_KEY__VISIBLE;
    visible.value = 1;
    Pb__Capability *capabilities[] = {&visible};
    Pb__TabOpen tabs[LOAD_TABS_MAX];
    Pb__TabOpen *list[LOAD_TABS_MAX];
    for (uint32_t i = 0; i < n; i++) {
        tabs[i] = open_of(d, i + 1, names[i]);
        tabs[i].capabilities = capabilities;
        tabs[i].n_capabilities = 1;
        list[i] = &tabs[i];
    }
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.token = d->room == NULL ? token : hello.token;
    hello.device = device;
    hello.tabs = list;
    hello.n_tabs = n;
    hello.stream = d->stream;
    hello.revision = d->revision;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_HELLO;
    frame.hello = &hello;
    memset(d->granted, 0, sizeof d->granted);
    d->echoes = 0;
    d->echo_ms[0] = now_ms;
    load_device_tell(d, w, &frame);
}

void load_device_open(struct load_device *d, struct ws *w)
{
    char name[NAME_BYTES];
    d->names++;
    d->session = 0;
    ASSERT(hello_nonce(d->secret));
    Pb__TabOpen tab = open_of(d, 1, name);
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_OPEN;
    frame.open = &tab;
    load_device_tell(d, w, &frame);
}

/* --- answers to the relay ------------------------------------------------- */

/* The right to lead lasts right_ms, counted from the last echo that the relay
 * has confirmed. */
static uint64_t until(const struct load_device *d, uint32_t echoes,
                      uint32_t right_ms)
{
    ASSERT(echoes <= d->echoes && echoes + LOAD_ECHOES_MAX > d->echoes);
    return d->echo_ms[echoes % LOAD_ECHOES_MAX] + right_ms;
}

static void answer_ping(struct load_device *d, struct ws *w,
                        const Pb__Ping *ping, uint64_t now_ms)
{
    for (int i = 0; i < 2; i++) {
        if (d->granted[i] && d->right_until_ms[i] != 0) {
            d->right_until_ms[i] = until(d, ping->echoes, ping->right_ms);
        }
    }
    d->echoes++;
    d->echo_ms[d->echoes % LOAD_ECHOES_MAX] = now_ms;
    uint32_t alive[LOAD_TABS_MAX];
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.seq = ping->seq;
    echo.tabs = alive;
    echo.n_tabs = d->tabs_n + d->slots_n;
    for (uint32_t i = 0; i < echo.n_tabs; i++) {
        alive[i] = i + 1;
    }
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_ECHO;
    frame.echo = &echo;
    load_device_tell(d, w, &frame);
}

static void answer_offer(const struct load_device *d, struct ws *w,
                         const Pb__Offer *offer)
{
    Pb__TabReady ready = PB__TAB_READY__INIT;
    ready.tab = offer->tab;
    ready.level = offer->level;
    ready.offer = offer->offer;
    ready.accept = true;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_READY;
    frame.ready = &ready;
    load_device_tell(d, w, &frame);
}

/* A tab that gives up its device can't lead the group either. */
static void stop(struct load_device *d, Pb__Level level)
{
    d->right_until_ms[1] = 0;
    if (level == PB__LEVEL__LEVEL_DEVICE) {
        d->right_until_ms[0] = 0;
    }
}

static void answer_revoke(struct load_device *d, struct ws *w,
                          const Pb__Revoke *revoke)
{
    if (revoke->tab == 1) {
        stop(d, revoke->level);
    }
    if (revoke->deadline_ms == 0) {
        return;
    }
    Pb__TabYielded yielded = PB__TAB_YIELDED__INIT;
    yielded.tab = revoke->tab;
    yielded.level = revoke->level;
    yielded.epoch = revoke->epoch;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_YIELDED;
    frame.yielded = &yielded;
    load_device_tell(d, w, &frame);
}

static bool take_grant(struct load_device *d, const Pb__Grant *grant)
{
    ASSERT(grant->level == PB__LEVEL__LEVEL_DEVICE ||
           grant->level == PB__LEVEL__LEVEL_GROUP);
    uint64_t *epoch = &d->epochs[grant->level - PB__LEVEL__LEVEL_DEVICE];
    bool is_new = *epoch != grant->epoch;
    d->granted[grant->level - PB__LEVEL__LEVEL_DEVICE] = true;
    d->right_until_ms[grant->level - PB__LEVEL__LEVEL_DEVICE] =
        until(d, grant->echoes, grant->right_ms);
    *epoch = grant->epoch;
    return is_new;
}

bool load_device_answer(struct load_device *d, struct ws *w,
                        const Pb__RelayFrame *frame, uint64_t now_ms)
{
    switch (frame->body_case) {
    case PB__RELAY_FRAME__BODY_PING:
        answer_ping(d, w, frame->ping, now_ms);
        return false;
    case PB__RELAY_FRAME__BODY_STATE:
        if (frame->state->tab == 1) {
            d->session = frame->state->session;
            d->resumed = frame->state->resumed;
            if (d->session == 0) {
                stop(d, PB__LEVEL__LEVEL_DEVICE);
            }
        }
        return false;
    case PB__RELAY_FRAME__BODY_OFFER:
        answer_offer(d, w, frame->offer);
        return false;
    case PB__RELAY_FRAME__BODY_REVOKE:
        answer_revoke(d, w, frame->revoke);
        return false;
    case PB__RELAY_FRAME__BODY_VIEW:
        if (frame->view->revision != 0) {
            d->stream = frame->view->stream;
            d->revision = frame->view->revision;
        }
        return false;
    case PB__RELAY_FRAME__BODY_GRANT:
        return frame->grant->tab == 1 && take_grant(d, frame->grant);
    default:
        return false;
    }
}
