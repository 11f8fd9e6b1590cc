#include "node/clients/node_access.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/placement.h"
#include "node/node_state.h"
#include "session/ops.h"
#include "util/text/utf8.h"

#define LOG_REFUSAL_MS 1000u
/* With so many leases, a list of identities takes milliseconds of one turn.
 * Other requests need several turns, so the next list must wait. */
#define LIST_LEASES_MANY 16384u
#define LIST_EVERY_MS    100u

/* --- callers -------------------------------------------------------------- */

void node_access_fini(struct node *n)
{
    const struct map *callers = &n->gate.callers;
    for (uint32_t i = 0; i < callers->size; i++) {
        free(callers->entries[i].value);
    }
    map_fini(&n->gate.callers);
}

/* After a change of the rules, thousands of callers come here in one turn. Most
 * keep their identity. */
static void identify(struct node *n, struct caller *caller)
{
    caller->viewer.generation = n->gate.generation;
    caller->readable_n = 0;
    if (!access_is(n->registry, caller->viewer.identity, &caller->credential)) {
        caller->viewer.identity =
            access_identify(n->registry, &caller->credential);
        turn_charge(n, WORK_LOOK, access_index_max(n->registry));
    }
}

/* Never NULL, and identified by today's rules. */
static struct caller *caller_of(struct node *n, uint64_t conn)
{
    struct caller *caller = &n->gate.nobody;
    if (node_of_conn(conn) != 0) {
        caller = &n->gate.hop;
    } else if (n->gate.callers.n > 0) {
        struct caller *known = map_get(&n->gate.callers, conn);
        caller = known != NULL ? known : caller;
    }
    if (caller->viewer.generation != n->gate.generation) {
        identify(n, caller);
    }
    return caller;
}

/* NULL: memory is short, and the connection is closed. */
static struct caller *caller_make(struct node *n, uint64_t conn)
{
    struct caller *caller = calloc(1, sizeof *caller);
    if (caller == NULL) {
        transport_conn_close(n->transport, conn, "out of memory");
    } else {
        map_put(&n->gate.callers, conn, caller);
    }
    return caller;
}

void node_access_opened(struct node *n, uint64_t conn, struct bytes certificate)
{
    const bool named =
        certificate.n > 0 && utf8_is_text(certificate, CERTIFICATE_BYTES_MAX);
    struct caller *caller = named ? caller_make(n, conn) : NULL;
    if (caller != NULL) {
        memcpy(caller->credential.certificate, certificate.data, certificate.n);
        identify(n, caller);
    }
}

void node_access_closed(struct node *n, uint64_t conn)
{
    struct caller *caller = map_get(&n->gate.callers, conn);
    if (caller != NULL) {
        (void)map_take(&n->gate.callers, conn, caller);
        n->gate.now = NULL;
        free(caller);
    }
}

void node_access_pass_on(struct node *n, uint64_t conn, Pb__PassedOn *out)
{
    struct credential *credential = &caller_of(n, conn)->credential;
    out->token_hash.data = credential->token_hash;
    out->token_hash.len = credential->has_token ? TOKEN_HASH_BYTES : 0;
    out->certificate = credential->certificate;
}

void node_access_passed_on(struct node *n, const Pb__PassedOn *passed)
{
    credential_of(passed->token_hash, passed->certificate,
                  &n->gate.hop.credential);
    identify(n, &n->gate.hop);
    n->gate.now = &n->gate.hop;
}

/* --- refusals ------------------------------------------------------------- */

static void write_unknown(const struct credential *shown,
                          char out[REFUSAL_BYTES])
{
    if (shown->has_token) {
        (void)snprintf(out, REFUSAL_BYTES,
                       "No identity has this client's token: it is wrong, or "
                       "was retired. Put a valid one into the token file.");
    } else if (shown->certificate[0] != '\0') {
        (void)snprintf(out, REFUSAL_BYTES,
                       "No identity has the certificate \"%s\", and this "
                       "client has no token: an admin can add one with `baton "
                       "auth add`.",
                       shown->certificate);
    } else {
        (void)snprintf(out, REFUSAL_BYTES,
                       "Access control is on, and this client has no token: "
                       "name its file in BATON_TOKEN_FILE or --token-file (a "
                       "relay: cluster-token-file).");
    }
}

