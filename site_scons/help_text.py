"""Reads a program's --help, for its man page and its completion. So a new verb,
flag or setting needs no entry anywhere else.

The help must have this shape:

    NAME - summary                    optional
    usage: NAME [--flag VALUE] ...    further lines are indented
    Heading:                          optional, directly above indented lines
      verb    summary                 `NAME verb --help` has the same shape
      --flag  description             deeper lines continue a row
      NAME verb ...                   an example

Other lines are prose, which may name verbs, too: `NAME verb`. A verb's usage may
begin with actions: `get|set NS`, or `list | add NODE`. If it begins with ACTION,
the rows name them."""
import dataclasses
import re
import subprocess

WORD = r'[a-z][a-z-]*'
FLAG = r'(?<![\w-])(--%s|-[a-z])(?![\w-])' % r'[a-z][a-z0-9-]*'
FILE = re.compile(r'\b(FILE|CONF|DIR|PATH|SCENARIO)\b')
ABOUT_A_FILE = re.compile(
    r'^(\w+ )?(files?|directory|path)\b|\bthis file$|\bdata directory\b',
    re.IGNORECASE)


@dataclasses.dataclass
class Block:
    """A paragraph, a heading, an example that keeps its lines, or a row of a
    list."""
    kind: str  # 'prose', 'heading', 'verbatim' or 'row'
    text: str
    term: str = ''


@dataclasses.dataclass
class Flag:
    about: str = ''
    takes_value: bool = False
    takes_file: bool = False
    choices: list[str] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Help:
    """Of a program, or of one of its verbs."""
    name: str
    summary: str
    usage: list[str]  # each form in one line
    blocks: list[Block]
    flags: dict[str, Flag] = dataclasses.field(default_factory=dict)
    actions: dict[str, str] = dataclasses.field(default_factory=dict)
    verbs: list['Help'] = dataclasses.field(default_factory=list)

    @property
    def takes_files(self) -> bool:
        """True if an argument that isn't a flag's value may be a file."""
        return any(FILE.search(re.sub(FLAG + r' \S+', '', form))
                   for form in self.usage)


def row_of(line: str) -> Block | None:
    found = (re.fullmatch(r'  (\S.*?)  +(\S.*)', line)
             or re.fullmatch(r'  (--\S+(?: [A-Z]+\b)?|-) (\S.*)', line))
    if found is None or '  ' in found[2] or re.match(r'baton\b', found[1]):
        return None
    return Block('row', found[2], found[1])


def blocks_of(lines: list[str]) -> list[Block]:
    blocks: list[Block] = []
    last = None
    for line in lines:
        row = row_of(line)
        kind = 'verbatim' if line.startswith(' ') else 'prose'
        if not line:
            last = None
        elif last is None and re.fullmatch(r'[A-Z][^.]*:', line):
            blocks.append(Block('heading', line))
        elif last and last.kind == 'row' and line.startswith('   '):
            last.text += ' ' + line.strip()
        elif last and last.kind == kind and (row is None or '  ' in last.text[2:]):
            last.text += '\n' + line
        else:
            last = row or Block(kind, line)
            blocks.append(last)
    return blocks


def split(program: str, text: str) -> tuple[str, list[str], list[str]]:
    """Returns the summary, the forms of usage, and the other lines."""
    summary, usage, rest = '', [], []
    in_usage = False
    for line in text.splitlines():
        in_usage = line.startswith('usage: ') or (
            in_usage and line.startswith('    '))
        form = line.removeprefix('usage:').strip()
        if in_usage and (not usage or form.startswith(program + ' ')):
            usage.append(form)
        elif in_usage:
            usage[-1] += ' ' + form
        elif not rest and re.match(program + r'( %s)? - ' % WORD, line):
            summary = line.split(' - ', 1)[1]
        else:
            rest.append(line)
    return summary, usage, rest


