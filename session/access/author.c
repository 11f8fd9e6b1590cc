#include "session/access/author.h"

#include "session/check.h"
#include "util/text/utf8.h"

struct command_author author_of(const Pb__Command *c)
{
    char *const none = (char *)"";
    struct command_author a = {EVENT_NONE, none, none, none, none, 0, 0};
    if (c->version < COMMAND_VERSION_TENANTS) {
        return a;
    }
    if (c->op_case == PB__COMMAND__OP_OPEN_SESSION) {
        a.event = EVENT_SESSION_OPENED;
        a.device_key = c->open_session->device_key;
    } else if (c->op_case == PB__COMMAND__OP_ATTACH_SESSION) {
        a.event = EVENT_SESSION_ATTACHED;
        a.device_key = c->attach_session->device_key;
    } else if (c->op_case == PB__COMMAND__OP_PUT_KEY) {
        a.event = c->put_key->erase ? EVENT_KEY_DELETED : EVENT_KEY_SET;
        a.sender = c->put_key->writer;
        a.device_key = c->put_key->device_key;
    } else if (c->op_case == PB__COMMAND__OP_POST_MESSAGE) {
        const Pb__PostMessage *m = c->post_message;
        a = (struct command_author){.event = EVENT_MESSAGE_KEPT,
                                    .sender = m->sender,
                                    .tab = m->sender_tab,
                                    .kind = m->kind,
                                    .device_key = m->device_key,
                                    .session = m->sender_session,
                                    .message_id = m->write_id};
    }
    return a;
}

static bool is_valid(const char *text)
{
    /* Most commands leave most of these texts empty. */
    return text == NULL || text[0] == '\0' ||
           utf8_is_text(check_bytes(text), NAME_BYTES_MAX);
}

bool author_is_valid(const Pb__Command *c)
{
    const struct command_author a = author_of(c);
    return a.event == EVENT_NONE ||
           (is_valid(a.sender) && is_valid(a.tab) && is_valid(a.kind) &&
            is_valid(a.device_key) &&
            (a.event != EVENT_MESSAGE_KEPT ||
             is_valid(c->post_message->receiver)));
}
