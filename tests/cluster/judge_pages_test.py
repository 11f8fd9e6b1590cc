"""`./dev faults --pages` judges what real tabs recorded. Each rule must find a
planted violation, and pass its correct neighbours."""
import contextlib
import io
import json
import os
import sys
from typing import Any

from lab import Lab, equal, run

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), 'fault'))

from pages import rules  # noqa: E402
from pages.records import ROOM, Run  # noqa: E402

A, B, NEXT = 'p0.1', 'p1.1', 'p1.2'
SAVED, LOST, ONCE = ('saved writes arrive', 'no message is lost',
                     'messages arrive once')


class Story:
    """Records a second apart. At first, A and B have passed a check."""

    def __init__(self, library: str = 'current') -> None:
        """`library` is that of B."""
        self.records: list[dict[str, Any]] = []
        self.states: dict[str, str] = {}  # of the pages that run
        self.keys: dict[str, int] = {}
        self.rounds = 0
        self.note('start')
        self.open(A)
        self.open(B, library)
        self.check()

    def note(self, what: str, page: str = '', **fields: Any) -> int:
        at_us = len(self.records) * 1000000
        self.records.append(dict(what=what, at_us=at_us, page=page, **fields))
        return at_us

    def open(self, page: str, library: str = 'current') -> None:
        self.states[page] = 'online'
        self.note('page', page, tab=page, device=page[:2], storage=page[:2],
                  user='ann', group=ROOM, library=library)

    def replace_b(self) -> None:
        self.end(B)
        self.open(NEXT)

    def end(self, page: str) -> None:
        del self.states[page]
        self.note('gone', tab=page)

    def call(self, page: str, call: str, end: str = 'done',
             **fields: Any) -> int:
        n = len(self.records)
        self.note('asks', page, call=call, n=n,
                  **{'to': '', 'key': 'k', **fields})
        if end:
            self.note(end, page, call=call, n=n, message='', **fields)
        return n

    def hear(self, page: str, *numbers: int) -> None:
        for n in numbers:
            self.note('heard', page, writer=A, n=n)

    def check(self, stuck: str = '') -> None:
        since_us = self.note('order')
        working = [page for page in self.states if page != stuck]
        for page in working:
            self.keys[page] = self.call(page, 'set', key=page)
            n = self.call(page, 'send')
            for other in set(self.states) - {page}:
                self.note('heard', other, writer=page, n=n)
        self.note('check', round=self.rounds, since_us=since_us,
                  until_us=self.note('order'), keys=dict(self.keys),
                  views=[dict(page=page, state=state)
                         for page, state in self.states.items()])
        self.rounds += 1

    def breaks(self, *promises: str, stuck: str = '') -> None:
        self.check(stuck)
        found = rules.check(Run(self.records))
        equal(str(found), {one.promise for one in found}, set(promises))


def left_write(story: Story, saved: bool = True) -> int:
    n = story.call(B, 'set', end='')
    story.call(B, 'saved', result=saved)
    story.call(B, 'set', end='', key='not covered')
    story.replace_b()
    return n


def saved_write_must_arrive(_lab: Lab) -> None:
    for later, broken in ((-1, [SAVED]), (0, []), (1, [])):
        story = Story()
        story.keys['k'] = left_write(story) + later
        story.breaks(*broken)
    story = Story()
    left_write(story, saved=False)
    story.breaks()
    story = Story()
    story.call(B, 'set')
    story.breaks(SAVED)


def report_must_name_the_write(_lab: Lab) -> None:
    for page, message, broken in ((NEXT, '"app/k" was refused', []),
                                  (NEXT, '"app/k2" was refused', [SAVED]),
                                  (A, '"app/k" was refused', [SAVED])):
        story = Story()
        left_write(story)
        story.note('error', page, message=message)
        story.breaks(*broken)
    story = Story()
    left_write(story)
    story.note('status', NEXT, code=4206)
    story.breaks()


def ended_tab_may_have_had_the_report(_lab: Lab) -> None:
    story = Story()
    story.note('full')
    left_write(story)
    story.note('room')
    story.breaks()


def offline_device_is_judged_later(_lab: Lab) -> None:
    story = Story()
    left_write(story)
    story.note('offline', device='p1')
    story.states[NEXT] = 'offline'
    story.breaks(stuck=NEXT)
    story.note('online', device='p1')
    story.states[NEXT] = 'online'
    story.breaks(SAVED)


def rejected_write_has_no_effect(_lab: Lab) -> None:
    for status, applied, broken in (
            ('LIMIT', True, ['rejected writes have no effect']),
            ('LIMIT', False, []), ('UNKNOWN', True, []),
            ('', False, ['no inner error'])):
        story = Story()
        n = story.call(B, 'set', end='failed', status=status)
        story.keys['k'] = n if applied else 0
        story.breaks(*broken)


def messages_come_once_and_in_order(_lab: Lab) -> None:
    for order, broken in (([0, 1], []), ([1], [LOST]), ([0, 1, 1], [ONCE]),
                          ([1, 0], ['messages keep their order'])):
        for gap in ('none', 'before', 'after'):
            story = Story()
            story.note('gap' if gap == 'before' else 'order', B)
            sent = [story.call(A, 'send') for _ in range(2)]
            story.hear(B, *(sent[at] for at in order))
            story.note('gap' if gap == 'after' else 'order', B)
            story.breaks(*[] if gap == 'after' else broken)


