/* tenants_inner.h - state shared by the files of sim/tenants/. */
#ifndef SIM_TENANTS_TENANTS_INNER_H
#define SIM_TENANTS_TENANTS_INNER_H

#include "domain/quota.h"
#include "sim/tenants/access_model.h"
#include "sim/tenants/need.h"
#include "sim/tenants/tenants.h"

/* Far from the tags of program.c and sharer.c. */
#define TENANT_ADMIN_TAG (1ull << 61)
#define TENANT_PROBE_TAG (TENANT_ADMIN_TAG + 1)
#define TENANT_QUOTA_TAG (TENANT_ADMIN_TAG - 1)

/* A request that a node took. */
struct tenant_request {
    Pb__ClientRequest__OpCase op;
    struct tenant_need need;
    uint32_t host;
    uint64_t at_us;
    /* No node with older rules can answer it. */
    uint64_t floor;
    uint64_t from; /* the first revision of a page of the history */
};

/* A node's answer, and who may have asked for it. */
struct tenant_answer {
    const struct sim_node *node;
    const struct tenant_request *request;
    const Pb__ClientMessage *message;
    uint32_t credentials; /* a set, as the client may have changed its token */
};

struct tenant_admin {
    struct sim_random random;
    uint32_t tokens[SIM_CLIENTS_MAX]; /* in each client's file; 0: none */
    uint32_t relay_token; /* in the file of the relays and workers */
    bool has_enabled;     /* access control was on at some time */
    bool introduced;      /* the clients were restarted with their identities */
    bool calm;
    bool ends_off;    /* access control is off in the end */
    uint64_t busy_us; /* a call is under way until then, at most */
    uint64_t due_us;  /* of the next random change */
};

/* A probing watch. */
struct tenant_watch {
    uint64_t id; /* 0: none */
    uint32_t endpoint;
};

struct tenant_prober {
    struct sim_random random;
    struct tenant_watch watches[SIM_CLIENTS_MAX];
};

struct tenant_quotas {
    struct sim_random random;
    struct quota committed[SIM_SPACES_MAX];
    struct quota of_relays;       /* committed for RELAY_NAMESPACE */
    uint64_t relay_sessions_n;    /* open in that namespace */
    bool erasing[SIM_SPACES_MAX]; /* so the namespace refuses a new quota */
    bool ends[SIM_SPACES_MAX]; /* with the running erasure of its namespace */
};

struct tenants {
    struct sim_world *world;
    struct tenant_admin admin;   /* admin.c's */
    struct tenant_prober prober; /* prober.c's */
    struct tenant_quotas quotas; /* quotas.c's */
    /* tenants.c's */
    struct map requests; /* (stream, id) -> struct tenant_request */
    struct map tokens;   /* stream -> the token that its node has taken */
    struct map commands; /* a command's number -> its first arrival and host */
    /* when a node last took a request of that host with that credential */
    uint64_t shown_us[SIM_HOSTS_END][TENANT_CREDENTIALS];
    char text[TENANT_TEXT_BYTES]; /* the credential that was returned last */
    void *memory;
    struct arena arena;
    /* access_oracle.c's */
    struct tenant_rules *rules; /* by revision */
    uint32_t rules_n;
    uint32_t rules_capacity;
    struct map owners; /* lease -> hash of the actor that opened it */
    /* space_oracle.c's: the revision of each group's last Forget or its part */
    uint64_t forgotten[SIM_GROUPS_MAX];
};

static inline bool tenant_is_relay_host(uint32_t host)
{
    return host >= SIM_HOST_OF_RELAY(0);
}

/* --- admin.c, prober.c ---------------------------------------------------- */
void admin_start(struct tenants *t);
/* Returns the certificate of a client; 0: none. */
uint32_t admin_certificate(const struct tenants *t, uint32_t client);
/* Gives the running client the token in its file. */
void admin_hand_token(struct tenants *t, struct sim_client *c);
/* The same two for a process of sim/relay/. */
uint32_t admin_relay_certificate(const struct tenants *t, uint32_t host);
void admin_hand_relay_token(struct tenants *t, struct sim_process *p);
bool admin_allows_relays(const struct tenants *t);
void prober_start(struct tenants *t);

/* --- quotas.c ------------------------------------------------------------- */
void quotas_start(struct tenants *t);
void quotas_entry(struct tenants *t, const struct model_entry *e, bool counts);
void quotas_relay_entry(struct tenants *t, const struct model_entry *e);
void quotas_answer(struct tenants *t, const struct tenant_answer *a);

/* --- access_oracle.c ------------------------------------------------------ */
void access_oracle_init(struct tenants *t);
const struct tenant_rules *access_oracle_rules(const struct tenants *t,
                                               uint64_t revision);
/* `credentials`: a set, with which the entry's command may have come. */
void access_oracle_entry(struct tenants *t, const struct model_entry *e,
                         bool counts, uint32_t credentials);
void access_oracle_answer(struct tenants *t, const struct tenant_answer *a);

/* --- space_oracle.c ------------------------------------------------------- */
void space_oracle_entry(struct tenants *t, const struct model_entry *e);
void space_oracle_answer(struct tenants *t, const struct tenant_answer *a);

#endif
