"""Limits of a relay on access, duration and amount. Each one closes only
the clients that exceed it, with a separate code and reason."""
import json
import os
import resource
import signal
import subprocess
import time

import ws
from gateway import SECRET, Gateway
from lab import BIN, equal, run, until


def welcomed(device):
    device.wait('welcome', lambda got: got.welcome is not None)
    return device


def announced(device):
    return device.wait('welcome', lambda got: got.welcome is not None
                       ).welcome.messages_per_second


def closed(device, patience=10.0):
    """Returns (code, reason)."""
    end = device.socket.until_closed(patience)
    return end.code, end.reason


def floods(device, at_most, **op):
    """Sends up to `at_most` messages at once. Returns how the relay closes."""
    try:
        for _ in range(at_most):
            device.send(**op)
    except ws.Closed:
        pass
    return closed(device)


# --- tokens and keys ---------------------------------------------------------

def token_is_renewed(lab):
    relay = Gateway(lab, lab.cluster(size=1), leeway_s=0).start()
    end = int(time.time()) + 8
    old, renewed = (welcomed(relay.device(device=name, claims={'exp': end}))
                    for name in ('old', 'renewed'))
    renewed.obey_token_limit()
    said = renewed.answer(token={'token': ws.token(SECRET)})
    equal('status', said.status, 'OK')
    equal('expired', closed(old, 20.0), (4101, 'the token has expired'))
    equal('still works', renewed.answer(update={'tab': 1}).status, 'OK')


def later_tokens(lab):
    """A new token must have the same user and device. Renewals are limited,
    because checking a token costs more than sending it."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    others = [welcomed(relay.device(device=name)) for name in 'abc']
    first = relay.device()
    first.send(token={'token': ws.token(SECRET)})
    equal('at once', closed(first), (4004, 'too many tokens at once'))
    for device, token, code in zip(others, (
            ws.token(SECRET, user='bob'), ws.token(SECRET, dev='another'),
            ws.token(b'another secret that is long enough')),
            (4201, 4201, 4101)):
        device.obey_token_limit()
        device.send(token={'token': token})
        equal('code', closed(device)[0], code)


def token_tool(*arguments):
    return subprocess.run(
        [os.path.join(BIN, 'baton-token'), *arguments], check=True,
        stdout=subprocess.PIPE, text=True, timeout=60).stdout.strip()


def keys_rotate(lab):
    """A JWKS file with the old key, both keys, the new key, and a broken
    one. When the old key is removed, its users need new tokens."""
    private = os.path.join(lab.folder, 'private.json')
    public = os.path.join(lab.folder, 'public.json')

    def publish(keys):
        with open(public + '.new', 'w', encoding='utf-8') as file:
            file.write(keys)
        os.rename(public + '.new', public)

    def sign():
        return token_tool('sign', '--keys', private, '--ns', 'acme', '--user',
                          'alice')

    def good(token):
        device = ws.Device(relay.address, token)
        try:
            return device.next().welcome is not None
        except ws.Closed as end:
            equal('refused with', end.code, 4101)
            return False
    token_tool('new-key', '--kid', 'old', '-o', private)
    publish(token_tool('public', private))
    old = sign()
    relay = Gateway(lab, lab.cluster(size=1), keys=public)
    del relay.settings['secret-file']
    relay.start()
    witness = ws.Device(relay.address, old, 'witness')
    witness.grant()
    token_tool('new-key', '--kid', 'new', '--alg', 'EdDSA', '--add', '-o',
               private)
    new, both = sign(), token_tool('public', private)
    assert good(old) and not good(new)
    publish(both)
    until('the new key works', lambda: good(new))
    assert good(old)
    later = ws.Device(relay.address, new, 'later')
    later.grant()
    equal('witness', witness.answer(update={'tab': 1}).status, 'OK')
    publish(json.dumps({'keys': json.loads(both)['keys'][1:]}))
    until('the old key is gone', lambda: not good(old))
    assert good(new)
    publish(both[:-9])
    until('the log has it', lambda: relay.said('not_reloaded'))
    assert good(new) and not good(old)
    end = witness.socket.until_closed()
    equal('witness', (end.code, end.reason),
          (4101, "the token's key isn't valid any more"))
    equal('later', later.answer(update={'tab': 1}).status, 'OK')


def secret_changes(lab):
    relay = Gateway(lab, lab.cluster(size=1))
    path = os.path.join(lab.folder, 'own-secret')
    with open(path, 'w', encoding='utf-8') as file:
        file.write('the first secret, which is long enough\n')
    relay.settings['secret-file'] = path
    relay.start()

    def good(secret):
        device = ws.Device(relay.address, ws.token(secret))
        try:
            return device.next().welcome is not None
        except ws.Closed:
            return False
    first, second = (b'the %s secret, which is long enough' % which
                     for which in (b'first', b'second'))
    assert good(first) and not good(second)
    with open(path + '.new', 'w', encoding='utf-8') as file:
        file.write(second.decode() + '\n')
    os.rename(path + '.new', path)
    until('the new secret works', lambda: good(second))
    assert not good(first)
    with open(path, 'w', encoding='utf-8') as file:
        file.write('')
    relay.process.signal(signal.SIGHUP)
    until('the log has it', lambda: relay.said('not_reloaded'))
    assert good(second)


# --- how many ----------------------------------------------------------------

def sizes_and_numbers(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster, connections_max=3).start()
    silent = ws.Socket(relay.address)
    for size in (75777, 4 << 20):
        large = ws.Socket(relay.address)
        large.send(b'x' * size)
        told = large.until_closed()
        equal('large', (told.code, told.reason),
              (4204, 'a message has at most 75776 bytes'))
    pieces = ws.Socket(relay.address)
    for _ in range(20):
        pieces.send(b'x' * 4000, ws.BINARY if _ == 0 else ws.CONTINUATION,
                    fin=False)
    equal('large, in pieces', pieces.until_closed().code, 4204)
    equal('no hello', silent.until_closed(20.0).code, 4007)
    three = [welcomed(relay.device(device='d%d' % at)) for at in range(3)]
    equal('full', closed(relay.device(device='d4')),
          (4003, 'this relay is full'))
    for device in three:
        equal('undisturbed', device.answer(update={'tab': 1}).status, 'OK')


def devices_of_a_user(lab):
    relay = Gateway(lab, lab.cluster(size=1), user_connections_max=2).start()
    two = [welcomed(relay.device(device='d%d' % at)) for at in range(2)]
    equal('a third', closed(relay.device(device='d2')),
          (4004, 'too many connections of this user'))
    bob = welcomed(relay.device(user='bob'))
    two[0].close()
    until('there is room again', lambda: relay.metric('connections') == 2)
    welcomed(relay.device(device='d2'))
    equal('undisturbed', bob.answer(update={'tab': 1}).status, 'OK')


def claims_of_a_user(lab):
    """Claims are sessions, and all users share the limit of the relay's
    lease. The relay replaces the namespace's policy of an older version."""
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'policy', 'set', 'baton-claims', '-',
              stdin=json.dumps({'session_grace_ms': 86400000}))
    relay = Gateway(lab, cluster, messages_per_second=1000000,
                    user_messages_per_second=1000000).start()
    until('ready', lambda: relay.get('/readyz')[0] == 200)
    rules = lab.baton(cluster, 'policy', 'get', 'baton-claims')
    equal('grace after a crash', rules['session_grace_ms'], 1200000)
    alice, bob = (welcomed(relay.device(user=name))
                  for name in ('alice', 'bob'))
    for at in range(1025):
        alice.send(want_answer=True, claim={'key': 'mail:%d' % at,
                                            'ttl_ms': 600000})
    alice.knows('all answers', lambda: sum(
        got.re != 0 for got in alice.heard) == 1025)
    equal('refused', [got.status for got in alice.heard
                      if got.re and got.claimed is None], ['LIMIT'])
    equal('undisturbed', bob.answer(
        claim={'key': 'mail:1', 'ttl_ms': 600000}).claimed.won, True)


