/* Maps between the program's spelling of names and the canonical forms that
 * nodes use. Requests carry names as given, because a node may have older names
 * in other forms. Comparisons and tables here use the canonical form. */
#include <string.h>

#include "client/names/names.h"
#include "domain/canon.h"
#include "proto/codec.h"

void names_form(const char *given, char out[NAME_BYTES_MAX + 1])
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    const struct bytes name = codec_text(given);
    struct bytes form =
        canon_name(name, (struct canon_buffer){buffer, sizeof buffer}, &fault);
    if (form.data == NULL) {
        /* a node has refused the name, or will */
        form = (struct bytes){name.data, min_u64(name.n, NAME_BYTES_MAX)};
    }
    memcpy(out, form.data, form.n);
    out[form.n] = '\0';
}

bool names_same(const char *a, const char *b)
{
    char forms[2][NAME_BYTES_MAX + 1];
    if (strcmp(a, b) == 0) {
        return true;
    }
    names_form(a, forms[0]);
    names_form(b, forms[1]);
    return strcmp(forms[0], forms[1]) == 0;
}

bool names_keep(const char *given, char out[NAME_BYTES_MAX + 1])
{
    const size_t n = given == NULL ? 0 : strlen(given);
    if (n <= NAME_BYTES_MAX) {
        memcpy(out, given == NULL ? "" : given, n + 1);
        return true;
    }
    /* Labels may contain '/'; in names, the node refuses it. */
    struct canon_fault fault;
    const struct canon_buffer room = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    return canon_text(codec_text(given), room, &fault).data != NULL;
}
