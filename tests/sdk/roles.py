"""Named roles of users and rooms."""
from backend_calls import Page
from crew import part, until
from lab import equal


def roles_of_a_user(crew, language, group):
    one, two = crew.pair(language)
    watch = one.watch(users=[group], types=['role'])
    observer = one.order('observe', group=group, options={'role': 'sync'})
    first = one.lead(group, role='sync', device='one', state=[1])
    epoch = first.leads()['epoch']
    second = two.elect(group, role='sync', device='two')
    part(until('the backup', lambda: one.call(
        'leader', group, role='sync')['backup']), device='two')
    part(one.call('leader', group), epoch=0)
    part(until('its event', lambda: one.events(watch, 'role'))[0],
         role='sync', device='one', epoch=epoch)
    part(until('the list', lambda: one.call('presence', group)['roles'])[0],
         role='sync', device='one', epoch=epoch)
    equal('a try', one.lead(group, role='sync', wait_ms=0).ends(), 'held')
    assert first.use('verify') and one.call('verify', group, epoch, role='sync')
    first.use('set_state', group=group, key='k', value=1)
    one.call('delete_state', group, 'k', role='sync', epoch=epoch)
    first.use('publish', value='here')
    until('the value', lambda: any(
        seen.get('value') == 'here'
        for seen in one.records('observed', observer)))

    later = one.call('handoff', group, role='sync')
    part(second.leads(), epoch=later, state=[1])
    part(first.refusal('set_state', group=group, key='k', value=2),
         status='STALE_EPOCH')
    part(one.refusal('demote', group, 'test', role='sync', epoch=epoch),
         status='STALE_EPOCH')
    # Go's type makes 0 of a local epoch.
    part(one.refusal('set_state', group, 'k', 2, role='sync',
                     epoch=0 if language == 'go' else 0.17), code=400)
    second.end().ends()


def roles_of_a_room(crew, language, group):
    worker, room = crew.regulars[language], {'room': group}
    host = worker.lead(room, role='host', fails=True)  # so it leaves its state
    epoch = host.leads()['epoch']
    part(crew.relay.ok('/v1/leader', **room, role='host'), epoch=epoch)
    assert host.use('verify')
    host.use('set_state', group=room, key='k', value=1)
    part(host.refusal('set_state', group=group, key='k', value=1),
         status='other')
    host.end(state=[1]).ends()
    later = worker.elect(room, role='host')
    part(later.leads(), state=[1])
    later.end().ends()


def roles_of_a_page(crew):
    user = 'page-with-roles'
    page = Page(crew.lab, crew.relay, user, user)
    page.call('lead', to='sync')
    until('it is known',
          lambda: crew.relay.ok('/v1/presence', user=user)['roles'])
    for worker in crew.regulars.values():
        equal(worker.name, worker.call('request', user, 1, role='sync',
                                       wait_ms=20000), ['sync', 1])
        part(worker.refusal('send', user, 1, role='vacant'), code=404)
