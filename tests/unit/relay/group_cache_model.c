#include "tests/unit/relay/group_cache_model.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "session/table/spelling.h"

static void copy(char *to, size_t bytes, const char *from)
{
    memset(to, 0, bytes); /* for memcmp() */
    (void)snprintf(to, bytes, "%s", from);
}

static struct model_device *need(struct model *m, const char *name)
{
    for (uint32_t i = 0; i < m->devices_n; i++) {
        if (strcmp(m->devices[i].name, name) == 0) {
            return &m->devices[i];
        }
    }
    ASSERT(m->devices_n < MODEL_DEVICES);
    struct model_device *d = &m->devices[m->devices_n++];
    memset(d, 0, sizeof *d);
    copy(d->name, sizeof d->name, name);
    return d;
}

static void take_device(struct model *m, const Pb__DeviceView *v)
{
    struct model_device *d = need(m, v->device);
    if ((v->mask & PB__DEVICE_FIELD__DEVICE_PRESENCE) != 0) {
        d->presence = v->presence;
    }
    if ((v->mask & PB__DEVICE_FIELD__DEVICE_LEADER) != 0) {
        copy(d->tab, sizeof d->tab, v->tab);
        d->session = v->session;
        d->epoch = v->epoch;
    }
    if ((v->mask & PB__DEVICE_FIELD__DEVICE_TABS) != 0) {
        d->tabs = v->tabs;
    }
    if ((v->mask & PB__DEVICE_FIELD__DEVICE_ACTIVITY) != 0) {
        copy(d->activity, sizeof d->activity, v->activity);
    }
    if ((v->mask & PB__DEVICE_FIELD__DEVICE_CAPABILITIES) != 0) {
        memset(d->capabilities, 0, sizeof d->capabilities);
        d->capabilities_n = (uint32_t)v->n_capabilities;
        for (size_t i = 0; i < v->n_capabilities; i++) {
            d->capabilities[v->capabilities[i]->key] =
                v->capabilities[i]->value;
        }
    }
    if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        *d = m->devices[--m->devices_n];
    }
}

void model_take(struct model *m, const Pb__View *view)
{
    if (view->whole) {
        memset(m, 0, sizeof *m);
    }
    for (size_t i = 0; i < view->n_devices; i++) {
        take_device(m, view->devices[i]);
    }
    if (view->leader != NULL) {
        const Pb__GroupLeader *l = view->leader;
        copy(m->leader.name, sizeof m->leader.name, l->device);
        copy(m->leader.tab, sizeof m->leader.tab, l->tab);
        copy(m->backup_device, sizeof m->backup_device, l->backup_device);
        m->leader.session = l->session;
        m->leader.epoch = l->epoch;
    }
    if (view->revision != 0) {
        m->revision = view->revision;
    }
    m->stream = view->stream;
}

const struct model_device *model_find(const struct model *m, const char *name)
{
    for (uint32_t i = 0; i < m->devices_n; i++) {
        if (strcmp(m->devices[i].name, name) == 0) {
            return &m->devices[i];
        }
    }
    return NULL;
}

static void print(const char *who, const struct model_device *d)
{
    (void)fprintf(stderr,
                  "%s: %s presence %d tab '%s' session %llu epoch %llu tabs %u "
                  "activity '%s' capabilities %u\n",
                  who, d->name, (int)d->presence, d->tab,
                  (unsigned long long)d->session, (unsigned long long)d->epoch,
                  d->tabs, d->activity, d->capabilities_n);
}

static bool same_device(const struct model_device *x,
                        const struct model_device *y)
{
    return strcmp(x->name, y->name) == 0 && strcmp(x->tab, y->tab) == 0 &&
           strcmp(x->activity, y->activity) == 0 &&
           x->presence == y->presence && x->session == y->session &&
           x->epoch == y->epoch && x->tabs == y->tabs &&
           x->capabilities_n == y->capabilities_n &&
           memcmp(x->capabilities, y->capabilities, sizeof x->capabilities) ==
               0;
}

