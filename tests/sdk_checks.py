"""The type checkers of the libraries for servers, and Go's linters. flake8,
eslint and prettier check them with the rest of the repository."""
import os
import subprocess

from checks import ROOT, output_of


def check() -> str:
    wrong = output_of(['sdk/node/node_modules/.bin/tsc', '--noEmit',
                       '--project', 'sdk/node'])
    wrong += output_of(['mypy', '--strict', '--cache-dir=' + os.devnull,
                        'sdk/python/baton'])
    wrong += subprocess.run(
        ['gofmt', '-d', 'sdk/go', 'tests/sdk'], cwd=ROOT, text=True,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout
    for folder in ('sdk/go', 'tests/sdk'):
        wrong += output_of(['env', '-C', folder, 'GOPROXY=off', 'go', 'vet',
                            './...'])
    # The clock for systems other than Linux needs no other file.
    return wrong + output_of(['go', 'vet', 'sdk/go/clock_other.go'])
