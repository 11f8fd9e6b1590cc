/* The default handler, for programs without an assert_failed() of their own. */
#include <stdio.h>
#include <stdlib.h>

#include "util/base.h"

void assert_failed(const char *condition, const char *file, int line,
                   const char *function)
{
    (void)fprintf(stderr, "baton: %s:%d: %s: ASSERT(%s)\n", file, line,
                  function, condition);
    abort();
}
