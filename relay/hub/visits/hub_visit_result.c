/* Notes in a visit what has become of its mail. */
#include <stdio.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/visits/hub_visit.h"

static void fail(struct hub_visit *v, enum baton_status status,
                 const char *message)
{
    v->status = status;
    (void)snprintf(v->message, sizeof v->message, "%s", message);
}

void hub_visit_sent(struct hub *h, uint64_t number, enum baton_status status,
                    const char *message)
{
    struct hub_visit *v = map_get(&h->visits, number);
    if (v == NULL || v->awaited_n == 0) {
        return;
    }
    if (status != BATON_OK) {
        fail(v, status, message);
    }
    v->awaited_n -= status != BATON_OK || !v->asks;
}

bool hub_visit_answered(struct hub *h, const struct hub_room *r,
                        const Pb__Delivery *d)
{
    struct hub_visit *v =
        d->answers == 0 ? NULL : map_get(&h->visits, d->answers);
    if (v == NULL || v->room != r || !v->asks || v->awaited_n == 0) {
        return false;
    }
    v->awaited_n--;
    if (v->answer == NULL) {
        v->answer = hub_packet(&d->base);
    }
    return true;
}

void hub_visits_refused(struct hub *h, const struct hub_namespace *s,
                        const char *message)
{
    for (uint32_t i = 0; i < h->visits.size; i++) {
        struct hub_visit *v = h->visits.entries[i].value;
        if (v != NULL && v->room->ns == s && v->awaited_n == 0) {
            fail(v, BATON_NOT_ALLOWED, message);
        }
    }
}
