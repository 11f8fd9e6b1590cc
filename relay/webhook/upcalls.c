/* POSTs the pages' backend calls (upcalls) to backend-url, and gives each
 * response to the hub that queued the call. outbound.h tells the story; the hub
 * decides on order and limits (hub_upcall.h).
 *
 * These calls have their own struct webhook, with its own thread and limits. So
 * they never wait for the calls to webhook-url, or delay them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "host/log/log.h"
#include "relay/api/backend_inner.h"
#include "relay/hub/messages/hub_upcall.h"

/* Space for a body's five names and its kind. A JSON escape takes up to 6 bytes
 * for a byte. */
#define NAMES_BYTES (6 * (5 * NAME_BYTES_MAX + HUB_KIND_BYTES_MAX))

/* A backend call whose POST is under way. */
struct upcall_post {
    struct list_node node;
    struct hub *hub;
    struct upcall *call;
    struct webhook_attempt attempt;
};

bool upcalls_open(struct backend *b, char *error, size_t error_bytes)
{
    const struct relay_config *c = b->config;
    const struct webhook_options hook = {
        .url = c->backend_url,
        .secret_file = c->webhook_secret_file,
        .ca_file = setting_given(c->webhook_ca),
        /* The hubs already limit the calls, to UPCALLS_MAX and a reserve that
         * is no larger. So the webhook needn't hold any back. */
        .running_max = 2 * UPCALLS_MAX,
        .timeout_ms = (uint32_t)c->backend_timeout_ms,
        .response_bytes_max = (uint32_t)c->payload_kb << 10,
    };
    list_init(&b->upcalls.posts);
    if (hook.url[0] == 0) {
        return true;
    }
    struct epoll_event event = {.events = EPOLLIN};
    b->upcalls.webhook = webhook_open(&hook, error, error_bytes);
    if (b->upcalls.webhook == NULL) {
        return false;
    }
    /* The caller reads this error only if epoll_ctl() fails. */
    (void)snprintf(error, error_bytes, "out of memory or descriptors");
    return epoll_ctl(b->epoll_fd, EPOLL_CTL_ADD, webhook_fd(b->upcalls.webhook),
                     &event) == 0;
}

/* The hub has checked the term's epoch. A role is slot 0 of its pool. */
static void put_role(struct json_writer *w, const Pb__Delivery *d)
{
    const char *number = strrchr(d->term_slot, '/');
    if (d->epoch != 0 && number != NULL && strcmp(number, "/0") == 0) {
        json_key(w, "role");
        json_text(w, (struct bytes){(const uint8_t *)d->term_slot,
                                    (size_t)(number - d->term_slot)});
        json_put_number(w, "role_epoch", d->epoch);
    }
}

/* Returns the JSON that the backend receives. The caller frees the text. */
static char *body_of(const struct hub_upcall *up)
{
    const Pb__Delivery *d = up->delivery;
    /* Base64 takes less than 2 bytes for a byte. */
    struct json_writer w = answer_begin(NAMES_BYTES + 2 * d->data.len);
    json_put_text(&w, "type", d->request != 0 ? "request" : "message");
    json_put_text(&w, "namespace", up->namespace_name);
    json_put_text(&w, "user", up->group);
    json_put_text(&w, "device", d->device);
    json_put_text(&w, "tab", d->tab);
    json_put_number(&w, "session", d->session);
    json_put_number(&w, "epoch", up->group_epoch);
    json_put_number(&w, "device_epoch", up->device_epoch);
    put_role(&w, d);
    json_put_text(&w, "kind", d->kind);
    json_put_id(&w, "id", d->id);
    json_put_text(&w, "correlation", backend_correlation(d).hex);
    message_put_data(&w, d);
    return answer_end(&w);
}

static void begin_post(struct backend *b, struct hub *hub,
                       const struct hub_upcall *up)
{
    struct upcall_post *post = calloc(1, sizeof *post);
    ASSERT(post != NULL);
    post->hub = hub;
    post->call = up->call;
    list_append(&b->upcalls.posts, &post->node);
    char *body = body_of(up);
    webhook_try(b->upcalls.webhook, body, &post->attempt);
    free(body);
}

static void end_post(struct backend *b, struct upcall_post *post,
                     uint64_t now_ms)
{
    const struct webhook_response *r = &post->attempt.response;
    /* `left` means that some of the request has left this relay. */
    const struct upcall_result result = {.left = r->sent,
                                         .http_status = r->status,
                                         .whole = r->whole,
                                         .content_type = r->content_type,
                                         .body = {r->body, r->body_n}};
    hub_upcall_end(post->hub, post->call, &result);
    /* A status of 4xx is the app's answer to one page, and needs no
     * operator. */
    if (!post->attempt.delivered && r->status / 100 != 4 &&
        log_is_due(&b->upcalls.next_log_ms, now_ms)) {
        log_write(LOG_WARN,
                  "upcall_failed why=\"%s\" action=\"check backend-url; the "
                  "page got an error\"",
                  r->failure);
    }
    list_remove(&post->node);
    free(r->body);
    free(post);
}

void upcalls_turn(struct backend *b, uint64_t now_ms)
{
    struct webhook *w = b->upcalls.webhook;
    if (w == NULL) {
        return;
    }
    /* The list is searched only if a POST has ended since the last turn. */
    struct list_node *next = NULL;
    for (struct list_node *n =
             webhook_has_news(w) ? list_first(&b->upcalls.posts) : NULL;
         n != NULL; n = next) {
        struct upcall_post *post = LIST_OWNER(n, struct upcall_post, node);
        next = list_after(&b->upcalls.posts, n);
        if (webhook_has_tried(w, &post->attempt)) {
            end_post(b, post, now_ms);
        }
    }
    for (uint32_t i = 0; i < b->uplinks->n; i++) {
        struct hub *hub = b->uplinks->all[i].hub;
        struct hub_upcall up;
        while (hub_next_upcall(hub, &up)) {
            begin_post(b, hub, &up);
        }
    }
}

bool upcalls_are_due(const struct backend *b)
{
    bool due = false;
    for (uint32_t i = 0; i < b->uplinks->n; i++) {
        due = due || hub_upcalls_are_due(b->uplinks->all[i].hub);
    }
    return due;
}

bool upcalls_are_idle(struct backend *b)
{
    return list_first(&b->upcalls.posts) == NULL;
}
