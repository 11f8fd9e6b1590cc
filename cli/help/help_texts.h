/* help_texts.h - what `baton help VERB` prints after the usage and the summary.
 *
 * The build generates the man page and the shell completions from these texts,
 * so they must have the shape that site_scons/help_text.py describes. Lines
 * must fit a terminal of 80 columns. */
#ifndef CLI_HELP_HELP_TEXTS_H
#define CLI_HELP_HELP_TEXTS_H

/* help_elections.c */
extern const char cli_dev_help[];
extern const char cli_status_help[];
extern const char cli_leader_help[];
extern const char cli_why_help[];
extern const char cli_elect_help[];
extern const char cli_once_help[];
extern const char cli_sessions_help[];
extern const char cli_explain_help[];
extern const char cli_verify_help[];
extern const char cli_watch_help[];
extern const char cli_events_help[];
extern const char cli_handoff_help[];
extern const char cli_demote_help[];
extern const char cli_resign_help[];
extern const char cli_session_help[];
extern const char cli_jobs_help[];
extern const char cli_slots_help[];
extern const char cli_partitions_help[];
extern const char cli_save_help[];
extern const char cli_publish_help[];

/* help_namespaces.c */
extern const char cli_state_help[];
extern const char cli_revoke_help[];
extern const char cli_forget_help[];
extern const char cli_policy_help[];
extern const char cli_namespaces_help[];
extern const char cli_usage_help[];
extern const char cli_quota_help[];
extern const char cli_limits_help[];

/* help_cluster.c */
extern const char cli_health_help[];
extern const char cli_doctor_help[];
extern const char cli_top_help[];
extern const char cli_probe_help[];
extern const char cli_admin_help[];
extern const char cli_bench_help[];
extern const char cli_init_help[];
extern const char cli_context_help[];
extern const char cli_auth_help[];
extern const char cli_cert_help[];
extern const char cli_setup_help[];
extern const char cli_member_help[];
extern const char cli_snapshot_help[];
extern const char cli_transfer_help[];
extern const char cli_clusters_help[];

#endif
