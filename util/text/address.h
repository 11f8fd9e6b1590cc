/* address.h - network addresses in settings and flags. */
#ifndef UTIL_TEXT_ADDRESS_H
#define UTIL_TEXT_ADDRESS_H

#include "util/base.h"

/* Longest host of an address, in bytes. */
#define HOST_BYTES_MAX 100

/* True for HOST:PORT or [V6]:PORT, with a port from 1 to 65535. To listen, the
 * host may be empty and the port 0. */
bool address_ok(const char *address, bool listening);

/* Removes in place what people copy along with an address: `http://` or
 * `tcp://` before it and a slash after it. */
void address_trim(char *address);

#endif