def only_confirmed_messages_are_owed(_lab: Lab) -> None:
    story = Story()
    story.call(A, 'send', end='failed', status='LIMIT')
    story.call(A, 'send', to='bob')
    story.breaks()


def device_without_tabs_is_owed_messages(_lab: Lab) -> None:
    for what, broken in (('order', [LOST]), ('heard', []), ('gap', []),
                         ('removing', [])):
        story = Story()
        story.end(B)
        n = story.call(A, 'send')
        story.open(NEXT)
        story.note(what, NEXT, writer=A, n=n, user='ann')
        story.breaks(*broken)


def ended_tab_may_have_heard_unless_offline(_lab: Lab) -> None:
    for device, broken in (('p2', []), ('p1', [LOST])):
        story = Story()
        story.note('offline', device=device)
        story.call(A, 'send')
        story.replace_b()
        story.note('online', device=device)
        story.breaks(*broken)


def ended_tab_skips_no_message(_lab: Lab) -> None:
    story = Story()
    story.call(A, 'send')
    for _ in range(4):
        story.hear(B, story.call(A, 'send'))
    story.end(B)
    story.breaks(LOST)


def next_tab_hears_nothing_again(_lab: Lab) -> None:
    for library, broken in (('current', [ONCE]), ('released', [])):
        story = Story(library)
        n = story.call(A, 'send')
        story.hear(B, n)
        story.replace_b()
        story.hear(NEXT, n)
        story.breaks(*broken)


def calls_end_unless_the_tab_is_frozen(_lab: Lab) -> None:
    story = Story()
    story.call(B, 'send', end='')
    del story.states[B]
    story.breaks()
    story.states[B] = 'online'
    story.note('gap', B)
    story.breaks('every call ends')


def status_is_true(_lab: Lab) -> None:
    Story().breaks('online means that calls work', stuck=B)
    story = Story()
    story.note('offline', device='p1')
    story.breaks('online means that calls work', stuck=B)
    story = Story()
    story.states[B] = 'connecting'
    story.breaks('pages reconnect', stuck=B)


def released_tabs_break_nothing(_lab: Lab) -> None:
    story = Story('released')
    story.call(A, 'send')
    story.call(B, 'send', end='')
    story.breaks(stuck=B)
    left_write(story)
    story.breaks()


def hold(story: Story, page: str, from_ms: int, epoch: float,
         among: str = 'group') -> None:
    story.note('right', page, among=among, term=1, epoch=epoch, local=epoch < 1,
               from_ms=from_ms, until_ms=from_ms + 100)


def role_has_one_holder(_lab: Lab) -> None:
    for ends_ms, next_ms, epoch, broken in (
            (40, 50, 8, []), (900, 110, 8, []), (None, 50, 8, []),
            (900, 50, 8, ['one right at a time']),
            (40, 50, 7, ['epochs rise'])):
        story = Story()
        hold(story, A, 0, 7)
        hold(story, B, next_ms, epoch)
        if ends_ms:
            story.note('right_ends', A, term=1, until_ms=ends_ms)
        story.breaks(*broken)
    story = Story()
    hold(story, A, 0, 0.2, 'device')
    hold(story, B, 50, 0.1, 'device')
    story.breaks()
    story.replace_b()
    hold(story, NEXT, 500, 0.3)
    story.breaks('only the cluster grants its roles')


def holder_handles_a_request_once(_lab: Lab) -> None:
    for pages, holds, good in (([A], True, True), ([A, A], True, False),
                               ([A], False, False), ([B], True, False)):
        story = Story()
        n = story.call(A, 'request', among='device')
        for page in pages:
            story.note('handles', page, among='device', id='%s:%d' % (A, n),
                       holds=holds)
        story.breaks(*[] if good else ['one holder handles a request'])


def device_role_answers_offline(_lab: Lab) -> None:
    for among, broken in (('group', []), ('device', ['roles answer'])):
        story = Story()
        story.note('contends', B, among=among)
        story.note('offline', device='p1')
        story.states[B] = 'offline'
        story.breaks(*broken, stuck=B)


def too_little_is_no_pass(lab: Lab) -> None:
    def exit_code() -> int:
        story.check()
        with open(lab.folder + '/all.jsonl', 'w', encoding='utf-8') as file:
            file.writelines(json.dumps(one) + '\n' for one in story.records)
        with contextlib.redirect_stdout(io.StringIO()):
            return rules.tell(lab.folder, './dev faults', '')
    story = Story()
    equal('idle', exit_code(), 3)
    for _ in range(40):
        story.hear(B, story.call(A, 'send'))
        story.keys['k'] = story.call(A, 'set')
    equal('busy', exit_code(), 0)
    story.call(A, 'send')
    equal('lost', exit_code(), 1)


if __name__ == '__main__':
    run([saved_write_must_arrive, report_must_name_the_write,
         ended_tab_may_have_had_the_report, offline_device_is_judged_later,
         rejected_write_has_no_effect, messages_come_once_and_in_order,
         only_confirmed_messages_are_owed, device_without_tabs_is_owed_messages,
         ended_tab_may_have_heard_unless_offline, ended_tab_skips_no_message,
         next_tab_hears_nothing_again, calls_end_unless_the_tab_is_frozen,
         status_is_true, released_tabs_break_nothing, role_has_one_holder,
         holder_handles_a_request_once, device_role_answers_offline,
         too_little_is_no_pass])
