/* tls_system.h - finds the public authorities that this machine trusts. */
#ifndef TRANSPORT_TLS_TLS_SYSTEM_H
#define TRANSPORT_TLS_TLS_SYSTEM_H

/* Returns the path of their PEM file; static. If the machine has none, it
 * returns Debian's path. */
const char *tls_system_authorities(void);

#endif
