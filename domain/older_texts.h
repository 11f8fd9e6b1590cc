/* older_texts.h - the words by which older releases recognise a node's alarms
 * and notes.
 *
 * Programs decide by codes, such as AlarmKind in peer.proto. But older nodes
 * send only sentences, and older programs search a node's sentences for the
 * words below. So a node builds its sentences from these constants, which must
 * not change, and only older_texts.c compares a node's sentences with them. */
#ifndef DOMAIN_OLDER_TEXTS_H
#define DOMAIN_OLDER_TEXTS_H

#include "baton/v1/client.pb-c.h"
#include "util/base.h"

/* An older `baton` compares these two texts as a whole. */
#define SAYS_SNAPSHOT "taking a snapshot"
#define SAYS_QUOTA                                                             \
    "a namespace uses over four fifths of a quota or of its share; run baton " \
    "namespaces, and raise the quota or the cluster's limit"

/* An older node's page looks for these words in the Raft leader's alarms. */
#define SAYS_TWO_LEADERS     "two leaders in one term"
#define SAYS_STALE_LEADER    "deposed leader"
#define SAYS_SETTINGS_DIFFER "settings differ"
#define SAYS_NOT_FOUNDED     "no cluster was founded"
#define SAYS_STATE_UNDECIDED "no majority can tell"
#define SAYS_STATE_DIFFERS   "state differs"
#define SAYS_QUARANTINED     "keeps out of the cluster"

/* An older `batond restore` looks for these words in a refusal of its Hello. */
#define SAYS_OTHER_CLUSTER "this node is of cluster "

/* Return the kind of alarms[i], from a node of any release. */
Pb__AlarmKind alarm_kind_in_status(const Pb__StatusResult *status, size_t i);
Pb__AlarmKind alarm_kind_in_outlook(const Pb__Outlook *outlook, size_t i);

/* True if the Raft leader, of any release, sends this member a snapshot. */
bool member_receives_snapshot(const Pb__MemberState *member);

#endif