static void write_lack(const char *name, const struct access_verdict *verdict,
                       char out[REFUSAL_BYTES])
{
    char verbs[VERBS_TEXT_BYTES];
    char shown[NAME_BYTES_MAX + 1];
    char where[sizeof shown + 16] = "all namespaces (*)";
    access_verbs_text(verdict->lacks, verbs);
    if (verdict->namespace_name.n > 0) {
        utf8_show(verdict->namespace_name, shown, sizeof shown);
        (void)snprintf(where, sizeof where, "namespace \"%s\"", shown);
    }
    const bool too_wide =
        verdict->lacks == VERB_READ && verdict->namespace_name.n == 0;
    (void)snprintf(out, REFUSAL_BYTES,
                   "Identity \"%s\" lacks the %s %s on %s%s: %s.", name,
                   strchr(verbs, ',') != NULL ? "verbs" : "verb", verbs, where,
                   verdict->lease != 0 ? ", where its lease has a session" : "",
                   too_wide ? "name a namespace that it may read"
                            : "`baton auth whoami` shows its roles");
}

static void write_refusal(const struct node *n, const struct caller *caller,
                          const struct access_verdict *verdict,
                          char out[REFUSAL_BYTES])
{
    const char *name = access_name(n->registry, caller->viewer.identity);
    if (verdict->reason == REASON_UNIDENTIFIED) {
        write_unknown(&caller->credential, out);
    } else if (verdict->reason == REASON_LEASE_OWNER && verdict->lacks == 0) {
        (void)snprintf(out, REFUSAL_BYTES,
                       "Identity \"%s\" may not use lease %llu, which was "
                       "opened by another identity, or without one.",
                       name, (unsigned long long)verdict->lease);
    } else if (verdict->anywhere) {
        (void)snprintf(
            out, REFUSAL_BYTES,
            "Identity \"%s\" has no verb but read or snapshot on any "
            "namespace, so it can change nothing: `baton auth "
            "whoami` shows its roles.",
            name);
    } else {
        write_lack(name, verdict, out);
    }
}

/* True if newer rules may be committed, for all that this node knows. */
static bool lags(const struct node *n)
{
    return raft_role_now(n->raft) == RAFT_LEADER
               ? !node_leads(n)
               : !raft_contacted(n->raft) || n->applied < raft_commit(n->raft);
}

/* A node that is cut off from the leader never learns of newer rules. A final
 * refusal would keep the client at this node, although another node may allow
 * the request. Only the status and a snapshot are meant for this very node, and
 * an operator who needs them during an outage must see the real reason. */
static bool is_cut_off_for(const struct node *n,
                           const Pb__ClientRequest *request)
{
    return node_lags(n) &&
           request->op_case != PB__CLIENT_REQUEST__OP_GET_STATUS &&
           request->op_case != PB__CLIENT_REQUEST__OP_GET_SNAPSHOT &&
           request->op_case != PB__CLIENT_REQUEST__OP_DROP_LOG;
}

static void refuse(struct node *n, uint64_t conn, const struct caller *caller,
                   const Pb__ClientRequest *request,
                   const struct access_verdict *verdict)
{
    const struct watch_asker asker = {conn, request->id};
    struct refusal plain = {verdict->status, verdict->reason,
                            (int64_t)n->applied};
    if (lags(n) || is_cut_off_for(n, request)) {
        plain.status = BATON_UNAVAILABLE;
        plain.reason = REASON_BEHIND;
    }
    if (plain.status != BATON_NOT_ALLOWED) {
        answer_refuse(n, asker.conn, asker.id, plain);
        return;
    }
    char text[REFUSAL_BYTES];
    write_refusal(n, caller, verdict, text);
    n->counters.access_refused++;
    if (n->gate.logged_ms == 0 ||
        n->now_ms >= n->gate.logged_ms + LOG_REFUSAL_MS) {
        char line[REFUSAL_BYTES];
        for (size_t i = 0; i <= strlen(text); i++) {
            line[i] = text[i] == '"' ? '\'' : text[i];
        }
        n->gate.logged_ms = n->now_ms;
        node_log(n, 1, "access_refused conn=%llu why=\"%s\"",
                 (unsigned long long)asker.conn, line);
    }
    Pb__ClientMessage m;
    answer_init(n, &m, asker.id);
    m.status = PB__STATUS__NOT_ALLOWED;
    m.reason = verdict->reason;
    m.message = text;
    answer_name_leader(n, &m);
    (void)answer_send(n, asker.conn, &m);
}

