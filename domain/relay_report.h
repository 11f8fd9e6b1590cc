/* relay_report.h - what relays, nodes and the rules of health agree on about a
 * RelayReport (client.proto). */
#ifndef DOMAIN_RELAY_REPORT_H
#define DOMAIN_RELAY_REPORT_H

#include "proto/codec.h"

#define RELAY_REPORT_MS 2000u
/* A relay or a link counts as silent after it has missed three reports. */
#define RELAY_SILENT_MS 7000u

/* RelayCertificate.what, for the certificate that the relay shows to pages. */
#define RELAY_SITE_CERTIFICATE "certificate for browsers"

struct relay_name {
    char text[NAME_BYTES_MAX + 1];
};
/* Returns its label. The default label is the address at which it listens, so
 * the machine's name replaces a wildcard, which all relays would share. */
struct relay_name relay_report_name(const Pb__RelayReport *report);

#endif
