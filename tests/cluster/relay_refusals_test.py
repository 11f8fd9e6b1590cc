"""What a relay tells programs: the causes of refusals, its cluster's id, and
the words that released libraries look for."""
import json

import ws
from gateway import Gateway
from lab import Lab, equal, run
from room_members import GROUP, enter, start

FEATURE_REFUSALS = 8192
NONE, NO_TAB, BYTES = 'REFUSAL_NONE', 'REFUSAL_NO_TAB', 'REFUSAL_BYTES'
# The patterns of @baton/client 0.4.0. Its pages may stay open for ever.
WORDS = {NO_TAB: 'no tab with that', BYTES: 'bytes', NONE: ''}


def refusals(epoch: int) -> list[tuple[str, dict, str, str]]:
    """Operation, fields, status and refusal. Tab 1 leads under `epoch`."""
    term = {'level': GROUP, 'epoch': epoch}
    to_all = {'tab': 1, 'target': 'TARGET_ALL'}
    key = {'key': 'k', 'id': 1}
    return [
        *((op, {**fields, 'tab': 9}, 'NOT_FOUND', NO_TAB) for op, fields in (
            ('update', {}), ('leave', {}), ('ready', {'level': GROUP}),
            ('yielded', term), ('resign', term), ('send', to_all),
            ('put', {**key, 'epoch': epoch}))),
        ('resign', {**term, 'tab': 1, 'to_device': 'x'}, 'NOT_FOUND', NONE),
        ('put', {'key': ''}, 'INVALID', NONE),
        ('send', {**to_all, 'kind': 'x' * 65}, 'INVALID', NONE),
        # The relay's limits
        ('send', {**to_all, 'data': bytes(65537)}, 'INVALID', BYTES),
        ('put', {**key, 'value': bytes(65537)}, 'LIMIT', BYTES),
        ('update', {'tab': 1, 'set_activity': True, 'activity': 'x' * 1025},
         'INVALID', BYTES),
        # The cluster's limits
        ('put', {**key, 'value': bytes(2000)}, 'LIMIT', BYTES),
        ('send', {**to_all, 'keep': True, 'data': bytes(2000)}, 'LIMIT', BYTES),
        ('resign', {**term, 'tab': 1, 'state': bytes(2000)}, 'INVALID', BYTES)]


def check(device: ws.Device, *more: tuple[str, dict, str, str]) -> None:
    def epochs() -> list[int]:
        return [got.grant.epoch for got in device.heard
                if got.grant and got.grant.level == GROUP]

    device.knows('it leads', epochs)
    for op, fields, status, refusal in (*more, *refusals(epochs()[-1])):
        got = device.answer(**{op: fields})
        equal('%s: %s' % (op, got.message),
              (got.status, got.refusal, WORDS[refusal] in got.message),
              (status, refusal, True))


def refusals_name_their_cause(lab: Lab) -> None:
    cluster, relay = start(lab)
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin=json.dumps({
        'state_bytes_max': 1024, 'value_bytes_max': 1024,
        'message_bytes_kept': 1024}))
    check(relay.device(),
          ('claim', {'tab': 9, 'key': 'k', 'ttl_ms': 1}, 'NOT_FOUND', NO_TAB))
    check(enter(relay, 'bob'))


def a_welcome_names_the_cluster(lab: Lab) -> None:
    cluster, relay = start(lab)
    other = Gateway(lab, cluster, 'two').start()
    for one, device_name in ((relay, 'laptop'), (other, 'phone')):
        member = enter(one, 'bob', device=device_name)
        stream = next(got.view.stream for got in member.heard if got.view)
        assert stream != 0
        member.guest.close()
        later = enter(one, 'carol', device=device_name)
        for device in (later, later.guest):
            welcome = next(got.welcome for got in device.heard if got.welcome)
            equal('stream', welcome.stream, stream)
            assert welcome.features & FEATURE_REFUSALS, welcome
        later.guest.close()


if __name__ == '__main__':
    run([refusals_name_their_cause, a_welcome_names_the_cluster])
