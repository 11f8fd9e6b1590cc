#!/usr/bin/env python3
"""Project rules that compilers don't check. Each rule is a function below.

    tests/tidy.py        checks all rules
    tests/tidy.py pure   checks that the release libraries of the pure folders
                         are pure; the build calls this

A line may break a rule if it has a comment with "tidy: RULE, because ..."."""
import os
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.append(os.path.join(ROOT, 'site_scons'))
import api_tables  # noqa: E402
import catalog  # noqa: E402
import mutants  # noqa: E402
import timing_lint  # noqa: E402

LINES_MAX = 1000

# External names that a pure object may use: memory functions, printing into a
# buffer, one-shot hashes, protobuf-c's constant for empty strings, and names
# that the compiler adds.
PURE_NAMES = re.compile(r'''
    mem(cpy|move|set|cmp) | strlen | v?snprintf
  | __(mem(cpy|move|set)|v?snprintf)_chk | __stack_chk_fail
  | XXH(32|64|128|3_64bits|3_128bits)(_with(Seed|Secret))?
  | __(popcount|clz|ctz)[ds]i2 | __u?(div|mod|divmod|mul)ti[34]
  | protobuf_c_empty_string | _GLOBAL_OFFSET_TABLE_ | assert_failed
''', re.VERBOSE)
# protoc-c's code asserts the type of each message. From libunistring, only
# table look-ups and u8_normalize are allowed. u8_normalize works in the given
# buffer; it would allocate memory only for more marks on a letter than
# domain/canon.c accepts.
# `baton why` reads a history of any length, so it may allocate memory.
PURE_NAMES_OF = {
    'util/text': r'''protobuf_c_\w+ | uc_is_property_\w+
                   | unicode_character_name''',
    'proto': r'protobuf_c_\w+ | __assert_fail',
    'domain': r'''
        protobuf_c_\w+
      | uc_(combining_class|joining_type|decomposition|is_property_\w+)
      | u8_(normalize|uctomb_aux) | uninorm_nfc | unicode_character_name''',
    'health/why': r'(m|c|re)alloc | free | strdup | strcmp | qsort',
}
MUTABLE = re.compile(r'^(\.data(?!\.rel\.ro)|\.bss|\.tdata|\.tbss|\*COM\*)')

BANNED = {
    'strcpy': 'snprintf', 'strcat': 'snprintf', 'strncpy': 'memcpy',
    'strncat': 'snprintf', 'sprintf': 'snprintf', 'vsprintf': 'vsnprintf',
    'gets': 'fgets', 'atoi': 'strtoll', 'atol': 'strtoll', 'atoll': 'strtoll',
    'atof': 'strtod', 'strtok': 'strtok_r', 'tmpnam': 'mkstemp',
    'mktemp': 'mkstemp', 'tempnam': 'mkstemp', 'alloca': 'a buffer of a size',
    'rand': 'a seed that is passed in', 'srand': 'a seed that is passed in',
    'gethostbyname': 'getaddrinfo',
    'setjmp': 'a return value', 'longjmp': 'a return value',
}
BANNED_CALL = re.compile(r'(?<![\w.>])(%s)\s*\(' % '|'.join(BANNED))
SLEEP_C = re.compile(r'(?<![\w.>])(sleep|usleep|nanosleep|clock_nanosleep|'
                     r'thrd_sleep|nng_msleep)\s*\(')
SLEEP_PYTHON = re.compile(r'\btime\.sleep\s*\(|\bfrom time import.*\bsleep\b')

# Tags that two files define. sim/ implements some types a second time, behind
# the same header.
TAGS_TWICE = {
    'backplane', 'http_conn', 'link', 'link_loop', 'link_state', 'store',
    'store_read', 'transport',
}

UNFINISHED = re.compile(r'\b(TODO|FIXME|XXX|HACK)\b')
# Paths of a single machine, and texts that don't belong into any repository.
FOREIGN = re.compile(r'(?<![\w.])/(work|root|home/\w+)/|\bas an AI\b|'
                     r'\blanguage model\b', re.IGNORECASE)

# Defines the invariants that comments cite and the simulator checks.
RULES_PAGE = 'docs/internals/rules.md'
MAP_PAGE = 'docs/internals/architecture.md'
RECIPE_EXAMPLE = 'relay/api/routes/route_echo.c'
STORIES = ('A session opens', 'The leader tab closes', 'The Raft leader dies',
           'A page writes shared state', 'A page sends a message to a room',
           'A worker leads')


