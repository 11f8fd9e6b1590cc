"""The quick tier: the tests that ./dev test runs without --all.

It must end within six minutes on two cores, also on a busy machine, and need
few packages. So a test is quick if it takes under ten seconds, and needs no
browser, server or further compiler. A new unit, script or fuzz test is quick
until it is named here; other kinds are quick only if they are named here.

On a fresh machine the build takes longer than the tests. So the quick tier uses
only one variant: debug, which has the sanitizers."""
import fnmatch

QUICK = '''
    unit/* script/* fuzz/* sanitized/*
    check/tidy check/directions check/format check/mutants
    check/settings check/run check/needs check/snippets check/upgrades
    check/api-manual check/api-types
    sim/debug-few
    web/quick
'''.split()

# The quick tier runs these tests of tests/cluster/ with the debug programs, as
# sanitized/NAME. --all also runs them with the release, as cluster/NAME. They
# put no load on the nodes, which the sanitizers make several times slower.
CLUSTER = '''
    admin_test format_test http_rules_test relay_edge_test relay_shared_test
    slots_test
    named_roles_test
'''.split()

# These compute for ten seconds or more, and have no deadline. So they run on
# the cores that the tests with real servers leave idle.
PATIENT = '''
    unit/election_random_test unit/raft_random_test unit/ranking_test
    unit/registry_random_test unit/rows_test unit/group_cache_random_test
    unit/hub_random_test unit/turn_bounds_test unit/sim_linear_test
    unit/store_bundle_test unit/store_crash_test unit/store_fault_test
    unit/store_images_test unit/partitions_test
'''.split()

# The others take ten seconds or more, too, or start Redis.
EXCEPT = PATIENT + '''
    unit/backplane_test unit/redis_test unit/client_right_test
    unit/node_load_test unit/store_layers_test
'''.split()


def is_quick(title: str) -> bool:
    return title not in EXCEPT and any(
        fnmatch.fnmatchcase(title, pattern) for pattern in QUICK)


def without_test(titles: list[str]) -> list[str]:
    """Returns the names above that match no test, as after a renaming."""
    named = QUICK + EXCEPT + ['cluster/' + name for name in CLUSTER]
    return [pattern for pattern in named
            if not fnmatch.filter(titles, pattern)]
