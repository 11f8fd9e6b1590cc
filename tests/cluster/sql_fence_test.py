"""Runs the SQL of docs/build/fencing.md in a real PostgreSQL, as a former
leader and its successor that both append a letter to a report. It also runs the
SQL with which a job's second attempt skips the work of its first."""
import itertools
from collections.abc import Callable, Iterator

from lab import Lab, equal, run, until
from manual_blocks import ROOT, blocks
from postgres import PATIENCE, Server, Session

PAGE = 'docs/build/fencing.md'
COLUMN, STAMP, WRITE, TABLE, BEGIN, WRITE_ALONE = blocks(PAGE, 'sql')
JOB_PAGES = ['docs/build/nightly-job.md', 'docs/reference/jobs.md']
READ = 'SELECT body FROM reports WHERE id = :id;'
PLAIN_WRITE = 'UPDATE reports SET body = :body WHERE id = :id;'
EMPTY = """TRUNCATE reports, fences; INSERT INTO reports VALUES (1, '');"""
# After a recovery, epochs have this size.
EPOCH = 2 ** 53 - 2
# A statement's SQLSTATE, and the number of rows that it has changed.
CHECK_FAILS, NO_ROW = '23514 0', '00000 0'

# A recipe reads in its first step, and writes in its second. Each step yields
# whether the database has accepted it.
Recipe = Callable[[Session, str], Iterator[int]]


def in_two(read: str, write: str) -> Recipe:
    def recipe(leader: Session, letter: str) -> Iterator[int]:
        rows, body = leader.run(read)
        yield rows
        yield leader.run(write, body=body + letter)[0]
    return recipe


def in_transactions(leader: Session, letter: str) -> Iterator[int]:
    body = ''
    for statement in (READ, PLAIN_WRITE):
        rows, _ = leader.run(BEGIN)
        if rows:
            _, body = leader.run(statement, body=body + letter)
        leader.run('COMMIT;' if rows else 'ROLLBACK;')
        yield rows


def leaders(lab: Lab) -> tuple[Session, Session]:
    former, successor = (Session(lab, URL, id=1, scope='nightly', epoch=epoch)
                         for epoch in (EPOCH, EPOCH + 1))
    former.run('DROP TABLE IF EXISTS reports, fences;'
               'CREATE TABLE reports (id integer PRIMARY KEY, body text);'
               + COLUMN + TABLE + EMPTY)
    return former, successor


def losing_orders(lab: Lab, recipe: Recipe) -> list[str]:
    """Tries each order of the former leader's (f) and the successor's (s) two
    steps. Returns the orders that lose an accepted write."""
    former, successor = leaders(lab)
    losing = []
    for order in sorted(set(map(''.join, itertools.permutations('ffss')))):
        former.run(EMPTY)
        steps = {'f': recipe(former, 'f'), 's': recipe(successor, 's')}
        accepted = {letter: next(steps[letter]) for letter in order}
        assert accepted['s'] and (accepted['f'] or order != 'ffss'), order
        if former.run(READ)[1] != 'f' * accepted['f'] + 's':
            losing.append(order)
    return losing


def a_fence_in_the_write_alone_loses_an_update(lab: Lab) -> None:
    equal('orders', losing_orders(lab, in_two(READ, WRITE_ALONE)),
          ['fsfs', 'sffs'])


def a_stamped_row_loses_none(lab: Lab) -> None:
    equal('orders', losing_orders(lab, in_two(STAMP, WRITE)), [])


def a_table_of_fences_loses_none(lab: Lab) -> None:
    equal('orders', losing_orders(lab, in_transactions), [])


def an_open_transaction_is_awaited(lab: Lab) -> None:
    """The successor sees a write that commits late, and the former leader's
    waiting statement fails after a stamp that commits late."""
    former, successor = leaders(lab)

    def commit_before_the_waiter(leader: Session) -> None:
        until('the other one waits', lambda: leader.run(
            'SELECT 1 FROM pg_locks WHERE NOT granted;')[0], PATIENCE)
        leader.run('COMMIT;')

    # On a slow machine, the page's timeout could end these transactions.
    for fence in ('BEGIN;' + STAMP, BEGIN.replace("'10s'", '0')):
        former.run(EMPTY + fence + PLAIN_WRITE, body='late')
        successor.send(fence + READ * ('RETURNING' not in fence))
        commit_before_the_waiter(former)
        equal('the successor reads', successor.result(), (1, 'late'))
        former.send(fence)
        commit_before_the_waiter(successor)
        equal('the former leader stamps', former.result(), (0, ''))
        former.run('ROLLBACK;')


def a_frozen_leader_frees_the_fence(lab: Lab) -> None:
    former, successor = leaders(lab)
    former.run(BEGIN + PLAIN_WRITE, body='never committed')
    equal('the stamp', successor.run(BEGIN)[0], 1)
    equal('the report', successor.run(READ), (1, ''))


def a_local_epoch_is_rejected(lab: Lab) -> None:
    """Rounded to 0 or 1, the epochs of all browsers would be equal."""
    page, leader = leaders(lab)
    page.run(r'\set ON_ERROR_STOP 0')

    def attempt(statement: str, epoch: float) -> str:
        _, said = page.run(statement + r'\echo :SQLSTATE :ROW_COUNT',
                           epoch=epoch, body='local')
        page.run('COMMIT;')
        return said.splitlines()[-1]

    for epoch in (0.1799, 0.9):
        for statement in (STAMP, WRITE_ALONE, BEGIN):
            equal('the first stamp', attempt(statement, epoch), CHECK_FAILS)
    equal('the option `local`', attempt(BEGIN, -1), CHECK_FAILS)
    leader.run(BEGIN + STAMP + 'COMMIT;')
    for epoch in (0.1799, -1):
        for statement in (STAMP, WRITE, WRITE_ALONE):
            equal('a later write', attempt(statement, epoch), NO_ROW)
        equal('a later stamp', attempt(BEGIN, epoch), CHECK_FAILS)
    equal('the report', leader.run(READ), (1, ''))


def a_second_attempt_bills_only_the_rest(lab: Lab) -> None:
    job, _ = leaders(lab)
    table, insert = blocks(JOB_PAGES[0], 'sql')
    job.run(table)
    equal('new invoices', [
        job.run(insert, customer=customer, key='2027-01-31')[0]
        for customer in (1, 1, 2)], [1, 0, 1])

    batch, = blocks(JOB_PAGES[1], 'sql')
    job.run("""DROP TABLE invoices;
        CREATE TABLE invoices (customer_id bigint, month text,
                               UNIQUE (customer_id, month));
        CREATE TABLE customers AS SELECT generate_series(1, 3) AS id;""")
    equal('new invoices', [job.run(batch)[0] for _ in range(2)], [3, 0])


def no_other_page_has_sql(_lab: Lab) -> None:
    """A recipe elsewhere would have no test."""
    pages = [str(path.relative_to(ROOT)) for pattern in (
        '*.md', 'docs/**/*.md', '*/README.md', 'sdk/*/README.md')
        for path in ROOT.glob(pattern) if 'node_modules' not in path.parts]
    equal('pages', sorted(page for page in pages if blocks(page, 'sql')),
          [PAGE, *JOB_PAGES])


if __name__ == '__main__':
    with Server() as URL:
        run([a_fence_in_the_write_alone_loses_an_update,
             a_stamped_row_loses_none, a_table_of_fences_loses_none,
             an_open_transaction_is_awaited, a_frozen_leader_frees_the_fence,
             a_local_epoch_is_rejected, a_second_attempt_bills_only_the_rest,
             no_other_page_has_sql])
