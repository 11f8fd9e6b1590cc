/* redis_nodes.c - remembers the nodes of a Redis Cluster, from CLUSTER SLOTS
 * and from MOVED errors. Links dial these nodes when the address in the relay's
 * settings fails. redis.h tells the story. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/backplane/redis_inner.h"
#include "util/text/address.h"

static void add(struct redis *r, const char *address)
{
    if (r->nodes_n == REDIS_NODES_MAX || strcmp(address, r->url.address) == 0) {
        return;
    }
    for (size_t i = 0; i < r->nodes_n; i++) {
        if (strcmp(r->nodes[i], address) == 0) {
            return;
        }
    }
    memcpy(r->nodes[r->nodes_n], address, strlen(address) + 1);
    r->nodes_n++;
}

/* Writes a node's address as HOST:PORT. Redis sends IPv6 addresses without
 * brackets, an empty host for the host of the answering node, and `?` for an
 * unknown host. Returns false if the address is unusable. */
static bool join(const struct redis_link *l, struct bytes host, long long port,
                 char out[REDIS_ADDRESS_BYTES])
{
    if (host.n == 0) {
        host = (struct bytes){(const uint8_t *)l->address,
                              (size_t)(strrchr(l->address, ':') - l->address)};
    }
    const bool ipv6 =
        host.data[0] != '[' && memchr(host.data, ':', host.n) != NULL;
    const int n =
        snprintf(out, REDIS_ADDRESS_BYTES, "%s%.*s%s:%lld", ipv6 ? "[" : "",
                 (int)host.n, (const char *)host.data, ipv6 ? "]" : "", port);
    return n > 0 && n < REDIS_ADDRESS_BYTES && host.data[0] != '?' &&
           address_ok(out, false);
}

/* `text` is an error such as "MOVED 3999 10.0.0.3:6379". */
bool redis_nodes_moved(const struct redis_link *l, const char *text,
                       char out[REDIS_ADDRESS_BYTES])
{
    const char *host = strrchr(text, ' ') + 1;
    const char *colon = strrchr(host, ':');
    if (colon == NULL ||
        !join(l, (struct bytes){(const uint8_t *)host, (size_t)(colon - host)},
              strtoll(colon + 1, NULL, 10), out)) {
        return false;
    }
    add(l->redis, out);
    return true;
}

/* `node` is an array from the reply to CLUSTER SLOTS: [host, port, ...]. */
static void add_node(const struct redis_link *l, const redisReply *node)
{
    char address[REDIS_ADDRESS_BYTES];
    if (node->type != REDIS_REPLY_ARRAY || node->elements < 2 ||
        node->element[1]->type != REDIS_REPLY_INTEGER) {
        return;
    }
    const redisReply *host = node->element[0];
    const struct bytes name = {(const uint8_t *)host->str,
                               host->type == REDIS_REPLY_STRING ? host->len
                                                                : 0};
    if (join(l, name, node->element[1]->integer, address)) {
        add(l->redis, address);
    }
}

/* Replaces the known nodes by those in a reply to CLUSTER SLOTS. Each element
 * is [first slot, last slot, primary, replicas ...]. An error reply keeps the
 * known nodes, unless it says that the server is no cluster. */
void redis_nodes_take(const struct redis_link *l, const redisReply *reply)
{
    const bool listed = reply->type == REDIS_REPLY_ARRAY;
    if (listed || (reply->type == REDIS_REPLY_ERROR &&
                   strstr(reply->str, "cluster support disabled") != NULL)) {
        l->redis->nodes_n = 0;
    }
    for (size_t i = 0; listed && i < reply->elements; i++) {
        const redisReply *range = reply->element[i];
        for (size_t k = 2;
             range->type == REDIS_REPLY_ARRAY && k < range->elements; k++) {
            add_node(l, range->element[k]);
        }
    }
}

/* Rotates through the configured address, as number 0, and the known nodes. */
const char *redis_nodes_next(const struct redis *r, uint32_t failures)
{
    size_t i = failures % (r->nodes_n + 1);
    return i == 0 ? r->url.address : r->nodes[i - 1];
}
