"""Measures three nodes in three regions, with TLS and access control.

    tests/bench/run.sh regions [ROUND_TRIP_MS ...]

A proxy delays each stream between two regions. The relay and its pages are in
the region of node 1. Prints the table of tests/bench/README.md."""
import concurrent.futures
import os
import signal
import statistics
import subprocess
import sys
import threading
import time
import traceback
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
import wire  # noqa: E402
from authority import Authority  # noqa: E402
from gateway import Gateway  # noqa: E402
from lab import Lab, until  # noqa: E402
from net import Net  # noqa: E402

ROUND_TRIPS_MS = (30, 80, 150)
PROFILES = ('default', 'regions')
CALLS = 15
SUCCESSIONS = 7
LOSSES = 3
# A cluster mostly waits, so several run at once.
AT_ONCE = 6
POLL_S = 0.2


class Regions:
    """A secured cluster, and a relay beside node 1."""

    def __init__(self, lab: Lab, round_trip_ms: int, profile: str) -> None:
        self.lab = lab
        authority = Authority(lab.folder, 'ca')
        certificate = authority.issue('node')
        self.cluster = lab.cluster(
            start=False, profile=profile, tls_ca=authority.certificate,
            tls_cert_key=certificate)
        for node in self.cluster:
            del node.settings['election-ms'], node.settings['heartbeat-ms']
        self.cluster.nodes[1].settings['leader-priority'] = 1
        one_way_s = round_trip_ms / 2000
        Net(self.cluster, delays=dict.fromkeys((1, 2, 3), one_way_s))
        Net(self.cluster, 'client', dict.fromkeys((2, 3), one_way_s))
        for node in self.cluster:
            node.start()
        self.cluster.leader(patience=60)
        lab.flags = ['--tls-ca', authority.certificate,
                     '--tls-cert-key', certificate]
        token = os.path.join(lab.folder, 'token')
        lab.baton(self.cluster, 'auth', 'add', 'root', '--role', 'admin',
                  '--out', token, timeout='20s')
        lab.flags += ['--token-file', token]
        lab.baton(self.cluster, 'auth', 'enable', timeout='20s')
        self.relay = Gateway(
            lab, self.cluster, profile=profile, cluster_token_file=token,
            cluster_tls_ca=authority.certificate,
            cluster_tls_cert_key=certificate).start()
        self.users = 0

    def lead_at(self, number: int) -> None:
        """A node that has just returned may not be ready for it."""
        command = self.lab.command(self.cluster, ['transfer', number])
        until('the transfer', lambda: subprocess.run(
            command, capture_output=True, check=False).returncode == 0, 60)
        until('the relay follows', self.write, 30)

    def write(self) -> bool:
        return bool(self.relay.post('/v1/state', {
            'op': 'set', 'user': 'alice', 'key': 'k', 'value': 1})[0] == 200)

    def look_up(self) -> bool:
        return bool(self.relay.post('/v1/leader', {'user': 'alice'})[0] == 200)

    def user(self) -> str:
        self.users += 1
        return 'user%d' % self.users

    def succession(self) -> float:
        """From the leading tab's goodbye to the grant at another device."""
        user = self.user()
        first = self.relay.device(user, 'laptop')
        first.grant('LEVEL_GROUP')
        second = self.relay.device(user, 'phone')

        def is_ready() -> bool:
            first.stay()
            second.stay()
            return any(got.grant for got in second.heard)
        until('the second device', is_ready)
        began = time.monotonic()
        first.send(leave={'tab': 1})
        second.grant('LEVEL_GROUP')
        took = time.monotonic() - began
        first.close()
        second.close()
        return took


class Page(threading.Thread):
    """A leading tab that adds up the time without its right to lead."""

    def __init__(self, regions: Regions) -> None:
        super().__init__(daemon=True)
        self.device = regions.relay.device(regions.user())
        self.echoes = [time.monotonic()]
        self.device.echoing = False
        self.ends = 0.0  # of its right
        self.without_s = 0.0
        self.runs = True
        self.start()
        until('the tab leads', self.leads)

    def leads(self) -> bool:
        return time.monotonic() < self.ends

    def run(self) -> None:
        while self.runs:
            try:
                got = self.device.next(POLL_S)
            except wire.Late:
                continue
            now = time.monotonic()
            right = got.ping or got.grant
            if got.revoke is not None:
                self.ends = min(self.ends, now)
            elif right is not None and right.right_ms > 0:
                ends = self.echoes[right.echoes] + right.right_ms / 1000
                if self.ends and ends > now:
                    self.without_s += max(0.0, now - self.ends)
                if ends > now:
                    self.ends = max(self.ends, ends)
            if got.ping is not None:
                self.echoes.append(now)
                self.device.send(echo={'seq': got.ping.seq, 'tabs': [1]})

    def end(self) -> None:
        self.runs = False
        self.join()
        self.device.close()


def fastest_ms(call: Callable[[], bool]) -> float:
    times = []
    for _ in range(CALLS):
        began = time.monotonic()
        assert call()
        times.append(time.monotonic() - began)
    return 1000 * min(times)


def calls(regions: Regions) -> list[float]:
    """The fastest call shows the distance, even if the machine is busy."""
    return [fastest_ms(regions.write), fastest_ms(regions.look_up),
            1000 * min(regions.succession() for _ in range(SUCCESSIONS))]


def lose_region(regions: Regions) -> tuple[float, bool]:
    """The Raft leader's region falls silent. Returns the time until a write
    succeeds, and whether a tab elsewhere had to stop leading."""
    node = regions.cluster.nodes[2]
    regions.lead_at(2)
    page = Page(regions)
    node.signal(signal.SIGSTOP)
    began = time.monotonic()
    until('a write', regions.write, 60)
    took = time.monotonic() - began
    # The right that the tab had at the loss ends within this time.
    ends = time.monotonic() + 2
    until('the tab leads', lambda: time.monotonic() > ends and page.leads(), 60)
    page.end()
    node.signal(signal.SIGCONT)
    regions.cluster.leader(patience=60)
    return took, page.without_s > 0


def row(round_trip_ms: int, profile: str) -> str:
    lab = Lab()
    try:
        regions = Regions(lab, round_trip_ms, profile)
        regions.lead_at(1)
        near = calls(regions)
        regions.lead_at(2)
        far = calls(regions)
        losses = [lose_region(regions) for _ in range(LOSSES)]
    except Exception as error:  # not each kind can leave this process
        lab.print_logs(10)
        raise RuntimeError(traceback.format_exc()) from error
    finally:
        lab.end()
    times = [took for took, _ in losses]
    cells: list[Any] = ['%d ms' % round_trip_ms, profile]
    cells += ['%.0f / %.0f' % pair for pair in zip(near, far)]
    cells += ['%.1f / %.1f' % (statistics.median(times), max(times)),
              '%d of %d' % (sum(stopped for _, stopped in losses), LOSSES)]
    return '| %s |' % ' | '.join(cells)


def main() -> None:
    cases = [(int(ms), profile) for ms in sys.argv[1:] or ROUND_TRIPS_MS
             for profile in PROFILES]
    print('| round trip | profile | write, ms | look-up, ms | succession, ms '
          '| lost region, s | the tab stopped |\n' + '| --- ' * 7 + '|',
          flush=True)
    with concurrent.futures.ProcessPoolExecutor(AT_ONCE) as pool:
        rows = [pool.submit(row, *case) for case in cases]
        for one in rows:
            print(one.exception() or one.result(), flush=True)
    sys.exit(any(one.exception() for one in rows))


if __name__ == '__main__':
    main()
