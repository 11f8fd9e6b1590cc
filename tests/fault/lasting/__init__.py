"""The part of ./dev faults that --lasting adds: faults that stay while progress
is judged.

    kinds.py     the faults, which spare a majority and one relay
    causes.py    what the operator's tools must say about each fault
    rounds.py    draws the rounds and plays them
    names.py     the name servers of pages and workers
    probes.py    the workers' calls and watches, and the nodes' readiness
    waits.py     the rules"""
