/* relay_report.h - the times of relays' reports (RelayReport in client.proto),
 * for relays, nodes and the rules of health. */
#ifndef PROTO_RELAY_REPORT_H
#define PROTO_RELAY_REPORT_H

#define RELAY_REPORT_MS 2000u
/* A relay or a link counts as silent after it has missed three reports. */
#define RELAY_SILENT_MS 7000u

#endif
