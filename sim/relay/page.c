#include "sim/relay/page.h"

#include <stdio.h>
#include <string.h>

#include "sim/relay/ending_oracle.h"
#include "sim/relay/relay.h"
#include "sim/relay/relay_world.h"

/* as in web/src/host/limits.ts */
#define FIRST_MS        300u
#define LONGEST_MS      5000u
#define CONNECT_MS      4000u
#define SLOW_CONNECT_MS 10000u
#define PROBE_MS        2000u
#define SLOW_PROBE_MS   8000u
#define RETRY_MS        500u
/* as in web/src/host/path.ts */
#define LATE_PINGS 5u
#define LOST_MS    8000u
/* as in web/src/host/failover.ts */
#define STAY_MS 60000u
/* the relay's default */
#define LEADER_PING_MS 1500u
/* the mean time between two steps of the load */
#define ACT_MS 700u

/* what the first libraries with shared data knew */
#define OLD_FEATURES                                                           \
    (PB__FEATURE__FEATURE_OBSERVER | PB__FEATURE__FEATURE_STATE |              \
     PB__FEATURE__FEATURE_KEPT)
#define FEATURES (OLD_FEATURES | PB__FEATURE__FEATURE_WRITERS)

const struct sim_page *page_at(const struct sim_world *w, uint32_t number)
{
    ASSERT(number < w->options.pages_n);
    return (const struct sim_page *)relay_world_at(w->relays,
                                                   SIM_HOST_OF_PAGE(number));
}

struct page_oracle *page_oracle_of(const struct sim_page *p)
{
    return p->process.world->relays->oracle;
}

static struct ending_oracle *endings_of(const struct sim_page *p)
{
    return p->process.world->relays->endings;
}

static struct sim_random *random_of(const struct sim_page *p)
{
    return &p->process.client->random;
}

uint32_t page_seated_tab(const struct sim_page *p)
{
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        if (p->browser.tabs[i].seated && !p->browser.tabs[i].frozen &&
            !browser_is_contender(&p->browser, i)) {
            return i + 1;
        }
    }
    return 0;
}

bool page_must_repeat(const struct sim_page *p, const Pb__RelayFrame *f,
                      uint64_t *out_at_ms)
{
    const enum baton_status status = (enum baton_status)f->status;
    if (status != BATON_NO_QUORUM && status != BATON_UNKNOWN &&
        status != BATON_BUSY && status != BATON_UNAVAILABLE) {
        return false;
    }
    *out_at_ms =
        p->process.now_ms + (f->retry_ms != 0 ? f->retry_ms : RETRY_MS);
    return true;
}

/* --- the connection ------------------------------------------------------- */

/* Frames for a stream that has ended are lost, as with a WebSocket. */
static void say(void *arg, const Pb__TabFrame *frame)
{
    struct sim_page *p = arg;
    ending_oracle_frame(endings_of(p), p, frame);
    if (relay_is_room(p->user)) {
        page_room_say(p, frame);
    } else {
        (void)process_send(&p->process, p->stream, &frame->base);
    }
}

uint32_t page_ask(struct sim_page *p, Pb__TabFrame frame)
{
    ASSERT(p->browser.connected);
    frame.id = BROWSER_IDS + p->ids++;
    say(p, &frame);
    return frame.id;
}

/* Lengthens a deadline to two round trips. */
static uint64_t patience_ms(const struct sim_page *p, uint64_t usual_ms)
{
    return max_u64(usual_ms, 2 * p->rtt_ms);
}

static uint64_t probe_ms(const struct sim_page *p)
{
    return min_u64(patience_ms(p, PROBE_MS), SLOW_PROBE_MS);
}

static void greet(struct sim_page *p)
{
    struct user_name token = relay_user_name(p->user);
    char user[48];
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    if (relay_is_room(p->user)) {
        page_room_greet(p, FEATURES | PB__FEATURE__FEATURE_ROOMS);
    } else {
        hello.token = token.text;
    }
    hello.features = p->old ? OLD_FEATURES : FEATURES;
    if (p->browser.contends) {
        hello.features |= PB__FEATURE__FEATURE_ROLES;
    }
    (void)snprintf(user, sizeof user, RELAY_NAMESPACE "/%s", token.text);
    hello.user = p->old ? hello.user : user;
    hello.writer = p->old ? 0 : p->author.id;
    hello.stream = p->view.stream;
    hello.revision = p->view.revision;
    process_log(&p->process, "greets r%u as %s",
                p->stream->hosts[1] - SIM_HOST_OF_RELAY(0), token.word);
    page_mail_greet(p, hello);
    p->timeouts = 0;
    p->rtt_ms = p->old ? 0 : p->process.now_ms - p->dialled_ms;
    p->quiet_ms = patience_ms(p, CONNECT_MS);
    p->watch_ms = p->process.now_ms + p->quiet_ms;
}