/* False: it was refused and answered. */
static bool judge(struct node *n, uint64_t conn, const struct caller *caller,
                  const Pb__ClientRequest *request)
{
    const struct judging j = {n->registry, caller->viewer.identity,
                              &n->gate.memos};
    const struct access_verdict verdict = access_judge(&j, request);
    if (verdict.status != BATON_OK) {
        refuse(n, conn, caller, request, &verdict);
    }
    return verdict.status == BATON_OK;
}

/* --- watches -------------------------------------------------------------- */

/* Judges the watches of a connection again; 0: those of all. */
static void review_watches(struct node *n, uint64_t conn)
{
    Pb__Watch watch;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    struct watch_asker asker;
    uint32_t cursor = 0;
    request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
    request.watch = &watch;
    while (access_is_on(n->registry) &&
           watches_next(n->watches, &cursor, &asker, &watch)) {
        turn_charge(n, WORK_LOOK, 1);
        request.id = asker.id;
        if ((conn == 0 || asker.conn == conn) &&
            !judge(n, asker.conn, caller_of(n, asker.conn), &request)) {
            watches_close(n->watches, asker.conn, asker.id);
        }
    }
}

void node_access_changed(struct node *n)
{
    const uint64_t rules = access_rules(n->registry);
    if (rules == 0 && n->gate.rules == 0) {
        return;
    }
    n->gate.rules = rules;
    n->gate.generation++;
    memset(&n->gate.memos, 0, sizeof n->gate.memos);
    review_watches(n, 0);
}

bool node_access_keeps_identity(struct node *n, uint64_t conn,
                                struct bytes token)
{
    const struct caller *caller = caller_of(n, conn);
    struct credential next = caller->credential;
    credential_set_token(&next, token);
    return caller->viewer.identity != 0 &&
           access_is(n->registry, caller->viewer.identity, &next);
}

void node_access_authenticate(struct node *n, uint64_t conn, struct bytes token)
{
    struct caller *caller = caller_of(n, conn);
    ASSERT(caller != &n->gate.hop); /* it isn't passed on */
    caller = caller != &n->gate.nobody ? caller : caller_make(n, conn);
    if (caller == NULL) {
        return;
    }
    const uint32_t before = caller->viewer.identity;
    credential_set_token(&caller->credential, token);
    identify(n, caller);
    /* Without an identity, it had no watches. */
    if (before != 0 && caller->viewer.identity != before) {
        review_watches(n, conn);
    }
}

/* --- one request ---------------------------------------------------------- */

bool node_access_is_closed(const struct node *n)
{
    return n->options.first.has_admin && access_rules(n->registry) == 0;
}

bool node_access_is_on(const struct node *n)
{
    return access_is_on(n->registry) || node_access_is_closed(n);
}

bool node_access_admits(struct node *n, uint64_t conn,
                        const Pb__ClientRequest *request)
{
    n->gate.now = caller_of(n, conn);
    if (node_access_is_closed(n) &&
        request->op_case != PB__CLIENT_REQUEST__OP_GET_STATUS) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_UNAVAILABLE, REASON_BEHIND,
                                       (int64_t)n->applied});
        return false;
    }
    const bool on = access_is_on(n->registry);
    /* A new leader may not have applied the entry that turned access control
     * on. Commands and reads notice that later, but these act at once. */
    const bool at_once =
        request->op_case == PB__CLIENT_REQUEST__OP_TRANSFER ||
        request->op_case == PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS ||
        request->op_case == PB__CLIENT_REQUEST__OP_GET_ACCESS;
    if ((at_once || (on && node_is_for_leader(request))) && !node_leads(n)) {
        answer_not_leader(n, conn, request->id);
        return false;
    }
    return !on || judge(n, conn, n->gate.now, request);
}

