#include "domain/json_version.h"

#include "util/text/utf8.h"

static bool is_utf8(struct bytes in)
{
    uint32_t point = 0;
    size_t len = 1;
    while (in.n > 0 && (len = utf8_next(in, &point)) > 0) {
        in = (struct bytes){in.data + len, in.n - len};
    }
    return len > 0;
}

void json_put_version(struct json_writer *w, const Pb__KeyVersion *v)
{
    const struct bytes value = codec_bytes(v->value);
    json_put_text(w, "key", v->key);
    json_put_id(w, "revision", v->revision);
    if (v->deleted) {
        json_key(w, "value");
        json_nothing(w);
    } else if (is_utf8(value)) {
        json_key(w, "value");
        json_text(w, value);
    } else {
        json_key(w, "value_hex");
        json_hex(w, value);
    }
    json_put_flag(w, "deleted", v->deleted);
    json_put_flag(w, "expired", v->expired);
    json_put_flag(w, "leader_only", v->leader_only);
    json_put_text(w, "writer", v->writer);
    json_put_number(w, "ttl_ms", v->ttl_ms);
    json_put_number(w, "wall_ms", v->wall_ms);
}
