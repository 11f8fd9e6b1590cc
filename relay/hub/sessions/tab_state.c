/* Makes every change to the state of a tab and its session, for the other files
 * of this folder. tab_state.h has the diagram, and the meaning of each state.
 */
#include "relay/hub/sessions/tab_state.h"

#include "util/base.h"

/* --- the client's intent -------------------------------------------------- */

void tab_state_init(struct tab_state *s, uint64_t session, bool needs_check)
{
    *s = (struct tab_state){
        .session = session,
        .intent = TAB_INTENT_OPEN,
        .phase = needs_check ? TAB_PHASE_UNCHECKED : TAB_PHASE_DETACHED,
        .evidence = TAB_EVIDENCE_ID,
        .reopening = TAB_REOPENING_NONE,
    };
}

void tab_state_leave(struct tab_state *s, enum tab_intent intent)
{
    ASSERT(tab_is_open(s));
    ASSERT(intent != TAB_INTENT_OPEN);
    s->intent = intent;
}

/* --- the session's phase -------------------------------------------------- */

void tab_state_check(struct tab_state *s, bool usable)
{
    s->phase = TAB_PHASE_DETACHED;
    s->session = usable ? s->session : 0;
}

void tab_state_attach(struct tab_state *s, uint64_t session)
{
    s->phase = TAB_PHASE_ATTACHED;
    s->session = session;
}

void tab_state_detach(struct tab_state *s)
{
    if (s->phase == TAB_PHASE_ATTACHED) {
        s->phase = TAB_PHASE_DETACHED;
    } else if (s->phase == TAB_PHASE_ATTACHED_IN_DOUBT) {
        s->phase = TAB_PHASE_IN_DOUBT;
    }
}

void tab_state_doubt(struct tab_state *s)
{
    if (s->phase == TAB_PHASE_DETACHED) {
        s->phase = TAB_PHASE_IN_DOUBT;
    } else if (s->phase == TAB_PHASE_ATTACHED) {
        s->phase = TAB_PHASE_ATTACHED_IN_DOUBT;
    }
}

void tab_state_resolve(struct tab_state *s)
{
    if (s->phase == TAB_PHASE_IN_DOUBT) {
        s->phase = TAB_PHASE_DETACHED;
    } else if (s->phase == TAB_PHASE_ATTACHED_IN_DOUBT) {
        s->phase = TAB_PHASE_ATTACHED;
    }
}

void tab_state_forget_session(struct tab_state *s)
{
    s->session = 0;
}

/* --- clients that return without their session's id ----------------------- */

void tab_state_begin_conflict(struct tab_state *s, uint64_t session)
{
    s->session = session;
    s->evidence = TAB_EVIDENCE_NAME;
}

void tab_state_end_conflict(struct tab_state *s)
{
    s->evidence = TAB_EVIDENCE_ID;
}

void tab_state_begin_reopening(struct tab_state *s)
{
    s->reopening = TAB_REOPENING_PENDING;
}

void tab_state_end_reopening(struct tab_state *s, bool marked)
{
    s->reopening = marked ? TAB_REOPENING_MARKED : TAB_REOPENING_NONE;
}
