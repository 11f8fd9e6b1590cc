"""Runs `baton health`, and reads its findings."""
import json
import subprocess

from lab import clean_environment


def asked(lab, cluster, *arguments, nodes=None):
    """Returns the object that the command prints, with its exit code."""
    made = subprocess.run(
        lab.command(cluster, arguments, nodes, '2s'), capture_output=True,
        text=True, env=clean_environment(), timeout=60, check=False)
    return dict(json.loads(made.stdout), code=made.returncode)


def on_page(node):
    """Returns the verdict of a node's page."""
    return json.loads(node.get('/overview?samples=0')[2])['verdict']


def names(report):
    """Returns {finding: its nodes}."""
    found = {}
    for one in report['findings']:
        assert one['text'] and one['action'], one
        found.setdefault(one['name'], []).extend(map(int, one['nodes']))
    return {name: sorted(set(nodes)) for name, nodes in found.items()}


def survives(lab, cluster, nodes=None):
    report = lab.baton(cluster, 'health', '--wait', '15s', nodes=nodes)
    assert report['survives'] and report['may_fail'] > 0, report
