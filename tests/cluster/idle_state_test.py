"""A cluster keeps the rule for idle users' state with which it was founded."""
import os
import shutil

from lab import Cluster, Lab, equal, run, until
from offline import restore

MONTH_MS = 30 * 86400000


def keep_ms(lab: Lab, cluster: Cluster) -> int:
    return lab.baton(cluster, 'policy', 'get', 'acme')['shared_keep_ms']


def the_rule_outlasts_upgrade_and_restore(lab: Lab) -> None:
    for expected, first in ((0, {}), (MONTH_MS, {'compatible_with': '0.4.0'})):
        cluster = lab.cluster(size=1, start=False)
        node, = cluster
        path = os.path.join(lab.folder, '%d.snap' % expected)

        def has_the_rule() -> None:
            cluster.leader()
            lab.baton(cluster, 'state', 'set', 'acme/alice', 'k', '1')
            equal('shared_keep_ms', keep_ms(lab, cluster), expected)
            said = lab.plain(cluster, 'doctor', code=4)[0]
            equal(said, 'state after 30 days' in said, expected != 0)
        node.start(**first)
        has_the_rule()
        lab.baton(cluster, 'snapshot', 'save', path)
        node.kill()
        node.start()
        has_the_rule()
        node.kill()
        shutil.rmtree(node.data)
        restore(node, path, '--yes')
        node.start()
        has_the_rule()


def three_nodes_settle_it(lab: Lab) -> None:
    held = lab.cluster(compatible_with='0.4.0')
    until('the rule, without a write', lambda: keep_ms(lab, held) == MONTH_MS)
    new = lab.cluster()
    lab.baton(new, 'state', 'set', 'acme/alice', 'k', '1')
    equal('shared_keep_ms', keep_ms(lab, new), 0)


if __name__ == '__main__':
    run([the_rule_outlasts_upgrade_and_restore, three_nodes_settle_it])
