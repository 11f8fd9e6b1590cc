#include "node/overview/node_health.h"

#include <stdio.h>
#include <string.h>

#include "health/health.h"
#include "health/relays.h"
#include "node/node_state.h"

struct health_report {
    struct cluster_status statuses;
    bool complete; /* see peer_status_collect() */
    struct health health;
    struct findings findings;
};

static struct health_report *examine(struct node *n, bool names)
{
    struct health_report *r = arena_alloc(&n->answer, sizeof *r);
    Pb__StatusResult own = PB__STATUS_RESULT__INIT;
    ASSERT(r != NULL);
    memset(r, 0, sizeof *r);
    node_overview(n, (struct overview_question){.names = names}, &n->answer,
                  &own);
    r->statuses.overview = own.overview;
    r->statuses.asked_by = n->options.id;
    r->complete = peer_status_collect(n, &n->answer, &r->statuses);
    cluster_status_settle(&r->statuses);
    r->findings.wanted = FINDINGS_OF_STATUS;
    r->health = health_examine(&r->statuses, &r->findings);
    return r;
}

void node_health_json(struct node *n, bool names, struct json_writer *w)
{
    struct health_report *r = examine(n, names);
    for (uint32_t i = 0; !names && i < r->findings.n; i++) {
        struct finding *one = &r->findings.all[i];
        if (one->relay[0] != '\0' || one->has_names) {
            one->relay[0] = '\0';
            (void)snprintf(one->text, sizeof one->text,
                           "Access control is on, so the details need a token: "
                           "run baton status.");
        }
    }
    json_object_begin(w);
    health_json(w, &r->health);
    json_put_text(w, "title", r->health.word);
    json_put_text(w, "text", r->health.text);
    json_put_flag(w, "complete", r->complete);
    json_key(w, "examined");
    json_array_begin(w);
    for (size_t i = 0; i < r->statuses.nodes_n; i++) {
        json_u64_string(w, r->statuses.nodes[i].id);
    }
    json_array_end(w);
    findings_json(w, &r->findings);
    if (names) {
        health_relays_json(w, &r->statuses);
    }
    json_object_end(w);
}

void node_health_admin(struct node *n, Pb__AdminReply *reply)
{
    struct arena *a = &n->answer;
    struct cluster_status all = {.nodes_n = 0};
    peer_status_want(n);
    node_overview(n, (struct overview_question){.names = true}, a,
                  reply->status_result);
    reply->awaits_peers = !peer_status_collect(n, a, &all);
    reply->now_ms = n->now_ms;
    reply->status_result->checkup = all.nodes[0].status->checkup;
    reply->status_result->relays = all.nodes[0].status->relays;
    reply->peers = arena_alloc(a, all.nodes_n * sizeof(void *));
    ASSERT(reply->peers != NULL);
    for (size_t i = 1; i < all.nodes_n; i++) {
        Pb__AdminPeer *peer = arena_alloc(a, sizeof *peer);
        ASSERT(peer != NULL);
        pb__admin_peer__init(peer);
        peer->status = all.nodes[i].status;
        peer->asked_ms = all.nodes[i].asked_ms;
        peer->answered_ms = all.nodes[i].answered_ms;
        reply->peers[reply->n_peers++] = peer;
    }
    /* Each status lists every relay. The rules tolerate a missing peer. */
    while (reply->n_peers > 0 &&
           codec_encode(&reply->base, n->frame, FRAME_CLIENT_BYTES_MAX) == 0) {
        reply->n_peers--;
    }
}

/* --- metrics -------------------------------------------------------------- */

static bool is_exported(enum finding_kind kind)
{
    const uint32_t effect = finding_type(kind)->effect;
    return (effect & FINDINGS_OF_STATUS) != 0 && effect != EFFECT_PAST;
}

static bool have_same_labels(enum finding_kind a, enum finding_kind b)
{
    return strcmp(finding_type(a)->name, finding_type(b)->name) == 0 &&
           strcmp(finding_type(a)->level, finding_type(b)->level) == 0;
}

/* `node` 0: about anything. */
static bool is_found(const struct findings *f, enum finding_kind kind,
                     raft_id node)
{
    bool found = false;
    for (const struct finding *one = f->all; one < f->all + f->n; one++) {
        bool about = node == 0;
        for (uint32_t i = 0; i < one->nodes_n; i++) {
            about |= one->nodes[i] == node;
        }
        found |= about && have_same_labels(one->kind, kind);
    }
    return found;
}

static void put_findings(const struct findings *f, struct metric m,
                         raft_id node, struct exposition *x)
{
    exposition_head(x, &m);
    for (enum finding_kind kind = FINDING_NONE + 1; kind < FINDING_KINDS;
         kind++) {
        bool wanted = is_exported(kind);
        for (enum finding_kind k = FINDING_NONE + 1; k < kind; k++) {
            wanted = wanted && !(is_exported(k) && have_same_labels(k, kind));
        }
        if (wanted) {
            char labels[96];
            (void)snprintf(labels, sizeof labels, "finding=\"%s\",level=\"%s\"",
                           finding_type(kind)->name, finding_type(kind)->level);
            m.value = is_found(f, kind, node);
            exposition_sample(x, &m, labels);
        }
    }
}

void node_health_metrics(struct node *n, struct exposition *x)
{
    const struct health_report *r = examine(n, false);
    const struct metric all = {
        "finding", "1 if the cluster, any node or any relay has this finding.",
        0};
    const struct metric own = {"node_finding",
                               "1 if this node has this finding.", 0};
    put_findings(&r->findings, all, 0, x);
    put_findings(&r->findings, own, n->options.id, x);
}
