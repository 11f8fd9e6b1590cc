/* A model of the rules in session/handover/handover.h, for Spin.
 *
 * Three holders compete for one scope. They begin, save, yield, close, crash and
 * restart, while the cluster moves the baton and runs out of space. Commands
 * arrive late, twice or never, and sessions move between relays.
 *
 * Epochs and states are only compared, so the model replaces each by whether it
 * is the newest. That makes it finite, and Spin checks runs of any length.
 *
 * Each of these flags brings back a faulty rule, which Spin must refute:
 *
 *   GRANT_DROPS     a grant drops the state of a holder that still waits
 *   SILENT_LOSS     a state that can't be kept vanishes without a report
 *   SILENT_CRASH    a term outdates its state without a report
 *   UNFENCED_CLOSE  a close from a relay that has missed a term is accepted
 *   STALE_CLOSE     a state from an earlier term counts if the record is empty
 *   KEEP_ALWAYS     work doesn't outdate the record
 *
 * The model leaves out the two places of the bytes, idle holders, detached
 * workers and finished work. It assumes that a close which the cluster accepts
 * says correctly whether its holder began. */
#define N      3
#define NOBODY N

mtype = { EMPTY, HANDED, SAVED, LOST, YIELD, CLOSE };

/* --- the cluster --- */
byte holder = NOBODY;
byte former = NOBODY; /* the holder waits until this one has stopped */
byte previous = NOBODY; /* the last term's holder, if it saw that grant */
mtype record = EMPTY;
bool has_left; /* the holder has written its last state, and closes later */
bool is_open[N];

/* --- each client, with its relay --- */
bool works[N];
bool began[N];       /* under the current epoch */
bool has_state[N];   /* from any of its terms */
bool relay_missed[N]; /* it began through another relay than the closing one */
mtype sent[N];       /* the command on its way; 0: none */

/* --- what really happened, for the assertions --- */
byte last_worker = NOBODY;
bool is_newest; /* no work has begun since the record's state was made */
bool is_owed;   /* a state was written, and no later term could have worked */
bool was_saved;
bool was_written;
bool was_reported;
bool was_abandoned; /* an event has reported that a term outdated the state */

inline write(who) {
    record = (record == SAVED -> SAVED : HANDED);
    is_newest = (last_worker == who);
    was_written = true;
    was_reported = false;
    was_abandoned = false
}

/* handover_end_term(). `unseen`: the close says that the holder never began. */
inline end_term(writes, unseen) {
    if
    :: writes -> write(holder)
    :: !(writes) && has_left
    :: else ->
#ifndef SILENT_CRASH
        was_abandoned = was_abandoned || (record != EMPTY && record != SAVED && former == NOBODY && !(unseen));
#endif
#if defined(GRANT_DROPS)
        record = (record != SAVED && !(unseen) -> EMPTY : record)
#elif defined(KEEP_ALWAYS)
        skip
#else
        record = (record != SAVED && former == NOBODY && !(unseen) -> EMPTY : record)
#endif
    fi;
    previous = (began[holder] -> holder : NOBODY);
    began[holder] = false;
    relay_missed[holder] = false;
    has_left = false;
    holder = NOBODY
}

/* handover_deliver(), followed by the guarantee. */
inline grant(to) {
    holder = to;
    former = (former == to -> NOBODY : former);
    if
    :: record == LOST -> was_reported = true; record = EMPTY
    :: else
    fi;
    bool never_outdated = (record != HANDED || is_newest);
    bool never_lost = (!is_owed || was_reported || (record != EMPTY && is_newest));
    bool never_silent = (!was_written || record != EMPTY || was_reported || was_abandoned);
    assert(never_outdated);
    assert(never_lost);
    assert(never_silent);
    assert(!was_saved || record == SAVED)
}

inline end_session(me) {
    is_open[me] = false;
    works[me] = false;
    has_state[me] = false;
    sent[me] = 0
}

/* A demotion, a rebalancing, a lapsed hand-off or an expiry. */
inline take_away(me) {
    is_owed = is_owed && (has_left || former != NOBODY);
    end_term(false, false);
    former = (former == NOBODY -> me : former)
}

#define UNSEEN (!began[me] || relay_missed[me])
#ifdef STALE_CLOSE
#define IS_STALE (UNSEEN && record != EMPTY)
#else
#define IS_STALE (UNSEEN && (record != EMPTY || previous != me))
#endif
#ifdef UNFENCED_CLOSE
#define IS_REFUSED false
#else
#define IS_REFUSED relay_missed[me]
#endif

active [N] proctype client() {
    byte me = _pid;
    do
    :: d_step { !is_open[me] && former != me -> is_open[me] = true }
    :: d_step { is_open[me] && holder == NOBODY -> grant(me) }
    :: atomic {
        holder == me && former == NOBODY && !began[me] && sent[me] == 0 ->
        works[me] = true; began[me] = true; has_state[me] = true;
        last_worker = me; is_newest = false; is_owed = false;
        if :: relay_missed[me] = true :: skip fi
    }
    :: d_step { works[me] && began[me] -> record = SAVED; was_saved = true }
    :: d_step {
        works[me] && began[me] ->
        works[me] = false; write(me); has_left = true; is_owed = true
    }
    :: d_step { works[me] -> works[me] = false; sent[me] = YIELD }
    :: d_step { is_open[me] -> works[me] = false; sent[me] = CLOSE }
    /* A yield stays on its way after it was applied, as a retry would. */
    :: d_step { sent[me] == YIELD && began[me] -> is_owed = true; end_term(true, false) }
    :: d_step { sent[me] == YIELD && !began[me] -> sent[me] = 0 }
    /* After a refusal, the relay reads the session and closes it again. */
    :: d_step { sent[me] == CLOSE && IS_REFUSED -> relay_missed[me] = false }
    :: d_step {
        sent[me] == CLOSE && !IS_REFUSED ->
        if
        :: holder == me ->
            is_owed = is_owed || began[me];
            end_term(has_state[me] && !IS_STALE, UNSEEN)
        :: else
        fi;
        end_session(me)
    }
    :: d_step { holder == me -> take_away(me) }
    :: d_step { former == me -> works[me] = false; former = NOBODY }
    /* The client has crashed, and its session expires. */
    :: d_step {
        is_open[me] ->
        if :: holder == me -> take_away(me) :: else fi;
        end_session(me)
    }
    od
}

/* The state doesn't fit, or has waited too long. */
active proctype limits() {
    do
#ifdef SILENT_LOSS
    :: d_step { record == HANDED -> record = EMPTY }
#else
    :: d_step { record == HANDED -> record = LOST }
#endif
    od
}
