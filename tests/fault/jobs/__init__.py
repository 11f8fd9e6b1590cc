"""The part of ./dev faults that judges the workers' jobs, locks, slow stops and
saved progress. --workers and --keys both run it.

    scheduler.py   gives the workers that work, and records the cluster's view
    replicas.py    --keys: workers alone, which are killed at random
    rules.py       the rules, and whether enough happened"""