bool model_same(const struct model *x, const struct model *y)
{
    bool same = x->devices_n == y->devices_n &&
                same_device(&x->leader, &y->leader) &&
                strcmp(x->backup_device, y->backup_device) == 0;
    for (uint32_t i = 0; i < x->devices_n && same; i++) {
        const struct model_device *d = model_find(y, x->devices[i].name);
        same = d != NULL && same_device(d, &x->devices[i]);
    }
    if (!same) {
        print("x leader", &x->leader);
        print("y leader", &y->leader);
        for (uint32_t i = 0; i < x->devices_n; i++) {
            print("x", &x->devices[i]);
        }
        for (uint32_t i = 0; i < y->devices_n; i++) {
            print("y", &y->devices[i]);
        }
    }
    return same;
}

bool model_shows(const struct model_device *d, const struct session_view *s)
{
    uint32_t n = 0;
    bool same = true;
    /* Views leave out the idle scopes, which follow. */
    for (int key = 1; key <= BATON_PRIORITY; key++) {
        n += (s->caps.known >> key) & 1;
        same = same && d->capabilities[key] ==
                           capability_value(&s->caps, (enum capability)key);
    }
    return same && d->capabilities_n == n;
}

static bool is_hidden(const struct session_view *s)
{
    const enum capability key = (enum capability)BATON_VISIBLE;
    return ((s->caps.known >> key) & 1) != 0 &&
           capability_value(&s->caps, key) == 0;
}

bool model_stands_in(const struct session_view *s,
                     const struct session_view *other)
{
    if (s->detached != other->detached) {
        return other->detached;
    }
    return is_hidden(s) != is_hidden(other) ? is_hidden(other)
                                            : s->id > other->id;
}

static void check_device(const struct model *m, const struct scope_view *scope)
{
    char name[NAME_BYTES_MAX + 1] = "";
    memcpy(name, scope->device.data, scope->device.n);
    const struct model_device *d = model_find(m, name);
    if (d == NULL) {
        return; /* offline; the caller counts its sessions */
    }
    assert_int_equal(d->session, scope->session);
    assert_int_equal(d->epoch, scope->session != 0 ? scope->epoch : 0);
    assert_int_equal(strlen(d->tab), scope->holder_tab.n);
    assert_memory_equal(d->tab, scope->holder_tab.data, scope->holder_tab.n);
}

void model_check(const struct model *m, const struct registry *r,
                 const char *group_name)
{
    uint32_t tabs[MODEL_DEVICES] = {0};
    bool attached[MODEL_DEVICES] = {false};
    struct session_view stand_in[MODEL_DEVICES] = {{.id = 0}};
    uint32_t group =
        registry_next_by_key(r, codec_text("acme"), codec_text(group_name), 0);
    struct group_row row;
    uint64_t cursor = 0;
    while (group != 0 && registry_group_row(r, group, &cursor, &row)) {
        char name[NAME_BYTES_MAX + 1] = "";
        memcpy(name, row.session.device.data, row.session.device.n);
        const struct model_device *d = model_find(m, name);
        if (row.first) {
            check_device(m, &row.device);
        }
        if (d == NULL) {
            assert_true(row.session.detached);
            continue;
        }
        struct session_view *best = &stand_in[d - m->devices];
        if (best->id == 0 || model_stands_in(&row.session, best)) {
            *best = row.session;
        }
        tabs[d - m->devices]++;
        attached[d - m->devices] |= !row.session.detached;
        if (d->session == row.session.id) {
            assert_true(model_shows(d, &row.session));
        }
    }
    for (uint32_t i = 0; i < m->devices_n; i++) {
        assert_int_equal(m->devices[i].tabs, tabs[i]);
        if (m->devices[i].session == 0) {
            assert_true(model_shows(&m->devices[i], &stand_in[i]));
        }
        assert_true(attached[i] ||
                    m->devices[i].presence == PB__PRESENCE__PRESENCE_FROZEN);
    }
    struct scope_view scope = {.session = 0};
    if (group != 0) {
        assert_true(registry_group_scope(r, group, &scope));
    }
    assert_int_equal(m->leader.session, scope.session);
    assert_int_equal(m->leader.epoch, scope.session != 0 ? scope.epoch : 0);
}