# In C. Texts are matched, too, because they may contain the marks of comments.
COMMENT_OR_TEXT = re.compile(
    r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\'',
    re.DOTALL)


def tree():
    """Returns the paths of the project's files, relative to the root,
    without build output and ignored files."""
    skip = {'.git', 'dist', '.baton', '__pycache__', 'node_modules', 'corpus'}
    found = []
    for folder, folders, files in os.walk(ROOT):
        folders[:] = sorted(name for name in folders if name not in skip
                            and (folder, name) != (ROOT, 'build'))
        found += [os.path.relpath(os.path.join(folder, name), ROOT)
                  for name in sorted(files)]
    return [path for path in found if path != 'compile_commands.json']


class Source:
    """The text of a file. `code` is C without comments and without the
    contents of strings."""

    def __init__(self, path):
        self.path = path
        with open(os.path.join(ROOT, path), 'rb') as file:
            self.raw = file.read()
        self.lines = self.raw.decode('utf-8', 'replace').split('\n')
        self.is_c = path.endswith(('.c', '.h'))
        self._code = None

    @property
    def code(self):
        if self._code is None:
            text = COMMENT_OR_TEXT.sub(self._blank, '\n'.join(self.lines))
            self._code = text.split('\n')
        return self._code

    @staticmethod
    def _blank(found):
        text = found.group(0)
        if text[0] in '"\'':
            return text[0] * 2
        return '\n' * text.count('\n')

    def excused(self, number, rule):
        return 'tidy: %s, because' % rule in self.lines[number - 1]


def text_sources(paths):
    ends = ('.c', '.h', '.py', '.sh', '.md', '.proto', '.txt', '.ts', '.js',
            '.mts', '.mjs', '.html', '.css', '.json', '.conf', '.supp',
            'SConstruct', 'SConscript', 'dev', 'run', '.clang-tidy',
            '.clang-format')
    return [Source(path) for path in paths if path.endswith(ends)]


def rule_text(sources):
    """UTF-8, line feeds, no trailing blanks, a final newline."""
    for source in sources:
        script_case = source.path.startswith('tests/script/')
        try:
            source.raw.decode('utf-8')
        except UnicodeDecodeError as error:
            yield source.path, 1, 'is not UTF-8: %s' % error
        if source.raw and not source.raw.endswith(b'\n'):
            yield source.path, len(source.lines), 'has no newline at its end'
        for number, line in enumerate(source.lines, 1):
            if line.endswith('\r'):
                yield source.path, number, 'ends in a carriage return'
            elif line != line.rstrip() and not script_case:
                yield source.path, number, 'has blanks at its end'
            elif source.is_c and '\t' in line:
                yield source.path, number, 'has a tab'


def rule_length(sources):
    """Files must stay short enough to understand."""
    for source in sources:
        if (source.path.endswith(('.c', '.h', '.py', '.ts', '.sh', 'dev'))
                and len(source.lines) - 1 > LINES_MAX):
            yield (source.path, LINES_MAX, 'has %d lines, more than %d'
                   % (len(source.lines) - 1, LINES_MAX))


def rule_guards(sources):
    """#ifndef FOLDER_FILE_H, so that each header has a unique guard."""
    for source in sources:
        if not source.path.endswith('.h'):
            continue
        name = re.sub(r'\W', '_', source.path).upper()
        names = [name, 'BATON_H'] if source.path == 'client/baton.h' else [name]
        text = '\n'.join(source.code)
        if not any(re.match(r'\s*#ifndef %s\n#define %s\n' % (n, n), text)
                   and text.rstrip().endswith('#endif') for n in names):
            yield source.path, 1, 'has no guard %s' % names[0]


def rule_includes(sources):
    """Includes follow the order of the folders, start at the root, and
    exist."""
    for source in sources:
        folder = source.path.split('/')[0]
        if not source.is_c or folder not in catalog.USES:
            continue
        for number, line in enumerate(source.lines, 1):
            found = re.match(r'\s*#\s*include\s+"([^"]+)"', line)
            if not found or source.excused(number, 'includes'):
                continue
            path = found.group(1)
            owner = path.split('/')[0]
            generated = owner == 'baton' and path.endswith('.pb-c.h')
            if generated:
                path = 'proto/' + path[:-len('.pb-c.h')] + '.proto'
                owner = 'proto'
            elif path == api_tables.HEADER:
                path, owner = api_tables.SOURCE, 'relay'
            if not os.path.exists(os.path.join(ROOT, path)):
                yield (source.path, number, 'includes %s, which is not there '
                       '(paths start at the root)' % path)
            elif owner not in [folder] + catalog.USES[folder]:
                yield (source.path, number, 'includes %s: %s/ may use %s only'
                       % (path, folder, ', '.join(catalog.USES[folder])))


