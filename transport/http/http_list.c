/* Reads the lists in headers and queries. It needs no connection, so a reader
 * of queries links without the server. */
#include <string.h>
#include <strings.h>

#include "proto/codec.h"
#include "transport/http/httpd_inner.h"

struct bytes http_trimmed(struct bytes b)
{
    while (b.n > 0 && (b.data[0] == ' ' || b.data[0] == '\t')) {
        b = (struct bytes){b.data + 1, b.n - 1};
    }
    while (b.n > 0 && (b.data[b.n - 1] == ' ' || b.data[b.n - 1] == '\t')) {
        b.n--;
    }
    return b;
}

struct bytes http_take_item(struct bytes *rest, char separator)
{
    const uint8_t *end = memchr(rest->data, separator, rest->n);
    const struct bytes item = {
        rest->data, end == NULL ? rest->n : (size_t)(end - rest->data)};
    const size_t gone = item.n + (end != NULL);
    *rest = (struct bytes){rest->data + gone, rest->n - gone};
    return http_trimmed(item);
}

bool http_is_word(struct bytes item, const char *word)
{
    return item.n == strlen(word) &&
           strncasecmp((const char *)item.data, word, item.n) == 0;
}

bool http_lists(const char *list, const char *word)
{
    for (struct bytes rest = codec_text(list); rest.n > 0;) {
        if (http_is_word(http_take_item(&rest, ','), word)) {
            return true;
        }
    }
    return false;
}
