/* locate.h - finds the cluster of the client's namespace in the stored cluster
 * map (docs/operate/clusters.md).
 *
 *    WAITS --a node's Hello has `mapped`--> ASKS --the answer--> DONE
 *      '----------------- any other Hello -----------------------^
 *
 * A cluster without a map costs no request. While the client asks, its calls
 * and watches wait, so it has no lease or revision that a change of cluster
 * would void. It changes once at most, and only on the default cluster's word.
 * struct baton owns it; its lock guards it.
 *
 * If the clusters store no map, a client uses its own map and warns. It ignores
 * a map of its own that lists only the default cluster. If the stored map
 * differs and the client's map points to the default cluster, the client warns
 * and follows the stored map. If the client's map points elsewhere, that
 * cluster refuses the request. A request without a namespace gets data only
 * from the contacted cluster.
 *
 * A client sends its credentials only to its own endpoints, to that cluster's
 * members, and to endpoints that an admin stored in the map. */
#ifndef CLIENT_CALLS_LOCATE_H
#define CLIENT_CALLS_LOCATE_H

#include "client/calls/calls.h"

enum locate_phase {
    LOCATE_DONE,
    LOCATE_WAITS,
    LOCATE_ASKS,
};

struct locate {
    enum locate_phase phase;
    char namespace_name[NAME_BYTES_MAX + 1]; /* "": none */
    bool asked;                              /* the question is outstanding */
    bool stale;   /* any node may answer, since no leader did */
    bool as_json; /* the form of warnings */
};

/* Call it once the client's own map is read. `namespace_name` may be NULL. */
void locate_init(struct baton *b, const char *namespace_name);
/* Makes warnings on stderr objects, as the `baton` command writes them. Any
 * thread may call it. */
void locate_warn_in_json(struct baton *b);

/* --- for the loop's thread ------------------------------------------------ */
void locate_greeted(struct baton *b, bool mapped);
void locate_step(struct baton *b);
void locate_answered(struct baton *b, const struct answer *a);

#endif
