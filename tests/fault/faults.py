#!/usr/bin/env python3
"""Injects faults into real nodes, clients and links, and checks the promises of
docs/reference/guarantees.md.

    ./dev faults [--minutes N] [--seed S] [--nodes 3|5] [--only KIND,...]
    ./dev faults --users 3 ...      pages and a backend instead of libbaton
    ./dev faults --lasting ...      faults that stay while progress is judged
    ./dev faults --pages chromium   tabs of real browsers, which break, too
    ./dev faults --keys 1000        replicas run each key of a job once

The same seed gives the same faults at the same offsets."""
import argparse
import json
import os
import random
import shutil
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), 'cluster'))

import hosts
import lasting.kinds
import lasting.rounds
import pages.kinds
import pages.rounds
import pages.rules
import release
import schedule
import table
import users.kinds
import verdict
from kinds import KINDS
from lab import Lab
from sizes import Sampler
from stage import Stage

# The load, as a share of the cluster's measured capacity.
LOAD = 0.6
SOAK_PERIOD_S = 20.0
CLIENTS = 8


def plan(options, seconds, kinds):
    """Returns all faults. A soak checks the memory of long-lived processes,
    so nothing restarts after its first third."""
    if options.users:
        return sorted((
            fault for track, period in schedule.TRACKS_S.items()
            for fault in schedule.draw(
                '%d, %s' % (options.seed, track), 0, seconds,
                [name for name in kinds if KINDS[name].track == track], period,
                schedule.TRACK_LENGTHS_S)),
            key=lambda fault: fault.at)
    whole = seconds / 3 if options.soak else seconds
    gentle = [name for name in kinds if not KINDS[name].restarts]
    return (schedule.draw(options.seed, 0, whole, kinds, options.period)
            + schedule.draw('%d, later' % options.seed, whole, seconds,
                            gentle, options.period))


def play(stage, faults, seconds):
    """Begins and ends each fault on schedule."""
    started = time.monotonic()
    steps = sorted([(fault.at, at, 'begins') for at, fault in enumerate(faults)]
                   + [(fault.at + fault.seconds, at, 'ends')
                      for at, fault in enumerate(faults)])
    running = {}
    for offset, at, phase in steps + [(seconds, None, 'end')]:
        time.sleep(max(0.0, started + offset - time.monotonic()))
        if at is None:
            break
        fault = faults[at]
        if phase == 'begins':
            running[at] = KINDS[fault.kind].begin(
                stage, random.Random(fault.seed), at)
        next(running[at], None)
        if stage.browser:
            # A slow browser delays the schedule, and shortens no fault.
            started = time.monotonic() - offset
        label = '%s %s' % (fault.kind, phase)
        print('%6.1f s  %s' % (time.monotonic() - started, label), flush=True)
        stage.note('fault', label=label, kind=fault.kind, phase=phase,
                   fault=at, track=KINDS[fault.kind].track if stage.cast else '')


def announce(options, stage):
    """Prints the schedule of the faults that the stage allows, and returns
    it."""
    kinds = [name for name in options.only or KINDS
             if KINDS[name].needs <= stage.has()]
    for name in set(options.only or ()) - set(kinds):
        print('skipped: %s needs %s' % (name, ' and '.join(sorted(
            KINDS[name].needs - stage.has()))))
    if not kinds:
        raise AssertionError('no fault is left')
    faults = plan(options, options.minutes * 60, kinds)
    for fault in faults:
        print('  %s' % fault)
    return faults


def run(options, lab, folder):
    """Plays the whole schedule. Returns each node's history."""
    space = hosts.Space() if options.network else None
    stage = Stage(lab, space, folder, options)
    print('seed %d, %d nodes:' % (options.seed, options.nodes))
    faults = [] if options.lasting or options.pages or options.keys \
        else announce(options, stage)
    stage.start()
    if options.pages:
        pages.rounds.play(stage, options, play)
        stage.finish()
        return {}
    if options.soak:
        rate = stage.load(LOAD)
        print('load: %d calls a second' % rate)
        stage.write('load', rate=rate)
    sampler = Sampler(stage.measured, stage.write)
    sampler.start()
    if options.lasting:
        lasting.rounds.play(stage, options)
    elif options.keys:
        stage.cast.play()
    else:
        play(stage, faults, options.minutes * 60)
    stage.note('end', label='end')
    sampler.measures = False
    histories = stage.settle()
    sampler.stop()
    stage.finish()
    with open(stage.file('truth.json'), 'w', encoding='utf-8') as file:
        json.dump(histories, file)
    return histories


def listed(kinds):
    return ''.join('  %-17s %s\n' % (name, one.words)
                   for name, one in kinds.items())


