"""The quick tier: the tests that ./dev test runs without --all.

It must end within six minutes on two cores, also on a busy machine, and need
few packages. So a test is quick if it takes under ten seconds, and needs no
browser, server or further compiler. A new unit, script or fuzz test is quick
until it is named here; other kinds are quick only if they are named here."""
import fnmatch

QUICK = '''
    unit/* script/* fuzz/*
    check/tidy check/pure check/directions check/format check/mutants
    check/settings check/run check/needs check/snippets check/upgrades
    check/api-manual check/api-types
    sim/few sim/kept sim/queued sim/alone sim/again
    web/quick
    cluster/access_test cluster/admin_test cluster/catchup_test
    cluster/client_test cluster/doctor_test cluster/format_test
    cluster/http_rules_test cluster/quota_test
    cluster/relay_edge_test cluster/relay_replay_test cluster/relay_shared_test
    cluster/slots_test cluster/snapshot_test cluster/state_test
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
    return [pattern for pattern in QUICK + EXCEPT
            if not fnmatch.filter(titles, pattern)]
