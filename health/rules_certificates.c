/* Rules about certificates, authorities and revocation lists that end. */
#include <stdio.h>

#include "domain/relay_report.h"
#include "health/rules.h"
#include "util/text/span.h"

#define DAY_MS           ((uint64_t)86400000)
#define CERTIFICATE_DAYS 14u
/* A certificate for at most a week is short-lived, as the CA/Browser Forum
 * defines it. Only a tool renews that often, when a third or half of the
 * lifetime is left. A longer one may need a person, who gets the full notice.
 */
#define SHORT_LIVED_DAYS 7u
#define LIFETIME_SHARE   4u
/* Many authorities issue a list for only a week. */
#define REVOCATION_LIST_DAYS 2u

/* `baton cert renew` doesn't renew these two. */
static const char renew_for_browsers[] =
    "Renew it at its public authority, such as with certbot renew. Then run "
    "/etc/baton/copy-wss.sh, or replace the files in tls-cert and tls-key. No "
    "restart is needed.";
static const char remove_other[] =
    "If no program has a certificate of that authority, remove it from the "
    "file. Otherwise renew it, or give those programs new certificates.";

struct validity {
    const char *what;   /* as in Checkup.first_end_of */
    uint64_t begins_ms; /* 0: unknown */
    uint64_t ends_ms;   /* 0: there is no such file */
    bool is_other;      /* as in Checkup.first_is_other */
};

static uint64_t left_of(struct validity v, uint64_t wall_ms)
{
    return v.ends_ms - min_u64(v.ends_ms, wall_ms);
}

static bool needs_renewal(struct validity v, uint64_t wall_ms)
{
    const uint64_t days = health_same(v.what, "revocation list")
                              ? REVOCATION_LIST_DAYS
                              : CERTIFICATE_DAYS;
    const uint64_t lifetime_ms =
        v.begins_ms == 0 ? UINT64_MAX : left_of(v, v.begins_ms);
    const uint64_t left_ms = left_of(v, wall_ms);
    if (v.ends_ms == 0 || left_ms == 0) {
        return v.ends_ms != 0 && !v.is_other;
    }
    return left_ms < (lifetime_ms <= SHORT_LIVED_DAYS * DAY_MS
                          ? lifetime_ms / LIFETIME_SHARE
                          : days * DAY_MS);
}

/* `subject` is the start of the sentence. */
static void describe(struct finding *like, const char *subject,
                     struct validity v, uint64_t left_ms)
{
    if (left_ms == 0) {
        (void)snprintf(like->text, sizeof like->text,
                       "%s has ended, so new connections fail.", subject);
        return;
    }
    (void)snprintf(like->text, sizeof like->text, "%s ends in %s. %s", subject,
                   span_text(left_ms).text,
                   v.is_other ? "Its own certificate is from another "
                                "authority, but programs that depend on this "
                                "one can't connect then."
                              : "New connections fail then.");
    like->action = v.is_other ? remove_other : like->action;
}

void rules_node_certificates(const struct status_node *n, struct findings *f)
{
    const Pb__Checkup *c = n->status->checkup;
    const bool may_be_in_chain =
        health_same(c->first_end_of, "authority") && !c->first_is_other;
    const struct {
        struct validity validity;
        const char *where;
        enum finding_kind ended;
    } all[] = {
        {{c->first_end_of, c->first_begins_ms,
          c->first_end_ms < c->certificate_ends_ms ? c->first_end_ms : 0,
          c->first_is_other},
         may_be_in_chain ? "tls-ca or the certificate's chain" : "tls-ca",
         FINDING_TLS_ENDED},
        {{"certificate", c->certificate_begins_ms, c->certificate_ends_ms,
          false},
         "tls-cert-key",
         FINDING_TLS_ENDED},
        {{"certificate", c->http_certificate_begins_ms,
          c->http_certificate_ends_ms, false},
         "http-tls-cert-key",
         FINDING_CERTIFICATE},
    };
    for (size_t i = 0; i < countof(all); i++) {
        const struct validity v = all[i].validity;
        const uint64_t left_ms = left_of(v, c->wall_ms);
        struct finding like = {.kind = left_ms == 0 ? all[i].ended
                                                    : FINDING_CERTIFICATE};
        char subject[128];
        if (needs_renewal(v, c->wall_ms)) {
            (void)snprintf(subject, sizeof subject, "The %s in %s", v.what,
                           all[i].where);
            describe(&like, subject, v, left_ms);
            findings_put(f, &like, n->id);
        }
    }
}

void rules_relay_certificates(const Pb__RelayReport *r, const char *relay,
                              uint64_t wall_ms, struct findings *f)
{
    for (size_t i = 0; i < r->n_certificates; i++) {
        const Pb__RelayCertificate *c = r->certificates[i];
        const struct validity v = {c->what, c->begins_ms, c->ends_ms,
                                   c->is_other};
        const uint64_t left_ms = left_of(v, wall_ms);
        struct finding like = {.kind = left_ms == 0 ? FINDING_TLS_ENDED
                                                    : FINDING_RELAY_CERTIFICATE,
                               .action =
                                   health_same(c->what, RELAY_SITE_CERTIFICATE)
                                       ? renew_for_browsers
                                       : NULL};
        char subject[128];
        if (needs_renewal(v, wall_ms)) {
            (void)snprintf(like.relay, sizeof like.relay, "%s", relay);
            (void)snprintf(subject, sizeof subject, "Its %s", v.what);
            describe(&like, subject, v, left_ms);
            findings_put(f, &like, 0);
        }
    }
}