def rule_parts(sources):
    """A part of a node has one owner: the file that node_state.h names."""
    state = open(os.path.join(ROOT, 'node/node_state.h')).read()
    owners = dict(re.findall(r'(\w+); +/\* (\w+\.c) \*/', state))
    used = re.compile(r'\bn->(%s)\b' % '|'.join(owners))
    for source in sources:
        if not re.match(r'node/.*\.[ch]$', source.path):
            continue
        for number, line in enumerate(source.code, 1):
            for part in used.findall(line):
                if os.path.basename(source.path) != owners[part]:
                    yield (source.path, number, 'uses n->%s, which belongs to '
                           '%s' % (part, owners[part]))


def rule_tags(sources):
    """Outside of tests, a struct, union or enum has a tag of its own."""
    defined = {}
    for source in sources:
        if not source.is_c or source.path.startswith('tests/'):
            continue
        for number, line in enumerate(source.code, 1):
            for tag in re.findall(r'\b(?:struct|union|enum) (\w+) \{', line):
                first = defined.setdefault(tag, source.path)
                if first != source.path and tag not in TAGS_TWICE:
                    yield (source.path, number, 'defines %s, as %s does'
                           % (tag, first))


def rule_banned(sources):
    """Functions with a safer replacement."""
    for source in sources:
        if not source.is_c:
            continue
        # cmocka.h needs <setjmp.h>, but its functions aren't used.
        for number, line in enumerate(source.code, 1):
            for found in BANNED_CALL.finditer(line):
                if not source.excused(number, 'banned'):
                    name = found.group(1)
                    yield (source.path, number, 'calls %s: use %s'
                           % (name, BANNED[name]))


def rule_sleeps(sources):
    """Tests wait for a condition with a deadline. Only the polling loop of
    a helper may sleep."""
    for source in sources:
        if not source.path.startswith('tests/'):
            continue
        if source.is_c:
            lines, pattern = source.code, SLEEP_C
        elif source.path.endswith('_test.py'):
            lines, pattern = source.lines, SLEEP_PYTHON
        else:
            continue
        for number, line in enumerate(lines, 1):
            if pattern.search(line) and not source.excused(number, 'sleeps'):
                yield (source.path, number,
                       'sleeps: wait for a condition with a deadline')


def rule_timing(sources: list[Source]) -> Iterator[tuple[str, int, str]]:
    """Tests neither poll the clock nor assert that the machine is fast."""
    for source in sources:
        if re.fullmatch(r'tests/.*_test\.py', source.path):
            for number, text in timing_lint.findings(source.raw.decode()):
                if not source.excused(number, 'timing'):
                    yield source.path, number, text


def rule_words(sources):
    """No unfinished work, and no paths of a single machine."""
    for source in sources:
        if source.path in ('tests/tidy.py', 'LICENSE'):
            continue
        for number, line in enumerate(source.lines, 1):
            found = UNFINISHED.search(line) or FOREIGN.search(line)
            if found and not source.excused(number, 'words'):
                yield source.path, number, 'says "%s"' % found.group(0)


def anchors(path):
    """Returns the anchors that GitHub gives to a page's headings."""
    names = set()
    with open(path, encoding='utf-8') as file:
        for line in file:
            found = re.match(r'#+\s+(.*)', line)
            if found:
                text = re.sub(r'[^\w\- ]', '', found.group(1).strip().lower())
                names.add(text.replace(' ', '-'))
    return names


def rule_links(sources):
    """Links in pages must lead to existing files and headings."""
    for source in sources:
        if not source.path.endswith('.md'):
            continue
        fenced = False
        for number, line in enumerate(source.lines, 1):
            if line.lstrip().startswith('```'):
                fenced = not fenced
            if fenced:
                continue
            for target in re.findall(r'\]\(([^)\s]+)(?:\s+"[^"]*")?\)', line):
                if re.match(r'[a-z]+:', target):
                    continue
                path, _, anchor = target.partition('#')
                full = os.path.normpath(os.path.join(
                    ROOT, os.path.dirname(source.path),
                    path or os.path.basename(source.path)))
                if not os.path.exists(full):
                    yield source.path, number, 'links to %s: no such file' % target
                elif (anchor and full.endswith('.md')
                      and anchor not in anchors(full)):
                    yield source.path, number, 'links to %s: no such heading' % target