static void hang_up(struct sim_page *p)
{
    if (p->browser.connected && p->stream->open[1]) {
        ending_oracle_hung_up(endings_of(p), p);
    }
    process_close(&p->process, &p->stream);
    browser_hang_up(&p->browser);
    p->online = false;
    p->probed = false;
    p->trial = 0;
    p->search_ms = 0;
    p->move_ms = UINT64_MAX;
}

/* Tries the next relay after a random wait. */
static void lose(struct sim_page *p)
{
    hang_up(p);
    process_close(&p->process, &p->next);
    p->relay++;
    p->failures = (uint32_t)min_u64(p->failures + 1, 16);
    p->watch_ms = p->process.now_ms +
                  sim_below(random_of(p),
                            min_u64(LONGEST_MS, FIRST_MS / 2 << p->failures));
}

/* Dials, asks a silent relay, or gives it up. */
static void watch(struct sim_page *p)
{
    const uint64_t now_ms = p->process.now_ms;
    if (p->stream == NULL) {
        p->stream = process_dial_relay(&p->process, p->relay);
        p->dialled_ms = now_ms;
        /* Once each relay has timed out, the library's attempts are long, and
         * its prober ends those that hang. Here, only one of them is long. */
        const bool slow =
            !p->old && p->timeouts == p->process.world->options.relays_n;
        p->watch_ms =
            now_ms + (slow ? SLOW_CONNECT_MS : patience_ms(p, CONNECT_MS));
    } else if (p->browser.connected && !p->probed) {
        Pb__TabUpdate update = PB__TAB_UPDATE__INIT;
        Pb__TabFrame f = PB__TAB_FRAME__INIT;
        update.tab = 1;
        f.op_case = PB__TAB_FRAME__OP_UPDATE;
        f.update = &update;
        (void)page_ask(p, f);
        p->probed = true;
        p->watch_ms = now_ms + probe_ms(p);
    } else {
        p->timeouts += !p->browser.connected;
        lose(p);
    }
}

/* --- the user ------------------------------------------------------------- */

/* Drops all that the page has of its user. */
static void begin(struct sim_page *p, uint32_t user)
{
    struct sim_process *process = &p->process;
    const uint32_t host = process->client->host;
    const int32_t priority = (int32_t)sim_below(random_of(p), 3) * 100 - 100;
    const bool plain = process->world->options.plain_apps;
    p->user = user;
    p->old = process->number % 3 == 2 && !relay_is_room(user);
    p->author = page_oracle_author(page_oracle_of(p), host, user);
    p->browser = (struct browser){
        .life = p->author.id,
        .priority = plain ? 0 : priority,
        .accepts_all = plain,
        .failover_ms = p->old || process->number % 4 == 3
                           ? 0
                           : process->world->options.failover_s * 1000,
        .now_ms = process->now_ms,
        .renews = p->author.id % 2 == 0,
        .contends = process->world->options.roles_n > 0 && !p->old,
        .random = {sim_random(random_of(p))},
        .say = say,
        .arg = p};
    sim_host_text(host, p->browser.device, sizeof p->browser.device);
    ending_oracle_page_begins(endings_of(p), p);
    browser_calm(&p->browser, 1);
    map_fini(&p->mail.heard);
    p->state = (struct page_state){0};
    p->mail = (struct page_mail){.since_us = UINT64_MAX};
    p->view = (struct page_view){0};
}

/* An old library only reconnects with the other token. Its app has just sent a
 * message, which still waits. Without the view's cursor, the relay can judge
 * only the sessions, so the page then keeps nothing else. Nor does it if the
 * cursor is from a still earlier user, whom the new token may name again. */
static void change_token(struct sim_page *p, uint32_t user)
{
    page_mail_send(p);
    struct browser browser = p->browser;
    const struct page_mail mail = p->mail;
    const struct page_view view = p->view;
    begin(p, user);
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        memset(browser.tabs[i].lead, 0, sizeof browser.tabs[i].lead);
    }
    p->browser = browser;
    if (view.stream != 0 && sim_chance(random_of(p), 500) && view.led != 0) {
        p->view.stream = view.stream;
        p->view.revision = view.revision;
        memcpy(p->mail.waiting, mail.waiting, sizeof mail.waiting);
        p->mail.waiting_n = mail.waiting_n;
    }
}