def few_descriptors(lab):
    """The relay lowers its limit to the available file descriptors. Only
    then it logs that."""
    cluster = lab.cluster(size=1)
    most = Gateway(lab, cluster, 'most').start()
    assert not most.said('fewer_connections'), most.process.said()
    relay = Gateway(lab, cluster, 'few', user_connections_max=1000).start(
        lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (400, 400)))
    until('the log has it',
          lambda: relay.said('fewer_connections max=72 wanted=1000')
          and relay.said('connections_max=72'))
    devices = [welcomed(relay.device(device='d%d' % at)) for at in range(72)]
    for _ in range(100):
        equal('full', closed(relay.device(device='more'))[0], 4003)
    equal('undisturbed', devices[0].answer(update={'tab': 1}).status, 'OK')


def descriptor_table_never_grows(lab):
    """Linux would stop the loop each time that it doubles the table."""
    cluster = lab.cluster(size=1, connections_max=600)
    relay = Gateway(lab, cluster, 'relay', connections_max=600).start()
    for server in (cluster.leader(), relay):
        with open('/proc/%d/status' % server.process.pid) as status:
            places = int(status.read().split('FDSize:')[1].split()[0])
        assert places > 600, places


# --- how often ---------------------------------------------------------------

def connects_of_an_address(lab):
    """The client's address is the one that the outermost trusted proxy
    reported."""
    cluster = lab.cluster(size=1)

    def ends(relay, **headers):
        socket = ws.Socket(relay.address, **headers)
        socket.send(b'\xff')
        end = socket.until_closed()
        return end.code, end.reason
    relay = Gateway(lab, cluster, connects_per_second=1, forwarded=1).start()
    said = [ends(relay, X_Forwarded_For='10.0.0.1') for _ in range(30)]
    equal('first', [code for code, _ in said[:10]], [4202] * 10)
    assert (4004, 'too many connections from this address') in said, said
    equal('another address', ends(relay, X_Forwarded_For='10.0.0.2')[0], 4202)
    for same in ('10.0.0.%d, 10.0.0.1', '10.0.1.1:%d', '[fd00::1]:%d'):
        said = [ends(relay, X_Forwarded_For=same % at) for at in range(3, 33)]
        assert 4004 in [code for code, _ in said], (same, said)
    relay = Gateway(lab, cluster, connects_per_second=1, forwarded=2).start()
    for header, form in (('X_Forwarded_For', '%s'), ('Forwarded', 'for=%s')):
        def through(*addresses, header=header, form=form):
            return ends(relay, **{header: ', '.join(
                form % address for address in addresses)})[0]
        inner = '10.0.9.%d' % len(header)
        equal('others', {through('10.1.%d.%d' % (len(header), at), inner)
                         for at in range(30)}, {4202})
        client = '10.2.0.%d' % len(header)
        assert 4004 in [through('made-up-%d' % at * 100, client, inner)
                        for at in range(30)], header


