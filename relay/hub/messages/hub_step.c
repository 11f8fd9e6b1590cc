/* Notes each step of a message with a correlation id, for the relay's log. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

void hub_step(struct hub *h, const char *what, const Pb__Delivery *d,
              uint64_t revision)
{
    struct hub_step step = {.what = what, .revision = revision};
    if (!h->o.tell_steps || d->correlation_id.len != sizeof step.correlation) {
        return;
    }
    memcpy(step.correlation, d->correlation_id.data, sizeof step.correlation);
    struct step_queue *s = &h->messages.steps;
    if (s->n == s->size) {
        s->size = s->size == 0 ? 64 : s->size * 2;
        s->list = realloc(s->list, s->size * sizeof *s->list);
        ASSERT(s->list != NULL);
    }
    s->list[s->n] = step;
    s->n++;
}

bool hub_next_step(struct hub *h, struct hub_step *out)
{
    struct step_queue *s = &h->messages.steps;
    if (s->at == s->n) {
        s->at = 0;
        s->n = 0;
        return false;
    }
    *out = s->list[s->at];
    s->at++;
    return true;
}