enum baton_status node_access_judge_relay(struct node *n, uint64_t conn,
                                          char out_why[REFUSAL_BYTES])
{
    if (!node_access_is_on(n)) {
        return BATON_OK;
    }
    const struct caller *caller = caller_of(n, conn);
    const uint32_t identity = caller->viewer.identity;
    const struct access_verdict verdict = {
        .status = BATON_NOT_ALLOWED,
        .reason = identity == 0 ? REASON_UNIDENTIFIED : REASON_VERB,
        .lacks = VERB_REGISTER,
        .namespace_name = codec_text(RELAYS_NAMESPACE)};
    /* A relay without a backplane needs only the second namespace. */
    if (identity != 0 &&
        ((access_verbs(n->registry, identity, verdict.namespace_name) |
          access_verbs(n->registry, identity, codec_text(CLAIMS_NAMESPACE))) &
         VERB_REGISTER) != 0) {
        return BATON_OK;
    }
    if (node_access_is_closed(n) || lags(n) || raft_leader(n->raft) == 0) {
        return BATON_UNAVAILABLE;
    }
    write_refusal(n, caller, &verdict, out_why);
    return verdict.status;
}

void node_access_admit_own(struct node *n, uint64_t conn)
{
    n->gate.now = caller_of(n, conn);
}

/* Our rules may be out of date, but the look-up's round brings any change, and
 * node_access_still() notices that. */
bool node_access_admits_lookup(struct node *n, uint64_t conn,
                               struct bytes namespace_key)
{
    struct caller *caller = caller_of(n, conn);
    const size_t key_n = namespace_key.n;
    ASSERT(key_n > 0 && key_n <= sizeof caller->readable);
    n->gate.now = caller;
    if (node_access_is_closed(n)) {
        return false;
    }
    if (!access_is_on(n->registry) ||
        (key_n == caller->readable_n &&
         memcmp(namespace_key.data, caller->readable, key_n) == 0)) {
        return true;
    }
    if (!access_reads(n->registry, caller->viewer.identity, namespace_key)) {
        return false;
    }
    memcpy(caller->readable, namespace_key.data, key_n);
    caller->readable_n = key_n;
    return true;
}

void node_access_actor(const struct node *n, char out[ACTOR_BYTES])
{
    const struct caller *caller = n->gate.now;
    out[0] = '\0';
    if (caller->viewer.identity != 0) {
        const char *name = access_name(n->registry, caller->viewer.identity);
        memcpy(out, name, strlen(name) + 1);
    } else if (!caller->credential.has_token &&
               caller->credential.certificate[0] != '\0') {
        (void)snprintf(out, ACTOR_BYTES, ACTOR_CERTIFICATE "%s",
                       caller->credential.certificate);
    }
}

void node_access_sign(const struct node *n, Pb__Command *command,
                      char actor[ACTOR_BYTES])
{
    struct caller *caller = n->gate.now;
    const bool signs = command->version >= COMMAND_VERSION_ACCESS;
    actor[0] = '\0';
    if (signs && (caller->viewer.identity != 0 ||
                  (op_of(command)->traits & OP_ROUTINE) == 0)) {
        node_access_actor(n, actor);
    }
    command->actor = actor;
    command->rules = signs ? n->gate.rules : 0;
    if (command->op_case == PB__COMMAND__OP_CHANGE_ACCESS) {
        Pb__ChangeAccess *change = command->change_access;
        change->caller_token_hash.data = caller->credential.token_hash;
        change->caller_token_hash.len =
            caller->credential.has_token ? TOKEN_HASH_BYTES : 0;
        change->caller_certificate = caller->credential.certificate;
    }
}

struct viewer node_access_viewer(const struct node *n)
{
    return n->gate.now->viewer;
}

