"""Bursts that a relay spreads over many turns lose nothing, and keep each
connection's order. The relay is stopped while a burst is sent, so that all of
it arrives in one turn."""
import contextlib
import os
import signal
import socket
import ssl

import ws
from authority import Authority
from gateway import SECRET, Gateway
from lab import equal, run, until

SENDERS = 60
OBSERVER = 'session send presence'


@contextlib.contextmanager
def stopped(relay):
    relay.process.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        relay.process.signal(signal.SIGCONT)


def gather(relay, **options):
    """Returns a listener and the senders, which are devices of one user. They
    are observers, so the relay pings them rarely."""
    # On a busy machine, all handshakes take longer than a tab may stay silent.
    devices = [relay.device(hello=False, **options) for _ in range(SENDERS + 1)]
    for at, device in enumerate(devices):
        device.send(hello={
            'version': 1, 'token': ws.token(SECRET, baton_scope=OBSERVER),
            'device': 'd%d' % at, 'tabs': [device.open_of(1, 'one')]})
    for device in devices:
        # This answers the first ping.
        device.knows('a session', lambda device=device: device.sessions)
    devices[0].knows('all', lambda: len(devices[0].group) == len(devices))
    return devices[0], devices[1:]


def send(device, numbers):
    """Messages to all cost the relay most."""
    for number in numbers:
        device.send(send={'tab': 1, 'target': 'TARGET_ALL',
                          'data': b'%d' % number})


def hears_in_order(listener, count):
    heard = {}
    for _ in range(SENDERS * count):
        got = listener.wait('a message', lambda got: got.delivery is not None)
        heard.setdefault(got.delivery.device, []).append(int(got.delivery.data))
    equal('messages', list(heard.values()), [list(range(count))] * SENDERS)


def start(lab, **settings):
    return Gateway(lab, lab.cluster(size=1), queue_kb=4096, hello_ms=600000,
                   **settings).start()


def messages_keep_their_order(lab, options=None, **settings):
    """Each sender has more than the relay reads before it slows it."""
    relay = start(lab, **settings)
    listener, senders = gather(relay, **options or {})
    with stopped(relay):
        for sender in senders:
            send(sender, range(60))
    hears_in_order(listener, 60)
    assert options or relay.metric('delayed_total') > 0


def with_tls(lab):
    """Returns the options of a device, and the settings of its relay."""
    authority = Authority(lab.folder, 'web')
    authority.issue('relay')
    base = os.path.join(authority.folder, 'relay')
    trust = ssl.create_default_context(cafile=authority.certificate)
    return {'tls': trust}, {'tls_cert': base + '.crt', 'tls_key': base + '.key'}


def messages_keep_their_order_with_tls(lab):
    options, settings = with_tls(lab)
    messages_keep_their_order(lab, options, **settings)


def one_last_word(relay, **options):
    """The relay is stopped while it has frames for the senders. So it writes
    to their closed sockets before it reads from them."""
    listener, senders = gather(relay, **options)
    send(listener, range(60))
    senders[0].wait('a message', lambda got: got.delivery is not None)
    with stopped(relay):
        for sender in senders[::2]:
            send(sender, [0])
        for sender in senders:
            sender.close()
    for _ in senders[::2]:
        listener.wait('a message', lambda got: got.delivery is not None)


def a_message_before_a_reset_counts(lab):
    one_last_word(start(lab))


def a_message_before_a_reset_counts_with_tls(lab):
    options, settings = with_tls(lab)
    one_last_word(start(lab, **settings), **options)


def last_words(lab, ending):
    relay = start(lab)
    listener, senders = gather(relay)
    with stopped(relay):
        for at, sender in enumerate(senders):
            # Some end while others still have messages in the kernel.
            if at % 2:
                sender.send(update={'tab': 1, 'set_activity': True,
                                    'activity': 'x' * 1000})
            send(sender, range(8))
            ending(sender.socket)
    hears_in_order(listener, 8)
    until('they are gone', lambda: listener.stay()
          or relay.metric('connections') == 1, 30.0)


def messages_before_a_hang_up_count(lab):
    last_words(lab, lambda one: one.sock.shutdown(socket.SHUT_WR))


def messages_before_a_close_frame_count(lab):
    last_words(lab, lambda one: one.send(b'\x03\xe8', ws.CLOSE))


def messages_before_a_mistake_count(lab):
    last_words(lab, lambda one: one.send(b'{}', ws.TEXT))


if __name__ == '__main__':
    run([messages_keep_their_order, messages_keep_their_order_with_tls,
         a_message_before_a_reset_counts,
         a_message_before_a_reset_counts_with_tls,
         messages_before_a_hang_up_count, messages_before_a_close_frame_count,
         messages_before_a_mistake_count])
