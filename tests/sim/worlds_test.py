"""The swarm's first seeds pass and exercise every feature, and its summary says
what the worlds contained."""
import itertools
import json
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests'))

from cases import must, run_with  # noqa: E402

# The counters that show that a feature had an effect.
EVIDENCE = {
    'healing': 'pages_converged workers_converged',
    'lasting': 'progress_judged',
    'disaster': 'recoveries restores',
    'triggers': 'triggered_restarts triggered_lost_replies triggered_freezes '
                'triggered_held_replies triggered_held_frames',
    'buffers': 'buffers_full',
    'refusals': 'refusals_injected',
    'changes': 'learner_promoted members_removed',
    'older-commands': 'mixed_version_apply relay_old_commands',
    'lease-reads': 'lease_read_refused',
    'priorities': 'transfer_to_preferred',
    'http': 'http_at_follower',
    'crowd': 'leases_swept',
    'choosy': 'offers_declined',
    'idle': 'idle_gave_way',
    'feature-weights': '',  # the model checks them in each election
    'shared': 'shared_writes relay_beside_shared',
    'erasures': 'namespaces_forgotten',
    'namespaces': 'namespace_answers',
    'quotas': 'quota_refused relay_throttled',
    'access': 'access_refused relay_access_refused',
    'relays': 'page_grants relay_mails',
    'tight': 'shared_limit_group',
    'rooms': 'page_room_messages',
    'roles': '',  # page_grants includes them
    'failover': 'page_long_rights',
    'servers': 'server_writes',
    'libraries': 'library_handoffs',
    'jobs': 'once_finished',
    'workers': 'partition_moves',
}


def sim(program: Path, line: str) -> str:
    done = subprocess.run([str(program), *line.split()], capture_output=True,
                          text=True, check=False)
    must(done.returncode == 0, done.stderr + done.stdout[:1000])
    return done.stdout


def every_feature_occurs(program: Path) -> None:
    swarm = json.loads(sim(program, 'swarm --seeds 1..120 --jobs 1 --json'))
    drawn = {name for name, seeds in swarm['features'].items() if seeds > 0}
    must(drawn == set(EVIDENCE), drawn ^ set(EVIDENCE))
    never = [counter for counter in ' '.join(EVIDENCE.values()).split()
             if swarm['coverage'][counter] == 0]
    must(not never, never)
    must(all(subject['seeds'] > 0 and subject['cpu_ms'] > 0
             for subject in swarm['subjects'].values()), swarm['subjects'])
    must(swarm['vacuous'] <= swarm['seeds'] // 20, swarm['vacuous'])


def summary_matches_the_worlds(program: Path) -> None:
    worlds = [json.loads(sim(program, 'replay %d --json' % seed))
              for seed in range(4, 8)]
    swarm = json.loads(sim(program, 'swarm --seeds 4..7 --jobs 1 --json'))
    for name, subject in swarm['subjects'].items():
        must(subject['seeds'] == sum(w['subject'] == name for w in worlds),
             name)
    unmet = {frozenset(pair)
             for pair in itertools.combinations(swarm['features'], 2)
             if not any(set(pair) <= set(w['features']) for w in worlds)}
    must(set(map(frozenset, swarm['unmet_pairs'])) == unmet, swarm)
    text = sim(program, 'swarm --seeds 4..7 --jobs 1')
    block = text.split('features that never met:\n')[1].split('\n\n')[0]
    rows = [line.replace(':', '').split() for line in block.splitlines()]
    must({frozenset((row[0], other)) for row in rows for other in row[1:]}
         == unmet, block)


if __name__ == '__main__':
    sys.exit(run_with(ROOT / 'build/bin/baton-sim', every_feature_occurs,
                      summary_matches_the_worlds))
