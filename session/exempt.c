#include "session/exempt.h"

#include "domain/receipt.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/shared/jobs.h"
#include "session/shared/shared.h"

bool exempt_is_receipt(const Pb__Command *command)
{
    return command->op_case == PB__COMMAND__OP_PUT_KEY &&
           command->put_key->erase &&
           bytes_same(codec_text(command->put_key->key),
                      codec_text(RECEIPT_KEY));
}

/* A worker releases its partitions by setting its weight to 0. */
static bool only_drains(const Pb__UpdateSession *c)
{
    return c->set_weight && c->weight == 0 && c->n_capabilities == 0 &&
           !c->set_observer && !c->set_features && !c->set_long_right;
}

bool exempt_from_throttle(struct registry *r, const Pb__Command *command)
{
    const struct apply a = {.r = r, .version = command->version};
    switch (command->op_case) {
    case PB__COMMAND__OP_PUT_KEY:
        return registry_job_write_completes(r, command->put_key) ||
               shared_is_repeat(&a, command);
    case PB__COMMAND__OP_POST_MESSAGE:
        return shared_is_repeat(&a, command);
    case PB__COMMAND__OP_SAVE_STATE:
        return election_save_is_exempt(&a, command->save_state);
    case PB__COMMAND__OP_OPEN_SESSION:
        return session_open_is_repeat(r, command->open_session);
    case PB__COMMAND__OP_UPDATE_SESSION:
        return only_drains(command->update_session);
    default:
        return false;
    }
}
