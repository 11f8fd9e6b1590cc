"""Tests how tests/run.py reads the output of tests, and when it runs clang-tidy
again."""
import contextlib
import io
import os
import subprocess
import sys
import tempfile

import checks
import commands
import directions
import results
import rows
import scheduler
import summary
from cases import must, run_with

# Output of Node.
TAP = """TAP version 13
# Subtest: good
ok 1 - good
  ---
  duration_ms: 1.2
  ...
# Subtest: bad: one
not ok 2 - bad: one
  ---
  error: |-
    ok 3 - not a subtest
  stack: |-
    at bad.mjs:3
  ...
# Subtest: outer
    # Subtest: inner good
    ok 1 - inner good
      ---
      duration_ms: 0.3
      ...
    # Subtest: inner bad
    not ok 2 - inner bad
      ---
      error: 'inner'
      ...
    1..2
not ok 3 - outer
  ---
  error: '1 subtest failed'
  ...
# measured 7 ms
1..3
"""
FILE_TAP = """# Subtest: x.test.mjs
not ok 1 - x.test.mjs
  ---
  exitCode: %s
  signal: %s
  error: 'test failed'
  ...
"""


# Output of cmocka.
CMOCKA = """[==========] tests: Running 3 test(s).
[ RUN      ] good
[       OK ] good
[ RUN      ] bad
[  ERROR   ] --- 0x1 != 0x2
[   LINE   ] --- x_test.c:7: error: Failure!
[  FAILED  ] bad
[ RUN      ] worse
x.c:9: ASSERT n < max failed
"""


def ran(text):
    """Runs a test with this output. Returns (printed text, Result)."""
    print_it = 'import sys; sys.stdout.write(%r); sys.exit(1)' % text
    test = rows.Test('web/x', rows.QUICK, [[sys.executable, '-c', print_it]])
    result = scheduler.run_test(test)
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        results.report(result, '1/1')
    return printed.getvalue(), result


def shown(text):
    return ran(text)[0]


def failed_subtests_alone(_):
    text = shown(TAP)
    for part in ('1 passed, 2 failed', 'not ok 2 - bad: one', 'bad.mjs:3',
                 'ok 3 - not a subtest', 'not ok 2 - inner bad', "'inner'",
                 'not ok 3 - outer', 'measured 7 ms'):
        must(part in text, '%s is not in %s' % (part, text))
    for part in ('good', 'duration_ms', 'Subtest'):
        must(part not in text, '%s is in %s' % (part, text))


def other_lines_stay(_):
    text = shown('ok first\nwhat it did\nnot ok second: broken\n')
    for part in ('ok first', 'what it did', 'FAILED web/x second: broken'):
        must(part in text, '%s is not in %s' % (part, text))


def reason_of_each(_):
    """The reason of a failed subtest, a failed assertion and a crash."""
    _, result = ran(TAP)
    must(result.failed == [('bad: one', 'ok 3 - not a subtest'),
                           ('outer', 'inner bad: inner')], result.failed)
    result = results.Result('unit/x')
    results.read_cmocka(commands.Ended(-6, CMOCKA), result)
    must(result.failed == [
        ('bad', '0x1 != 0x2 x_test.c:7: error: Failure!'),
        ('worse', 'killed by SIGABRT: x.c:9: ASSERT n < max failed')],
         result.failed)


def reason_of_a_file(_):
    """A file of Node's tests fails before its tests, after them, or dies."""
    early = 'TypeError: early'
    late = 'Error: Test "x" generated asynchronous activity'
    for comments, code, signal, reason in (
            ('# %s\n# Node.js v20.20.2\n' % early, 1, '~', early),
            ('ok 1 - x\n# %s\n' % late, 1, '~', late),
            ('', '~', "'SIGKILL'", "signal: 'SIGKILL'")):
        _, result = ran(comments + FILE_TAP % (code, signal))
        must(result.failed == [('x.test.mjs', reason)], result.failed)


def end_fits_a_screen(_):
    """The summary fits on a screen for any number of failures. Each test
    has its command or is counted at the end."""
    for tests in (1, 2, 5, 20, 21, 300):
        for cases in (1, 2, 90):
            lines = summary.screenful([
                summary.Failure('web/t%d' % test, './dev test web/t%d' % test,
                                [('case', 'because ' * 50)] * cases)
                for test in range(tests)])
            text = '\n'.join(lines)
            must(len(lines) <= 22, '%d lines' % len(lines))
            must('./dev test web/t0 ' in text and 'web-t0.txt' in text, text)
            must(tests > 6 or text.count('because') >= tests
                 and text.count('more') == (tests if cases > 2 else 0), text)
            must(tests <= 20 or 'and %d more tests' % (tests - 19) in text,
                 text)


