/* relay_route.h - one caller's way through the relays, by HTTP. It has one
 * request at a time, and stays at a relay while that answers. After a timeout,
 * a broken connection or 503, it uses a new connection to the next relay. */
#ifndef SIM_LIBRARY_RELAY_ROUTE_H
#define SIM_LIBRARY_RELAY_ROUTE_H

#include <jansson.h>

#include "sim/relay/process.h"

#define ROUTE_OK          200
#define ROUTE_CONFLICT    409
#define ROUTE_GONE        410
#define ROUTE_UNAVAILABLE 503

/* the libraries' first timeout */
#define ROUTE_PATIENCE_MS 2000u

struct relay_route {
    struct sim_process *process;
    struct sim_stream *stream; /* kept alive; NULL: none */
    bool waits;                /* for an answer */
    /* The last request was given up while it was in the network, so it may
     * still arrive, and look new. */
    bool in_transit;
    char text[2048]; /* the request, as sim/relay/relay_http.h says */
    uint64_t sent_ms;
    uint64_t due_ms;        /* its timeout, or the time of the next request */
    uint32_t timeouts_n;    /* since the last frame */
    uint64_t round_trip_ms; /* an average; only sessions measure it */
    uint32_t relay;
};

/* Adds a field to a request's body, which then owns `value`. */
void relay_route_put(json_t *body, const char *field, json_t *value);
/* Sets `text` to a POST, and frees `body`. */
void relay_route_write(struct relay_route *r, const char *path, json_t *body);
/* Sends `text`. Like the libraries, it doubles the timeout after each one, up
 * to 10 s, because the cluster may only be slow. */
void relay_route_ask(struct relay_route *r, uint64_t timeout_ms);
/* Closes the connection. The next request is due at once, at the same relay. */
void relay_route_abort(struct relay_route *r);
/* The same, but after a pause and at the next relay. */
void relay_route_retry(struct relay_route *r);
/* True if the next request is due. Ends one that has timed out. */
bool relay_route_is_due(struct relay_route *r);
/* Takes any input of the process. True: it's a frame for this route. */
bool relay_route_take(struct relay_route *r, const struct process_input *in);

struct route_answer {
    long status;
    json_t *json; /* the caller frees it */
};
/* The same for a POST. True: it has an answer other than 503. */
MUST_USE bool relay_route_take_answer(struct relay_route *r,
                                      const struct process_input *in,
                                      struct route_answer *out);

/* An absent field, or one of another type, gives 0 or "". */
uint64_t relay_route_number(const json_t *object, const char *field);
const char *relay_route_text(const json_t *object, const char *field);

#endif
