/* setup_site.h - the folder that `baton init` writes and `baton cert` extends
 * (docs/reference/init.md).
 *
 *    authority/    the authority, the shared secrets, the list of nodes, and
 *                  the settings that all nodes, or all relays, share
 *    nodeN/  relayN/  admin/  client-NAME/     each goes to one machine
 *
 * Each of the others is made from authority/ alone. Failures go into
 * site->s. */
#ifndef CLI_SETUP_SETUP_SITE_H
#define CLI_SETUP_SETUP_SITE_H

#include "cli/setup/setup_cert.h"
#include "proto/access.h"
#include "proto/text/address.h"

#define SITE_DIR       "cluster"
#define SITE_AUTHORITY "authority"
#define SITE_NODES_MAX 16 /* the members of a cluster */

/* Indexes of `ports`. */
enum {
    SITE_PEER,
    SITE_CLIENT,
    SITE_HTTP,
    SITE_PORTS_MAX
};
enum {
    SITE_LISTEN,
    SITE_MESH
};

struct site_machine {
    uint32_t id;
    char host[HOST_BYTES_MAX + 1];  /* IPv6 has brackets */
    uint32_t ports[SITE_PORTS_MAX]; /* 0: unused */
};

struct site_machines {
    struct site_machine all[2 * SITE_NODES_MAX];
    size_t n;
};

struct site {
    struct setup s;
    const struct cli *c;
    const char *dir;
    char cluster[ACCESS_NAME_BYTES_MAX + 1];
    char mark[8 + 1]; /* tells clusters of the same name apart */
    struct site_machines nodes;
    struct cert_issuer issuer;
};

/* --- setup_site.c --------------------------------------------------------- */
/* Reads HOST, HOST:PORT, or HOST with all its ports, and appends the machine to
 * `taken`. Default ports avoid those of the others. */
void site_add_machine(struct setup *s, enum cert_kind kind, const char *text,
                      struct site_machines *taken);
/* True if the host isn't an address, nor localhost. */
bool site_is_named(const struct site_machine *m);

/* Returns DIR/authority/NAME. */
struct setup_path site_authority(struct site *site, const char *name);
/* Reads and writes the cluster's name, its mark and its nodes. */
void site_read(struct site *site);
void site_write(struct site *site);
/* Takes the value of --days; 0: the default. Returns like cli_parse(). */
MUST_USE int site_take_days(struct site *site, uint64_t days);

/* --- setup_folders.c ------------------------------------------------------ */
/* The files of one kind of folder. */
struct site_form {
    const char *ca;
    const char *cert_key;
};
extern const struct site_form site_forms[CERT_CLIENT + 1];

/* Writes the authority's folder, and opens site->issuer. Then writes the
 * admin's. */
void site_found(struct site *site);
/* Each prints a line about its folder. */
void site_write_node(struct site *site, const struct site_machine *node,
                     bool joins);
void site_write_relay(struct site *site, const struct site_machine *relay);
void site_write_client(struct site *site, const char *name);
/* Prints a folder's name, and a text about it. */
void site_report(const struct site *site, const char *folder,
                 const char *about);

#endif