def whole_output_is_kept(_):
    """The output of a failed test stays in a file until the test passes."""
    path = os.path.join(checks.ROOT, summary.path_of('web/x'))
    shown(TAP)
    with open(path, encoding='utf-8') as file:
        must(TAP in file.read(), 'all that it said')
    summary.keep(checks.ROOT, 'web/x', '')
    must(not os.path.exists(path), 'it passed')


def comments_need_no_clang_tidy(_):
    """Unless they make a function too long."""
    path = os.path.join(summary.FOLDER, 'x.c')

    def key(text):
        with open(path, 'w', encoding='utf-8') as file:
            file.write(text)
        return checks.tidy_key({'file': path, 'command': 'cc x.c'},
                               b"LineThreshold, value: '2'")

    plain = key('int f(void)\n{\n    return 1;\n}\n')
    must(plain == key('/* One. */\nint f(void)\n{\n    return 1; /* 1 */\n}\n'),
         'a comment changes the key')
    must(plain != key('int f(void)\n{\n    return 2;\n}\n'), 'other code')
    must(plain != key('int f(void)\n{\n    /* 1 */\n    return 1;\n}\n'),
         'a function that is too long has the same key')


def analyzer_covers_recent_changes(_):
    root = tempfile.mkdtemp(dir=summary.FOLDER)

    def write(*names):
        for name in names:
            with open(os.path.join(root, name), 'a', encoding='utf-8') as file:
                file.write('int x;\n')

    def git(*arguments):
        subprocess.run(['git', '-C', root, '-c', 'user.name=Baton', '-c',
                        'user.email=test@example.invalid', *arguments],
                       check=True, capture_output=True)

    git('init')
    for names in (['old.c', 'header.c', 'edited.c'], ['new.c', 'header.h']):
        write(*names)
        git('add', '.')
        git('commit', '-m', 'Add sources')
    write('edited.c', 'untracked.c')
    must(checks.unchanged_files(root, 1) == {'old.c'}, 'only one is unchanged')
    must(not checks.unchanged_files(root, 2), 'the history is too short')


def ci_lints_every_changed_file(_):
    includes = {'a.c': {'a.c', 'a.h'}, 'b.c': {'b.c', 'a.h', 'inline.h'},
                'c.c': {'c.c', 'inline.h'}}
    files = set(checks.TIDY_SETTINGS).union(*includes.values())
    for changed, linted in (('', ''), ('a.c a.h', 'a.c'), ('inline.h', 'b.c'),
                            ('inline.h c.c', 'c.c'),
                            ('tests/.clang-tidy', 'a.c b.c c.c')):
        found = checks.covering(includes, files - set(changed.split()))
        must(found == set(linted.split()), (changed, found))
    must(checks.covering(includes, set()) == set(includes), 'without history')
    must('util/arena.h' in checks.includes_of('proto/codec.c'), 'its headers')


def threads_choose_the_sanitizer(_: None) -> None:
    """A test's calls count, and its helpers' calls. Its name doesn't."""
    for text, threaded in (
            ('pthread_create(&thread, NULL, run, NULL);', True),
            ('baton_open(&options, &client);', True),
            ('#include "tests/unit/transport/transport_harness.h"', True),
            ('#include "client/baton.h"', False)):
        path = tempfile.mkdtemp(dir=summary.FOLDER) + '/transport_test.c'
        with open(path, 'w', encoding='utf-8') as file:
            file.write(text)
        must(checks.catalog.starts_threads(path) == threaded, text)
    chosen = checks.catalog.tsan()
    for start in ('client/client_loop_test', *checks.catalog.THREADED_TESTS):
        must(any(name.startswith(start) for name in chosen), start)


def calls_form_no_circle(_):
    symbols = {'b.c': ({'b'}, {'c'}), 'a.c': ({'a'}, {'b', 'malloc'}),
               'c.c': ({'c'}, set())}
    must(directions.order(symbols) == ['a.c', 'b.c', 'c.c'], 'the order')
    must(not directions.circle(symbols), 'no circle')
    symbols['c.c'][1].add('a')
    must('c.c calls a of a.c' in directions.circle(symbols), 'a circle')


if __name__ == '__main__':
    with tempfile.TemporaryDirectory(prefix='baton-test-') as folder:
        summary.FOLDER = folder
        sys.exit(run_with(None, failed_subtests_alone, other_lines_stay,
                          reason_of_each, reason_of_a_file, end_fits_a_screen,
                          whole_output_is_kept, comments_need_no_clang_tidy,
                          analyzer_covers_recent_changes,
                          ci_lints_every_changed_file,
                          threads_choose_the_sanitizer,
                          calls_form_no_circle))
