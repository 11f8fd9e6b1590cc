#include "transport/tls/tls_session.h"

#include <openssl/err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/system_clock.h"
#include "transport/tls/tls_inner.h"
#include "transport/tls/tls_thread.h"

/* The memory of a handshake's step. */
struct tls_step {
    struct tls_job job;
    struct tls_session *session;
    uint8_t *output;
    size_t output_n;
    struct bytes input; /* the unused part of `data` */
    uint8_t data[];
};

struct tls_session {
    SSL *ssl; /* NULL before the first step */
    /* The session holds one of these two, for its first step. */
    struct tls_identity *identity;
    SSL_CTX *public;
    const struct tls_owner *owner;
    void *user;
    struct tls_step *step; /* stays until its input is used */
    struct bytes *wire;    /* the input of tls_session_read() */
    char *why;             /* NULL: no reason for a failure is known */
    enum tls_role role;
    enum tls_state state;
    bool stepping;
    bool starved; /* OpenSSL's last read found no input */
    bool shaken;  /* the handshake has succeeded */
    char host[];  /* "": any */
};

static BIO_METHOD *method;
static atomic_uint_fast64_t refusals;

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

static int bio_read(BIO *bio, char *out, int space)
{
    struct tls_session *s = BIO_get_data(bio);
    struct bytes *from =
        s->step != NULL && s->step->input.n > 0 ? &s->step->input : s->wire;
    BIO_clear_retry_flags(bio);
    s->starved = from == NULL || from->n == 0;
    if (s->starved) {
        BIO_set_retry_read(bio);
        return -1;
    }
    const size_t n = min_u64(from->n, (size_t)space);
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

static void prepare(void)
{
    tls_thread_prepare();
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "baton");
    ASSERT(method != NULL);
    (void)BIO_meth_set_write(method, bio_write);
    (void)BIO_meth_set_read(method, bio_read);
    (void)BIO_meth_set_ctrl(method, bio_control);
}

void tls_start(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, prepare);
}

/* --- failures ------------------------------------------------------------- */

/* Only here is the refused certificate known. */
static int on_verify(int good, X509_STORE_CTX *check)
{
    const SSL *ssl =
        X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_session *s = BIO_get_data(SSL_get_rbio(ssl));
    if (good == 1 && X509_STORE_CTX_get_error_depth(check) == 0 &&
        s->role != TLS_ACCEPTS_CLIENT && tls_is_to_nodes(s->identity) &&
        !tls_may_be_node(check)) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_APPLICATION_VERIFICATION);
        good = 0;
    }
    if (good != 1 && s->why == NULL) {
        char why[TLS_WHY_BYTES];
        tls_explain_refusal(check, why);
        s->why = strdup(why);
    }
    return good;
}

/* Empties this thread's queue of errors, which may begin with those of other
 * code. Returns the first one of TLS itself; 0: none. */
static unsigned long take_error(void)
{
    unsigned long error = ERR_get_error();
    while (error != 0 && ERR_GET_LIB(error) != ERR_LIB_SSL) {
        error = ERR_get_error();
    }
    ERR_clear_error();
    return error;
}

/* Notes why a call of OpenSSL didn't succeed. SSL_get_error() would need an
 * empty queue of errors before every call, which costs each message time. */
static void note_failure(struct tls_session *s)
{
    if (s->starved) {
        return;
    }
    const unsigned long error = take_error();
    if (error == 0 && s->state == TLS_OPEN &&
        (SSL_get_shutdown(s->ssl) & SSL_RECEIVED_SHUTDOWN) != 0) {
        s->state = TLS_CLOSED;
        return;
    }
    s->state = TLS_FAILED;
    if (error == 0 || s->identity == NULL) {
        return;
    }
    refusals++;
    if (s->why == NULL) {
        char why[TLS_WHY_BYTES];
        tls_explain_error(s->ssl, error, why);
        s->why = strdup(why);
    }
}

uint64_t tls_refusals(void)
{
    return refusals;
}

bool tls_session_refused(const struct tls_session *s, char why[TLS_WHY_BYTES])
{
    const bool refused = tls_session_state(s) == TLS_FAILED && s->why != NULL;
    (void)snprintf(why, TLS_WHY_BYTES, "%s", refused ? s->why : "");
    return refused;
}

