# shellcheck shell=bash
# nng.sh - fetches other versions of NNG than the machine's, for
# tests/cluster/nng_versions_test.py. Nothing is installed: each version lies in
# build/nng/NAME/ with the libraries that it needs. Where one can't be had, its
# test is skipped.

readonly NNG_FOLDER=build/nng

need_nng_versions() {
    local suite conda=$PWD/$NNG_FOLDER/conda-forge
    mkdir -p "$NNG_FOLDER"
    for suite in trixie sid; do
        [[ -d $NNG_FOLDER/$suite ]] ||
            unpack_from "$suite" libnng1 "$NNG_FOLDER/$suite" ||
            say "dev: without the NNG of Debian $suite"
    done
    [[ -e $conda/lib/libnng.so.1 ]] || {
        command -v micromamba >/dev/null &&
            micromamba create -q -y -p "$conda" -c conda-forge 'nng<2'
    } || say "dev: without the NNG of conda-forge"
}
