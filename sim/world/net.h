/* net.h - hosts, the streams between them, and links that can be slow, cut in
 * one direction, or clogged.
 *
 *   dial ---SYN---> UP there ---ACK---> UP here    a dead process answers RST,
 *                                                  a dead machine nothing
 *   send ---frame--> frame there                   on a cut link, frames wait
 *                                                  for TCP's next retry
 *   close ---RST---> DOWN there                    likewise
 *
 * Links are directed: a -> b may be cut while b -> a works. Each direction of a
 * stream keeps its order. Only streams between nodes in hostile mode may lose,
 * duplicate, reorder or damage frames: Raft must bear the first three, though
 * TCP never does them. Damage that passes TCP's checksum is tested only where
 * Baton has a checksum of its own; TLS covers the rest. A packet's fate is
 * drawn from (seed, link, its number on that link), so other events don't
 * change it. Side 0 dialled, side 1 accepted. A stream lives as long as the
 * net; a side that has closed it gets no more events. */
#ifndef SIM_WORLD_NET_H
#define SIM_WORLD_NET_H

#include "sim/world/queue.h"
#include "sim/world/random.h"

#define SIM_HOSTS_MAX 84u

enum sim_stream_kind {
    SIM_PEERS,
    SIM_CLIENT,
    SIM_RELAY, /* from a page, a server or a relay, to a relay */
    SIM_STREAM_KINDS,
};

struct sim_net;
struct sim_trace;
struct net_packet;

/* Packets, oldest first. */
struct sim_line {
    struct net_packet *first;
    struct net_packet **end;
};

struct sim_stream {
    uint64_t id; /* from 1 */
    enum sim_stream_kind kind;
    uint32_t hosts[2];
    void *users[2];
    uint64_t cluster;      /* of side 1, which sets it when it accepts */
    bool open[2];          /* the side may send and gets events */
    bool dialing;          /* side 0 waits for an answer */
    uint64_t last_us[2];   /* when the side's last packet arrives */
    uint64_t queued[2];    /* the side's bytes that haven't arrived yet */
    bool wants_room[2];    /* the side had a send refused */
    uint64_t sent_n[2];    /* all bytes that the side has sent */
    uint64_t arrived_n[2]; /* how many of them have arrived */
    uint64_t packets_n[2];
    /* When the side's last frame reaches the other side's kernel, which may be
     * long before a paused process reads it; UINT64_MAX: not yet known. */
    uint64_t frame_us[2];
    /* When the side's reset reaches the kernel of a paused process; else 0. */
    uint64_t reset_us[2];
    /* packets sent into a cut, and those behind them */
    struct sim_line stuck[2];
    /* the pause before TCP's next retry; 0: nothing is stuck */
    uint64_t retry_us[2];
};

/* The callbacks through which a net reports to its hosts. */
struct sim_net_hooks {
    void *arg;
    /* A host has dialled side 1's host. Returning false refuses it. */
    bool (*accept)(void *arg, struct sim_stream *s);
    void (*up)(void *arg, struct sim_stream *s); /* to side 0 */
    void (*frame)(void *arg, struct sim_stream *s, uint32_t side,
                  struct bytes body); /* arrived at `side` */
    void (*down)(void *arg, struct sim_stream *s, uint32_t side,
                 const char *why);
    /* After a refused send, less than half of that side's queue is in use
     * again. */
    void (*room)(void *arg, struct sim_stream *s, uint32_t side);
};

/* The shares of damaged frames between nodes, in permille. */
struct sim_hostility {
    uint32_t loss;
    uint32_t twice;
    uint32_t overtaken;
    uint32_t damaged; /* a bit flips in a log entry's data */
};

struct sim_net_options {
    uint64_t seed;
    uint64_t delay_min_us; /* one way */
    uint64_t delay_max_us;
    /* mean delay of an overtaken request to campaign; 0: as for any frame */
    uint64_t call_us;
    /* a stream's limit in each direction */
    uint64_t queue_bytes[SIM_STREAM_KINDS];
    struct sim_hostility hostility; /* of all links between nodes */
};

