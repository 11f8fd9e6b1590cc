/* file_json_fuzz.c - parses any text as JSON. Valid JSON must keep its meaning;
 * an error must have a line and a column. */
#include "host/settings/file_json.h"

#include <stdlib.h>
#include <string.h>

#include "tests/unit/assert_stub.h"
#include "util/text/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[512] = "";
    struct text_wrong wrong;
    size_t n = 0;
    char *plain = malloc(TEXT_ROOM(size));
    ASSERT(plain != NULL);
    json_t *strict = NULL;
    if (text_plain((struct bytes){data, size}, TEXT_STRICT, plain, &n,
                   &wrong)) {
        strict = json_loadb(plain, n, JSON_REJECT_DUPLICATES, NULL);
    }
    json_t *found = file_json((struct bytes){data, size}, FILE_MAY_QUOTE,
                              (struct file_error){error, sizeof error});
    ASSERT(strict == NULL || json_equal(strict, found) == 1);
    ASSERT((found == NULL) == (strncmp(error, "line ", 5) == 0));
    json_decref(strict);
    json_decref(found);
    free(plain);
    return 0;
}
