#include <stdlib.h>

#include "host/log/log.h"
#include "util/base.h"

/* A broken invariant is a bug. Logs it and aborts before a wrong answer leaves;
 * restarting the node recovers. */
void assert_failed(const char *condition, const char *file, int line,
                   const char *function)
{
    log_write(LOG_ERROR,
              "assert_failed condition=\"%s\" at=%s:%d function=%s "
              "action=\"this is a bug: keep the data directory and the core "
              "file, restart the node, and report it\"",
              condition, file, line, function);
    log_flush(1000);
    abort();
}
