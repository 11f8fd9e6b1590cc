/* receipt.h - the hidden key by which relays confirm that a direct message has
 * been sent (relay/api/routes/route_send.c).
 *
 * The key never exists. A receipt is a numbered deletion of it, which leaves
 * only a dedup record: no version, no event, and no cost for the namespace. */
#ifndef DOMAIN_RECEIPT_H
#define DOMAIN_RECEIPT_H

#define RECEIPT_KEY ".baton/receipt"

#endif
