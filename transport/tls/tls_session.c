#include "transport/tls/tls_session.h"

#include <openssl/err.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "proto/list.h"
#include "transport/tls/tls_inner.h"

/* The memory of a handshake. */
struct step {
    struct list_node in_steps;
    struct tls_session *session;
    uint8_t *output;
    size_t output_n;
    struct bytes input; /* the unused part of `data` */
    uint8_t data[];
};

struct tls_session {
    SSL *ssl;
    const struct tls_owner *owner;
    void *user;
    struct step *step;  /* stays until its input is used */
    struct bytes *wire; /* the input of tls_session_read() */
    enum tls_state state;
    bool stepping;
};

/* The thread of the handshakes. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct list waiting;
    uint32_t waiting_n;
    const struct step *running;
    bool started;
} steps = {.lock = PTHREAD_MUTEX_INITIALIZER,
           .changed = PTHREAD_COND_INITIALIZER};

static BIO_METHOD *method;

/* --- OpenSSL's view of the wire ------------------------------------------- */

static int bio_write(BIO *bio, const char *data, int n)
{
    struct tls_session *s = BIO_get_data(bio);
    if (!s->stepping) {
        s->owner->send(s->user,
                       (struct bytes){(const uint8_t *)data, (size_t)n});
        return n;
    }
    uint8_t *more = realloc(s->step->output, s->step->output_n + (size_t)n);
    if (more == NULL) {
        return -1;
    }
    memcpy(more + s->step->output_n, data, (size_t)n);
    s->step->output = more;
    s->step->output_n += (size_t)n;
    return n;
}

static int bio_read(BIO *bio, char *out, int room)
{
    struct tls_session *s = BIO_get_data(bio);
    struct bytes *from =
        s->step != NULL && s->step->input.n > 0 ? &s->step->input : s->wire;
    BIO_clear_retry_flags(bio);
    if (from == NULL || from->n == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    const size_t n = min_u64(from->n, (size_t)room);
    memcpy(out, from->data, n);
    *from = (struct bytes){from->data + n, from->n - n};
    return (int)n;
}

static long bio_control(BIO *bio, int command, long number, void *arg)
{
    (void)bio;
    (void)number;
    (void)arg;
    return command == BIO_CTRL_FLUSH;
}

/* Notes why a call of OpenSSL didn't succeed. */
static void note_failure(struct tls_session *s, int returned)
{
    const int error = SSL_get_error(s->ssl, returned);
    if (error != SSL_ERROR_WANT_READ) {
        s->state = error == SSL_ERROR_ZERO_RETURN ? TLS_CLOSED : TLS_FAILED;
        ERR_clear_error();
    }
}

/* --- the thread ----------------------------------------------------------- */

static void lock(void)
{
    const int failed = pthread_mutex_lock(&steps.lock);
    ASSERT(failed == 0);
}

static void unlock(void)
{
    const int failed = pthread_mutex_unlock(&steps.lock);
    ASSERT(failed == 0);
}

static void run_step(struct tls_session *s)
{
    const int returned = SSL_do_handshake(s->ssl);
    if (returned == 1) {
        s->state = TLS_OPEN;
    } else {
        note_failure(s, returned);
    }
    s->owner->stepped(s->user);
}

static void *run_steps(void *unused)
{
    (void)unused;
    lock();
    for (;;) {
        struct list_node *first = list_first(&steps.waiting);
        if (first == NULL) {
            (void)pthread_cond_wait(&steps.changed, &steps.lock);
            continue;
        }
        const struct step *step = LIST_OWNER(first, struct step, in_steps);
        list_remove(first);
        steps.waiting_n--;
        steps.running = step;
        struct tls_session *s = step->session;
        unlock();
        run_step(s);
        lock();
        steps.running = NULL;
        (void)pthread_cond_broadcast(&steps.changed);
    }
    return NULL;
}

/* Signals stay with the program's own threads. */
static bool start_thread(void)
{
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    list_init(&steps.waiting);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    steps.started = pthread_create(&thread, NULL, run_steps, NULL) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return steps.started && pthread_detach(thread) == 0;
}

uint32_t tls_session_steps_n(void)
{
    lock();
    const uint32_t n = steps.waiting_n;
    unlock();
    return n;
}

/* Takes the step from the thread. Waits if it is running. */
static void drop_step(struct tls_session *s)
{
    if (s->step == NULL) {
        return;
    }
    lock();
    steps.waiting_n -= list_is_in(&s->step->in_steps);
    list_remove(&s->step->in_steps);
    while (steps.running == s->step) {
        (void)pthread_cond_wait(&steps.changed, &steps.lock);
    }
    unlock();
    free(s->step->output);
    free(s->step);
    s->step = NULL;
}

/* --- sessions ------------------------------------------------------------- */

static void make_method(void)
{
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "baton");
    ASSERT(method != NULL);
    (void)BIO_meth_set_write(method, bio_write);
    (void)BIO_meth_set_read(method, bio_read);
    (void)BIO_meth_set_ctrl(method, bio_control);
}

