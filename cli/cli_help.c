/* cli_help.c - the table of verbs, their groups, and `baton help`. To add a
 * verb, add a row to cli_verbs, its name to one group, and its text to
 * cli/help/. */
#include <string.h>

#include "cli/cli.h"
#include "cli/help/help_texts.h"
#include "util/text/utf8.h"

#define HELP_COLUMNS 80
#define USAGE_INDENT 11

const struct verb cli_verbs[] = {
    {"dev",
     "[--nodes 3] [--data DIR] [--port-offset N | --free-ports] [--test] "
     "[--container] [--demo DIR] [--web DIR]",
     "Run a local cluster and the demo, for development", cli_dev_help,
     cli_dev},
    {"status", "[--live | --wait TIME]",
     "Show the cluster's nodes, alarms and current leaders", cli_status_help,
     cli_status},
    {"leader", "NS/G [D] [--role NAME] [--stale]",
     "Show the current leader of a group or device", cli_leader_help,
     cli_leader},
    {"why", "NS/G [--role NAME] [--at TIME | --since TIME]",
     "Show who led in the past, and why the leader changed", cli_why_help,
     cli_why},
    {"elect",
     "NS/G [--wait D] [--max-run D] [--stop-timeout D] [--role NAME] "
     "[--slots N [--pool NAME]] "
     "[--partitions N [--weight N] [--retry] [--repartition]] [--feature "
     "NAME]... [--tab NAME] [--ttl 10s] -- COMMAND...",
     "Run a command while holding a distributed lock", cli_elect_help,
     cli_elect},
    {"once",
     "NS/JOB [KEY] [@PERIOD] [--time-zone NAME] [--max-run D] [--attempts 3] "
     "[--backoff 5s] [--skip] [--skip-busy] [--wait D] [--stop-timeout D] "
     "[--ttl 10s] -- COMMAND...",
     "Run a job on one of many machines, once per period or key", cli_once_help,
     cli_once},
    {"sessions", "[NS[/G]] [--contenders] [--role NAME] [--stale]",
     "List the connected browser tabs and workers", cli_sessions_help,
     cli_sessions},
    {"explain", "NS/G [D] [--role NAME] [--stale]",
     "Show how each candidate's election score is calculated", cli_explain_help,
     cli_explain},
    {"verify", "NS/G [D] [--role NAME] EPOCH [--stale]",
     "Check whether a fencing token belongs to the current leader",
     cli_verify_help, cli_verify},
    {"watch", "[NS[/G]] [--role NAME] [--from REVISION]",
     "Stream changes to sessions and leaders as they happen", cli_watch_help,
     cli_watch},
    {"events", "[NS[/G]] [--role NAME] --from R [--to R]",
     "Print past changes to sessions and leaders", cli_events_help, cli_events},
    {"handoff", "NS/G [D] [--role NAME] --to SESSION",
     "Move leadership gracefully to another session", cli_handoff_help,
     cli_handoff},
    {"demote", "NS/G [D] [--role NAME] --reason TEXT",
     "Replace a leader immediately, without its cooperation", cli_demote_help,
     cli_demote},
    {"resign", "NS/G [D] [--role NAME] EPOCH",
     "Give up leadership on behalf of the current leader", cli_resign_help,
     cli_resign},
    {"session",
     "open --group NS/G --device D --tab T [--cap K=V,...] [--feature NAME]... "
     "[--observer] [--ttl "
     "10s]",
     "Join an election from the terminal, as a browser tab would",
     cli_session_help, cli_session},
    {"jobs", "NS[/JOB] [--retire]", "Show the recent runs of jobs",
     cli_jobs_help, cli_jobs},
    {"slots", "NS/G --slots N [--pool NAME]",
     "Show which worker holds each slot of a pool", cli_slots_help, cli_slots},
    {"partitions", "NS/G", "Show which worker owns each partition",
     cli_partitions_help, cli_partitions},
    {"save", "",
     "Save a job's progress, from inside `baton elect` or `baton once`",
     cli_save_help, cli_save_progress},
    {"publish", "JSON",
     "Publish a value as the leader, from inside `baton elect`",
     cli_publish_help, cli_publish},
    {"state", "get|set|delete|watch|history|restore NS/G [KEY] ...",
     "Read and write a group's shared state", cli_state_help, cli_state},
    {"revoke", "NS/G [--device D] [--ttl 30d] [--lift]",
     "Log a user out by revoking their existing tokens", cli_revoke_help,
     cli_revoke},
    {"forget", "NS/G | NS [--yes]",
     "Permanently erase a user, job, room or namespace", cli_forget_help,
     cli_forget},
    {"policy", "get NS | set NS FILE | list [--stale] | fields",
     "Show or change a namespace's election rules and limits", cli_policy_help,
     cli_policy},
    {"namespaces", "[--stale]",
     "List all namespaces with their usage and limits", cli_namespaces_help,
     cli_namespaces},
    {"usage", "NS [--stale]",
     "Show one namespace's usage, limits and largest groups", cli_usage_help,
     cli_usage_of},
    {"quota", "set NS NAME=VALUE...", "Set the quotas of a namespace",
     cli_quota_help, cli_quota},
    {"limits", "[set NAME=VALUE...]", "Show or change the cluster-wide limits",
     cli_limits_help, cli_limits},
    {"health", "[--wait [TIME]]",
     "Check whether the cluster can survive losing a node", cli_health_help,
     cli_health},
    {"doctor", "[--skip NAME,...]",
     "Find problems in a running cluster, and suggest fixes", cli_doctor_help,
     cli_doctor},
    {"top", "", "Show a live dashboard of the cluster in the terminal",
     cli_top_help, cli_top},
    {"probe",
     "URL (--secret-file F [--namespace NS] | --token-file F | --token T) "
     "[--user U] [--origin O] [--hold 70s | --listen HOST:PORT]",
     "Test a relay end to end, as a browser would", cli_probe_help, cli_probe},
    {"admin",
     "status | metrics [--deprecated] | log-level [LEVEL] [--socket PATH]",
     "Inspect the node on this machine through its admin socket",
     cli_admin_help, cli_admin},
    {"bench",
     "open|renew|leader|watch|churn [--clients N] [--total N] [--pipeline N]",
     "Measure the cluster's throughput and latency", cli_bench_help, cli_bench},
    {"init",
     "--nodes HOST,... [--relays HOST,...] [--cluster NAME] [--dir DIR] "
     "[OPTION]...",
     "Generate the configuration for a new, secure cluster", cli_init_help,
     cli_init},
    {"context", "list | add NAME [FOLDER] | use NAME | show | remove NAME",
     "Save and switch between connection settings for clusters",
     cli_context_help, cli_context},
    {"auth", "ACTION [NAME] [OPTION]...",
     "Manage access control: identities, roles and tokens", cli_auth_help,
     cli_auth},
    {"cert", "issue KIND NAME | renew [FOLDER]... | rotate | retire",
     "Issue and renew TLS certificates, or rotate the CA", cli_cert_help,
     cli_cert},
    {"setup", "grow HOST,... | join NODE... | rekey | sync | verify PATH",
     "Add nodes, rotate the data key or test a backup, after `init`",
     cli_setup_help, cli_setup},
    {"member",
     "list | add NODE --peer HOST:PORT --client HOST:PORT [--http HOST:PORT] | "
     "promote NODE | remove NODE | replace NODE [--client HOST:PORT]",
     "List, add, remove or replace the cluster's nodes", cli_member_help,
     cli_member},
    {"snapshot",
     "save FILE [--stale] | verify FILE | restore FILE --config CONF "
     "[OPTION]...",
     "Save, verify or restore a backup", cli_snapshot_help, cli_snapshot},
    {"transfer", "NODE", "Make another node the Raft leader", cli_transfer_help,
     cli_transfer},
    {"clusters", "[set MAP [--force]]",
     "Show or change which cluster serves each namespace", cli_clusters_help,
     cli_clusters},
    {NULL, NULL, NULL, NULL, NULL},
};

