/* raft_seen.h - state shared by the files of the Raft oracle:
 *
 *   raft_oracle.c     logs, commits, applied entries: R4, R5, R7 .. R9,
 *                     R11, R12, R17, R18, R21, S17, S20
 *   vote_oracle.c     elections and messages: R1, R2, R3, R6, R10, R15,
 *                     R19, R20, S14, L2
 *   frame_oracle.c    encoding: R19
 *   prevote_oracle.c  pre-votes: R16
 *   member_oracle.c   members: R13
 *   read_oracle.c     answers without a log entry: R14, S14
 *   log_oracle.c      commands and their effects: S8, S13
 */
#ifndef SIM_RULES_RAFT_SEEN_H
#define SIM_RULES_RAFT_SEEN_H

#include "sim/rules/log_oracle.h"
#include "sim/rules/members.h"
#include "sim/rules/read_oracle.h"

/* Fields of PeerFrame, for which the generated C code has no names. */
enum {
    FIELD_TYPE = 2,
    FIELD_TERM = 3,
    FIELD_ROUND = 8,
    FIELD_SUCCESS = 9,
    FIELD_PRE = 10,
    FIELD_BINDS_MS = 27,
    FIELD_DISK_STALLED = 29,
};

struct entry_id {
    raft_term term;
    uint64_t chain;
    raft_term committed; /* term in which it was committed; 0: entry of a log */
};

/* A node's log, derived from what it gave its store. entries[i] has the index
 * base + 1 + i. */
struct shadow {
    raft_index base;
    raft_term base_term;
    uint64_t base_chain;
    struct sim_members base_config; /* in force at the base */
    struct sim_members config; /* the last one in the log, else base_config */
    struct entry_id *entries;
    uint32_t n;
    uint32_t capacity;
};

/* The start of a leader's term; terms rise. */
struct reign_began {
    raft_term term;
    uint64_t at_us;
};

/* State that a pre-vote must not change. */
struct prevote_now {
    raft_term term;
    raft_id vote;
    enum raft_role role;
    uint64_t contact_ms;
    uint64_t deadline_ms;
};

struct prevote_seen {
    raft_term asked; /* the term of its latest question */
    uint64_t round;
    uint32_t granted;   /* set of nodes that agreed */
    uint32_t type;      /* of the current frame; 0: no pre-vote */
    bool reports_stall; /* the frame says that its sender's disk is stalled */
    struct prevote_now before;
};

/* Decides when a follower may vote after its stream to the leader broke. */
struct vote_lease_seen {
    uint32_t broken; /* set of peers to which its stream is broken */
    bool released;   /* the leader's was broken at or after its last message */
    uint64_t until_ms; /* the last heartbeat binds it until then */
};

/* A node's promise to give no vote for some time after a restart. */
struct withholding {
    uint64_t boot;     /* the number of its last start */
    uint64_t until_ms; /* by its clock */
    uint64_t owed_ms;  /* the duration after its next start */
};

struct node_seen {
    struct shadow log;
    raft_term term;
    raft_id vote; /* 0: none in this term */
    enum raft_role role;
    raft_index commit;
    raft_index applied;
    raft_term led_term; /* last term checked as its leader */
    uint64_t led_us;    /* start of that term */
    uint64_t led_ms;    /* when it last led, by its own clock */
    /* no write is pending, so its messages show its current state */
    bool prompt;
    /* first entry removed in this turn; term 0: none */
    struct entry_id dropped;
    raft_index match[SIM_NODES_MAX + 1]; /* as leader of match_term */
    raft_term match_term;
    struct sim_members config_before; /* at the start of the turn */
    /* acknowledged to the leader before its disk went back; 0: it didn't */
    raft_index promised;
    raft_term promised_term; /* of that leader */
    uint64_t promised_us;    /* when it restarted */
    uint64_t failed_us;      /* when its disk failed; 0: it works */
    uint64_t stalled_us;     /* since when it waits for its disk as a leader */
    uint64_t turn_us;        /* time of its last turn */
    struct prevote_seen prevote;
    struct vote_lease_seen vote_lease;
    raft_index checkpoint; /* made or installed in this turn; 0: none */
    struct sim_members checkpoint_config;
};

