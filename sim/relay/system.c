#include "sim/relay/system.h"

#include <stdarg.h>
#include <stdio.h>

#include "host/log/log.h"
#include "relay/webhook/webhook.h"
#include "transport/stream/net.h"

static struct sim_process *current;

void relay_system_of(struct sim_process *p)
{
    current = p;
}

struct sim_process *relay_system_now(void)
{
    ASSERT(current != NULL);
    return current;
}

uint64_t host_now_ms(void)
{
    return relay_system_now()->now_ms;
}

uint64_t host_now_us(void)
{
    return host_now_ms() * SIM_MS;
}

/* --- the log -------------------------------------------------------------- */

/* The run's log names the relay itself, and has all levels. */
void log_set(const char *who, enum log_level level)
{
    (void)who;
    (void)level;
}

/* For the reader of settings, which `baton snapshot save` links but never calls
 * here. */
bool log_format_from(const char *name, enum log_format *out)
{
    *out = LOG_TEXT;
    return name != NULL;
}

void log_set_format(enum log_format format)
{
    (void)format;
}

void log_write(enum log_level level, const char *format, ...)
{
    char line[512];
    va_list args;
    (void)level;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    process_log(relay_system_now(), "%s", line);
}

/* --- the webhook ---------------------------------------------------------- */

/* Simulated relays have no webhook-url and no backend-url, so the backend calls
 * none of these. */
static void no_webhook(const struct webhook *w)
{
    ASSERT(w == NULL);
    ASSERT(!"a simulated relay has a webhook");
}

struct webhook *webhook_open(const struct webhook_options *options, char *error,
                             size_t error_bytes)
{
    (void)snprintf(error, error_bytes, "the simulator can't call %s",
                   options->url);
    return NULL;
}

void webhook_post(struct webhook *w, struct share_owner owner,
                  struct webhook_subject subject, const char *body)
{
    (void)owner;
    (void)subject;
    (void)body;
    no_webhook(w);
}

bool webhook_read_secret(struct webhook *w, char *error, size_t error_bytes)
{
    (void)snprintf(error, error_bytes, "the simulator has no secret");
    no_webhook(w);
    return false;
}

void webhook_try(struct webhook *w, const char *body,
                 struct webhook_attempt *attempt)
{
    (void)body;
    (void)attempt;
    no_webhook(w);
}

bool webhook_has_tried(struct webhook *w, const struct webhook_attempt *attempt)
{
    (void)attempt;
    no_webhook(w);
    return false;
}

int webhook_fd(const struct webhook *w)
{
    no_webhook(w);
    return -1;
}

bool webhook_has_news(const struct webhook *w)
{
    no_webhook(w);
    return false;
}

void webhook_forget(struct webhook *w, struct webhook_subject until)
{
    (void)until;
    no_webhook(w);
}

void webhook_each(struct webhook *w,
                  void (*visit)(void *arg, const char *namespace_name,
                                uint64_t revision),
                  void *arg)
{
    (void)visit;
    (void)arg;
    no_webhook(w);
}

void webhook_log_failure(struct webhook *w, uint64_t now_ms)
{
    (void)now_ms;
    no_webhook(w);
}

void webhook_stop(struct webhook *w, uint64_t until_ms)
{
    (void)until_ms;
    no_webhook(w);
}

bool webhook_is_idle(struct webhook *w)
{
    no_webhook(w);
    return true;
}

struct webhook_counts webhook_count(struct webhook *w)
{
    no_webhook(w);
    return (struct webhook_counts){0};
}