bool node_access_still(const struct node *n, struct viewer viewer)
{
    return viewer.generation == n->gate.generation;
}

/* A series of changes may overtake requests for SERIES_MS. The pause after it
 * covers the backoff that those requests have reached by then, and the round
 * trips of the calls that a distant client has queued behind them. */
#define SERIES_MS     200u
#define SERIES_MAX_MS 2000u /* a later change begins a new series */
#define PAUSE_MS      1000u

void node_access_overtook(struct node *n)
{
    struct gate *gate = &n->gate;
    if (node_access_changes_wait(n)) {
        return;
    }
    if (gate->overtaking_ms == 0 ||
        n->now_ms > gate->overtaking_ms + SERIES_MAX_MS) {
        gate->overtaking_ms = n->now_ms;
    } else if (n->now_ms >= gate->overtaking_ms + SERIES_MS) {
        gate->overtaking_ms = 0;
        gate->pause_until_ms = n->now_ms + PAUSE_MS;
    }
}

bool node_access_changes_wait(const struct node *n)
{
    return n->now_ms < n->gate.pause_until_ms;
}

bool node_access_shows(const struct node *n, struct viewer viewer,
                       struct bytes namespace_name)
{
    ASSERT(node_access_still(n, viewer));
    return !node_access_is_on(n) ||
           access_reads(n->registry, viewer.identity, namespace_name);
}

void node_access_hide(const struct node *n, Pb__StatusResult *status)
{
    size_t kept_n = 0;
    for (size_t i = 0; i < status->n_batons; i++) {
        const char *scope = status->batons[i]->scope;
        const struct bytes name = {(const uint8_t *)scope, strcspn(scope, "/")};
        if (node_access_shows(n, n->gate.now->viewer, name)) {
            status->batons[kept_n++] = status->batons[i];
        }
    }
    status->batons_more += status->n_batons - kept_n;
    status->n_batons = kept_n;
}

void node_access_describe(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    static_assert(ARENA_ANSWER_BYTES >= ACCESS_PAGE_BYTES, "a page fits");
    Pb__ClientMessage m;
    Pb__AccessResult result;
    const bool lists =
        request->get_access->all && request->get_access->cursor == 0;
    if (lists && n->now_ms < n->gate.lists_ms) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_NONE, 0});
        return;
    }
    arena_reset(&n->answer);
    access_describe(n->registry, &n->gate.now->credential, request->get_access,
                    &n->answer, &result);
    if (lists) {
        /* It looked for strangers among all leases. */
        const uint64_t leases_n = registry_lease_index_max(n->registry);
        turn_charge(n, WORK_ROW, leases_n);
        n->gate.lists_ms =
            leases_n < LIST_LEASES_MANY ? 0 : n->now_ms + LIST_EVERY_MS;
    }
    turn_charge(n, WORK_LOOK, access_index_max(n->registry));
    result.without_secret = request->get_access->all && !n->options.has_secret;
    answer_init(n, &m, request->id);
    m.result_case = PB__CLIENT_MESSAGE__RESULT_ACCESS;
    m.access = &result;
    (void)answer_send(n, conn, &m);
}

/* --- the first rules ------------------------------------------------------ */

static ProtobufCBinaryData hash_if(bool wanted, const uint8_t *hash)
{
    return codec_binary((struct bytes){hash, wanted ? TOKEN_HASH_BYTES : 0});
}