void page_login(struct sim_process *process, uint32_t user)
{
    struct sim_page *p = (struct sim_page *)process;
    const bool careless = p->old && user != p->user && !relay_is_room(user);
    process->world->coverage.page_logins += user != p->user;
    p->browser.now_ms = process->now_ms;
    if (!careless) {
        browser_leave(&p->browser);
    }
    lose(p);
    if (careless) {
        change_token(p, user);
    } else {
        begin(p, user);
    }
}

/* --- frames --------------------------------------------------------------- */

/* After a final code, the user loads the page again. Without a right to its
 * room, the page is its owner's then. */
static void take_close(struct sim_page *p, uint32_t code)
{
    lose(p);
    if (code >= PB__CLOSE_CODE__CLOSE_FORBIDDEN) {
        ASSERT(code == PB__CLOSE_CODE__CLOSE_FORGOTTEN ||
               code == PB__CLOSE_CODE__CLOSE_FORBIDDEN ||
               code == PB__CLOSE_CODE__CLOSE_REMOVED);
        const bool out =
            relay_is_room(p->user) && code != PB__CLOSE_CODE__CLOSE_FORGOTTEN;
        begin(p,
              out ? page_owner(p->process.world, p->process.number) : p->user);
    }
}

/* Dials the next relay on trial, the present one last. */
static void try_next(struct sim_page *p)
{
    process_close(&p->process, &p->next);
    p->trial = (p->trial + 1) % (p->process.world->options.relays_n + 1);
    p->move_ms = UINT64_MAX;
    if (p->trial != 0) {
        p->next = process_dial_relay(&p->process, p->relay + p->trial);
        p->dialled_ms = p->process.now_ms;
        p->move_ms = p->process.now_ms + p->trial_ms;
    }
}

/* An old library leaves a slow path at once. A new one leaves it only for a
 * relay that is twice as fast, or if the path is cut. */
static void judge_path(struct sim_page *p, const Pb__RelayFrame *f)
{
    const uint64_t lag_ms = browser_lag_ms(&p->browser);
    const bool pinged = f->body_case == PB__RELAY_FRAME__BODY_PING;
    const bool slow = browser_is_unheard(&p->browser, f) ||
                      (pinged && p->browser.late_pings >= LATE_PINGS &&
                       p->process.world->options.relays_n > 1);
    if ((slow && p->old) || (pinged && lag_ms > LOST_MS + 2 * p->rtt_ms)) {
        lose(p);
    } else if (slow && p->move_ms == UINT64_MAX &&
               p->process.now_ms >= p->search_ms) {
        p->search_ms = p->process.now_ms + STAY_MS;
        p->trial_ms = max_u64(lag_ms, LEADER_PING_MS) / 2;
        try_next(p);
    }
}

static void take_frame(struct sim_page *p, const Pb__RelayFrame *f)
{
    struct sim_coverage *coverage = &p->process.world->coverage;
    const Pb__RelayFrame__BodyCase body = f->body_case;
    if (body == PB__RELAY_FRAME__BODY_WELCOME) {
        p->online = true;
        page_state_welcome(p);
        page_view_welcome(p);
    } else if (body == PB__RELAY_FRAME__BODY_PING) {
        p->quiet_ms = f->ping->next_ms + probe_ms(p);
        coverage->page_long_rights +=
            f->ping->right_ms != 0 && f->ping->next_ms > LEADER_PING_MS;
        p->failures = f->ping->echoes > 0 ? 0 : p->failures;
    } else if (body == PB__RELAY_FRAME__BODY_GO_AWAY) {
        p->process.world->coverage.pages_sent_away++;
        if (p->trial != 0) {
            process_close(&p->process, &p->next);
            p->trial = 0;
        }
        p->move_ms = p->process.now_ms +
                     sim_below(random_of(p), f->go_away->window_ms + 1);
    } else if (body == PB__RELAY_FRAME__BODY_STATE && f->state->session != 0) {
        coverage->page_sessions_resumed += f->state->resumed != 0;
        page_oracle_session(page_oracle_of(p), p, f->state->session);
    } else if (body == PB__RELAY_FRAME__BODY_STATE) {
        process_log(&p->process, "tab %u ends: %s", f->state->tab, f->message);
        p->browser.renamed[f->state->tab - 1] +=
            f->status == PB__STATUS__CONFLICT;
    }
    const uint32_t counted = p->browser.counted;
    browser_take(&p->browser, f);
    if (!p->old && p->browser.counted > counted) {
        p->rtt_ms = browser_lag_ms(&p->browser);
    }
    if (body == PB__RELAY_FRAME__BODY_GRANT ||
        body == PB__RELAY_FRAME__BODY_PING) {
        coverage->page_grants += body == PB__RELAY_FRAME__BODY_GRANT;
        page_oracle_rights(page_oracle_of(p), p->author.host);
    }
    page_state_take(p, f);
    page_mail_take(p, f);
    page_view_take(p, f);
    p->probed = false;
    p->watch_ms = p->process.now_ms + p->quiet_ms;
    judge_path(p, f);
}