def rule_readmes(sources):
    """A library's README is installed without the repository, also by git. So
    it names files by their paths, which docs/site/pages.mjs turns into links."""
    for source in sources:
        if not re.fullmatch(r'sdk/[^/]+/README\.md', source.path):
            continue
        for number, line in enumerate(source.lines, 1):
            if re.search(r'\]\((?![a-z]+:|#)', line):
                yield source.path, number, ('this link is dead once '
                                            'installed; write `docs/PAGE.md`')
            for path in re.findall(r'`((?:docs|sdk)/[^`]+)`', line):
                if not os.path.exists(os.path.join(ROOT, path)):
                    yield source.path, number, 'names %s: no such file' % path


def rules_named(sources, pattern):
    """Yields (rule, file, line) wherever the sources cite a rule such as
    R7."""
    for source in sources:
        for number, line in enumerate(source.lines, 1):
            for name in re.findall(pattern, line):
                yield name, source.path, number


def rule_invariants(sources):
    """RULES_PAGE defines all rules that comments cite and the simulator
    checks. Each rule names a mutant that it has killed (./dev mutants)."""
    c_sources = [source for source in sources if source.is_c]
    checked = {name for name, path, _ in rules_named(c_sources, r'"([RSLPW]\d+)"')
               if path.startswith('sim/')}
    kills = {killer.split()[0] for mutant in mutants.all_mutants()
             for killer in sum(mutant.hides, mutant.killers)}
    defined = set()
    for number, line in enumerate(Source(RULES_PAGE).lines, 1):
        row = re.match(r'\| ([RSLPW]\d+) \| ', line)
        if row is None:
            continue
        name = row[1]
        defined.add(name)
        if name not in checked:
            yield RULES_PAGE, number, 'nothing in sim/ checks %s' % name
        if name not in kills:
            yield RULES_PAGE, number, 'no mutant names %s as its killer' % name
    for name, path, number in rules_named(c_sources,
                                          r'\b[RSLPW]\d\d?\b(?=[:,)"])'):
        if name not in defined:
            yield path, number, 'cites %s: no such rule in %s' % (name,
                                                                  RULES_PAGE)


# --- docs/internals/architecture.md ----------------------------------------------------


def rows_of(page, heading):
    """Yields (line, cells) of the tables under a heading."""
    inside = False
    for number, line in enumerate(page.lines, 1):
        if line.startswith('#'):
            inside = line.lstrip('# ') == heading
        elif inside and line.startswith('|') and '`' in line:
            yield number, [cell.strip() for cell in line.strip('|').split(' | ')]


def rule_map(_sources):
    """The map lists every top-level folder, and the files to read first."""
    page = Source(MAP_PAGE)
    there = {path.split('/')[0] for path in tree()
             if '/' in path and path[0] != '.'}
    told = set()
    for number, cells in rows_of(page, 'Folders'):
        folder = cells[0].strip('`/')
        told.add(folder)
        if folder not in there:
            yield page.path, number, 'names %s/, which isn\'t there' % folder
        for name in re.findall(r'`([^`]+)`', cells[-1]):
            if not os.path.exists(os.path.join(ROOT, folder, name)):
                yield (page.path, number, 'starts %s/ with %s, which isn\'t '
                       'there' % (folder, name))
    for folder in sorted(there - told):
        yield page.path, 1, 'lacks the folder %s/' % folder


def rule_stories(_sources):
    """Each function in a story is defined in the file beside it."""
    page = Source(MAP_PAGE)
    for story in STORIES:
        for number, cells in rows_of(page, story):
            path = cells[-1].strip('`')
            text = ''
            if os.path.exists(os.path.join(ROOT, path)):
                text = '\n'.join(Source(path).lines)
            defines = (r'^  (async )?%s\(.*\{$' if path.endswith('.ts')
                       else r'\bdef %s\(' if path.endswith('.py')
                       else r'^[A-Za-z][^;=]*?\b%s\([^;]*?^\{')
            for name in re.findall(r'`(#?\w+)`', cells[-2]):
                if not re.search(defines % name, text, re.M):
                    yield page.path, number, '%s doesn\'t define %s' % (path,
                                                                       name)


