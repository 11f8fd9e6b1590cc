/* options.h - the settings of a run, and its units. */
#ifndef SIM_WORLD_OPTIONS_H
#define SIM_WORLD_OPTIONS_H

#include "util/base.h"

#define SIM_NODES_MAX   9u
#define SIM_CLIENTS_MAX 48u
#define SIM_SPACES_MAX  12u
#define SIM_GROUPS_MAX  32u /* in all namespaces together */
#define SIM_DEVICES_MAX 16u /* in each group */
#define SIM_RELAYS_MAX  4u
#define SIM_PAGES_MAX   12u
#define SIM_SERVERS_MAX 2u
#define SIM_USERS_MAX   4u /* of the pages and servers */
#define SIM_ROOMS_MAX   2u /* that those users share */
#define SIM_MS          1000u
#define SIM_S           1000000u

#define SIM_WORKERS_MAX    6u
#define SIM_PARTITIONS_MAX 64u
#define SIM_LIBRARIES_MAX  2u

/* The oldest command version that a run can start with. */
#define SIM_COMMANDS_MIN 3u

/* Room for all shared data of a cluster with small limits. */
#define SIM_TIGHT_BYTES (64u << 10)

/* Host numbers: nodes are 1 .. SIM_NODES_MAX, followed by the clients and the
 * operator. */
#define SIM_HOST_OF_CLIENT(c) (SIM_NODES_MAX + 1u + (c))
#define SIM_HOST_OF_OPERATOR  SIM_HOST_OF_CLIENT(SIM_CLIENTS_MAX)
/* The processes of sim/relay/ come last. */
#define SIM_HOST_OF_RELAY(r)  (SIM_HOST_OF_OPERATOR + 1u + (r))
#define SIM_HOST_OF_PAGE(p)   (SIM_HOST_OF_RELAY(SIM_RELAYS_MAX) + (p))
#define SIM_HOST_OF_SERVER(s) (SIM_HOST_OF_PAGE(SIM_PAGES_MAX) + (s))
#define SIM_HOST_OF_ADMIN     SIM_HOST_OF_SERVER(SIM_SERVERS_MAX)
#define SIM_HOST_OF_WORKER(w) (SIM_HOST_OF_ADMIN + 1u + (w))
#define SIM_HOSTS_END         SIM_HOST_OF_WORKER(SIM_WORKERS_MAX)
#define SIM_PROCESSES_MAX     (SIM_HOSTS_END - SIM_HOST_OF_RELAY(0))

/* The cluster's id in generation 0. */
#define SIM_CLUSTER 7u

/* How the operator rebuilds the cluster at the end of a run. */
enum sim_disaster {
    SIM_DISASTER_OFF,
    SIM_DISASTER_ANY, /* one of the following, drawn each time */
    SIM_DISASTER_RECOVER,
    SIM_DISASTER_RESTORE,
    SIM_DISASTER_EMPTY,
    SIM_DISASTERS_N,
};

/* What a drawn world is about (sim/chaos/subject.h). A scenario with `swarm on`
 * gets the faults of a large world. */
enum sim_subject {
    SIM_SUBJECT_LARGE,
    SIM_SUBJECT_CORE,
    SIM_SUBJECT_PAGES,
    SIM_SUBJECT_WORKERS,
    SIM_SUBJECTS_N,
};

/* The settings of a run without its faults, drawn from the seed or set by a
 * scenario. */
struct sim_options {
    uint64_t seed;
    uint64_t feature_set; /* of a drawn world (sim/chaos/feature.h) */
    enum sim_subject subject;
    uint32_t nodes_n;  /* founders of the cluster */
    uint32_t spares_n; /* nodes that may be added */
    uint32_t clients_n;
    uint32_t relays_n; /* 0: no pages, servers and workers either */
    uint32_t pages_n;
    uint32_t servers_n;
    uint32_t libraries_n; /* clients of a library in each server */
    uint32_t users_n;
    uint32_t rooms_n;
    uint32_t roles_n;    /* named ones of each user and room: 0 or 1 */
    uint32_t failover_s; /* that half of the pages ask for; 0: none */
    uint32_t workers_n;
    uint32_t partitions_n; /* that they share */
    uint64_t chaos_us;     /* how long faults occur */
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    uint32_t ttl_ms;
    uint32_t rate;        /* operations a second of all clients */
    uint32_t shared_rate; /* the same, about shared data; 0: none */
    uint32_t http_rate;   /* the same, by HTTP at any node; 0: none */
    uint32_t spaces_n;    /* namespaces (spaces.h) */
    /* mean time between two changes of access rules; 0: no access control */
    uint64_t access_us;
    uint64_t quotas_us; /* the same for quotas; 0: none */
    uint32_t groups_n;
    uint32_t devices_n; /* per group */
    uint32_t tabs_n;    /* per client */
    uint32_t crowd_n;   /* tabs of client 0; 0: as the others */
    uint32_t drift_ppm; /* the largest clock drift */
    uint64_t delay_min_us;
    uint64_t delay_max_us;
    uint64_t disk_min_us; /* of a transaction */
    uint64_t disk_max_us;
    uint32_t checkpoint_entries;
    uint32_t log_keep_entries;
    /* read from the store at a time, which sets a snapshot's number of parts;
     * 0: as requested */
    uint64_t read_bytes;
    uint32_t inflight_max;       /* outstanding appends to one node */
    uint64_t client_queue_bytes; /* limit of a client's stream, each way */
    uint32_t events_keep;        /* revisions of history kept, at least */
    uint32_t sessions_max;       /* in the cluster */
    uint32_t small_bytes;        /* of node 2's registry; 0: no end */
    uint32_t buffers_n;          /* see overload.h; 0: the usual sizes */
    uint32_t refusals_ppm;       /* see overload.h */
    /* the newest command version that nodes know until they are upgraded */
    uint32_t commands;
    enum sim_disaster disaster;
    bool lease_reads;
    bool priorities;   /* see sim_node_priority() */
    bool lasting;      /* see sim/chaos/lasting.h */
    bool shared_tight; /* clients set small limits for shared data */
    bool erasures;     /* clients forget whole namespaces, too */
    bool jobs;         /* see sim/library/library.h */
    bool choosy;       /* every third client declines some offers */
    bool idle;         /* sessions report that they have no work for a scope */
    bool features;     /* sessions report features, and policies weigh them */
    bool safety_only;  /* a drawn run ends with its faults, unhealed */
    bool calm;         /* no faults */
    bool changes;      /* members are added and removed */
    /* all nodes draw the same numbers, so equal waits end in simultaneous
     * campaigns */
    bool same_chance;
    /* Pages and libraries use the default options, and accept all offers. */
    bool plain_apps;
    bool linear; /* histories are always checked */
};

#endif
