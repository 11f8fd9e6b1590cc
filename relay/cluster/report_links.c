#include "relay/cluster/report_links.h"

#include <stdio.h>

#include "client/client.h"
#include "domain/relay_report.h"

/* Between looks at a connection that is being made. */
#define DIALING_MS 50
/* A node is silent after so many reports without an answer. Counting reports
 * instead of time blames no node for a pause of this relay. */
#define UNANSWERED_MAX (RELAY_SILENT_MS / RELAY_REPORT_MS)

struct report_link {
    char address[ROUTE_ADDRESS_BYTES]; /* empty: the place is free */
    struct link *link;                 /* NULL: the next report dials */
    uint32_t node;                     /* 0: unknown */
    uint32_t unanswered_n;
    uint32_t unanswered_here_n; /* of those, on this connection */
    char why[192];              /* the last connection ended */
};

struct report_links {
    struct baton *b;
    struct link_loop *loop;
    struct report_link links[ROUTE_ENDPOINTS_MAX];
    char token[BEARER_BYTES_MAX + 1];
    uint8_t request[8192]; /* the last report, for connections that open */
    size_t request_n;
};

struct report_links *report_links_open(struct baton *b,
                                       const struct link_loop_options *options,
                                       char *error, size_t error_bytes)
{
    struct link_loop *loop = link_loop_open(options, error, error_bytes);
    if (loop == NULL) {
        return NULL;
    }
    struct report_links *r = client_alloc(sizeof *r);
    r->b = b;
    r->loop = loop;
    return r;
}

static void hang_up(struct report_link *l, const char *why)
{
    (void)snprintf(l->why, sizeof l->why, "%s", why);
    if (l->link != NULL) {
        link_close(l->link);
    }
    l->link = NULL;
    l->unanswered_here_n = 0;
}

/* Copies libbaton's token and addresses, which may change at any time. */
static void follow_client(struct report_links *r)
{
    char token[BEARER_BYTES_MAX + 1];
    if (client_token(r->b, token) && strcmp(token, r->token) != 0) {
        memcpy(r->token, token, sizeof token);
        link_loop_set_token(r->loop, codec_text(token));
    }
    struct route route;
    client_route(r->b, &route);
    for (uint32_t i = 0; i < ROUTE_ENDPOINTS_MAX; i++) {
        const struct route_endpoint e =
            i < route.endpoints_n ? route.endpoints[i]
                                  : (struct route_endpoint){.node = 0};
        struct report_link *l = &r->links[i];
        if (strcmp(e.address, l->address) != 0) {
            hang_up(l, "");
            *l = (struct report_link){.link = NULL};
            memcpy(l->address, e.address, sizeof l->address);
        }
        l->node = l->node != 0 ? l->node : e.node;
    }
}

static void send_to(const struct report_links *r, struct report_link *l)
{
    /* A report that finds the queue full stays unanswered, too. */
    (void)link_send(l->link, (struct bytes){r->request, r->request_n});
    l->unanswered_here_n++;
}

void report_links_send(struct report_links *r, Pb__RelayReport *report,
                       uint64_t now_ms)
{
    static const uint8_t correlation[CORRELATION_N] = {0};
    Pb__GetAccess op = PB__GET_ACCESS__INIT;
    op.relay = report;
    Pb__ClientRequest request = request_of(&op.base);
    request.version = PROTOCOL_VERSION;
    request.id = now_ms;
    request.correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    r->request_n = codec_encode(&request.base, r->request, sizeof r->request);
    ASSERT(r->request_n > 0);
    follow_client(r);
    for (uint32_t i = 0; i < ROUTE_ENDPOINTS_MAX; i++) {
        struct report_link *l = &r->links[i];
        if (l->address[0] == '\0') {
            continue;
        }
        /* A NAT may have forgotten the connection. The new one then delivers
         * a report before either side counts as silent. */
        if (l->unanswered_here_n >= UNANSWERED_MAX - 1) {
            hang_up(l, "it doesn't answer");
        }
        l->unanswered_n++;
        if (l->link == NULL) {
            const struct link_options to = {.address = l->address,
                                            .cluster = client_cluster(r->b),
                                            .user = l};
            l->link = link_open(r->loop, &to);
        } else if (link_is_up(l->link)) {
            send_to(r, l);
        }
    }
    link_loop_flush(r->loop);
}

/* Another server may have a former member's address. The token is still in the
 * link's queue, so closing the link keeps it from that server. */
static void take_greeting(struct report_links *r, struct report_link *l)
{
    const struct link_peer *peer = link_peer(l->link);
    if (!client_admits(r->b, (uint32_t)(l - r->links), peer)) {
        hang_up(l, "it isn't a member of the cluster");
        return;
    }
    l->node = peer->node;
    send_to(r, l);
}

uint64_t report_links_turn(struct report_links *r, uint64_t now_ms)
{
    struct link_event e;
    link_loop_wait(r->loop, 0);
    while (link_loop_next(r->loop, &e)) {
        struct report_link *l = link_user(e.link);
        switch (e.type) {
        case LINK_UP:
            take_greeting(r, l);
            break;
        case LINK_FRAME: /* also a refusal, or an older node's answer */
            l->unanswered_n = 0;
            l->unanswered_here_n = 0;
            break;
        case LINK_DOWN:
            hang_up(l, link_why(e.link));
            break;
        case LINK_ROOM:
            break;
        }
    }
    link_loop_flush(r->loop);
    for (uint32_t i = 0; i < ROUTE_ENDPOINTS_MAX; i++) {
        if (r->links[i].link != NULL && !link_is_up(r->links[i].link)) {
            return now_ms + DIALING_MS;
        }
    }
    return UINT64_MAX;
}

/* A node may have several addresses, of which only one works from here. */
static bool reaches(const struct report_links *r, uint32_t node)
{
    for (uint32_t i = 0; node != 0 && i < ROUTE_ENDPOINTS_MAX; i++) {
        if (r->links[i].node == node &&
            r->links[i].unanswered_n <= UNANSWERED_MAX) {
            return true;
        }
    }
    return false;
}

size_t report_links_broken(struct report_links *r, Pb__BrokenLink *out,
                           size_t max)
{
    size_t n = 0;
    for (uint32_t i = 0; i < ROUTE_ENDPOINTS_MAX && n < max; i++) {
        struct report_link *l = &r->links[i];
        if (l->unanswered_n > UNANSWERED_MAX && !reaches(r, l->node)) {
            pb__broken_link__init(&out[n]);
            out[n].id = l->node;
            out[n].address = l->address;
            out[n++].why = l->why;
        }
    }
    return n;
}