def options_of(arguments):
    parser = argparse.ArgumentParser(
        prog='./dev faults', description=__doc__,
        epilog='kinds of faults:\n%s\nwith --lasting:\n%s' % (
            listed(KINDS), listed(lasting.kinds.KINDS)),
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--minutes', type=float)
    parser.add_argument('--seed', type=int, default=random.randrange(1000000))
    parser.add_argument('--nodes', type=int, default=3, choices=(3, 5))
    parser.add_argument('--clients', type=int, default=CLIENTS)
    parser.add_argument('--users', type=int, default=0, help='instead of the '
                        'clients: users with three devices each, three relays '
                        'and a backend; at least 2')
    parser.add_argument('--workers', action='store_true', help='with --users: '
                        'workers with the libraries for Node.js, Python and Go')
    parser.add_argument('--keys', type=int, default=0, help='instead of the '
                        'clients: three such workers, which are killed at '
                        'random until so many keys of a job have finished')
    parser.add_argument('--lasting', action='store_true', help='rounds of '
                        'faults that stay; implies --users 2 and --workers')
    parser.add_argument('--rounds', type=int,
                        help='with --lasting: stop after so many')
    parser.add_argument('--hold', type=float, default=lasting.rounds.HOLD_S,
                        metavar='SECONDS',
                        help='with --lasting: the least length of a round')
    parser.add_argument('--pages', choices=('chromium', 'firefox', 'webkit'),
                        help='instead of the clients: three such browsers with '
                        'several tabs each, and three relays')
    parser.add_argument('--released', choices=list(release.COMMITS)[1:],
                        help='with --pages: half of the tabs run this library')
    parser.add_argument('--slow-apps', action='store_true',
                        help='with --pages: each term of a named role begins '
                        'with a task that blocks its tab')
    parser.add_argument('--tabs', type=int, default=0,
                        help='devices behind two relays, in Node.js')
    parser.add_argument('--browsers', type=int, default=0,
                        help='devices behind two relays, in Chromium')
    parser.add_argument('--tls', action='store_true',
                        help='all connections use TLS; with --browsers, only '
                        'those within the cluster')
    parser.add_argument('--soak', action='store_true', help='check for growth: '
                        '30 minutes at 60 %% load, a fault every 20 s')
    parser.add_argument('--table', nargs='+', metavar='RESULT.json', help='run '
                        'nothing; write the table in docs/reference/guarantees.md')
    parser.add_argument('--only', type=lambda text: text.split(','),
                        metavar='KIND,...', help='these kinds of faults')
    options = parser.parse_args(arguments)
    if options.lasting:
        options.users, options.workers = options.users or 2, True
    elif options.rounds or options.hold != lasting.rounds.HOLD_S:
        parser.error('--rounds and --hold need --lasting')
    if options.keys:
        if options.keys < 0 or options.clients != CLIENTS or any((
                options.users, options.pages, options.soak, options.tabs,
                options.browsers, options.minutes, options.only)):
            parser.error('--keys needs 1 or more, and goes only with --seed, '
                         '--nodes and --tls')
        options.clients = 0
    if options.pages:
        if options.users or options.soak or options.tabs or options.browsers \
                or options.tls or options.clients != CLIENTS:
            parser.error('--pages goes only with --released, --slow-apps, '
                         '--minutes, --seed, --nodes and --only')
        options.clients = 0
    elif options.released or options.slow_apps:
        parser.error('--released and --slow-apps need --pages')
    if options.users:
        if options.users < 2 or options.soak or options.tabs or options.browsers \
                or options.clients != CLIENTS:
            parser.error('--users needs 2 or more, and goes without --soak, '
                         '--clients, --tabs and --browsers')
        options.clients = 0
    elif options.workers:
        parser.error('--workers needs --users')
    options.minutes = options.minutes or (30 if options.soak else 10)
    options.period = SOAK_PERIOD_S if options.soak else schedule.PERIOD_S
    options.rate = 2 if options.soak else 6  # calls a second of each client
    # Of pages and the backend. An overloaded machine would look like a fault.
    options.slowdown = 3 if options.lasting else 1
    # Settings of the nodes. History reaches these limits before the second
    # half of a soak begins, but reaches back further than the longest fault.
    options.settings = {'events_keep': 1000000, 'events_mb': 1,
                        'entries_mb': 8} if options.soak else {}
    known = lasting.kinds.KINDS if options.lasting else \
        pages.kinds.all_kinds() if options.pages else KINDS
    strange = set(options.only or []) - set(known)
    if strange:
        parser.error('unknown fault %s; choose from %s' % (
            ', '.join(sorted(strange)), ', '.join(sorted(known))))
    return options


def command_of(options):
    text = './dev faults%s %s --seed %d' % (
        ' --soak' if options.soak else '', '--keys %d' % options.keys
        if options.keys else '--minutes %g' % options.minutes, options.seed)
    for name, default in (('nodes', 3), ('users', 0), ('tabs', 0),
                          ('clients', 0 if options.users or options.pages
                           or options.keys else CLIENTS),
                          ('browsers', 0), ('rounds', None),
                          ('hold', lasting.rounds.HOLD_S)):
        if getattr(options, name) != default:
            text += ' --%s %g' % (name, getattr(options, name))
    text += ' --lasting' if options.lasting else \
        ' --workers' if options.workers else ''
    text += ' --pages ' + options.pages if options.pages else ''
    text += ' --released ' + options.released if options.released else ''
    text += ' --slow-apps' if options.slow_apps else ''
    text += ' --tls' if options.tls else ''
    return text + (' --only ' + ','.join(options.only) if options.only else '')


def main():
    options = options_of(sys.argv[1:])
    if options.table:
        table.write(options.table)
        return 0
    options.network = hosts.enter()
    if (options.lasting or options.pages) and not options.network:
        print('undecided: these faults need network namespaces\nagain: '
              + command_of(options))
        return 3
    folder = os.path.join('build', 'faults', '%s-%d' % (
        '-'.join(filter(None, [options.pages, options.released]))
        if options.pages else 'keys' if options.keys else
        'lasting' if options.lasting else 'users' if options.users else 'seed',
        options.seed))
    shutil.rmtree(folder, ignore_errors=True)
    os.makedirs(folder)
    lab = Lab()
    histories, failure = None, ''
    try:
        histories = run(options, lab, os.path.abspath(folder))
        failure = lab.broken()
    except AssertionError as error:
        failure = str(error)
    finally:
        lab.end()
    if options.pages:
        return pages.rules.tell(folder, command_of(options), failure)
    return verdict.tell(folder, command_of(options), histories, failure,
                        options.soak)


if __name__ == '__main__':
    sys.exit(main())
