"""Useful work completes at the latencies that sim/sweep/sweep_table.c
promises."""
import concurrent.futures
import json
import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, 'tests'))

from cases import must, run_in_folders  # noqa: E402

SIM = os.path.join(ROOT, 'build', 'bin', 'baton-sim')


def sweep(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([SIM, 'sweep', *arguments], check=False, text=True,
                          capture_output=True, timeout=240)


def expectations_hold(_folder: str) -> None:
    unknown = sweep('brows')
    must(unknown.returncode == 4, unknown.stdout)
    names = [line.strip() for line in unknown.stderr.splitlines()[1:]]
    must('browser/user/alone' in names, unknown.stderr)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        runs = pool.map(lambda name: sweep(name, '--quick'), names)
        failed = [run.stdout + run.stderr for run in runs
                  if run.returncode != 0 or '%' not in run.stdout]
    must(not failed, ''.join(failed))


def short_terms_lose_work(_folder: str) -> None:
    """Each right expires before its renewal returns."""
    point = json.loads(sweep('library/alone', '--at', '4600', '--json').stdout)
    must(point['terms'] > 2 and point['work_percent'] < 50, str(point))


def a_takeover_is_measured(_folder: str) -> None:
    for latency_ms, terms in ((0, 1), (10000, 2)):
        point = json.loads(sweep('client/backup', '--at', str(latency_ms),
                                 '--json').stdout)
        must(point['terms'] == terms and point['work_percent'] == 100
             and (point['takeover_ms'] is None) == (terms == 1), str(point))


if __name__ == '__main__':
    sys.exit(run_in_folders(expectations_hold, short_terms_lose_work,
                            a_takeover_is_measured))