static struct tls_session *begin(SSL_CTX *context,
                                 const struct tls_owner *owner, void *user)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, make_method);
    struct tls_session *s = malloc(sizeof *s);
    SSL *ssl = SSL_new(context);
    BIO *bio = BIO_new(method);
    if (s == NULL || ssl == NULL || bio == NULL) {
        free(s);
        SSL_free(ssl);
        BIO_free(bio);
        return NULL;
    }
    *s = (struct tls_session){.ssl = ssl, .owner = owner, .user = user};
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    return s;
}

struct tls_session *tls_session_public(struct tls_public *certificate,
                                       const struct tls_owner *owner,
                                       void *user)
{
    struct tls_session *s = begin(certificate->context, owner, user);
    if (s != NULL) {
        SSL_set_accept_state(s->ssl);
    }
    return s;
}

void tls_session_free(struct tls_session *s)
{
    if (s != NULL) {
        drop_step(s);
        SSL_free(s->ssl);
        free(s);
    }
}

enum tls_state tls_session_state(const struct tls_session *s)
{
    return s->stepping ? TLS_SHAKING : s->state;
}

bool tls_session_step(struct tls_session *s, struct bytes wire)
{
    ASSERT(s->state == TLS_SHAKING);
    ASSERT(!s->stepping);
    drop_step(s);
    s->step = malloc(sizeof *s->step + wire.n);
    if (s->step == NULL) {
        return false;
    }
    *s->step = (struct step){.session = s, .input = {s->step->data, wire.n}};
    if (wire.n > 0) {
        memcpy(s->step->data, wire.data, wire.n);
    }
    lock();
    s->stepping = steps.started || start_thread();
    const bool queued = s->stepping;
    if (queued) {
        list_append(&steps.waiting, &s->step->in_steps);
        steps.waiting_n++;
        (void)pthread_cond_broadcast(&steps.changed);
    }
    unlock();
    return queued;
}

enum tls_state tls_session_stepped(struct tls_session *s)
{
    ASSERT(s->stepping);
    s->stepping = false;
    if (s->step->output_n > 0) {
        s->owner->send(s->user,
                       (struct bytes){s->step->output, s->step->output_n});
    }
    return s->state;
}

size_t tls_session_read(struct tls_session *s, struct bytes *wire, uint8_t *out,
                        size_t room)
{
    ASSERT(!s->stepping);
    size_t n = 0;
    s->wire = wire;
    /* Without input, OpenSSL would allocate a buffer only to find it empty. */
    while (s->state == TLS_OPEN && n < room &&
           (wire->n > 0 || s->step != NULL || SSL_pending(s->ssl) > 0)) {
        size_t more = 0;
        /* An error of other code would count as this call's. */
        if (ERR_peek_error() != 0) {
            ERR_clear_error();
        }
        if (SSL_read_ex(s->ssl, out + n, room - n, &more) != 1) {
            note_failure(s, 0);
            drop_step(s);
        }
        n += more;
    }
    s->wire = NULL;
    return n;
}

bool tls_session_write(struct tls_session *s, struct bytes plain)
{
    ASSERT(!s->stepping);
    ASSERT(s->state != TLS_SHAKING);
    for (size_t n = 0; plain.n > 0 && s->state != TLS_FAILED; n = 0) {
        if (SSL_write_ex(s->ssl, plain.data, plain.n, &n) != 1) {
            s->state = TLS_FAILED;
            ERR_clear_error();
        }
        plain = (struct bytes){plain.data + n, plain.n - n};
    }
    return s->state != TLS_FAILED;
}

void tls_session_shut(struct tls_session *s)
{
    const enum tls_state state = tls_session_state(s);
    if ((state == TLS_OPEN || state == TLS_CLOSED) &&
        SSL_shutdown(s->ssl) < 0) {
        ERR_clear_error();
    }
}
