/* A page's activity, and its view of the user's devices. */
#include <string.h>

#include "sim/relay/page.h"

void page_view_act(struct sim_page *p)
{
    p->view.activity =
        page_oracle_note(page_oracle_of(p), &p->author, NOTE_ACTIVITY, 0);
    p->view.update = (struct page_request){.note = p->view.activity};
}

/* A new relay doesn't know the page's activity, and may lack the newest ones
 * of other devices. */
void page_view_welcome(struct sim_page *p)
{
    memset(p->view.newest, 0, sizeof p->view.newest);
    p->view.update = (struct page_request){.note = p->view.activity};
}

void page_view_step(struct sim_page *p)
{
    struct page_request *r = &p->view.update;
    struct note_text activity = note_text(r->note);
    Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    update.tab = page_seated_tab(p);
    if (r->note == 0 || r->id != 0 || update.tab == 0) {
        return;
    }
    update.set_activity = true;
    update.activity = activity.text;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = &update;
    r->id = page_ask(p, f);
    process_log(&p->process, "sets activity %u", r->note);
}

static void take_device(struct sim_page *p, const Pb__DeviceView *d)
{
    const uint32_t number =
        page_oracle_device(page_oracle_of(p), p, p->user, d->device);
    if (number == SIM_PAGES_MAX) {
        return;
    }
    struct page_device *seen = &p->view.devices[number];
    if ((d->mask & PB__DEVICE_FIELD__DEVICE_PRESENCE) != 0) {
        seen->presence = d->presence;
    }
    if (seen->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        *seen = (struct page_device){0};
    } else if ((d->mask & PB__DEVICE_FIELD__DEVICE_ACTIVITY) != 0) {
        seen->activity = d->activity[0] == 0
                             ? 0
                             : page_oracle_read(page_oracle_of(p), p,
                                                codec_text(d->activity));
        p->process.world->coverage.page_activities += seen->activity != 0;
        page_oracle_activity(page_oracle_of(p), p, p->view.newest[number],
                             seen->activity);
        p->view.newest[number] =
            (uint32_t)max_u64(p->view.newest[number], seen->activity);
    }
}

static void take_leader(struct sim_page *p, const Pb__View *view)
{
    struct page_view *v = &p->view;
    const uint64_t epoch = view->leader == NULL ? 0 : view->leader->epoch;
    if (v->led == 0 || (view->whole && !view->recovered)) {
        v->led = max_u64(v->led, view->revision);
        return;
    }
    if (epoch > v->led) {
        page_oracle_no_leader(page_oracle_of(p), p, v->led, epoch - 1);
        p->process.world->coverage.page_former_leaders += view->revision == 0;
        v->led = epoch;
    }
    page_oracle_no_leader(page_oracle_of(p), p, v->led, view->revision);
}

static void take_roles(struct sim_page *p, const Pb__View *view)
{
    if (view->whole || view->roles_whole) {
        p->view.role_epoch = 0;
    }
    for (size_t i = 0; i < view->n_roles; i++) {
        const Pb__RoleView *role = view->roles[i];
        ASSERT(p->browser.contends);
        ASSERT(strcmp(role->name, BROWSER_ROLE) == 0);
        p->view.role_epoch = role->epoch;
        if (role->epoch != 0) {
            p->view.role_page =
                page_oracle_device(page_oracle_of(p), p, p->user, role->device);
        }
    }
}

static void take_view(struct sim_page *p, const Pb__View *view)
{
    struct page_view *v = &p->view;
    take_leader(p, view);
    take_roles(p, view);
    if (view->whole) {
        memset(v->devices, 0, sizeof v->devices);
    }
    for (size_t i = 0; i < view->n_devices; i++) {
        take_device(p, view->devices[i]);
    }
    if (view->revision != 0) {
        v->stream = view->stream;
        v->revision = view->revision;
    }
}

/* An activity ends when its device goes offline. That can also happen to a
 * session that is resumed later, so the page checks its own view then, as
 * web/src/host/activity.ts does. */
static bool may_lack_activity(const struct sim_page *p,
                              const Pb__TabState *state)
{
    return !state->resumed || p->view.devices[p->process.number].activity == 0;
}

void page_view_take(struct sim_page *p, const Pb__RelayFrame *f)
{
    struct page_request *r = &p->view.update;
    if (f->body_case == PB__RELAY_FRAME__BODY_VIEW) {
        take_view(p, f->view);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_STATE &&
               may_lack_activity(p, f->state)) {
        *r = (struct page_request){.note = p->view.activity};
    } else if (f->re != 0 && f->re == r->id) {
        r->id = 0;
        if (f->status == PB__STATUS__OK) {
            page_oracle_acknowledged(page_oracle_of(p), r->note, 0);
            r->note = 0;
        }
    }
}
