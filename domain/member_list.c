#include "domain/member_list.h"

#include <string.h>

void member_list_add(struct member_list *list, uint32_t node,
                     uint64_t incarnation, const char *address)
{
    const size_t n = strlen(address);
    ASSERT(list->n <= MEMBER_LIST_MAX);
    if (node == 0 || incarnation == 0 || n == 0 || n >= MEMBER_ENDPOINT_BYTES ||
        list->n == MEMBER_LIST_MAX) {
        return;
    }
    struct member_endpoint *m = &list->members[list->n++];
    *m = (struct member_endpoint){.node = node, .incarnation = incarnation};
    memcpy(m->address, address, n + 1);
}

bool member_list_has(const struct member_list *list, uint64_t incarnation)
{
    for (uint32_t i = 0; i < list->n; i++) {
        if (list->members[i].incarnation == incarnation) {
            return true;
        }
    }
    return false;
}

bool member_list_equal(const struct member_list *a, const struct member_list *b)
{
    bool equal = a->config == b->config && a->n == b->n;
    for (uint32_t i = 0; equal && i < a->n; i++) {
        const struct member_endpoint *x = &a->members[i];
        const struct member_endpoint *y = &b->members[i];
        equal = x->node == y->node && x->incarnation == y->incarnation &&
                memcmp(x->address, y->address, sizeof x->address) == 0;
    }
    return equal;
}

size_t member_list_encode(const struct member_list *list,
                          uint8_t out[MEMBER_LIST_BYTES])
{
    Pb__MemberEndpoint each[MEMBER_LIST_MAX];
    Pb__MemberEndpoint *pointers[MEMBER_LIST_MAX];
    Pb__MemberList members = PB__MEMBER_LIST__INIT;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    ASSERT(list->n <= MEMBER_LIST_MAX);
    for (uint32_t i = 0; i < list->n; i++) {
        pb__member_endpoint__init(&each[i]);
        each[i].node = list->members[i].node;
        each[i].incarnation = list->members[i].incarnation;
        /* Encoding only reads it. */
        each[i].endpoint = (char *)(uintptr_t)list->members[i].address;
        pointers[i] = &each[i];
    }
    members.config = list->config;
    members.n_members = list->n;
    members.members = pointers;
    m.version = PROTOCOL_VERSION;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_MEMBERS;
    m.members = &members;
    const size_t n = codec_encode(&m.base, out, MEMBER_LIST_BYTES);
    ASSERT(n > 0);
    return n;
}

void member_list_decode(const Pb__MemberList *m, struct member_list *out)
{
    *out = (struct member_list){.config = m->config};
    for (size_t i = 0; i < m->n_members; i++) {
        member_list_add(out, m->members[i]->node, m->members[i]->incarnation,
                        m->members[i]->endpoint);
    }
}
