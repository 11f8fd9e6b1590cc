# shellcheck shell=bash
# fresh.sh - ./dev fresh: runs the README's two commands on a Debian that has
# only git, a shell and GCC 16.
#
# build/fresh/SUITE/ has that Debian. fresh_start.sh starts it in its own
# namespaces, so that its mounts and processes always end with the run. It
# shares this machine's network and its addresses of Debian's and npm's
# packages.

# This machine's settings for npm's registry, and the port offset of up.
readonly FRESH_ENVIRONMENT=http_proxy,https_proxy,no_proxy,npm_config_registry,NODE_EXTRA_CA_CERTS,DEV_PORT_OFFSET

# Prints this machine's first address of Debian packages for a matching suite.
debian_address() {
    # shellcheck disable=SC2016 # apt-get replaces them
    apt-get indextargets --format '$(REPO_URI) $(RELEASE)' \
        'Created-By: Packages' 'Origin: Debian' |
        awk -v name="$1" '!found && $2 ~ name { print $1; found = 1 }'
}

# make_debian SUITE ROOT
make_debian() {
    local suite=$1 root=$2 main security
    [[ -n $(debian_address .) ]] || apt update
    main=$(debian_address '^[a-z]+$')
    security=$(debian_address '-security$')
    mkdir -p "$root"
    debootstrap --variant=minbase --include=git,sudo "$suite" "$root" \
        ${main:+"$main"} || return 1
    if [[ -n $main ]]; then
        printf "deb $main %s main\n" "$suite" "$suite-updates" \
            >"$root/etc/apt/sources.list"
    fi
    [[ -z $security ]] ||
        say "deb $security $suite-security main" >>"$root/etc/apt/sources.list"
    apt-config dump | grep '^Acquire::' | grep -v '::IndexTargets' \
        >"$root/etc/apt/apt.conf.d/00machine" || true
    say debian >"$root/etc/hostname"
    printf '%s\n' '127.0.0.1 localhost' '127.0.1.1 debian' \
        '::1 localhost ip6-localhost ip6-loopback' >"$root/etc/hosts"
    chroot "$root" useradd --create-home --shell /bin/bash user
    say 'user ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/user"
}

# copy_debian SUITE ROOT: the same from a copy that stays, which is quicker.
copy_debian() {
    local plain=$PWD/build/fresh/plain-$1
    if [[ ! -d $plain ]]; then
        say "dev: installing a plain Debian $1 into ${plain#"$PWD/"}/"
        rm -rf --one-file-system "$plain.new"
        make_debian "$1" "$plain.new" >/dev/null || fail "there is no Debian $1"
        mv "$plain.new" "$plain"
    fi
    rm -rf --one-file-system "$2"
    cp -a "$plain" "$2"
}

# add_gcc ROOT: gives that Debian the compiler that Baton needs, which Debian 12
# and 13 lack. It uses the headers and libraries of that Debian.
add_gcc() {
    local root=$1 machine platform=linux-aarch64
    machine=$(uname -m)
    [[ $machine != x86_64 ]] || platform=linux-64
    [[ ! -x $root/usr/local/bin/gcc ]] || return 0
    command -v micromamba >/dev/null ||
        fail "a separate Debian gets GCC 16 from conda-forge: install micromamba"
    micromamba create -q -y -p "$root/opt/gcc" -c conda-forge --always-copy \
        --no-deps {gcc_impl,libgcc-devel}_"$platform"=16 \
        {libgcc,libstdcxx,libsanitizer}=16 {binutils,ld}_impl_"$platform" ||
        fail "micromamba could not install GCC 16, as it says above"
    # This file would put the compiler's folder into each program's RPATH.
    rm "$root"/opt/gcc/lib/gcc/*/*/specs
    # For the sanitizers' libraries.
    say /opt/gcc/lib >"$root/etc/ld.so.conf.d/00-gcc.conf"
    chroot "$root" ldconfig
    cat >"$root/usr/local/bin/gcc" <<SCRIPT
#!/bin/sh
exec /opt/gcc/bin/$machine-conda-linux-gnu-gcc --sysroot=/ \\
    -idirafter /usr/include/$machine-linux-gnu -B/usr/lib/$machine-linux-gnu "\$@"
SCRIPT
    chmod 755 "$root/usr/local/bin/gcc"
}

# share_commit ROOT: puts the last commit into that Debian's /srv/baton.bundle.
share_commit() {
    [[ -z $(git -c safe.directory="$PWD" status --porcelain) ]] ||
        say "dev: your changes since the last commit are left out"
    git -c safe.directory="$PWD" bundle create --quiet "$1/srv/baton.bundle" HEAD
}

# as_root ARGUMENT...: continues with these arguments of ./dev, unless the user
# is root.
as_root() {
    ((EUID != 0)) || return 0
    mkdir -p build
    exec sudo --preserve-env="$FRESH_ENVIRONMENT" "$PWD/dev" "$@"
}

# in_debian ROOT COMMAND...: the Debian is killed with all its processes whenever
# this script ends.
in_debian() {
    setpriv --pdeathsig KILL \
        unshare --mount --pid --uts --ipc --fork --kill-child \
        bash dev.d/fresh_start.sh "$@"
}

# fresh [--up|--quick] [--keep] [SUITE [COMMAND]]: a COMMAND runs in the Debian
# that an earlier run left.
fresh() {
    local arguments=("$@") last=all keep=
    while [[ ${1:-} == --* ]]; do
        case $1 in
        --up) last=up ;;
        --quick) last=quick ;;
        --keep) keep=1 ;;
        *) fail "fresh takes --up, --quick and --keep, not $1" ;;
        esac
        shift
    done
    local suite=${1:-bookworm} root code=0
    local command=${2:-"bash /srv/fresh_user.sh $last"}
    [[ $suite == bookworm || $suite == trixie ]] ||
        fail "fresh takes bookworm or trixie, not $suite"
    need_packages "${FRESH_PACKAGES[@]}"
    as_root fresh "${arguments[@]}"
    root=$PWD/build/fresh/$suite
    if (($# < 2)); then
        rm -rf --one-file-system "$root"
        make_debian "$suite" "$root" || fail "there is no Debian $suite"
    fi
    [[ -d $root/srv ]] || fail "no earlier run has left a Debian $suite"
    add_gcc "$root"
    share_commit "$root"
    cp dev.d/fresh_user.sh "$root/srv/"
    if [[ -n ${NODE_EXTRA_CA_CERTS:-} ]]; then
        cp "$NODE_EXTRA_CA_CERTS" "$root/srv/authorities.pem"
        export NODE_EXTRA_CA_CERTS=/srv/authorities.pem
    fi
    in_debian "$root" su --whitelist-environment="$FRESH_ENVIRONMENT" - user \
        --command "$command" || code=$?
    if ((code != 0)); then
        fail "failed on a plain Debian $suite, which stays in ${root#"$PWD/"}/;" \
            "for a look: ./dev fresh $suite 'cd baton && ./dev test NAME'"
    fi
    [[ -n $keep || $# -gt 1 ]] || rm -rf --one-file-system "$root"
    say "dev: passed on a plain Debian $suite"
}
