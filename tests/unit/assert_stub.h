/* assert_stub.h - assert_failed() for unit tests: prints the place and
 * aborts. */
#ifndef TESTS_UNIT_ASSERT_STUB_H
#define TESTS_UNIT_ASSERT_STUB_H

#include <stdio.h>
#include <stdlib.h>

#include "util/base.h"

void assert_failed(const char *condition, const char *file, int line,
                   const char *function)
{
    (void)fprintf(stderr, "%s:%d: %s: ASSERT(%s)\n", file, line, function,
                  condition);
    abort();
}

#endif
