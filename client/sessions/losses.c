#include "client/sessions/losses.h"

#include <string.h>

#include "client/client.h"

/* --- the cluster ---------------------------------------------------------- */

struct stop {
    uint64_t session;
    uint64_t epoch;
    uint64_t lease;
    uint32_t holders_n;
    bool cancelled;
    char names[3][NAME_BYTES_MAX + 1]; /* namespace, group, device */
};

struct stop *stop_make(const struct baton *b, const struct own_session *m,
                       bool group, uint64_t epoch)
{
    struct stop *s = client_alloc(sizeof *s);
    *s = (struct stop){
        .session = m->id, .epoch = epoch, .lease = b->lease.id, .holders_n = 1};
    for (int i = 0; i < (group ? 2 : 3); i++) {
        const char *name = own_session_name(m, i);
        memcpy(s->names[i], name, strnlen(name, NAME_BYTES_MAX));
    }
    return s;
}

void stop_cancel(struct stop *s)
{
    if (s != NULL) {
        s->cancelled = true;
    }
}

/* If the command is lost, the successor waits until the right has run out. */
static void report(struct baton *b, struct stop *s)
{
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ = s->names[0];
    path.group = s->names[1];
    path.device = s->names[2];
    Pb__Stopped stopped = PB__STOPPED__INIT;
    stopped.scope = &path;
    stopped.session = s->session;
    stopped.epoch = s->epoch;
    Pb__Command command = command_of(&stopped.base);
    (void)call_make_own(b, &command.base, FOR_NOBODY);
    link_loop_wake(b->loop);
}

void stop_drop(struct baton *b, struct stop *s)
{
    if (s == NULL || --s->holders_n > 0) {
        return;
    }
    if (!s->cancelled && !b->stopping && s->lease == b->lease.id) {
        report(b, s);
    }
    free(s);
}

bool baton_stopping(struct baton *b)
{
    if (client_is_inherited(b)) {
        return false;
    }
    (void)pthread_mutex_lock(&b->lock);
    const struct event_node *polled = b->events.polled;
    struct stop *s = polled == NULL ? NULL : polled->stop;
    stop_cancel(s);
    (void)pthread_mutex_unlock(&b->lock);
    return s != NULL;
}

/* --- on_lost -------------------------------------------------------------- */

struct loss {
    struct list_node node;
    uint64_t session;
    uint64_t epoch;
    struct stop *stop;
    char scope[SCOPE_BYTES];
};

void losses_add(struct baton *b, const struct event_node *lost)
{
    struct losses *l = &b->losses;
    if (b->options.on_lost == NULL) {
        return;
    }
    struct loss *made = client_alloc(sizeof *made);
    made->session = lost->event.session;
    made->epoch = lost->event.epoch;
    made->stop = lost->stop;
    if (made->stop != NULL) {
        made->stop->holders_n++;
    }
    memcpy(made->scope, lost->scope, strlen(lost->scope) + 1);
    list_append(&l->waiting, &made->node);
    (void)pthread_cond_signal(&l->any);
}

static void tell(struct baton *b)
{
    struct list_node *first = NULL;
    while ((first = list_first(&b->losses.waiting)) != NULL) {
        struct loss *next = LIST_OWNER(first, struct loss, node);
        list_remove(first);
        (void)pthread_mutex_unlock(&b->lock);
        b->options.on_lost(b->options.arg, next->session, next->scope,
                           next->epoch);
        (void)pthread_mutex_lock(&b->lock);
        stop_drop(b, next->stop);
        free(next);
    }
}

void *losses_run(void *baton)
{
    struct baton *b = baton;
    (void)pthread_mutex_lock(&b->lock);
    for (tell(b); !b->losses.complete; tell(b)) {
        (void)pthread_cond_wait(&b->losses.any, &b->lock);
    }
    (void)pthread_mutex_unlock(&b->lock);
    return NULL;
}

void losses_end(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    b->losses.complete = true;
    (void)pthread_cond_signal(&b->losses.any);
    (void)pthread_mutex_unlock(&b->lock);
}