static void take_bytes(struct sim_page *p, struct bytes body)
{
    uint32_t closed = 0;
    const Pb__RelayFrame *f = (const Pb__RelayFrame *)process_decode(
        &p->process, &pb__relay_frame__descriptor, body);
    f = relay_is_room(p->user) ? page_room_take(p, f, &closed) : f;
    if (f != NULL) {
        take_frame(p, f);
    }
    if (closed != 0) {
        process_log(&p->process, "its membership ends with %u", closed);
        take_close(p, closed);
    }
}

/* The page stays with its relay until another one has accepted it. */
static void take_next(struct sim_page *p, enum process_input_type type)
{
    if (type != PROCESS_UP) {
        process_close(&p->process, &p->next);
        return;
    }
    p->process.world->coverage.page_moves++;
    p->relay += p->trial;
    hang_up(p);
    p->stream = p->next;
    p->next = NULL;
    greet(p);
}

static void take(struct sim_process *process, const struct process_input *in)
{
    struct sim_page *p = (struct sim_page *)process;
    const uint8_t *data = in->body.data;
    p->browser.now_ms = process->now_ms;
    if (in->stream == p->next) {
        take_next(p, in->type);
    } else if (in->stream != p->stream || in->type == PROCESS_ROOM) {
        return;
    } else if (in->type == PROCESS_UP) {
        greet(p);
    } else if (in->type == PROCESS_DOWN) {
        lose(p);
    } else if (in->body.n == RELAY_CLOSE_BYTES && data[0] == RELAY_CLOSE_MARK) {
        take_close(p, (uint32_t)data[1] << 8 | data[2]);
    } else {
        take_bytes(p, in->body);
    }
}

/* --- the process ---------------------------------------------------------- */

/* Its first tab is mostly awake. */
static void act(struct sim_page *p)
{
    const uint64_t which = sim_below(random_of(p), 16);
    if (!process_has_load(&p->process) ||
        (page_seated_tab(p) != 1 && which < 8)) {
        browser_calm(&p->browser, 1);
    } else if (which < 2) {
        browser_act(&p->browser);
        ending_oracle_tabs(endings_of(p), p);
    } else if (which < 5) {
        page_view_act(p);
    } else if (which < 10) {
        page_state_write(p);
    } else {
        page_mail_send(p);
    }
}

static uint64_t turn(struct sim_process *process)
{
    struct sim_page *p = (struct sim_page *)process;
    const uint64_t now_ms = process->now_ms;
    p->browser.now_ms = now_ms;
    if (now_ms >= p->watch_ms) {
        watch(p);
    }
    if (now_ms >= p->move_ms && p->trial != 0) {
        try_next(p);
    } else if (now_ms >= p->move_ms) {
        p->dialled_ms = now_ms;
        p->move_ms = UINT64_MAX;
        process_close(process, &p->next);
        p->next = process_dial_relay(process, ++p->relay);
    }
    if (now_ms >= p->act_ms) {
        p->act_ms = process_sometime_ms(process, ACT_MS);
        act(p);
    }
    uint64_t next_ms = browser_step(&p->browser);
    if (p->online) {
        next_ms = min_u64(next_ms, page_state_step(p));
        next_ms = min_u64(next_ms, page_mail_step(p));
        page_view_step(p);
    }
    return min_u64(min_u64(next_ms, p->act_ms),
                   min_u64(p->watch_ms, p->move_ms));
}

/* Each user begins with pages at several relays. With rooms, two in three pages
 * begin in the first one. */
static void start(struct sim_process *process)
{
    struct sim_page *p = (struct sim_page *)process;
    const uint32_t users_n = process->world->options.users_n;
    if (p->author.id == 0) {
        const bool member =
            process->world->options.rooms_n > 0 && process->number % 3 != 2;
        p->user = member ? RELAY_ROOM(0) : process->number % users_n;
        p->relay = process->number / users_n;
    }
    begin(p, p->user);
    p->failures = 0;
    p->move_ms = UINT64_MAX;
    p->watch_ms = process->now_ms;
}

static void end(struct sim_process *process)
{
    struct sim_page *p = (struct sim_page *)process;
    hang_up(p);
    process_close(process, &p->next);
    map_fini(&p->mail.heard);
    p->mail.heard = (struct map){0};
}

static void stop(struct sim_process *process)
{
    browser_leave(&((struct sim_page *)process)->browser);
    process->exits = true;
}

const struct process_kind page_kind = {
    sizeof(struct sim_page), start, end, stop, take, turn};
