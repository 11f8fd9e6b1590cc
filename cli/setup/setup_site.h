/* setup_site.h - the folder that `baton init` writes and `baton cert` and
 * `baton setup` maintain (docs/reference/init.md).
 *
 *    authority/    the authority, the shared secrets, the list of nodes, and
 *                  the settings that all nodes, or all relays, share
 *    nodeN/  relayN/  admin/  client-NAME/     each goes to one machine
 *
 * Each of the others is made from authority/ alone. Failures go into
 * site->s.
 *
 * The generated files are readable only by their owner. `cert renew`, `rotate`
 * and `retire` change only the `*.pem` files and `ca.key`, and `retire` refuses
 * while a subfolder still has a certificate from the old CA. `grow`, `join` and
 * `rekey` also run `sync`. `verify` warns about a snapshot that is two or more
 * days old, and its temporary node listens on loopback under another cluster
 * name. `baton auth` looks for the folder above the files of the current
 * context, and then at ./cluster. After the identity `relay` is removed from
 * the cluster, authority/relay.token must be deleted by hand.
 *
 * `baton cert issue` adds a new node to cluster.conf, and appends nodes.conf or
 * relays.conf to the new settings. `renew` refuses a certificate of another CA.
 * `setup grow` skips machines that are already listed with the same ports.
 * `setup join` adds at most seven nodes in one call (CLI_POSITIONAL_MAX).
 * `setup verify` picks the newest snapshot by the time in a scheduled
 * snapshot's name, or else by the file's date. A token rotation leaves alone a
 * relay folder that holds another identity's token. install.sh recognizes its
 * own earlier installation by the first line of the settings file. */
#ifndef CLI_SETUP_SETUP_SITE_H
#define CLI_SETUP_SETUP_SITE_H

#include "cli/setup/setup_cert.h"
#include "domain/access.h"
#include "host/cipher/data_keys.h"
#include "util/text/address.h"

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
    bool changed; /* so its copies are out of date */
};

#define SITE_NAME_BYTES (HOST_BYTES_MAX + 40)
struct site_name {
    char text[SITE_NAME_BYTES];
};

/* --- setup_site.c --------------------------------------------------------- */
/* Reads HOST, HOST:PORT, or HOST with all its ports, and appends the machine to
 * `taken`. Default ports avoid those of the others. */
void site_add_machine(struct setup *s, enum cert_kind kind, const char *text,
                      struct site_machines *taken);
/* The same for a list, whose machines it numbers from 1. */
void site_add_list(struct setup *s, enum cert_kind kind, const char *list,
                   struct site_machines *taken);
/* NULL: there is none. */
const struct site_machine *site_find_node(const struct site_machines *nodes,
                                          uint32_t id);
/* Returns HOST:PEER:CLIENT:HTTP. */
struct site_name site_node_text(const struct site_machine *m);
/* True for loopback. */
bool site_is_local(const struct site_machine *m);
/* True if the host isn't an address, nor localhost. */
bool site_is_named(const struct site_machine *m);

/* Returns the name of a node's folder. */
struct site_name site_node_name(uint32_t id);
bool site_has_folder(struct site *site, const char *folder);
typedef void site_visitor(struct site *site, const char *folder, void *arg);
/* Visits each entry of DIR that isn't hidden, until a failure. */
void site_each_folder(struct site *site, site_visitor *visit, void *arg);
/* Returns DIR/FOLDER/NAME. */
struct setup_path site_file(struct site *site, const char *folder,
                            const char *name);
/* Returns DIR/authority/NAME. */
struct setup_path site_authority(struct site *site, const char *name);
/* Reads and writes the cluster's name, its mark and its nodes. */
void site_read(struct site *site);
void site_write(struct site *site);
/* Takes the value of --days; 0: the default. Returns like cli_parse(). */
MUST_USE int site_take_days(struct site *site, uint64_t days);

/* True if a person reads, and nothing has failed: print the next steps. */
bool site_advises(const struct site *site);
/* Like cli_say(). */
void site_say(const struct site *site, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void site_advise_copy(const struct site *site);
/* Prints how to start a node or a relay. */
void site_print_start(const struct site *site, const struct site_machine *m,
                      bool is_node);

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
/* Writes a setting with one port of all nodes. */
void site_put_nodes(struct setup_text *t, const struct site *site,
                    const char *setting, int port);
/* Gives a folder this version's install.sh. True: it had another. */
bool site_update_script(struct site *site, const char *folder);

/* --- setup_update.c ------------------------------------------------------- */
/* Writes site->nodes, and gives all folders those addresses, and the
 * authority's data keys and generation. Makes a node's missing folder. */
void site_update(struct site *site);
/* Puts "NAME = VALUE\n" in place of that setting. True: the file changed. */
bool site_set_line(struct site *site, const char *path, const char *line);
/* Reads a folder's data.key. After a failure, there are no keys. */
void site_read_keys(struct site *site, const char *folder,
                    struct data_keys *out);
/* True if data with this key opens. */
bool site_has_key(const struct data_keys *keys, uint64_t id);

/* --- setup_verify.c ------------------------------------------------------- */
/* Tries a snapshot, or a directory's newest, and prints each check. */
void site_verify(struct site *site, const char *path);

#endif