void node_access_found(struct node *n)
{
    const struct node_first *first = &n->options.first;
    static_assert(sizeof first->admin == TOKEN_HASH_BYTES, "a hash");
    if (!node_access_is_closed(n) ||
        n->gate.founding.term == raft_term_now(n->raft) ||
        node_command_version(n) < COMMAND_VERSION_TENANTS) {
        return;
    }
    Pb__AccessGrant grant = PB__ACCESS_GRANT__INIT;
    Pb__AccessGrant claims = PB__ACCESS_GRANT__INIT;
    Pb__AccessGrant *grants[] = {&grant, &claims};
    claims.namespaces = answer_text(codec_text(CLAIMS_NAMESPACE));
    claims.verbs = VERB_POLICY;
    grant.namespaces = answer_text(codec_text("*"));
    grant.verbs =
        VERB_READ | VERB_REGISTER | VERB_LEAD | VERB_WRITE | VERB_PASS;
    /* An earlier generation may have revoked the first tokens. */
    const bool is_new = n->options.floor == 0;
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    change.change = PB__ACCESS_CHANGE__ACCESS_FOUND;
    change.admin_token_hash = hash_if(is_new, first->admin);
    change.token_hash = hash_if(is_new && first->has_relay, first->relay);
    change.name = answer_text(codec_text("relay"));
    change.grants = grants;
    change.n_grants = countof(grants);
    Pb__Command command = PB__COMMAND__INIT;
    command.version = node_command_version(n);
    command.proposer_term = raft_term_now(n->raft);
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = &change;
    if (node_propose_command(n, &command, &n->gate.founding.index) ==
        BATON_OK) {
        n->gate.founding.term = command.proposer_term;
    }
}

/* --- the way back --------------------------------------------------------- */

static enum baton_status propose_recovery(struct node *n,
                                          ProtobufCBinaryData token_hash)
{
    /* One entry at a time, however often the operator's program repeats. */
    if (n->gate.recovery.term == raft_term_now(n->raft) &&
        n->gate.recovery.index > n->applied) {
        return BATON_BUSY;
    }
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    change.change = PB__ACCESS_CHANGE__ACCESS_RECOVER;
    change.name = answer_text(codec_text(ACCESS_RECOVERY));
    change.token_hash = token_hash;
    Pb__Command command = PB__COMMAND__INIT;
    command.version = node_command_version(n);
    command.proposer_term = raft_term_now(n->raft);
    command.actor = answer_text(codec_text("socket:admin"));
    command.rules = n->gate.rules;
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = &change;
    if (command.version < COMMAND_VERSION_ACCESS) {
        return BATON_UNSUPPORTED;
    }
    if (node_pending_has_space(n) &&
        node_propose_command(n, &command, &n->gate.recovery.index) ==
            BATON_OK) {
        n->gate.recovery.term = command.proposer_term;
    }
    return BATON_BUSY;
}

void node_access_recover(struct node *n, const Pb__RecoverAccess *request,
                         Pb__AdminReply *out)
{
    struct credential credential;
    credential_of(request->token_hash, "", &credential);
    const uint32_t identity = access_identify(n->registry, &credential);
    const raft_id leader = raft_leader(n->raft);
    enum baton_status status = BATON_OK;
    uint32_t reason = REASON_NONE;
    if (!credential.has_token) {
        status = BATON_INVALID;
        reason = REASON_CREDENTIAL;
    } else if (identity != 0) {
        const char *name = access_name(n->registry, identity);
        status = strcmp(name, ACCESS_RECOVERY) == 0 ? BATON_OK : BATON_CONFLICT;
        reason = REASON_CREDENTIAL_TAKEN;
    } else if (node_leads(n) && node_access_is_closed(n)) {
        /* Its entry would count as rules, and leave access control off. */
        status = BATON_BUSY;
    } else if (node_leads(n) && !n->quarantined && !n->stopping) {
        status = propose_recovery(n, request->token_hash);
        reason = status == BATON_UNSUPPORTED ? REASON_UPGRADE : REASON_NONE;
    } else {
        const bool elsewhere = leader != 0 && leader != n->options.id;
        status = elsewhere ? BATON_NOT_LEADER : BATON_NO_QUORUM;
    }
    arena_reset(&n->answer);
    out->status = (Pb__Status)status;
    out->message = arena_alloc(&n->answer, REFUSAL_BYTES);
    ASSERT(out->message != NULL);
    (void)status_text(status, reason, COMMAND_VERSION_ACCESS, out->message,
                      REFUSAL_BYTES);
    if (status == BATON_NOT_LEADER) {
        (void)snprintf(out->message, REFUSAL_BYTES,
                       "node %u isn't the Raft leader: run this on the machine "
                       "of node %u",
                       n->options.id, leader);
    }
}
