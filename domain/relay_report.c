#include "domain/relay_report.h"

#include <stdio.h>

struct relay_name relay_report_name(const Pb__RelayReport *report)
{
    static const char *const wildcards[] = {"0.0.0.0:", "[::]:", "*:", ":"};
    struct relay_name name;
    (void)snprintf(name.text, sizeof name.text, "%s", report->name);
    for (size_t i = 0; report->host[0] != '\0' && i < countof(wildcards); i++) {
        const size_t n = strlen(wildcards[i]);
        if (strlen(report->name) > n &&
            memcmp(report->name, wildcards[i], n) == 0) {
            (void)snprintf(name.text, sizeof name.text, "%s:%s", report->host,
                           report->name + n);
        }
    }
    return name;
}
