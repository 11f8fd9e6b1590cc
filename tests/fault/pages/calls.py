"""Every call ends, and `online` means that calls work."""
from typing import Iterator

from judge import Broken
from pages.records import Run
from users.records import Record


def unended(run: Run, check: Record) -> Iterator[Broken]:
    """A tab's earlier memberships of the room count, too."""
    tabs = {page['page'][0]['tab'] for page in run.connected(check)}
    for page in run.current():
        for call in page.calls if page['page'][0]['tab'] in tabs else []:
            if call.asked_us < check['since_us'] and (
                    not call.end or call.end['at_us'] > check['at_us']):
                yield Broken('every call ends', call.asked_us,
                             '%s didn\'t end' % call)


def not_working(run: Run, check: Record) -> Iterator[Broken]:
    connected = {page.name for page in run.connected(check)}
    for view in check['views']:
        page = run.pages[view['page']]
        said = 'after round %d, %s is %s' % (
            check['round'], page.name, view['state'])
        missing = {'set', 'send'} - {
            call.kind for call in page.calls
            if check['since_us'] < call.asked_us
            and call.done_us <= check['at_us']}
        if view['state'] != 'online':
            if page.name in connected:
                yield Broken('pages reconnect', check['since_us'], said)
        elif page.is_current and missing:
            yield Broken('online means that calls work', check['since_us'],
                         '%s, but no %s() succeeds' % (
                             said, '() or '.join(sorted(missing))))


def inner_errors(run: Run) -> Iterator[Broken]:
    for page in run.current():
        for one in page['uncaught'] + page['failed']:
            if one['what'] == 'uncaught' or not one['status']:
                yield Broken('no inner error', one['at_us'], '%s, %s: %s' % (
                    page.name, one.get('call', 'uncaught'), one['message']))
