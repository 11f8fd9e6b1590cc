/* json_version.h - a key's version as the nodes' HTTP and `baton --json` show
 * it. */
#ifndef DOMAIN_JSON_VERSION_H
#define DOMAIN_JSON_VERSION_H

#include "proto/codec.h"
#include "util/text/json.h"

/* Writes its fields into the open object. */
void json_put_version(struct json_writer *w, const Pb__KeyVersion *v);

#endif