struct sim_net_stats {
    uint64_t frames;
    uint64_t bytes;
    uint64_t lost;
    uint64_t doubled;
    uint64_t overtaken;
    uint64_t damaged;
    uint64_t held;     /* by cut links */
    uint64_t released; /* packets that waited and arrived all at once */
    uint64_t resets;
};

struct sim_net *sim_net_new(struct sim_queue *queue, const uint64_t *now_us,
                            const struct sim_net_options *options,
                            const struct sim_net_hooks *hooks);
void sim_net_free(struct sim_net *net);

struct sim_stream *sim_net_dial(struct sim_net *net, enum sim_stream_kind kind,
                                uint32_t from, uint32_t to, void *user);
/* NULL: no stream has that id. */
struct sim_stream *sim_net_stream(const struct sim_net *net, uint64_t id);
/* Returns false if the side isn't open or its queue is full. Copies the
 * body. */
bool sim_net_send(struct sim_net *net, struct sim_stream *s, uint32_t side,
                  struct bytes body);
uint64_t sim_net_room(const struct sim_net *net, const struct sim_stream *s,
                      uint32_t side);
/* The side gets no more events; the other side gets DOWN when the RST
 * arrives. */
void sim_net_close(struct sim_net *net, struct sim_stream *s, uint32_t side,
                   const char *why);
/* Drops the side's frames that wait for TCP's next retry, as SO_LINGER with no
 * time does. Close the side next. */
void sim_net_drop_unsent(struct sim_net *net, struct sim_stream *s,
                         uint32_t side);

/* Resets both sides of the open streams that `from` dialled to `to`, as a
 * firewall may. Frames that wait for TCP's next retry are lost. */
void sim_net_reset(struct sim_net *net, uint32_t from, uint32_t to);
/* True if there is such a stream. */
bool sim_net_is_connected(const struct sim_net *net, uint32_t from,
                          uint32_t to);

/* A host's process has ended, so its streams break. `silently`: the machine is
 * off, too. Other hosts learn of it only when they send something after its
 * restart. */
void sim_net_process_died(struct sim_net *net, uint32_t host, bool silently);
/* Turns the machine on or off; all start on. */
void sim_net_machine(struct sim_net *net, uint32_t host, bool on);

/* The host's process reads nothing: incoming data waits and fills the senders'
 * queues. */
void sim_net_unread(struct sim_net *net, uint32_t host, bool unread);
void sim_net_cut(struct sim_net *net, uint32_t from, uint32_t to, bool cut);
/* The number of packets on the link that waited and arrived all at once. */
uint64_t sim_net_released(const struct sim_net *net, uint32_t from,
                          uint32_t to);
bool sim_net_is_cut(const struct sim_net *net, uint32_t from, uint32_t to);
/* Adds this delay to everything on the link. */
void sim_net_slow(struct sim_net *net, uint32_t from, uint32_t to,
                  uint64_t extra_us);
/* Limits the link to so many bytes a second; 0: no limit. */
void sim_net_narrow(struct sim_net *net, uint32_t from, uint32_t to,
                    uint64_t rate);
uint64_t sim_net_rate(const struct sim_net *net, uint32_t from, uint32_t to);
/* Changes the hostility of all links between nodes, or of one link. */
void sim_net_hostile(struct sim_net *net, const struct sim_hostility *h);
void sim_net_flaky(struct sim_net *net, uint32_t from, uint32_t to,
                   const struct sim_hostility *h);
/* Exempts the link until sim_net_hostile() is called again. */
void sim_net_spare(struct sim_net *net, uint32_t from, uint32_t to);
bool sim_net_is_flaky(const struct sim_net *net, uint32_t from, uint32_t to);
/* True if any link is hostile. */
bool sim_net_is_hostile(const struct sim_net *net);
uint64_t sim_net_extra_us(const struct sim_net *net, uint32_t from,
                          uint32_t to);
/* Records the fate of messages between nodes in `trace`; NULL: stops. */
void sim_net_trace(struct sim_net *net, struct sim_trace *trace);
void sim_net_stats(const struct sim_net *net, struct sim_net_stats *out);

#endif