const struct verb_group cli_verb_groups[] = {
    {"Common commands", {"dev", "status", "leader", "why", "elect", "once"}},
    {"Inspect elections", {"sessions", "explain", "verify", "watch", "events"}},
    {"Change who leads", {"handoff", "demote", "resign", "session"}},
    {"Work with jobs and workers",
     {"jobs", "slots", "partitions", "save", "publish"}},
    {"Manage users and their data", {"state", "revoke", "forget"}},
    {"Configure namespaces and limits",
     {"policy", "namespaces", "usage", "quota", "limits"}},
    {"Monitor and troubleshoot a cluster",
     {"health", "doctor", "top", "probe", "admin", "bench"}},
    {"Set up and secure a cluster",
     {"init", "context", "auth", "cert", "setup"}},
    {"Maintain and scale a cluster",
     {"member", "snapshot", "transfer", "clusters"}},
    {NULL, {NULL}},
};

/* What `baton help` prints after the groups. */
static const char overview[] =
    "Learn more:\n"
    "  help        Show a command's options, as in `baton help elect`\n"
    "\n"
    "Arguments:\n"
    "  NS    A namespace: one app or tenant, such as acme.\n"
    "  NS/G  A group, in which browser tabs or workers elect a leader. It is\n"
    "        usually a user or a job, such as acme/alice.\n"
    "  D     After NS/G, one of the group's devices, such as laptop.\n"
    "\n"
    "Options:\n"
    "  --json          Print one JSON object per line. IDs are strings, and\n"
    "                  the names of time fields end in _ms.\n"
    "  --timeout TIME  Time limit for each request. Default: 5s\n"
    "  --room NAME     Select a room (a group that several users share), as\n"
    "                  in `baton leader acme --room board-7`.\n"
    "  --role NAME     Select a named role: a separate election within a\n"
    "                  group or device, such as lead(\"sync\") in a browser.\n"
    "                  Put this option after the verb.\n"
    "\n"
    "Connection options:\n"
    "  --context NAME       Use saved connection settings (see\n"
    "                       `baton help context`). A NAME that contains / is\n"
    "                       a path. Default: $BATON_CONTEXT, or the current\n"
    "                       context\n"
    "  --endpoints LIST     Node addresses, as HOST:PORT,...\n"
    "                       Default: $BATON_ENDPOINTS, the context's\n"
    "                       addresses, or 127.0.0.1:7201 to 7203\n"
    "  --token-file FILE    Your token, if the cluster uses access control.\n"
    "                       Default: $BATON_TOKEN_FILE\n"
    "  --tls-ca FILE        The cluster's CA certificate (PEM), if the\n"
    "                       cluster uses TLS. Default: $BATON_TLS_CA\n"
    "  --tls-cert-key FILE  Your certificate and private key (PEM).\n"
    "                       Default: $BATON_TLS_CERT_KEY\n"
    "  --tls-cert FILE      Your certificate, if the key is in a separate\n"
    "                       file. Default: $BATON_TLS_CERT\n"
    "  --tls-key FILE       The private key for --tls-cert.\n"
    "                       Default: $BATON_TLS_KEY\n"
    "  --cluster-of NS      With several clusters, use the one that serves\n"
    "                       NS. This is for commands that take no namespace,\n"
    "                       such as status.\n"
    "  --cluster-map MAP    A local copy of the map that assigns namespaces\n"
    "                       to clusters (see `baton help clusters`).\n"
    "                       Default: $BATON_CLUSTER_MAP\n"
    "\n"
    "Exit codes:\n"
    "  0   Success.\n"
    "  1   The arguments are invalid.\n"
    "  2   The leader, session or key doesn't exist.\n"
    "  3   The cluster has no majority, or no node responded in time.\n"
    "  4   The request was rejected, for example because of an outdated\n"
    "      fencing token, an expired lease, a missing permission or a\n"
    "      conflict.\n"
    "  75  Someone else holds the lock.\n";

