/* access_log.h - the lines of the setting access-log: who connected, who was
 * refused, and who sent a direct message to whom. docs/reference/logs.md lists
 * their fields.
 *
 *   access_log_begin() --hello accepted--> `connected` --> `disconnected`
 *            '--------------- ends before that ----------> `refused`
 *
 * These are the only lines with names of users and devices. They never have a
 * token or a message's data. Clients choose the names, so each value is quoted,
 * escaped and limited: no name can forge a field or push another one out.
 *
 * Without the setting, a client's record is NULL, which all functions accept.
 * The caller frees a record with free(). */
#ifndef RELAY_EDGE_ACCESS_LOG_H
#define RELAY_EDGE_ACCESS_LOG_H

#include "relay/hub/hub.h"

/* The known facts of one connection or request. */
struct access_client;

/* `via` must be a string constant. */
struct access_client *access_log_begin(uint64_t number, const char *via,
                                       struct bytes address);
/* These two take the user from a token whose signature is good. A connection
 * keeps the user of its hello. */
void access_log_identify(struct access_client *r,
                         const struct token_grant *grant, const char *device);
void access_log_token_refused(struct access_client *r,
                              const struct token_refusal *why);
/* Notes the word for the connection's end, a string constant. The first one
 * counts. */
void access_log_blame(struct access_client *r, const char *reason);

/* `origin` is NULL for a client that isn't a browser. */
void access_log_connected(struct access_client *r, Pb__Transport via,
                          const char *origin);
/* `code` is the relay's close code or the HTTP status, and `why` the sentence
 * that went with it; 0 and "": the relay didn't end the connection. */
void access_log_end(const struct access_client *r, uint32_t code,
                    const char *why);
/* Logs the hub's waiting reports. */
void access_log_hub(struct hub *h);

#endif