def flags_of(usage: list[str], blocks: list[Block]) -> dict[str, Flag]:
    flags: dict[str, Flag] = {}
    # In the help of a server, each row is a setting.
    are_settings = any('--NAME VALUE' in form for form in usage)
    rows = [(block.term, block.text) for block in blocks
            if block.kind == 'row']
    for text, about in [(form, '') for form in usage] + rows:
        for name, value in re.findall(FLAG + r'(?= (\w[^\s\]]*)|)', text):
            flag = flags.setdefault(name, Flag())
            flag.about = flag.about or (about if text[0] == '-' else '')
            flag.takes_file |= bool(FILE.fullmatch(value.split('|')[0])
                                    or ABOUT_A_FILE.search(flag.about))
            # "Format of the log: text or json." lists the choices.
            listed = re.match(r'[^.:]*: ((?:\w+, )*\w+ or \w+)\.', flag.about)
            if listed:
                flag.choices = re.split(r', | or ', listed[1])
            flag.takes_value |= bool(value or flag.takes_file or listed
                                     or (about and are_settings))
    return flags


def actions_of(verb: Help, command: str) -> dict[str, str]:
    about = {}
    for block in verb.blocks:
        about.update({word: block.text for word in block.term.replace(
            ',', '').split() if re.fullmatch(WORD, word)})
    if any(form.startswith(command + ' ACTION') for form in verb.usage):
        return about
    actions = {}
    for form in verb.usage:
        for choice in form.removeprefix(command).split(' | '):
            first = (choice.split() or [''])[0].strip('[]')
            actions.update({word: about.get(word, '')
                            for word in first.split('|')
                            if re.fullmatch(WORD, word)})
    return actions


def ask(path: str, *words: str) -> str:
    """Returns an empty text if the program refuses these words."""
    made = subprocess.run([path, *words, '--help'], env={}, check=False,
                          stdin=subprocess.DEVNULL, capture_output=True,
                          encoding='utf-8')
    return made.stdout if made.returncode == 0 else ''


def verb_of(program: Help, name: str, text: str) -> Help:
    """Without a `text` of its own, the verb has only the program's lines."""
    command = '%s %s' % (program.name, name)
    summary, usage, lines = split(program.name, text)
    # Two verbs may share a text.
    usage = [form for form in usage or program.usage
             if (form + ' ').startswith(command + ' ')]
    listed = [block.text for block in program.blocks if block.term == name]
    verb = Help(name, (listed + [summary])[0], usage, blocks_of(lines))
    verb.blocks = [block for block in verb.blocks
                   if block.text != verb.summary + '.']
    verb.flags = flags_of(usage, verb.blocks)
    verb.actions = actions_of(verb, command)
    return verb


def read(path: str, name: str) -> Help:
    """Runs the program at `path`, which users call `name`."""
    text = ask(path)
    if not text:
        raise OSError('%s --help fails' % path)
    summary, usage, lines = split(name, text)
    program = Help(name, summary, usage, blocks_of(lines))
    words = [form.split()[1] for form in usage if ' ' in form]
    words += [block.term for block in program.blocks]
    # A server prints its help after any word, so these need a text of their own.
    mentioned = re.findall(r'\b%s (%s)' % (name, WORD), text)
    for word in dict.fromkeys(words + mentioned):
        said = ask(path, word) if re.fullmatch(WORD, word) else ''
        if said and (said != text or word in words):
            program.verbs.append(
                verb_of(program, word, '' if said == text else said))
    names = [verb.name for verb in program.verbs]
    for verb in program.verbs:
        if verb.name == 'help':
            verb.summary = "Show a command's options and examples"
            verb.usage = [name + ' help [VERB]']
            verb.actions = {other.name: other.summary
                            for other in program.verbs if other is not verb}
    program.flags = flags_of(
        [form for form in usage if not set(form.split()[1:2]) & set(names)],
        program.blocks)
    program.flags['--help'] = Flag('Show the help')
    program.flags['--version'] = Flag('Show the version and the build')
    return program
