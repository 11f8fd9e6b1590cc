/* readiness.c - decides whether the relay can serve new clients, and writes the
 * page /readyz (readiness.h). It needs a cluster that answers, keys for tokens,
 * and a working backplane, which carries messages between relays. */
#include "relay/daemon/readiness.h"

#include <stdio.h>
#include <string.h>

/* A relay may be ready despite a fault; the page then says "ok, but". */
struct verdict {
    bool ready;
    const char *fault; /* NULL: none; static */
};

/* Returns NULL if messages travel to and from other relays, or else a sentence.
 * Only a backplane through Redis reports such a fault. */
static const char *mail_fault(const struct backplane *b)
{
    const struct backplane_counts c = backplane_count(b);
    if (c.receives && c.sends) {
        return NULL;
    }
    if (!c.has_failed) {
        return "messages from other relays don't reach this one yet: it waits "
               "for Redis";
    }
    return c.receives ? "messages from this relay don't reach all others: "
                        "redis_down in its log says why"
                      : "messages from other relays don't reach this one: "
                        "redis_down in its log says why";
}

static struct verdict verdict_of(const struct readiness_question *q,
                                 const struct uplink *up)
{
    /* Pages aren't served before the first list of revoked tokens has come. If
     * the hub is stale (no majority answers), a better sentence follows
     * below. */
    const bool lacks_list = !up->revocations.in_force && !hub_is_stale(up->hub);
    if (!cluster_ready(up->cluster) || lacks_list) {
        return (struct verdict){
            false, "the cluster hasn't answered yet: are its endpoints right?"};
    }
    if (!q->has_keys) {
        return (struct verdict){false,
                                "there are no keys to check tokens with yet: "
                                "does the address in keys-url answer?"};
    }
    if (hub_is_stale(up->hub)) {
        return (struct verdict){
            false, "no majority of the cluster answers: this relay serves the "
                   "last known state, and grants nothing"};
    }
    const char *fault =
        up->backplane == NULL ? NULL : mail_fault(up->backplane);
    return (struct verdict){
        fault == NULL || q->uplinks->o.config->ready_without_redis != 0, fault};
}

const char *readiness_obstacle(const struct readiness_question *q,
                               const struct uplink *up)
{
    const struct verdict v = verdict_of(q, up);
    return v.ready ? "" : v.fault;
}

/* Writes "503 FAULT", "ok, but FAULT" or "ok". Returns the HTTP status. */
static uint32_t write_one(struct verdict v, char out[READINESS_BYTES])
{
    (void)snprintf(out, READINESS_BYTES, "%s%s\n",
                   !v.ready          ? "503 "
                   : v.fault != NULL ? "ok, but "
                                     : "ok",
                   v.fault == NULL ? "" : v.fault);
    return v.ready ? 200 : 503;
}

uint32_t readiness_write(const struct readiness_question *q,
                         char out[READINESS_BYTES])
{
    const struct uplinks *u = q->uplinks;
    struct verdict each[CLUSTER_MAP_CLUSTERS_MAX] = {{0}};
    struct verdict all = {false, NULL};
    if (q->draining) {
        return write_one((struct verdict){false, "this relay stops"}, out);
    }
    if (u->n == 1) {
        return write_one(verdict_of(q, &u->all[0]), out);
    }
    const uint32_t only = uplinks_find(u, q->namespace_name);
    for (uint32_t i = 0; i < u->n; i++) {
        /* A probe for one namespace checks only that namespace's cluster.
         * Otherwise all clusters in the map are checked, and one ready cluster
         * is enough. */
        if (q->namespace_name == NULL ? !u->all[i].retired : i == only) {
            each[i] = verdict_of(q, &u->all[i]);
        }
        all.ready = all.ready || each[i].ready;
        all.fault = each[i].fault != NULL ? "a cluster has a fault" : all.fault;
    }
    const uint32_t status = write_one(all, out);
    size_t n = strlen(out);
    for (uint32_t i = 0; i < u->n; i++) {
        if (each[i].fault != NULL) {
            n += (size_t)snprintf(out + n, READINESS_BYTES - n,
                                  "cluster %s: %s\n", u->all[i].name,
                                  each[i].fault);
            ASSERT(n < READINESS_BYTES);
        }
    }
    return status;
}
