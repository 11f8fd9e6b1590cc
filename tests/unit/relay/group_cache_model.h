/* group_cache_model.h - a relay's client that applies the views it gets. It
 * uses plain lists, for comparison. */
#ifndef TESTS_UNIT_RELAY_GROUP_CACHE_MODEL_H
#define TESTS_UNIT_RELAY_GROUP_CACHE_MODEL_H

#include "relay/hub/presence/group_cache.h"
#include "session/views.h"

#define MODEL_DEVICES 1024

struct model_device {
    char name[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
    char activity[64];
    Pb__Presence presence;
    uint64_t session;
    uint64_t epoch;
    uint32_t tabs;
    uint32_t capabilities_n;
    int32_t capabilities[10];
};

struct model {
    uint64_t stream;
    uint64_t revision;
    uint32_t devices_n;
    struct model_device devices[MODEL_DEVICES];
    /* device, tab, session and epoch of the leader */
    struct model_device leader;
    char backup_device[NAME_BYTES_MAX + 1];
};

void model_take(struct model *m, const Pb__View *view);
const struct model_device *model_find(const struct model *m, const char *name);
/* Compares two models and prints the differences. */
bool model_same(const struct model *x, const struct model *y);
/* True if the device has exactly that session's capabilities. */
bool model_shows(const struct model_device *d, const struct session_view *s);
/* True if `s` rather than `other` speaks for a device without a holder. */
bool model_stands_in(const struct session_view *s,
                     const struct session_view *other);
/* The model must have exactly the devices of that group of "acme" with attached
 * sessions, and frozen ones. */
void model_check(const struct model *m, const struct registry *r,
                 const char *group_name);

#endif
