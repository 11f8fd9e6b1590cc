#include <string.h>

#include "cli/cli.h"
#include "util/text/utf8.h"

const struct verb cli_verbs[] = {
    {"dev",
     "[--nodes 3] [--data DIR] [--port-offset N | --free-ports] [--test] "
     "[--container] [--demo DIR] [--web DIR]",
     "runs Baton and its demo on this machine, for development",
     "Starts a node and a relay on loopback, and prints a token and the lines\n"
     "for a page; with --json, one line. Ctrl-C stops them. The data stays.\n"
     "\n"
     "  --nodes        1, or 3: a cluster with two relays, and its own data\n"
     "  --data         the folder for data, logs and the secret; .baton\n"
     "  --port-offset  moves all ports, 7101 to 7602, by this number\n"
     "  --free-ports   chooses ports that are free\n"
     "  --test         free ports and a temporary folder; ends with its input\n"
     "  --container    listens at all addresses, for a container's ports\n"
     "  --demo         a folder with your own pages, in place of the demo\n"
     "  --web          the folder with the browser's library\n"
     "\n"
     "  baton dev\n"
     "  baton dev --nodes 3\n",
     cli_dev},
    {"status", "[--live | --wait TIME]",
     "shows the cluster's nodes, alarms and leaders",
     "Asks all endpoints, and the members that they name. A node that doesn't\n"
     "answer is listed as unreachable, with the number - (in JSON null) if no\n"
     "leader knows whose address that is. Shows up to 20 held batons and "
     "counts\n"
     "the others (in JSON batons_more); baton sessions NS lists all.\n"
     "\n"
     "A node that still runs after baton member remove has the role removed.\n"
     "\n"
     "The verdict is that of baton top. In JSON, health is healthy, degraded,\n"
     "needs_attention, no_leader or no_answer.\n"
     "\n"
     "  --live    refreshes the table twice a second until Ctrl-C\n"
     "  --wait    waits up to TIME until the cluster is healthy; 0 looks "
     "once.\n"
     "            Exit code 4: it has a leader, but isn't healthy\n"
     "\n"
     "  baton status\n"
     "  baton --json status | jq '.nodes[] | select(.role == \"leader\").id'\n",
     cli_status},
    {"health", "[--wait [TIME]]", "says whether any one node may fail",
     "Exit code 0: the cluster survives the loss of any one node; 4: it has a\n"
     "leader, but may not; 3: it has none. Each reason comes with what to do.\n"
     "\n"
     "  --wait    waits until it does, up to TIME; default: 5m\n"
     "\n"
     "  baton health --wait && ssh 10.0.0.1 systemctl restart batond\n",
     cli_health},
    {"doctor", "[--skip NAME,...]", "finds risks in a running cluster",
     "Examines members, versions, clocks, certificates, disks, limits, "
     "backups\n"
     "and settings, and says what to do. It changes nothing. Exit code 0: no\n"
     "findings, or only notes about users' apps and past events; 4: other\n"
     "findings; 3: no leader. For a stopped node, use batond doctor.\n"
     "\n"
     "  --skip    accepts the findings of these names\n"
     "\n"
     "  baton doctor --skip no_tls,http_open\n",
     cli_doctor},
    {"probe",
     "URL (--secret-file F [--namespace NS] | --token-file F | --token T) "
     "[--user U] [--origin O] [--hold 70s | --listen HOST:PORT]",
     "does what a page does, through the public address",
     "Connects, leads, writes a key, hears that on a second connection, and\n"
     "deletes the key, all within --timeout. It names the step that failed,\n"
     "and the likely cause. Exit code 0: all worked; 4: a step failed.\n"
     "\n"
     "  --secret-file  the relays' secret, to sign a token\n"
     "  --namespace    of that token; default: baton-probe\n"
     "  --token-file   or --token: instead, a page's token\n"
     "  --user         the token's user; default: baton-probe\n"
     "  --origin       of your pages; default: that of URL\n"
     "  --tls-ca       instead of the system's authorities\n"
     "  --hold         then stays connected, to find a proxy's time-out\n"
     "  --listen       runs on, and probes for each request for /metrics\n"
     "\n"
     "  baton probe wss://app.example/ws --token-file probe.jwt\n",
     cli_probe},
    {"top", "", "shows the cluster live, like the page of a node",
     "Shows the nodes with their lag, alarms, charts of the last hour, Raft\n"
     "elections, false claims, leaders and the latest events. A red bar marks "
     "a\n"
     "time without a leader. It works without a majority, too. q ends it.\n"
     "\n"
     "If the output isn't a terminal, it prints one plain frame, or with "
     "--json\n"
     "the overview. Exit code 3: there is no leader then.\n"
     "\n"
     "  baton top\n"
     "  baton top > incident.txt\n",
     cli_top},
    {"session",
     "open --group NS/G --device D --tab T [--cap K=V,...] [--feature NAME]... "
     "[--observer] [--ttl "
     "10s]",
     "opens a session, keeps it, and prints its roles",
     "Stays in the foreground and renews the session's lease. Prints a line "
     "when\n"
     "the session opens, changes its role, or closes.\n"
     "\n"
     "Ctrl-C or SIGTERM closes the session, and its backup takes over. So does "
     "the\n"
     "end of the program that started it: a script, a shell, its terminal. To\n"
     "prevent that, start it with nohup or setsid, or as a service. After "
     "SIGKILL,\n"
     "the session expires with its lease.\n"
     "\n"
     "If another session has the name, this one waits for its end.\n"
     "\n"
     "  --cap       what it reports about itself: battery=0..100, "
     "charging=0|1,\n"
     "              kind=desktop|laptop|tablet|phone|server,\n"
     "              network=ethernet|wifi|4g|3g|slow|none, rtt_ms, "
     "visible=0|1,\n"
     "              cores, memory_mb, priority=-100..100\n"
     "  --feature   a capability of your own, such as print; up to 16. The\n"
     "              policy's feature_weights give points for them\n"
     "  --observer  never leads\n"
     "  --ttl       TTL of the lease, 1s to 10m\n"
     "\n"
     "  baton session open --group acme/alice --device laptop --tab tab-1 "
     "--cap battery=80,charging=1\n",
     cli_session},
    {"sessions", "[NS[/G]] [--contenders] [--role NAME] [--stale]",
     "lists sessions",
     "  --contenders  those that contend for the group's roles and slots\n"
     "  --role    only those that contend for a role of this name\n"
     "  --stale   the state of any node, also without a majority; its age is "
     "on stderr\n"
     "\n"
     "  baton sessions acme/alice\n",
     cli_sessions},
    {"leader", "NS/G [D] [--role NAME] [--stale]",
     "shows the leader of a group or device",
     "A majority confirms the answer after your request. Exit code 2: nobody "
     "leads.\n"
     "\n"
     "  --stale   the state of any node, also without a majority; its age is "
     "on stderr\n"
     "\n"
     "  baton leader acme/alice\n"
     "  baton leader acme/alice --role sync\n"
     "  baton leader acme/alice laptop --stale\n",
     cli_leader},
    {"explain", "NS/G [D] [--role NAME] [--stale]",
     "shows each candidate's score in parts",
     "Each part is a capability's value, times its weight in the policy "
     "(baton\n"
     "policy get). ? marks a capability that a session doesn't report: it "
     "gives 0\n"
     "points.\n"
     "\n"
     "  baton explain acme/alice laptop\n",
     cli_explain},
    {"why", "NS/G [--role NAME] [--at TIME | --since TIME]",
     "tells who led, and why that changed",
     "Tells the past of a user, job or room: who connected and how, who led, "
     "why each\n"
     "session and term ended, and why the successor won. Times are local "
     "(TZ).\n"
     "Exit code 2: the group had no session then; 4: that time is no longer "
     "kept.\n"
     "\n"
     "  --at TIME      who led then, and the changes within five minutes of "
     "it\n"
     "  --since TIME   all changes from then on; default 1h\n"
     "  --role NAME    only the leaders of this named role\n"
     "\n"
     "TIME is like 14:02, \"yesterday 9:30\", 2027-01-31T14:02:07Z, a Unix "
     "timestamp,\n"
     "or an age: 90m, -1h, \"2 days ago\".\n"
     "\n"
     "  baton why acme/alice --at 14:02\n"
     "  baton why acme --room board-7 --since 2d\n",
     cli_why},
    {"verify", "NS/G [D] [--role NAME] EPOCH [--stale]",
     "checks whether an epoch is the current one",
     "Exit code 0: it is; 4: it isn't. Prints the current epoch in both cases, "
     "0 if\n"
     "nobody leads or the group doesn't exist.\n"
     "\n"
     "  --stale   the state of any node, also without a majority\n"
     "\n"
     "  baton verify acme/alice 1042 || stop_writing\n",
     cli_verify},
    {"watch", "[NS[/G]] [--role NAME] [--from REVISION]",
     "prints the state, then each event",
     "Prints events in the order of revisions until Ctrl-C. If a node fails, "
     "it\n"
     "continues at another one without a gap or a duplicate.\n"
     "\n"
     "  --from    starts with the events of that revision, without the state\n"
     "\n"
     "  baton watch acme/alice\n"
     "  baton --json watch acme --from 1042\n",
     cli_watch},
    {"events", "[NS[/G]] [--role NAME] --from R [--to R]", "prints past events",
     "Prints the lines of watch with reasons and times, from one node's "
     "history.\n"
     "stderr says when that node last heard from a leader. Exit code 4: the "
     "cluster\n"
     "no longer keeps revision R. baton why tells the same in sentences.\n"
     "\n"
     "  baton events acme/alice --from 1 --to 2000\n",
     cli_events},
    {"handoff", "NS/G [D] [--role NAME] --to SESSION",
     "passes the baton to a session",
     "The successor accepts, the holder stops and hands over, and the "
     "successor leads.\n"
     "Waits for the end and prints it. Exit code 4: the successor declined or "
     "didn't\n"
     "answer, or another change came first.\n"
     "\n"
     "  baton handoff acme/alice laptop --to 1057\n",
     cli_handoff},
    {"resign", "NS/G [D] [--role NAME] EPOCH",
     "gives up the baton of that epoch",
     "Refused if the epoch isn't the current one.\n"
     "\n"
     "  baton resign acme/alice laptop 1042\n",
     cli_resign},
    {"demote", "NS/G [D] [--role NAME] --reason TEXT",
     "takes the baton from its holder",
     "The backup leads at once. Refused if no other session can lead.\n"
     "\n"
     "  baton demote acme/alice laptop --reason 'does not answer'\n",
     cli_demote},
    {"policy", "get NS | set NS FILE | list [--stale] | fields",
     "reads or sets weights, margins, times and limits",
     "The policy is JSON. FILE - is standard input. An unknown field, a wrong "
     "type or a\n"
     "value out of range refuses the whole policy; the message names the "
     "field. A\n"
     "missing field gets its default.\n"
     "\n"
     "fields shows each field with its default, range and meaning.\n"
     "\n"
     "list shows the namespaces whose policy was set, oldest first, with the "
     "revision\n"
     "of that change and what differs from the defaults; with --json, each "
     "whole policy.\n"
     "\n"
     "  --stale   list: from any node, also without a majority\n"
     "\n"
     "  baton policy list\n"
     "  baton policy get acme > acme.json\n"
     "  baton policy set acme acme.json\n"
     "  echo '{\"weights\": {\"battery\": 2}, \"margin\": 50}' | baton policy "
     "set acme -\n",
     cli_policy},
    {"state", "get|set|delete|watch|history|restore NS/G [KEY] ...",
     "reads and writes a group's shared state",
     "  get NS/G [KEY]             prints the value; without KEY, lists all "
     "keys\n"
     "  set NS/G KEY VALUE         VALUE - is standard input, byte for byte\n"
     "  delete NS/G KEY            its older versions stay\n"
     "  watch NS/G [KEY]           prints the keys, then each change, until "
     "Ctrl-C\n"
     "  history NS/G [KEY]         lists the kept versions, oldest first\n"
     "  restore NS/G KEY REVISION  writes that version's value again\n"
     "\n"
     "The keys need no session. The policy has their limits (baton help "
     "policy).\n"
     "Pages store JSON: their baton.state(\"prefs\").get(\"theme\") reads the "
     "key\n"
     "prefs/theme. In --json, a value is a string, or value_hex if it isn't "
     "UTF-8.\n"
     "Put -- before a KEY or VALUE that begins with -. Exit code 2: no such "
     "key;\n"
     "4: a condition or a limit refused the write.\n"
     "\n"
     "  --prefix         get, watch, history: all keys that begin with KEY\n"
     "  --stale          get, history: from any node, also without a majority\n"
     "  --if-revision R  writes only if the key has this revision; 0: is "
     "absent\n"
     "  --epoch E        writes only while the group is led under this epoch\n"
     "  --fence SCOPE    the scope of --epoch instead, such as $BATON_SCOPE\n"
     "  --role NAME      --epoch is that of the group's named role\n"
     "  --leader-only    from now on, the key takes only writes with --epoch\n"
     "  --ttl 30d        the key expires after this time; ms, s, m, h or d\n"
     "  --writer NAME    shown with the version; default: baton\n"
     "\n"
     "  baton state set acme/alice prefs/theme '\"dark\"'\n"
     "  baton state get acme/alice prefs/ --prefix\n"
     "  baton state set jobs/nightly cursor - --epoch $BATON_EPOCH < "
     "cursor.json\n",
     cli_state},
    {"forget", "NS/G | NS [--yes]",
     "erases a group or a namespace, with its names",
     "Closes the group's sessions, also in slots, and ends its reservations.\n"
     "Deletes its keys with all versions and its kept messages, and removes\n"
     "its names from the history. You can't undo it. The event\n"
     "group_forgotten stays, with the SHA-256 of NS/G instead of the name.\n"
     "\n"
     "A user also leaves all rooms and their history, and loses the "
     "admissions.\n"
     "The user's kept messages there go. Values stay, without their writer.\n"
     "\n"
     "With NS alone, it erases all groups and the policy, and for an admin "
     "the\n"
     "quota. It asks first, shows its progress, and waits until the end.\n"
     "\n"
     "  --yes   doesn't ask\n"
     "\n"
     "The user's tokens stay valid, so a client may open a new session. baton\n"
     "revoke prevents that, before or after this command.\n"
     "The manual (erasing.md) says what stays on the disks, and for how "
     "long.\n"
     "\n"
     "  baton forget acme/alice\n"
     "  baton forget acme --room board-7\n"
     "  baton forget acme\n"
     "  baton events acme/alice --from 1\n",
     cli_forget},
    {"revoke", "NS/G [--device D] [--ttl 30d] [--lift]",
     "makes all relays refuse the tokens that a user has now",
     "Every relay refuses the user's tokens that were issued until now, and\n"
     "closes their connections within a second. The command takes up to a\n"
     "second; tokens that are issued afterwards work, if they have `iat`.\n"
     "Without that claim, they are refused while the revocation lasts.\n"
     "\n"
     "  --device   only that device's tokens. Tokens without `dev` fit any\n"
     "             device, so the user's other devices must renew those, too\n"
     "  --ttl      how long the revocation lasts, 1s to 3650d; default 30d.\n"
     "             Give at least the lifetime of your tokens\n"
     "  --lift     ends the revocation of the user, or of that device. Old\n"
     "             tokens that haven't expired work again\n"
     "\n"
     "  baton revoke acme/alice\n"
     "  baton revoke acme/alice --device phone --ttl 1h\n"
     "  baton revoke acme/alice --lift\n",
     cli_revoke},
    {"elect",
     "NS/G [--wait D] [--max-run D] [--stop-timeout D] [--role NAME] "
     "[--slots N [--pool NAME]] "
     "[--partitions N [--weight N] [--retry] [--repartition]] [--feature "
     "NAME]... [--tab NAME] [--ttl 10s] -- COMMAND...",
     "runs COMMAND only while it leads",
     "Waits until it leads the group, with a device of its own, and starts "
     "COMMAND with\n"
     "BATON_EPOCH and BATON_SCOPE set. Exits with COMMAND's code, or 128 + "
     "signal.\n"
     "Options after -- belong to COMMAND. The file BATON_STATE_FILE has the\n"
     "predecessor's state, and the successor gets what COMMAND leaves in it.\n"
     "\n"
     "  --wait     waits at most this long, even if the cluster is down; 0\n"
     "             only tries. Exit code 75: another session holds the\n"
     "             baton. 3: the cluster is still unreachable\n"
     "  --max-run  stops COMMAND after this time, and exits with 124\n"
     "  --stop-timeout  COMMAND's time from SIGTERM to SIGKILL at a hand-off\n"
     "             or --max-run, and its children's time to finish\n"
     "  --role     waits for the group's named role, beside its pages\n"
     "  --slots    up to N workers run at once, 1 to 256; give all the same N. "
     "Each\n"
     "             waits for a slot instead of the group's baton. COMMAND also "
     "gets\n"
     "             BATON_SLOT, from 0; BATON_SCOPE and BATON_EPOCH are the "
     "slot's\n"
     "  --pool     one of the group's pools, as pages name it in lead(); "
     "default: slots\n"
     "  --feature  as in baton session open\n"
     "  --retry    a partition's COMMAND that fails starts again, with a "
     "backoff\n"
     "  --repartition  waits until all workers with another N have ended\n"
     "\n"
     "With --partitions, all workers share N partitions, 1 to 4096; give all "
     "the same N.\n"
     "Shares follow --weight, 1 to 1000; the default is 1. COMMAND runs once "
     "for each\n"
     "partition that this worker holds, without the keyboard. It also gets\n"
     "BATON_PARTITION, from 0, and BATON_PARTITIONS; BATON_SCOPE and "
     "BATON_EPOCH are the\n"
     "partition's. "
     "If one COMMAND exits by itself, baton elect ends the others "
     "and exits.\n"
     "A worker with --tab keeps its partitions if it restarts on this host "
     "within the\n"
     "grace, 5 s by default.\n"
     "\n"
     "Before the right to lead ends, COMMAND's process group gets SIGTERM, and "
     "then all\n"
     "its descendants get SIGKILL. After COMMAND has exited with 0, its\n"
     "children have 10 s to finish under the lock. Then they are killed.\n"
     "\n"
     "In a terminal, COMMAND has the keyboard, and Ctrl-C, Ctrl-Z, fg and bg "
     "work as\n"
     "usual. A stopped job doesn't renew its lease. Resume it before the time "
     "on stderr,\n"
     "or it loses the baton and COMMAND ends.\n"
     "\n"
     "--tab names the candidate; the default is elect-PID. If another "
     "candidate on this\n"
     "host has the name, baton elect waits until that one ends, or until its "
     "lease does.\n"
     "\n"
     "A guard process (elect-guard) ends COMMAND if baton elect is stopped "
     "(SIGSTOP) or\n"
     "killed (SIGKILL). If the guard is killed, baton elect ends COMMAND and "
     "exits with\n"
     "137. These cases aren't covered:\n"
     "  - Both are killed at once, or the guard is stopped and elect is "
     "killed: COMMAND\n"
     "    ends, but perhaps not its descendants.\n"
     "  - Processes of another user (sudo), and processes that other programs "
     "start for\n"
     "    COMMAND (systemd-run, at, docker).\n"
     "\n"
     "  baton elect jobs/scheduler -- ./schedule\n"
     "  baton elect jobs/migration --wait 0 -- ./migrate\n"
     "  baton elect jobs/video --slots 5 -- ./encode\n"
     "  baton elect jobs/mail --partitions 64 --retry -- ./deliver\n",
     cli_elect},
    {"once",
     "NS/JOB [KEY] [@PERIOD] [--time-zone NAME] [--max-run D] [--attempts 3] "
     "[--backoff 5s] [--skip] [--skip-busy] [--wait D] [--stop-timeout D] "
     "[--ttl 10s] -- COMMAND...",
     "runs COMMAND on one machine, once for each period or key",
     "Start it on all machines, from any scheduler. One runs COMMAND, and the\n"
     "others wait. If COMMAND fails, is interrupted or its machine dies, the\n"
     "next one tries. Once it has finished, all callers exit with 0.\n"
     "Exit code 4: the key has no attempt left, or COMMAND was cut short.\n"
     "\n"
     "A KEY such as v42 runs only once. A period such as @5m, @1h or @1d runs\n"
     "once in each period, by this machine's clock. If you give both, the\n"
     "period only decides when the job is overdue.\n"
     "\n"
     "COMMAND runs as under baton elect, which explains the other options.\n"
     "It also gets BATON_JOB_KEY and BATON_JOB_ATTEMPT.\n"
     "\n"
     "  --time-zone  the scheduler's time zone, such as Europe/London\n"
     "  --attempts   for one key, by all machines; raise it to rerun a key\n"
     "  --backoff    the pause after a failure, which doubles up to 1m; 0: "
     "none\n"
     "  --skip       exits with 0 if this key is running elsewhere\n"
     "  --skip-busy  exits with 0 if any key of the job is running\n"
     "  --key KEY    for older scripts: like KEY, but an interrupted COMMAND\n"
     "               that exits with 0 counts as finished\n"
     "  --every D    for older scripts: like @PERIOD, with the same risk\n"
     "\n"
     "  baton once jobs/nightly @1d -- ./report\n"
     "  baton once jobs/migrate v42 -- ./migrate\n"
     "  baton once jobs/sync @5m --skip-busy --max-run 1h -- ./sync\n",
     cli_once},
    {"jobs", "NS[/JOB] [--retire]", "shows the last runs of jobs",
     "A run is running, finished, failed, or lost if its holder died. A\n"
     "periodic job is overdue if no run has finished in time. The table has\n"
     "three runs of each job, or 16 of one. Exit code 2: no such job.\n"
     "\n"
     "  --retire  deletes the job's record: its alert ends, and all keys are "
     "due\n"
     "\n"
     "  baton jobs shop\n"
     "  baton jobs shop/nightly\n",
     cli_jobs},
    {"save", "", "saves the progress of a COMMAND that leads",
     "Call it from the COMMAND of baton elect or baton once. It stores the\n"
     "content of BATON_STATE_FILE, which the next holder then gets even after\n"
     "a crash. An empty file erases it. Exit code 4: the term is over.\n"
     "\n"
     "  baton save\n",
     cli_save_progress},
    {"publish", "JSON",
     "shows a value of a COMMAND that leads to its followers",
     "Call it from the COMMAND of baton elect, with up to 4 KiB. The "
     "libraries\n"
     "and baton leader show the value until the term ends; null removes it.\n"
     "\n"
     "  baton publish '\"http://web-1:8080\"'\n",
     cli_publish},
    {"slots", "NS/G --slots N [--pool NAME]",
     "lists the holders of a pool's slots",
     "Each slot is a scope, which leader, explain, verify, handoff and demote "
     "take.\n"
     "baton sessions NS/G lists all workers of baton elect, also those that "
     "wait.\n"
     "\n"
     "  baton slots jobs/video --slots 5\n",
     cli_slots},
    {"partitions", "NS/G", "lists the holders of a group's partitions",
     "Each partition is a scope, which leader, verify and demote take. Its "
     "state is held,\n"
     "yielding (it is being handed over), waiting (for the former holder to "
     "stop),\n"
     "detached (its worker may restart) or vacant. baton sessions NS/G lists "
     "the workers.\n"
     "Work that has failed within 90 s, and is retried, shows below the "
     "table.\n"
     "\n"
     "  baton partitions jobs/mail\n",
     cli_partitions},
    {"limits", "[set NAME=VALUE...]",
     "shows or changes the limits of the whole cluster",
     "The names are sessions_max, leases_max, namespaces_max and "
     "shared_bytes_max,\n"
     "which also takes KiB, MiB or GiB. Other limits are in a namespace's "
     "policy.\n"
     "The table is one node's view. If a node has less room than a limit "
     "allows,\n"
     "the limit is lower, and the table names the node and the setting to "
     "raise.\n"
     "\n"
     "A value above what the nodes can hold refuses the whole change. A limit "
     "below\n"
     "the present use ends nothing, but refuses what is new.\n"
     "\n"
     "  baton limits\n"
     "  baton limits set shared_bytes_max=512MiB sessions_max=100000\n",
     cli_limits},
    {"clusters", "[set MAP [--force]]",
     "shows or stores the map of namespaces to clusters",
     "MAP gives namespaces or prefixes to other clusters than that of "
     "--endpoints,\n"
     "the default cluster. `set` stores it in all of them, and needs the verb "
     "admin\n"
     "in each. A cluster then refuses the namespaces of the others. If `set` "
     "is\n"
     "interrupted, run it again.\n"
     "\n"
     "  --force  moves a namespace that has sessions or shared data: closes "
     "its\n"
     "           sessions, and leaves its data behind. Also drops a cluster "
     "that\n"
     "           doesn't answer, or takes one from another map\n"
     "\n"
     "Without `set`, it asks each cluster, and fails unless all have the same "
     "map.\n"
     "\n"
     "  baton clusters\n"
     "  baton clusters set "
     "'shop|team-*=10.0.1.1:7201,10.0.1.2:7201,games=10.0.2.1:7201'\n",
     cli_clusters},
    {"quota", "set NS NAME=VALUE...", "changes the quotas of a namespace",
     "The names are sessions, shared_bytes, watches and writes_per_second.\n"
     "shared_bytes also takes KiB, MiB or GiB. The value none removes a "
     "quota.\n"
     "Quotas that you leave out stay. Only an admin may change them.\n"
     "\n"
     "A quota replaces the namespace's share of the cluster's limit. One below "
     "the\n"
     "present use ends nothing, but refuses what is new.\n"
     "\n"
     "  baton quota set shop sessions=50000 shared_bytes=64MiB\n"
     "  baton quota set shop writes_per_second=none\n",
     cli_quota},
    {"namespaces", "[--stale]", "lists the namespaces, with use and limits",
     "Each cell has the use and the limit. ~ marks a share of the cluster's "
     "limit,\n"
     "which a namespace has without a quota. Watches are those of one node.\n"
     "\n"
     "  --stale            any node answers, also without a majority\n"
     "\n"
     "  baton namespaces\n",
     cli_namespaces},
    {"usage", "NS [--stale]",
     "shows a namespace's use and limits, and its largest users",
     "It lists the ten groups with the most sessions, and the ten with the "
     "most\n"
     "shared data. Watches are those of one node.\n"
     "\n"
     "  --stale            any node answers, also without a majority\n"
     "\n"
     "  baton usage shop\n",
     cli_usage_of},
    {"transfer", "NODE", "makes a node the Raft leader (0: the best one)",
     "  baton transfer 2\n", cli_transfer},
    {"member",
     "list | add NODE --peer HOST:PORT --client HOST:PORT [--http HOST:PORT] | "
     "promote NODE | remove NODE | replace NODE [--client HOST:PORT]",
     "lists, adds, promotes, removes or replaces nodes",
     "A new node starts as a learner, without a vote. Promote it when its "
     "APPLIED in\n"
     "baton status is that of the others.\n"
     "\n"
     "replace puts a running node with an empty data directory in NODE's "
     "place.\n"
     "If it is interrupted, or exits with 3, run it again.\n"
     "\n"
     "  --client  replace: the new node, if it has another id or address\n"
     "  --peer    replace: its address in `peers`, if it is of release 0.3.0\n"
     "  --wait    replace: the longest time for all steps, 30m\n"
     "\n"
     "  baton member replace 3\n"
     "  baton member add 4 --peer 10.0.0.4:7101 --client 10.0.0.4:7201\n"
     "  baton member promote 4\n",
     cli_member},
    {"admin",
     "status | metrics [--deprecated] | log-level [LEVEL] [--socket PATH]",
     "asks the node on this machine, by its admin socket",
     "  status             this node's state, and the cluster's health\n"
     "  metrics            its metrics for Prometheus\n"
     "  log-level [LEVEL]  prints the level, or sets it until the node "
     "restarts:\n"
     "                     error, warn, info or debug\n"
     "\n"
     "Needs no network, certificate, token or majority, and works while the "
     "disk hangs.\n"
     "Run it as the node's user, or as root. Exit code 3: the node doesn't "
     "answer.\n"
     "\n"
     "  --socket      the socket, or the node's data directory; default: "
     "BATON_ADMIN,\n"
     "                BATON_DATA, or /var/lib/baton\n"
     "  --deprecated  metrics: also the names that have a successor\n"
     "\n"
     "  baton admin status\n"
     "  baton admin log-level debug --socket /srv/baton\n",
     cli_admin},
    {"snapshot",
     "save FILE [--stale] | verify FILE | restore FILE --config CONF "
     "[OPTION]...",
     "saves, checks or restores a backup",
     "save writes the cluster's state and history to FILE, with mode 0600. It "
     "has all\n"
     "that was acknowledged before the command began. An earlier FILE stays "
     "until the\n"
     "new one is complete. verify checks a file's hashes; exit code 4: it's "
     "damaged.\n"
     "\n"
     "FILE may be a pipe, and - is standard output or input. save then holds "
     "the\n"
     "snapshot in memory until it is complete, and prints its summary to "
     "stderr.\n"
     "\n"
     "restore runs batond restore on this machine, with that program's exit "
     "codes. It\n"
     "makes a new cluster, with epochs above all earlier ones. The manual\n"
     "(recovery.md) has the steps, and the settings for scheduled snapshots.\n"
     "\n"
     "  --stale          save: any node's state, also without a majority\n"
     "  --data-key-file  a file of keys, as the nodes have it; the first one "
     "encrypts\n"
     "                   a new snapshot (default: $BATON_DATA_KEY_FILE)\n"
     "  --unencrypted    save: no key, although the nodes encrypt their data\n"
     "  --config         restore: the settings of the node\n"
     "  --together       restore: with all other nodes, which run it at once\n"
     "  --without        restore: doesn't wait for these nodes, such as 4,5\n"
     "  --yes            restore: doesn't ask\n"
     "\n"
     "  baton snapshot save /var/backups/baton.snap\n"
     "  baton snapshot restore baton.snap --together --config batond.conf\n",
     cli_snapshot},
    {"auth", "ACTION [NAME] [OPTION]...",
     "manages who may do what: identities, roles and tokens",
     "An identity has a token or a certificate's name, and roles. A role "
     "allows\n"
     "verbs on namespaces. Nothing is enforced until `enable`. The actions:\n"
     "\n"
     "  list, whoami       show all identities and roles, or your own\n"
     "  role NAME          creates or replaces a role; remove-role NAME\n"
     "  add NAME           adds an identity, and prints its token; remove "
     "NAME\n"
     "  set NAME           replaces its roles, or its certificate\n"
     "  rotate NAME        gives it a second token; both work until `retire`\n"
     "  retire NAME        drops its older token\n"
     "  enable, disable    turn access control on, or off\n"
     "  recover            makes a new admin, on the Raft leader's machine\n"
     "\n"
     "  --allow        role: NS=VERB,... with read, register, lead, write, "
     "pass,\n"
     "                 policy, snapshot or admin. NS may end with *. May be\n"
     "                 repeated\n"
     "  --role         add, set: a role; admin is built in. May be repeated\n"
     "  --certificate  add, set: its certificate's name; then add makes no "
     "token\n"
     "                 unless --out or --from is given\n"
     "  --out          add, rotate, recover: writes the new token to this "
     "file\n"
     "  --from         add, rotate, recover: takes the token from this file\n"
     "  --newest       retire: drops the newest token instead\n"
     "  --force        enable: even if that ends leases of running programs\n"
     "  --socket       recover: the node's data directory, or its admin "
     "socket\n"
     "\n"
     "  baton auth add root --role admin --out root.token\n"
     "  baton auth role jobs --allow jobs=read,register,lead,write\n"
     "  baton auth add worker --role jobs --out worker.token\n"
     "  baton --token-file root.token auth enable\n",
     cli_auth},
    {"init",
     "--nodes HOST,... [--relays HOST,...] [--cluster NAME] [--dir DIR] "
     "[OPTION]...",
     "writes the settings, certificates and tokens of a new cluster",
     cli_init_help, cli_init},
    {"cert", "issue KIND NAME | renew [FOLDER]... | rotate | retire",
     "issues and renews certificates in the folder of baton init",
     cli_cert_help, cli_cert},
    {"setup", "grow HOST,... | join NODE... | rekey | sync | verify PATH",
     "grows a cluster of baton init, changes its data key, tries a backup",
     cli_setup_help, cli_setup},
    {"context", "list | add NAME [FOLDER] | use NAME | show | remove NAME",
     "stores and chooses the endpoints and credentials of clusters",
     cli_context_help, cli_context},
    {"bench",
     "open|renew|leader|watch|churn [--clients N] [--total N] [--pipeline N]",
     "measures the cluster under load",
     "  open     durable session opens       leader   linearizable lookups\n"
     "  renew    leases with many sessions   watch    from a change to its "
     "event\n"
     "  churn    opens and closes\n"
     "\n"
     "  --clients    connections, 4\n"
     "  --total      measured operations, 100000, after a tenth as many to "
     "warm up\n"
     "  --pipeline   requests in flight on each connection, 64\n"
     "  --sessions   renew: sessions of each lease, 10000\n"
     "  --seconds    renew: duration, 10; more than a third of --ttl, when a "
     "lease is renewed\n"
     "  --keep       leaves the sessions open until the leases expire\n"
     "  --tabs, --devices   open: tabs of a device (4), devices of a group "
     "(2)\n"
     "  --ttl        TTL of the leases, 10s\n"
     "\n"
     "  baton bench open --clients 4 --pipeline 250 --total 500000\n",
     cli_bench},
    {NULL, NULL, NULL, NULL, NULL},
};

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
        "VERB ...\n\n");
    for (const struct verb *v = cli_verbs; v->name != NULL; v++) {
        (void)printf("  %-9s %s\n", v->name, v->summary);
    }
    (void)printf(
        "  help      [VERB]\n\n"
        "  --context NAME  stored settings, or a path with / to some; "
        "default: BATON_CONTEXT,\n"
        "               or the chosen context (`baton context`)\n"
        "  --endpoints  nodes to ask; default: BATON_ENDPOINTS, the context's, "
        "or "
        "127.0.0.1:7201 "
        "to 7203\n"
        "  --cluster-map  instead of the stored map (`baton clusters`): "
        "'shop|team-*=HOST:PORT,...';\n"
        "               default: BATON_CLUSTER_MAP. The namespace in the "
        "arguments selects the cluster\n"
        "  --cluster-of NS  selects the cluster for a verb without a "
        "namespace, such as status\n"
        "  --tls-ca, --tls-cert-key  PEM files for a cluster with TLS; "
        "default: "
        "BATON_TLS_CA, BATON_TLS_CERT_KEY\n"
        "  --tls-cert, --tls-key  two files in place of --tls-cert-key; "
        "default: BATON_TLS_CERT, BATON_TLS_KEY\n"
        "  --token-file  file with the token, for a cluster with access "
        "control; default: BATON_TOKEN_FILE\n"
        "  --room NAME  a room in place of NS/G's group: baton leader acme "
        "--room board-7\n"
        "  --role NAME  after the verb: a named role of NS/G, or of its D\n"
        "  --json       one object a line; ids are strings, times end in _ms\n"
        "  --timeout    longest time for a request, 5s\n\n"
        "NS/G is a group in a namespace, such as acme/alice. D is one of its "
        "devices.\n\n"
        "exit codes: 0 done; 1 wrong usage; 2 no such leader, session or key; "
        "3 no "
        "majority or no node\n"
        "answered in time; 4 refused (old epoch, expired, not allowed, "
        "conflict); 75 held\n");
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
    (void)printf("usage: baton %s %s\n\n%s\n\n%s", v->name, v->form, v->summary,
                 v->help);
    return CLI_DONE;
}
