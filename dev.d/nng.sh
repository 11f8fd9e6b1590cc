# shellcheck shell=bash
# nng.sh - fetches other versions of NNG than the machine's, for
# tests/cluster/nng_versions_test.py. Nothing is installed: each version lies in
# build/nng/NAME/ with the libraries that it needs. Where one can't be had, its
# test is skipped.

readonly NNG_FOLDER=build/nng

# unpack_nng SUITE FOLDER: uses apt with lists of its own, which needs no root.
# The suite's libc comes along, since its NNG may need that.
unpack_nng() {
    local suite=$1 folder=$2 address work package unpacked=1
    address=$(debian_address '^[a-z]+$')
    [[ -n $address ]] || return 1
    work=$(mktemp -d)
    chmod 755 "$work"
    mkdir -p "$work"/{lists,archives}/partial "$work/none"
    : >"$work/status"
    say "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "$address $suite main" >"$work/sources.list"
    local own=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list"
        -o "Dir::Etc::SourceParts=$work/none" -o "Dir::Cache=$work"
        -o "Dir::State::Lists=$work/lists" -o "Dir::State::Status=$work/status"
        -o Acquire::Languages=none -o Debug::NoLocking=true)
    if "${own[@]}" update && "${own[@]}" install --yes --download-only \
        --no-install-recommends libnng1; then
        unpacked=0
        mkdir -p "$work/root"
        for package in "$work"/archives/*.deb; do
            dpkg-deb -x "$package" "$work/root" || unpacked=1
        done
    fi
    ((unpacked != 0)) || mv "$work/root" "$folder"
    rm -r "$work"
    return "$unpacked"
}

need_nng_versions() {
    local suite conda=$PWD/$NNG_FOLDER/conda-forge
    mkdir -p "$NNG_FOLDER"
    for suite in trixie sid; do
        [[ -d $NNG_FOLDER/$suite ]] || unpack_nng "$suite" "$NNG_FOLDER/$suite" ||
            say "dev: without the NNG of Debian $suite"
    done
    [[ -e $conda/lib/libnng.so.1 ]] || {
        command -v micromamba >/dev/null &&
            micromamba create -q -y -p "$conda" -c conda-forge 'nng<2'
    } || say "dev: without the NNG of conda-forge"
}