/* All configurations of the run. */
struct members_seen {
    struct map known;              /* (index, term) -> sim_members_pack() */
    struct sim_members *committed; /* in order of their index */
    uint32_t committed_n;
    uint32_t committed_capacity;
    uint64_t left_us; /* when a member was last removed; 0: never */
};

struct raft_oracle {
    struct node_seen nodes[SIM_NODES_MAX + 1];
    struct withholding withholding[SIM_NODES_MAX + 1];
    struct entry_id *committed; /* starts with index 1 */
    uint32_t committed_n;
    uint32_t committed_capacity;
    struct map chains;   /* (index, term) -> chain */
    struct map payloads; /* the same -> hash of the payload */
    struct map votes;    /* (term, node) -> candidate */
    raft_term voted_max; /* the highest term in `votes` */
    /* the same, for nodes that had lost their data */
    struct map hollow_votes;
    /* (term, node) that campaigned at the leader's request */
    struct map forced;
    struct map leaders;
    struct map hashes;   /* checkpoint's index -> state hash */
    struct map events;   /* revision -> hash of its events */
    struct map events_n; /* revision -> number of its events */
    uint64_t frames_n;   /* sent frames */
    uint8_t *memory;
    struct arena arena;
    raft_id last_leader;
    struct reign_began *reigns;
    uint32_t reigns_n;
    uint32_t reigns_capacity;
    struct log_oracle log;
    struct read_oracle reads;
    struct members_seen members;
    /* elections since all faults and requests ended */
    uint32_t quiet_elections;
};

struct node_seen *raft_seen_of(const struct sim_node *n);
/* True if the node lost data and hasn't been added again: nothing may depend on
 * its answers (R21). Excluded are disks that go back at the quiet end of a run,
 * which can't be noticed beforehand, and damaged disks, which either work as
 * before or aren't used. */
bool raft_seen_hollow(const struct sim_node *n);
/* Checks `set` against the node's configuration, or the one before this turn,
 * because the node may commit first and then propose a new one. */
bool raft_seen_quorum(const struct sim_node *n, uint32_t set);
/* NULL: not in the log, or not any more. */
const struct entry_id *raft_seen_entry(const struct shadow *s,
                                       raft_index index);

/* Combines (index, term) or (term, node) into one key. */
static inline uint64_t raft_seen_key(uint64_t a, uint64_t b)
{
    ASSERT(a < 1ull << 40 && b < 1ull << 24);
    return a << 24 | b;
}

/* --- member_oracle.c ------------------------------------------------------ */
void members_seen_append(struct sim_node *n, const struct store_entry *e);
/* Call it after the entries were removed. */
void members_seen_truncate(struct sim_node *n, raft_index from);
void members_seen_boot(struct sim_node *n, struct shadow *s,
                       const struct store_boot *boot);
void members_seen_checkpoint(struct sim_node *n,
                             const struct store_checkpoint *c);
void members_seen_turn(struct sim_node *n);
/* The entry was committed for the first time. */
void members_seen_commit(struct sim_node *n, struct raft_pos at);
void members_seen_fini(struct members_seen *o);

/* vote_oracle.c: the node has just had a turn. */
void raft_seen_step(struct sim_node *n, struct node_seen *seen);
/* Returns when the first leader of a later term was elected; UINT64_MAX: none
 * was. */
uint64_t raft_seen_deposed_us(const struct raft_oracle *o, raft_term term);
/* A node without data was added again under its number, in this term. */
void raft_seen_added_again(struct raft_oracle *o, raft_id id, raft_term term);
/* The node leads this term. */
void raft_seen_leader(struct sim_node *n, struct node_seen *seen,
                      raft_term term);

/* Notes for the rules about votes that the node leads at this moment. */
void raft_seen_leads_now(struct sim_node *n, struct node_seen *seen);

#endif