const struct verb *cli_find_verb(const char *name)
{
    for (const struct verb *v = cli_verbs; v->name != NULL; v++) {
        if (strcmp(v->name, name) == 0) {
            return v;
        }
    }
    return NULL;
}

static void help_all(void)
{
    (void)printf(
        "baton - leader election and session coordination\n\n"
        "usage: baton [--endpoints HOST:PORT,...] [--json] [--timeout 5s] "
        "VERB ...\n");
    for (const struct verb_group *g = cli_verb_groups; g->title != NULL; g++) {
        (void)printf("\n%s:\n", g->title);
        for (size_t i = 0; i < countof(g->names) && g->names[i] != NULL; i++) {
            const struct verb *v = cli_find_verb(g->names[i]);
            ASSERT(v != NULL);
            (void)printf("  %-10s  %s\n", v->name, v->summary);
        }
    }
    (void)printf("\n%s", overview);
}

/* Returns the length of the first part of a usage that must stay on one line,
 * such as an option with its value. */
static int unbreakable(const char *form)
{
    int depth = 0;
    int n = 0;
    for (; form[n] != 0; n++) {
        depth += (form[n] == '[') - (form[n] == ']');
        if (depth == 0 && form[n] == ' ' &&
            strchr("[(|-", form[n + 1]) != NULL) {
            break;
        }
    }
    return n;
}

static void print_usage(const struct verb *v)
{
    int column = printf("usage: baton %s", v->name);
    for (const char *at = v->form; *at != 0; at += strspn(at, " ")) {
        const int n = unbreakable(at);
        if (column + 1 + n > HELP_COLUMNS) {
            (void)printf("\n%*s", USAGE_INDENT, "");
            column = USAGE_INDENT;
        }
        column += printf(" %.*s", n, at);
        at += n;
    }
    (void)printf("\n");
}

int cli_help(const char *name)
{
    if (name == NULL) {
        help_all();
        return CLI_DONE;
    }
    const struct verb *v = cli_find_verb(name);
    if (v == NULL) {
        char shown[256];
        utf8_show(codec_text(name), shown, sizeof shown);
        (void)fprintf(
            stderr, "baton: there is no verb \"%s\": see baton help\n", shown);
        return CLI_USAGE;
    }
    print_usage(v);
    (void)printf("\n%s.\n\n%s", v->summary, v->help);
    return CLI_DONE;
}
