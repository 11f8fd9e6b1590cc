/* node_http.h - requests by HTTP. Owns no state. */
#ifndef NODE_DAEMON_NODE_HTTP_H
#define NODE_DAEMON_NODE_HTTP_H

#include "node/reads/node_read.h"
#include "util/text/json.h"

void node_http(struct node *n, uint64_t ticket, struct bytes path);
void node_http_answer(struct node *n, const struct named_read *asked,
                      const Pb__ClientMessage *m);
void node_http_refuse(struct node *n, uint64_t ticket, enum baton_status status,
                      uint32_t reason, int64_t detail);
void node_http_too_large(struct node *n, uint64_t ticket);
struct story;
void node_http_story(struct node *n, uint64_t ticket,
                     const struct story *story);

/* --- node_http_json.c ----------------------------------------------------- */
/* False while HTTP would be a way round access control. */
bool node_http_shows_names(const struct node *n);
/* Adds an answer's result to the open object. */
void node_http_put_result(struct json_writer *w, const Pb__ClientMessage *m);
/* Write the whole answers of /status and /overview. They use n->answer. Only
 * the dashboard reads /overview, so its format may change in any release. */
void node_http_put_status(struct node *n, struct json_writer *w);
void node_http_put_overview(struct node *n, uint32_t samples_max,
                            struct json_writer *w);

#endif
