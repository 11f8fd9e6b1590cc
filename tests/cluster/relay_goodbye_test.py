"""A closing page's goodbye by POST, for a WebSocket that ends before it."""

import ws
from gateway import SECRET, Gateway
from goodbyes import GROUP, ORIGIN, body_of, post, two_devices
from lab import Lab, equal, run, until


def start(lab, cluster, name='relay'):
    return Gateway(lab, cluster, name, origin=ORIGIN).start()


def any_relay_takes_it(lab):
    cluster = lab.cluster(size=1)
    own, other = start(lab, cluster), start(lab, cluster, 'other')
    for user, relay, ended in (('a', own, True), ('b', own, False),
                               ('c', other, True), ('d', other, False)):
        laptop, phone = two_devices(own, user=user)
        if ended:
            laptop.close()
        body = body_of(laptop, token=ws.token(SECRET, user))
        equal('answer', post(relay, body, '/any?tenant=example&leave'), 200)
        equal('state', phone.grant(GROUP).state, b'half done')
        if relay is own and not ended:
            # Its worker may live on, and would wait long after a close.
            equal('the WebSocket stays', laptop.answer(leave={'tab': 1}).status,
                  'NOT_FOUND')
        equal('a repeat', post(relay, body), 200)
    equal('backend requests', own.metric('backend_requests_total'), 0)


def without_a_state_the_deposit_counts(lab):
    relay = start(lab, lab.cluster(size=1))
    for user, ended in (('a', True), ('b', False)):
        laptop, phone = two_devices(relay, user=user)
        laptop.answer(update={'tab': 1, 'state': b'deposited'})
        if ended:
            laptop.close()
        body = body_of(laptop, {'state': b''}, token=ws.token(SECRET, user))
        equal('answer', post(relay, body), 200)
        equal('state', phone.grant(GROUP).state, b'deposited')


def others_are_refused(lab):
    relay = start(lab, lab.cluster(size=1))
    laptop, phone = two_devices(relay)
    wrong = {'leave': {'state': b'wrong'}}
    whole = body_of(laptop, **wrong)
    for what, body, status in (
            ('empty', b'', 400), ('text', b'goodbye', 400),
            ('more', whole + whole, 400), ('long', bytes(110000), 413),
            ('no tab', body_of(laptop, tabs=[]), 400),
            ('no session', body_of(laptop, tab={'session': 0}), 400),
            ('expired', body_of(laptop, token=ws.token(SECRET, ttl=-60)), 403),
            ('version', body_of(laptop, version=9), 403),
            # The answer doesn't tell whether a session exists.
            ('secret', body_of(laptop, tab={'secret': bytes(16)}, **wrong), 200),
            ('name', body_of(laptop, tab={'secret': bytes(16), 'name': 'x'},
                             **wrong), 200),
            ('user', body_of(laptop, tab={'secret': bytes(16)},
                             token=ws.token(SECRET, 'bob'), **wrong), 200)):
        equal(what, post(relay, body), status)
    for n in range(1, len(whole)):
        equal('cut off at %d' % n, post(relay, whole[:n]), 400)
    equal('origin', post(relay, whole, origin='https://other.example'), 403)
    equal('no query', post(relay, whole, '/ws?leaves'), 405)
    equal('the tab stays', laptop.answer(update={'tab': 1}).status, 'OK')
    equal('its own', post(relay, body_of(laptop)), 200)
    equal('state', phone.grant(GROUP).state, b'half done')


def a_late_one_spares_the_tab_that_returned(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    one, two = start(lab, cluster), start(lab, cluster, 'two')
    for user, way in (('here', [one]), ('there', [two]), ('moved', [one, two]),
                      ('closed', [one])):
        tab = one.device(user)
        tab.grant(GROUP)
        first = tab.sessions[1]
        late = body_of(tab, token=ws.token(SECRET, user))
        if user == 'closed':
            tab.answer(leave={'tab': 1})
        named = None
        for relay in way:
            tab.close()
            tab = relay.device(user, secret=tab.secret, sessions=named)
            tab.grant(GROUP)
            named = tab.sessions
        equal('resumed', tab.sessions[1] == first, user != 'closed')
        for relay in (one, two):
            equal('answer', post(relay, late), 200)
            # Each takes the relay a call, and a goodbye takes it up to three.
            for device in 'abc':
                relay.device(user + '-other', device + relay.address).grant()
        equal(user, len(lab.sessions(cluster, 'acme/' + user)), 1)
        equal('its own goodbye', tab.answer(leave={'tab': 1}).status, 'OK')
        until('the end of the session',
              lambda: not lab.sessions(cluster, 'acme/' + user))


if __name__ == '__main__':
    run([any_relay_takes_it, without_a_state_the_deposit_counts,
         others_are_refused, a_late_one_spares_the_tab_that_returned])