/* --- sessions ------------------------------------------------------------- */

static struct tls_session *begin(const struct tls_side *side,
                                 const struct tls_owner *owner, void *user)
{
    const char *host = side->host == NULL ? "" : side->host;
    struct tls_session *s = calloc(1, sizeof *s + strlen(host) + 1);
    if (s != NULL) {
        s->identity = side->identity;
        s->role = side->role;
        s->owner = owner;
        s->user = user;
        memcpy(s->host, host, strlen(host) + 1);
    }
    return s;
}

struct tls_session *tls_session_open(const struct tls_side *side,
                                     const struct tls_owner *owner, void *user)
{
    ASSERT(side->identity != NULL);
    ASSERT_IMPLIES(side->host != NULL, side->role == TLS_DIALS);
    struct tls_session *s = begin(side, owner, user);
    if (s != NULL) {
        tls_hold(s->identity);
    }
    return s;
}

struct tls_session *tls_session_public(struct tls_public *certificate,
                                       const struct tls_owner *owner,
                                       void *user)
{
    const struct tls_side side = {.role = TLS_ACCEPTS_PUBLIC};
    struct tls_session *s = begin(&side, owner, user);
    if (s != NULL) {
        const int held = SSL_CTX_up_ref(certificate->context);
        ASSERT(held == 1);
        s->public = certificate->context;
    }
    return s;
}

static void free_step(struct tls_session *s)
{
    if (s->step != NULL) {
        free(s->step->output);
        free(s->step);
        s->step = NULL;
    }
}

static void destroy(struct tls_session *s)
{
    if (tls_gate_enter()) {
        SSL_free(s->ssl);
        SSL_CTX_free(s->public);
        tls_gate_leave();
    }
    tls_close(s->identity);
    free_step(s);
    free(s->why);
    free(s);
}

bool tls_session_cancel(struct tls_session *s)
{
    const enum tls_job_end end =
        s->stepping ? tls_job_cancel(&s->step->job) : TLS_JOB_DONE;
    if (end != TLS_JOB_RUNNING) {
        destroy(s);
    }
    return end != TLS_JOB_DONE;
}

void tls_session_free(struct tls_session *s)
{
    const bool cancelled = s != NULL && tls_session_cancel(s);
    (void)cancelled;
}

enum tls_state tls_session_state(const struct tls_session *s)
{
    return s->stepping ? TLS_SHAKING : s->state;
}

/* --- on the thread of the handshakes -------------------------------------- */

static struct tls_session *session_of(struct tls_job *job)
{
    return LIST_OWNER(job, struct tls_step, job)->session;
}

/* Returns false if memory is short. */
static bool make_ssl(struct tls_session *s)
{
    const bool dials = s->role == TLS_DIALS;
    s->ssl =
        s->identity != NULL
            ? tls_new(s->identity, !dials)
            : tls_public_new(s->public, system_clock_ms(CLOCK_BOOTTIME) / 1000);
    BIO *bio = s->ssl == NULL ? NULL : BIO_new(method);
    if (bio == NULL) {
        return false;
    }
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    if (s->identity != NULL) {
        SSL_set_verify(s->ssl,
                       SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                       on_verify);
    }
    (dials ? SSL_set_connect_state : SSL_set_accept_state)(s->ssl);
    return s->host[0] == '\0' ||
           (SSL_set_tlsext_host_name(s->ssl, s->host) == 1 &&
            SSL_set1_host(s->ssl, s->host) == 1);
}

static void run_step(struct tls_job *job)
{
    struct tls_session *s = session_of(job);
    if (!tls_gate_enter()) {
        s->state = TLS_FAILED;
        return;
    }
    s->starved = false;
    if (s->ssl == NULL && !make_ssl(s)) {
        s->state = TLS_FAILED;
    } else if (SSL_do_handshake(s->ssl) == 1) {
        s->state = TLS_OPEN;
        s->shaken = true;
    } else {
        note_failure(s);
    }
    ERR_clear_error();
    tls_gate_leave();
}

