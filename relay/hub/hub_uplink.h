/* hub_uplink.h - the hub's side towards the cluster, other relays and the log.
 * The hub does no I/O: its caller (relay/cluster/) fetches each request here,
 * carries it out, and reports the result. hub.h has the picture, and the side
 * towards browsers. */
#ifndef RELAY_HUB_HUB_UPLINK_H
#define RELAY_HUB_HUB_UPLINK_H

#include "relay/hub/hub.h"

/* --- cluster -------------------------------------------------------------- */
/* The requests to the cluster. Each comment lists the fields of struct hub_call
 * that the type uses, besides `tag` and `scope`. A *watch* is a stream of the
 * cluster's events about a set of groups. It is named by the tag of the
 * HUB_WATCH that started it. */
enum hub_call_type {
    HUB_OPEN = 1, /* tab, secret, capabilities, observer, parent, contender */
    HUB_ATTACH,   /* session, secret, attachment, reopens, to_close */
    HUB_UPDATE,   /* session, capabilities, observer if set_observer */
    HUB_CLOSE,    /* session, state */
    HUB_ANSWER,   /* session, epoch (of the offer), accept */
    HUB_YIELD,    /* session, epoch, state */
    HUB_RESIGN,   /* epoch, state */
    HUB_STOPPED,  /* session, epoch */
    HUB_HANDOFF,  /* session (the successor) */
    HUB_ACCUSE,   /* session, epoch: records a tab that wrongly says it leads */
    HUB_STATE,    /* session, epoch: fetches the predecessor's state */
    HUB_SESSION,  /* session: reads its owner, or a reserved key's age */
    HUB_CLUSTER,  /* reads the cluster's id */
    HUB_FEATURES, /* session, features */
    HUB_LONG_RIGHT, /* session, attachment, long_right_ms */
    HUB_READ,       /* op: a GetShared */
    HUB_WRITE,      /* op: a PutKey or PostMessage */
    /* Adds scope.group to a watch, and gets no answer. It uses `watch` and
     * `group_number`. */
    HUB_GROUP_SET,
    /* Ends `watch`, and gets no answer. */
    HUB_UNWATCH,
    /* Starts a watch of scope.namespace_name, with no groups at first. */
    HUB_WATCH,
};
struct hub_call {
    enum hub_call_type type;
    /* The caller repeats this in the call's BATON_DONE, or in a watch's
     * events. */
    uint64_t tag;
    struct baton_scope scope;
    const char *tab;
    /* These three go into the OpenSession fields of the same names, and
     * device_key also into AttachSession. NULL stands for the empty text. */
    const char *parent;
    const char *parent_namespace;
    const char *device_key;
    const Pb__Contender *contender; /* NULL: the session is in no pool */
    uint64_t session;
    uint64_t epoch;
    /* The tag of the watch to change or end. */
    uint64_t watch;
    /* The watch repeats this number with the group's state. 0 removes the group
     * from the watch. */
    uint64_t group_number;
    Pb__Transport transport;  /* for HUB_OPEN and HUB_ATTACH */
    uint32_t long_right_ms;   /* likewise, and for HUB_LONG_RIGHT */
    Pb__EndReason end_reason; /* for HUB_CLOSE */
    bool set_failing;         /* for HUB_UPDATE, as in UpdateSession */
    bool failing;             /* also for HUB_RESIGN */
    /* These three go into the AttachSession fields of the same names. */
    uint32_t attachment;
    bool reopens;
    bool to_close;
    bool accept;
    bool set_observer;
    bool observer;
    const uint8_t *secret; /* BATON_SECRET_BYTES */
    const struct baton_capability *capabilities;
    size_t capabilities_n;
    const char *const *features;
    size_t features_n;
    struct bytes state;
    ProtobufCMessage *op;
    const uint8_t *correlation; /* 16 bytes, or NULL */
};
/* Gets the next request to the cluster. Its pointers last until the next
 * function of the hub is called. False: none may start now. */
bool hub_next_call(struct hub *h, struct hub_call *out);
/* Takes each event of baton_poll(), with its message if it has one. Report a
 * call that can't be made as BATON_DONE with the reason. */
void hub_event(struct hub *h, const struct baton_event *event,
               const ProtobufCMessage *raw, uint64_t now_ms);
/* Sets how long the relay's sessions may still lead. Call it before each
 * hub_tick(). */
void hub_right(struct hub *h, uint64_t right_ms, uint64_t now_ms);

/* True if the cluster has given no sign of life lately. The caller should then
 * make a read that needs a majority, and report whether it succeeded. */
bool hub_wants_probe(const struct hub *h);
void hub_probed(struct hub *h, bool answered, uint64_t now_ms);
/* Reports baton_watch_age_ms() of all watches. A relay whose calls succeed is
 * still stale if its watches don't advance. */
void hub_watch_age(struct hub *h, uint64_t age_ms);

/* --- other relays --------------------------------------------------------- */
/* Gets the next *mail*, a message for the relay with the lease *out_lease.
 * False: none waits. */
bool hub_next_mail(struct hub *h, uint64_t *out_lease,
                   const Pb__RelayMail **out);
/* Reports the result of the last mail, before the next one is taken. OK: sent;
 * UNAVAILABLE: that relay can't be reached now; NOT_FOUND: it never can. */
void hub_mailed(struct hub *h, enum baton_status status);
/* Call this instead of hub_mailed() if the mail waits for a link to its relay.
 * Report the outcome later with hub_link_changed(). */
void hub_mail_waits(struct hub *h);
/* The link to a relay opened, so waiting mail was sent; or it failed, and
 * waiting mail is lost. */
void hub_link_changed(struct hub *h, uint64_t lease, bool open,
                      uint64_t now_ms);
/* Reports that the relay with this lease has got an address. Its tabs may have
 * appeared earlier, and mail to it was dropped until now. */
void hub_relay_found(struct hub *h, uint64_t lease, uint64_t now_ms);
/* Takes a mail that another relay has sent. */
void hub_mail(struct hub *h, const Pb__RelayMail *mail, uint64_t now_ms);

/* --- messages ------------------------------------------------------------- */
/* For the log: a step of a message that has a correlation id, the client's id
 * for following an action through the logs. */
struct hub_step_report {
    const char *what; /* sent, kept, delivered, recovered or lost */
    /* The revision at which the cluster stored the message; 0: not stored. */
    uint64_t revision;
    uint8_t correlation[16];
};
bool hub_next_step_report(struct hub *h, struct hub_step_report *out);
/* Reports that the cluster has stored a message from one of this relay's tabs.
 * A message that the tab sends again isn't reported twice. */
struct hub_kept_report {
    const char *namespace_name;
    const char *group;
    uint64_t revision;
    const Pb__KeptMessage *message;
};
/* Gets the next report, which lasts until the hub is used again. False:
 * none. */
bool hub_next_kept_report(struct hub *h, struct hub_kept_report *out);

#endif