def connects_of_a_user(lab):
    relay = Gateway(lab, lab.cluster(size=1),
                    user_connects_per_second=1).start()

    def ends():
        device = relay.device()
        try:
            welcomed(device).close()
            return None
        except ws.Closed as end:
            return end.code, end.reason
    said = [ends() for _ in range(30)]
    equal('first', said[:10], [None] * 10)
    equal('behind them', set(said[10:]) - {None},
          {(4004, 'this user connects too often')})
    welcomed(relay.device(user='bob'))


def messages(lab):
    """Limits of a device, a user and an address. Others aren't disturbed."""
    cluster = lab.cluster(size=1)
    note = {'update': {'tab': 1, 'set_activity': True, 'activity': 'x'}}
    relay = Gateway(lab, cluster, messages_per_second=5).start()
    other = relay.device(device='other')
    equal('told', announced(other), 5)
    equal('of a device', floods(welcomed(relay.device()), 500, **note),
          (4004, 'too many messages at once'))
    equal('undisturbed', other.answer(**note).status, 'OK')
    relay = Gateway(lab, cluster, user_messages_per_second=5).start()
    other = relay.device(user='bob')
    equal('told', announced(other), 5)
    equal('of a user', floods(welcomed(relay.device()), 500, **note),
          (4004, 'too many messages of this user at once'))
    equal('undisturbed', other.answer(**note).status, 'OK')
    relay = Gateway(lab, cluster, address_messages_per_second=5,
                    forwarded=1).start()
    other = welcomed(relay.device(user='eve', X_Forwarded_For='10.0.0.2'))
    equal('of an address', floods(welcomed(relay.device(
        X_Forwarded_For='10.0.0.1')), 500, **note),
          (4004, 'too many messages from this address at once'))
    equal('undisturbed', other.answer(**note).status, 'OK')
    hello = relay.device(hello=False, X_Forwarded_For='10.0.0.3')
    hello.send(hello={
        'version': 1, 'token': ws.token(SECRET), 'device': 'phone',
        'tabs': [hello.open_of(1, 'one')],
        'sends': [{'tab': 1, 'target': 'TARGET_ALL'}] * 60})
    equal('of a hello', closed(hello),
          (4004, 'too many messages from this address at once'))


def slow_readers(lab):
    """A client that doesn't read its answers is closed, and gets the reason
    if it reads in time. Long before, the relay refuses other clients'
    messages to it."""
    relay = Gateway(lab, lab.cluster(size=1), queue_kb=64,
                    messages_per_second=1000000,
                    user_messages_per_second=1000000).start()
    slow, never, writer = (welcomed(relay.device(device=name))
                           for name in ('slow', 'never', 'writer'))
    writer.knows('both', lambda: {'slow', 'never'} <= set(writer.group))

    def writes():
        for name in ('slow', 'never') * 30:
            writer.send(send={'tab': 1, 'target': 'TARGET_DEVICE',
                              'device': name, 'data': b'x' * 4000})
        writer.answer(update={'tab': 1})
        return relay.metric('bulk_refused_total') > 0
    until('messages for them are refused', writes, 60.0)
    for at, device in enumerate((slow, never), 1):
        def asks(device=device, at=at):
            # Small batches, because a closing connection reads nothing more.
            for _ in range(50):
                device.send(want_answer=True, update={'tab': 9})
            # Answers alone fill the kernel's megabytes so slowly that the relay
            # would close the device for its silence first.
            writes()
            return relay.metric('closed_slow_total') == at
        until('it is closed', asks, 60.0)
        if device is slow:
            equal('slow', closed(slow, 30.0),
                  (4001, "the client doesn't read its messages"))

    def both_are_gone():
        equal('undisturbed', writer.answer(update={'tab': 1}).status, 'OK')
        return relay.metric('connections') == 1
    until('both are gone', both_are_gone, 30.0)


if __name__ == '__main__':
    run([token_is_renewed, later_tokens, keys_rotate, secret_changes,
         sizes_and_numbers, devices_of_a_user, claims_of_a_user,
         few_descriptors, descriptor_table_never_grows, connects_of_an_address,
         connects_of_a_user, messages, slow_readers])
