# SConstruct - how Baton is built. Each folder has an SConscript. Sources are
# found by their names, so a new file needs no entry: x_main.c is a program, and
# all other .c files belong to their folder's library.
#
#   scons                     release programs in build/bin/, and
#                             compile_commands.json
#   scons VARIANT             everything of plain, debug, release or tsan, in
#                             build/VARIANT/
#   scons check               build and run all tests; tests="NAME ..." runs
#                             some; rewrite=1 accepts the script tests' output
#   scons quick=1 bin         the programs in build/bin/, without optimization
#   scons werror=1            a warning ends the build, as it does for tests
#   scons install PREFIX=/usr/local DESTDIR=/stage
#   scons deb                 Debian's packages in build/deb/, after ./dev web
#   scons dist                the files of a release in build/dist/; ./dev dist
#                             prepares it; native=1: only this machine's
#
# CC, CFLAGS and LDFLAGS of the environment apply, for distributions.
import os
import re

import accelerators
import compiler
import llhttp
import portable
import warned
from baton_build import branch_flags, compile_commands, deb_rule
from baton_build import hold_build_lock, install_rules, program_rules
from baton_build import purity_rule, small_struct_flags
from catalog import USES
from version import VERSION

WARNINGS = '''-Wall -Wextra -Wconversion -Wshadow -Wstrict-prototypes
    -Wmissing-prototypes -Wvla -Wformat-security $WERROR'''

SANITIZE = '-fsanitize=address,undefined'
# Sanitizers' reports need only lines, and -g1 compiles a third faster than -g.
# For a debugger, set CFLAGS=-g.
TESTED = '-O1 -g1 -fno-omit-frame-pointer '

VARIANTS = {
    # For the quick tests and the mutants: fast enough to compile and to run.
    'plain': {'cc': '-O1', 'link': ''},
    # For the full tests. A sanitizer's finding ends the process.
    'debug': {
        'cc': TESTED + '-fno-sanitize-recover=all ' + SANITIZE,
        'link': SANITIZE},
    'release': {
        'cc': '-O3 -g -D_FORTIFY_SOURCE=2 -fPIE -fstack-protector-strong '
              '-fstack-clash-protection',
        'link': '-pie -Wl,-z,relro,-z,now,-z,noexecstack'},
    'tsan': {
        'cc': TESTED + '-fsanitize=thread',
        'link': '-fsanitize=thread'},
    # libFuzzer needs clang. Only ./dev fuzz builds this variant.
    'fuzz': {
        'CC': compiler.CLANG,
        'cc': '-O1 -g -fno-omit-frame-pointer -fno-sanitize-recover=all '
              '-fsanitize=fuzzer-no-link ' + SANITIZE,
        'link': '-fsanitize=fuzzer ' + SANITIZE},
    # For ./dev coverage. The tests kill most servers, so the counters live in a
    # mapped file that all processes of a program share. Only clang can do that.
    'coverage': {
        'CC': compiler.CLANG,
        'cc': '-O1 -fprofile-instr-generate -fcoverage-mapping '
              '-fprofile-update=atomic -mllvm -runtime-counter-relocation',
        'link': '-fprofile-instr-generate'},
}
# Other compilers and optimization levels, in which a seed must give the same
# result (tests/sim/builds_test.py). They contain only the simulator.
VARIANTS['gcc-O0'] = {'CC': 'gcc', 'cc': '-O0', 'link': ''}
for level in ('-O0', '-O2'):
    VARIANTS['clang' + level] = {'CC': compiler.CLANG, 'cc': level, 'link': ''}
# For a first ./dev up: without optimization, it compiles several times faster.
VARIANTS['quick'] = {'CC': os.environ.get('CC', 'gcc'), 'cc': '-O0', 'link': ''}

hold_build_lock('build')
SetOption('num_jobs', os.cpu_count() or 1)

options = Variables(None, ARGUMENTS)
options.Add('PREFIX', 'where install puts things', '/usr/local')
options.Add('DESTDIR', 'staging root in front of PREFIX', '')
options.Add('tests', 'names of the tests that check runs; empty: all', '')
options.Add(BoolVariable('rewrite', 'check takes what the script tests print '
                         'as what they expect', False))
options.Add(BoolVariable('werror', 'a warning ends the build of release, too',
                         'check' in COMMAND_LINE_TARGETS))
options.Add(BoolVariable('quick', 'build/bin gets programs that aren\'t '
                         'optimized', False))
options.Add(BoolVariable('native', 'dist builds for this machine alone', False))

base = Environment(
    variables=options, VERSION=VERSION, CC=os.environ.get('CC', 'gcc'),
    ENV={name: os.environ[name] for name in ('PATH', 'HOME', 'TMPDIR', 'LANG')
         + accelerators.CCACHE_VARIABLES if name in os.environ},
    CPPPATH=['$OUT/proto', '#'],
    CPPDEFINES={'BATON_VERSION': r'\"%s\"' % VERSION},
    SYSTEM_LIBS=Split('nng protobuf-c lmdb xxhash lz4 jansson wslay hiredis '
                      'curl z unistring ssl crypto pthread'),
    CCCOMSTR='  CC      $TARGET', SHCCCOMSTR='  CC      $TARGET',
    LINKCOMSTR='  LINK    $TARGET', SHLINKCOMSTR='  LINK    $TARGET',
    ARCOMSTR='  AR      $TARGET', RANLIBCOMSTR='  RANLIB  $TARGET',
    INSTALLSTR='  INSTALL $TARGET')