def rule_recipes(sources: list[Source]) -> Iterator[tuple[str, int, str]]:
    """The sources that the architecture and the recipes name exist, and the
    architecture lists every design page."""
    paths = ['/' + source.path for source in sources] + ['/' + RECIPE_EXAMPLE]
    for page in (Source(MAP_PAGE), Source('CONTRIBUTING.md')):
        for number, line in enumerate(page.lines, 1):
            for name in re.findall(r'`([\w/]+\.(?:[ch]|py|proto|md))`', line):
                if not any(path.endswith('/' + name) for path in paths):
                    yield page.path, number, 'names no file: ' + name
    index = Source(MAP_PAGE).raw.decode().partition('## Design pages')[2]
    for path in paths:
        link = path.removeprefix('/docs/internals/')
        if link.startswith('design/') and '(%s)' % link not in index:
            yield MAP_PAGE, 1, 'lacks the design page ' + path[1:]


def rule_locks(sources: list[Source]) -> Iterator[tuple[str, int, str]]:
    """npm's lock files have no extraneous package. That mark replaces
    "optional", so Debian's npm would refuse a package for another system."""
    for source in sources:
        if source.path.endswith('package-lock.json'):
            for number, line in enumerate(source.raw.splitlines(), 1):
                if b'"extraneous"' in line:
                    yield source.path, number, 'has an extraneous package'


def rule_copies(sources: list[Source]) -> Iterator[tuple[str, int, str]]:
    """The Node.js library has copies of the files that it shares with the
    browser library. npm installs its folder alone, so links would dangle."""
    texts = {source.path: source.raw for source in sources}
    for name in ('resolver.ts', 'values.ts'):
        original, copy = 'web/src/' + name, 'sdk/node/src/' + name
        if texts[original] != texts[copy]:
            yield copy, 1, 'differs from ' + original


def symbols(archive):
    """Yields (member, name, section) of each symbol. The section is *UND*
    for a needed symbol and None for a name that others may use."""
    # With a target, nm reads the plain code, and not that for the linker.
    made = subprocess.run(['nm', '-A', '--format=sysv', '--target=elf64-little',
                           archive],
                          stdout=subprocess.PIPE, check=True, text=True)
    for line in made.stdout.splitlines():
        columns = line.split('|')
        if len(columns) != 7:
            continue
        where, _, name = columns[0].rpartition(':')
        yield (where.rpartition(':')[2], name.strip(), columns[2].strip(),
               columns[6].strip())


def is_allowed_in(folder: str, member: str, name: str) -> bool:
    """True if PURE_NAMES_OF allows a name in an object of a folder."""
    source = member.removesuffix('.o') + '.c'
    return any(re.fullmatch(names, name, re.VERBOSE)
               for place, names in PURE_NAMES_OF.items()
               if place == folder or place.startswith(folder + '/')
               and os.path.exists(os.path.join(ROOT, place, source)))


def impurities(build):
    """Yields objects of the pure folders that use or keep forbidden names."""
    known = set()
    for folder in catalog.PURE:
        archive = os.path.join(build, folder, 'lib%s.a' % folder)
        if not os.path.exists(archive):
            continue
        entries = list(symbols(archive))
        known.update(name for _, name, kind, section in entries
                     if kind.isupper() and section != '*UND*')
        for member, name, kind, section in entries:
            if section == '*UND*' or kind in 'Uw':
                if not (name in known or PURE_NAMES.fullmatch(name)
                        or is_allowed_in(folder, member, name)):
                    yield '%s/%s needs %s' % (folder, member, name)
            elif MUTABLE.match(section):
                yield ('%s/%s keeps %s, which can change, in %s'
                       % (folder, member, name, section))


def pure():
    found = list(impurities(os.path.join(ROOT, 'build', 'release')))
    for line in found:
        print('not pure: ' + line)
    return 1 if found else 0


RULES = (rule_text, rule_length, rule_guards, rule_includes, rule_parts,
         rule_tags, rule_banned, rule_sleeps, rule_timing, rule_words,
         rule_links, rule_readmes, rule_invariants, rule_map, rule_stories,
         rule_recipes, rule_locks, rule_copies)


def main():
    if sys.argv[1:] == ['pure']:
        return pure()
    sources = text_sources(tree())
    failed = False
    for rule in RULES:
        name = rule.__name__[len('rule_'):]
        found = list(rule(sources))
        failed = failed or bool(found)
        print('%s %s%s' % ('not ok' if found else 'ok', name,
                           ': %d found' % len(found) if found else ''))
        for path, number, text in found:
            print('  %s:%d %s' % (path, number, text))
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
