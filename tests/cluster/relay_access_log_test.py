"""The setting access-log, and the count of tokens without their key."""
import json
import os
import select
from typing import Any

import ws
from device_key import Key
from gateway import SECRET, Gateway
from lab import Lab, equal, run, until
from links import Link
from room_members import enter, refusal, say, start
from rooms import Guest

CONTENT = b'the content of a message'


def logged(relay: Gateway, event: str, **wanted: str) -> dict[str, str]:
    """Waits for such a line, and returns its fields."""
    def found() -> list[dict[str, str]]:
        with open(relay.log) as file:
            lines = [json.loads(one) for one in file if one.endswith('\n')]
        return [one['fields'] for one in lines if one['event'] == event
                and wanted.items() <= one['fields'].items()]
    fields: dict[str, str] = until(f'{event} {wanted}', found)[0]
    return fields


def leader(relay: Gateway, user: str, **options: Any) -> ws.Device:
    device: ws.Device = relay.device(user, **options)
    device.grant('LEVEL_GROUP')
    return device


def connections(relay: Gateway) -> None:
    leader(relay, 'closes').socket.close()
    leader(relay, 'breaks').socket.abort()
    leader(relay, 'polls', way=Link).close()
    garbling, revoked = leader(relay, 'garbles'), leader(relay, 'revoked')
    garbling.socket.send_raw(ws.frame(15, b''))
    relay.ok('/v1/revoke', user='revoked')
    revoked.socket.until_closed()
    for user, via, reason in (('closes', 'websocket', 'closed'),
                              ('breaks', 'websocket', 'disconnected'),
                              ('polls', 'http', 'closed'),
                              ('garbles', 'websocket', 'refused'),
                              ('revoked', 'websocket', 'token_revoked')):
        began = logged(relay, 'connected', user=user, via=via, device='laptop',
                       namespace='acme', address='127.0.0.1')
        ended = logged(relay, 'disconnected', **began)
        equal(user, ended['reason'], reason)
        assert ended['duration_ms'].isdigit(), ended


def refusals(relay: Gateway) -> None:
    forged = ws.token(b'another secret', 'forged')
    ws.Device(relay.address, forged).socket.until_closed()
    assert 'user' not in logged(relay, 'refused', reason='token_invalid')
    relay.post('/v1/leader', {}, forged)
    logged(relay, 'refused', via='http_api', code='401')
    refusal(Guest(relay, 'stranger', {}), 'board')
    logged(relay, 'room_refused', user='stranger', room='board', code='4201')
    equal('so far', relay.metric('unproven_total'), 0)

    bare, wrong, posted = (ws.token(SECRET, user, cnf={'jkt': Key().jkt})
                           for user in ('bare', 'wrong', 'posted'))
    ws.Device(relay.address, bare).socket.until_closed()
    device = ws.Device(relay.address, 'DPoP ' + wrong)
    device.send(proof=Key().answer(device, wrong))
    relay.post('/v1/leader', {}, posted)
    for user in ('bare', 'wrong', 'posted'):
        logged(relay, 'refused', user=user, reason='unproven')
    equal('without their key', relay.metric('unproven_total'), 3)


def messages(relay: Gateway) -> None:
    device = leader(relay, 'ann', device='x" room="y')
    say(device, CONTENT, 'TARGET_LEADER')
    equal('line', logged(relay, 'direct_message', user='ann'), {
        'namespace': 'acme', 'user': 'ann', 'device': r'x\x22 room=\x22y',
        'tab': 'one', 'to': 'leader', 'bytes': str(len(CONTENT))})
    relay.ok('/v1/send', user='ann', to='leader', data=CONTENT.decode())
    logged(relay, 'direct_message', user='ann', via='http_api')
    long = '"\n' * 2000
    say(device, CONTENT, 'TARGET_TAB', device=long, name=long, role=long)
    logged(relay, 'message_refused', user='ann', status='INVALID')
    say(enter(relay, 'bob', room='board'), CONTENT)
    logged(relay, 'direct_message', user='bob', device='laptop', room='board')


def it_has_names_but_no_secrets(lab: Lab) -> None:
    cluster, plain = start(lab)
    say(leader(plain, 'nameless'), CONTENT)
    relay = Gateway(lab, cluster, access_log=1, log_format='json',
                    log_level='error')
    spawn(relay)
    connections(relay)
    refusals(relay)
    messages(relay)
    assert not relay.said('eyJ') and not relay.said(CONTENT.decode())
    assert not plain.said('nameless')


def spawn(relay: Gateway, **more: Any) -> None:
    """Starts a relay whose log doesn't tell when it listens."""
    def listens() -> bool:
        try:
            return bool(relay.get('/readyz')[0] == 200)
        except ConnectionError:
            return False
    flags = [f'--{name}={value}' for name, value in relay.settings.items()]
    relay.process = relay.lab.spawn('baton-relay', [relay.program, *flags],
                                    relay.log, **more)
    until('the relay is ready', listens)


def an_unread_log_stalls_nothing_and_counts_its_losses(lab: Lab) -> None:
    sent = 4000
    reader, writer = os.pipe()
    relay = Gateway(lab, lab.cluster(size=1), access_log=1, log_format='json',
                    log_level='warn', messages_per_second=sent)
    spawn(relay, limits=lambda: os.dup2(writer, 2))
    device = leader(relay, 'u' * 100)
    for _ in range(sent // 100):
        for _ in range(99):
            device.send(send={'tab': 1, 'target': 'TARGET_ALL'})
        equal('an answer', say(device, b'').status, 'OK')
    ws.Device(relay.address, 'no token').socket.until_closed()
    assert relay.metric('log_dropped_total') > 0
    text = bytearray()

    def is_complete() -> bool:
        while select.select([reader], [], [], 0)[0]:
            text.extend(os.read(reader, 1 << 20))
        lines = [json.loads(one) for one in text.split(b'\n')[:-1]]
        lost = sum(int(one['fields']['lines']) for one in lines
                   if one['event'] == 'log_dropped')
        return (lost == relay.metric('log_dropped_total')
                and lost + text.count(b'"direct_message"') >= sent)
    until('each line is written or counted', is_complete)
    assert b'"token_refused"' in text, 'a warning was displaced'


if __name__ == '__main__':
    run([it_has_names_but_no_secrets,
         an_unread_log_stalls_nothing_and_counts_its_losses])