Help(options.GenerateHelpText(base), append=True)
if options.UnknownVariables():
    print('scons: unknown variable: %s (scons -h lists all)'
          % ', '.join(sorted(options.UnknownVariables())))
    Exit(2)
base.Tool('compilation_db', COMPILATIONDB_COMSTR='  INDEX   $TARGET')
base.Decider('content-timestamp')
base.SConsignFile('build/sconsign')
compiler.require(base)
llhttp.set_up(base)

# The release once more for each machine, with the headers of its root.
STATIC = {'static-' + machine: machine
          for machine in portable.machines(base['native'])
          if 'dist' in COMMAND_LINE_TARGETS}
VARIANTS.update(dict.fromkeys(STATIC, VARIANTS['release']))


def variants_for(target: str) -> list[str]:
    """Returns the variants whose rules a target needs. Reading the rules of one
    variant takes seconds."""
    named = re.fullmatch(r'(?:build/|bin-)?([^/]+)(?:/.*)?', target)
    if named and named.group(1) in VARIANTS:
        return [named.group(1)]
    if target in ('bin', 'install', 'stage', 'deb', 'dist', 'bench', 'faults'):
        return ['release', *STATIC]
    if target == 'compile_commands.json':
        return ['debug']
    return ['plain', 'debug', 'release', 'tsan']


wanted = {variant
          for target in COMMAND_LINE_TARGETS or ['bin', 'compile_commands.json']
          for variant in variants_for(target)}
if base['quick']:
    wanted.add('quick')

environments = {}
for variant, flags in VARIANTS.items():
    if variant not in wanted:
        continue
    env = base.Clone(VARIANT=variant, OUT='#build/' + variant, LIBRARIES={},
                     PIC={}, PROGRAMS={}, TEST_PROGRAMS={})
    env['CC'] = flags.get('CC', env['CC'])
    if variant in STATIC:
        portable.use_root(env, STATIC[variant])
    else:
        accelerators.use_ccache(env)
    optimized = flags is VARIANTS['release']
    # Only for gcc: clang's warnings of the same names differ.
    env['CCFLAGS'] = (
        compiler.language_flags(env) + Split(flags['cc'])
        + (branch_flags(env) if optimized else [])
        + (['-w'] if 'CC' in flags or 'clang' in env['CC'] else Split(WARNINGS))
        + Split(os.environ.get('CFLAGS', '')))
    # Only the optimized variants are for users.
    if variant == 'release':
        warned.set_up(env, 'build/release', base['werror'])
    elif not optimized:
        env['WERROR'] = '-Werror'
    # --as-needed: link only the libraries that a program uses.
    env['LINKFLAGS'] = (['-Wl,--as-needed'] + Split(flags['link'])
                        + Split(os.environ.get('LDFLAGS', '')))
    if variant in ('plain', 'debug', 'tsan'):
        accelerators.use_mold(env)
    # gcc optimizes batond as a whole, which makes it a tenth faster. Its objects
    # also have plain code, so that the other programs link quickly.
    env['WHOLE'] = optimized and 'clang' not in env['CC']
    if env['WHOLE']:
        env.Append(LINKFLAGS=['-fno-lto'], CCFLAGS=small_struct_flags(env))
    environments[variant] = env
    for folder in USES:
        if os.path.exists(os.path.join(folder, 'SConscript')):
            SConscript(folder + '/SConscript', exports='env',
                       variant_dir='build/%s/%s' % (variant, folder),
                       duplicate=0)
    if variant in STATIC:
        continue
    # tsan tests code with threads and has no programs.
    Alias(variant, [list(env[kind].values()) for kind in (
        ['TEST_PROGRAMS'] if variant == 'tsan' else
        ['LIBRARIES', 'PROGRAMS', 'TEST_PROGRAMS'])])

# The programs for cluster tests.
for variant in wanted & {'plain', 'debug', 'coverage'}:
    Alias('bin-' + variant, program_rules(environments[variant],
                                          '#build/%s/bin' % variant))
if 'debug' in wanted:
    Default(compile_commands(environments['debug']))

if 'release' in wanted:
    release = environments['release']
    pure = purity_rule(release)
    programs = program_rules(
        environments['quick'] if base['quick'] else release, '#build/bin')
    if not base['quick']:
        Depends(programs, pure)
    Alias('bin', programs)
    Default(programs, pure)

    install_rules(release, 'install', base.subst('$DESTDIR$PREFIX'),
                  base['PREFIX'])
    # The same for the packages, and for the test that builds the examples as a
    # user would.
    staged = install_rules(release, 'stage', '#build/stage/usr', '/usr')
    Alias('deb', deb_rule(release, staged))
    if STATIC:
        portable.rules([environments[variant] for variant in STATIC])

check = base.Command('build/check', [], '@tests/run.py --all --no-build %s %s' % (
    '--rewrite' if base['rewrite'] else '', base['tests']))
Depends(check, [Alias(name) for name in (
    'plain', 'debug', 'release', 'tsan', 'bin', 'bin-plain', 'bin-debug',
    'stage', 'deb')] + ['compile_commands.json'])
Alias('check', check)
AlwaysBuild(check)
