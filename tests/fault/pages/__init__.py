"""The part of ./dev faults that --pages adds: real browsers with several tabs.

    cast.py      starts device.mjs, which drives a browser with app.js
    kinds.py     the faults
    rounds.py    plays faults, then waits until the pages have caught up
    records.py   the records, indexed for the rules
    calls.py, writes.py, messages.py, roles.py    the rules
    rules.py     all rules together, and the verdict"""
