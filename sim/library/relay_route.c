#include "sim/library/relay_route.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "util/backoff.h"

#define RETRY_MS       300u
#define TIMEOUT_MAX_MS 10000u

#define STATUS_WRONG    400
#define STATUS_TOO_LONG 413

void relay_route_put(json_t *body, const char *field, json_t *value)
{
    const int failed = json_object_set_new(body, field, value);
    ASSERT(failed == 0);
}

void relay_route_write(struct relay_route *r, const char *path, json_t *body)
{
    char *json = json_dumps(body, JSON_COMPACT);
    ASSERT(json != NULL);
    const int n = snprintf(r->text, sizeof r->text, "%s\n%s", path, json);
    ASSERT((size_t)n < sizeof r->text);
    free(json);
    json_decref(body);
}

static void transmit(const struct relay_route *r)
{
    (void)sim_net_send(r->process->world->net, r->stream, 0,
                       codec_text(r->text));
}

void relay_route_ask(struct relay_route *r, uint64_t timeout_ms)
{
    if (r->stream == NULL) {
        r->stream = process_dial_relay(r->process, r->relay);
    } else {
        transmit(r);
    }
    r->waits = true;
    r->sent_ms = r->process->now_ms;
    const struct backoff patience = {(uint32_t)timeout_ms, TIMEOUT_MAX_MS};
    r->due_ms = r->sent_ms + backoff_ms(patience, r->timeouts_n + 1);
}

void relay_route_abort(struct relay_route *r)
{
    /* The libraries reset the connection, so that TCP can't deliver a request
     * after its successors. */
    if (r->stream != NULL) {
        sim_net_drop_unsent(r->process->world->net, r->stream, 0);
    }
    r->in_transit = r->stream != NULL && r->stream->queued[0] > 0 &&
                    r->stream->frame_us[0] > r->process->world->now_us;
    process_close(r->process, &r->stream);
    r->waits = false;
    r->due_ms = r->process->now_ms;
}

void relay_route_retry(struct relay_route *r)
{
    relay_route_abort(r);
    r->relay++;
    r->due_ms += RETRY_MS;
}

bool relay_route_is_due(struct relay_route *r)
{
    if (r->waits && r->process->now_ms >= r->due_ms) {
        r->timeouts_n++;
        relay_route_retry(r);
    }
    return r->process->now_ms >= r->due_ms;
}

bool relay_route_take(struct relay_route *r, const struct process_input *in)
{
    if (in->stream != r->stream) {
        return false;
    }
    if (in->type == PROCESS_UP) {
        transmit(r);
    } else if (in->type == PROCESS_DOWN) {
        relay_route_retry(r);
    } else if (in->type == PROCESS_FRAME) {
        r->timeouts_n = 0;
    }
    return in->type == PROCESS_FRAME;
}

bool relay_route_take_answer(struct relay_route *r,
                             const struct process_input *in,
                             struct route_answer *out)
{
    if (!relay_route_take(r, in)) {
        return false;
    }
    char *text = process_text(in->body);
    char *json = NULL;
    const long status = strtol(text, &json, 10);
    process_log(r->process, "r%u %s: %ld %s",
                r->stream->hosts[1] - SIM_HOST_OF_RELAY(0),
                strchr(r->text, '\n') + 1, status, json + 1);
    /* A cluster counts as old until it has seen each of its founders. */
    ASSERT(status != STATUS_WRONG || strstr(json, "UNSUPPORTED") != NULL);
    ASSERT(status != STATUS_TOO_LONG);
    r->waits = false;
    r->due_ms = r->process->now_ms;
    if (status == ROUTE_UNAVAILABLE) {
        relay_route_retry(r);
    } else {
        *out = (struct route_answer){status, json_loads(json, 0, NULL)};
        ASSERT(out->json != NULL);
    }
    free(text);
    return status != ROUTE_UNAVAILABLE;
}

uint64_t relay_route_number(const json_t *object, const char *field)
{
    return (uint64_t)json_integer_value(json_object_get(object, field));
}

const char *relay_route_text(const json_t *object, const char *field)
{
    const char *text = json_string_value(json_object_get(object, field));
    return text != NULL ? text : "";
}