static void tell_owner(struct tls_job *job)
{
    const struct tls_session *s = session_of(job);
    s->owner->stepped(s->user);
}

static void drop_session(struct tls_job *job)
{
    destroy(session_of(job));
}

/* --- on the owner's thread ------------------------------------------------ */

bool tls_session_step(struct tls_session *s, struct bytes wire)
{
    ASSERT(!s->stepping);
    ASSERT(s->state == TLS_SHAKING);
    ASSERT(s->step == NULL);
    s->step = malloc(sizeof *s->step + wire.n);
    if (s->step == NULL) {
        return false;
    }
    *s->step = (struct tls_step){.job = {.continues = s->ssl != NULL,
                                         .run = run_step,
                                         .done = tell_owner,
                                         .dropped = drop_session},
                                 .session = s,
                                 .input = {s->step->data, wire.n}};
    if (wire.n > 0) {
        memcpy(s->step->data, wire.data, wire.n);
    }
    s->stepping = true;
    if (tls_job_start(&s->step->job, s->role)) {
        return true;
    }
    s->stepping = false;
    free_step(s);
    return false;
}

enum tls_state tls_session_stepped(struct tls_session *s)
{
    ASSERT(s->stepping);
    /* Waits until `stepped` has returned, which still uses the owner. */
    const enum tls_job_end end = tls_job_cancel(&s->step->job);
    ASSERT(end == TLS_JOB_DONE);
    s->stepping = false;
    if (s->step->output_n > 0) {
        s->owner->send(s->user,
                       (struct bytes){s->step->output, s->step->output_n});
    }
    if (s->step->input.n == 0 || s->state != TLS_OPEN) {
        free_step(s);
    }
    return s->state;
}

/* The session fails if the gate is closed. */
static bool enter(struct tls_session *s)
{
    ASSERT(!s->stepping);
    const bool entered = tls_gate_enter();
    s->state = entered ? s->state : TLS_FAILED;
    s->starved = false;
    return entered;
}

size_t tls_session_read(struct tls_session *s, struct bytes *wire, uint8_t *out,
                        size_t space)
{
    size_t n = 0;
    if (!enter(s)) {
        return 0;
    }
    s->wire = wire;
    /* Without input, OpenSSL would allocate a buffer only to find it empty. */
    while (s->state == TLS_OPEN && n < space &&
           (wire->n > 0 || s->step != NULL || SSL_pending(s->ssl) > 0)) {
        size_t more = 0;
        if (SSL_read_ex(s->ssl, out + n, space - n, &more) != 1) {
            note_failure(s);
        }
        if (s->step != NULL && s->step->input.n == 0) {
            free_step(s);
        }
        n += more;
    }
    s->wire = NULL;
    tls_gate_leave();
    return n;
}

bool tls_session_write(struct tls_session *s, struct bytes plain)
{
    ASSERT(tls_session_state(s) != TLS_SHAKING);
    size_t n = 0;
    if (s->state != TLS_FAILED && plain.n > 0 && enter(s)) {
        if (SSL_write_ex(s->ssl, plain.data, plain.n, &n) != 1) {
            ERR_clear_error();
            s->state = TLS_FAILED;
        }
        tls_gate_leave();
    }
    ASSERT(n == plain.n || s->state == TLS_FAILED);
    return s->state != TLS_FAILED;
}

void tls_session_shut(struct tls_session *s)
{
    const enum tls_state state = tls_session_state(s);
    if ((state == TLS_OPEN || state == TLS_CLOSED) && enter(s)) {
        if (SSL_shutdown(s->ssl) < 0) {
            ERR_clear_error();
        }
        tls_gate_leave();
    }
}

struct bytes tls_session_their_name(const struct tls_session *s,
                                    char buffer[TLS_NAME_BYTES])
{
    size_t n = 0;
    if (!s->stepping && s->shaken && tls_gate_enter()) {
        const X509 *theirs = SSL_get0_peer_certificate(s->ssl);
        n = theirs == NULL ? 0 : tls_name_of(theirs, buffer);
        tls_gate_leave();
    }
    return (struct bytes){(const uint8_t *)buffer, n};
}
