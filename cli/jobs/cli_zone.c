#include "cli/jobs/cli_zone.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "host/system_clock.h"

#define ZONES_FOLDER "/usr/share/zoneinfo"

static struct period_clock read_local_clock(void)
{
    const uint64_t utc_ms = system_clock_ms(CLOCK_REALTIME);
    const time_t seconds = (time_t)(utc_ms / 1000);
    struct tm local = {0};
    tzset();
    (void)localtime_r(&seconds, &local);
    return (struct period_clock){utc_ms,
                                 utc_ms + (uint64_t)(local.tm_gmtoff * 1000)};
}

/* The C library silently uses UTC for a zone that it can't load. */
static bool is_zone_file(const char *path)
{
    char magic[sizeof "TZif"];
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    const bool valid =
        fgets(magic, sizeof magic, file) != NULL && strcmp(magic, "TZif") == 0;
    (void)fclose(file);
    return valid;
}

/* Restores TZ afterwards, because COMMAND inherits it. */
static struct period_clock read_clock_with(const char *tz)
{
    const char *given = getenv("TZ");
    char *saved = given != NULL ? strdup(given) : NULL;
    ASSERT(given == NULL || saved != NULL);
    (void)setenv("TZ", tz, 1);
    const struct period_clock clock = read_local_clock();
    (void)(saved != NULL ? setenv("TZ", saved, 1) : unsetenv("TZ"));
    tzset();
    free(saved);
    return clock;
}

bool zone_read_clock(const char *zone, struct period_clock *out)
{
    char path[PATH_MAX];
    if (zone == NULL) {
        *out = read_local_clock();
        return true;
    }
    if (strcmp(zone, "UTC") == 0) {
        *out = read_clock_with("UTC0"); /* works without tzdata */
        return true;
    }
    const char *folder = getenv("TZDIR");
    (void)snprintf(path, sizeof path, "%s/%s",
                   folder != NULL && folder[0] == '/' ? folder : ZONES_FOLDER,
                   zone);
    if (!is_zone_file(path)) {
        return false;
    }
    *out = read_clock_with(path);
    return true;
}
