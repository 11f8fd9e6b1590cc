"""Writes a program's man page from its help (help_text.py)."""
import re

from help_text import Block, Help
from version import VERSION

SERVERS = ('batond', 'baton-relay')
# The packages' files. Each server's are named after it.
SERVER_FILES = (('/etc/baton/%s.conf', 'Settings for the service.'),
                ('/lib/systemd/system/%s.service',
                 'The systemd unit. To change it, use systemctl edit.'))


def section(name: str) -> int:
    return 8 if name in SERVERS else 1


def escaped(text: str) -> str:
    """Keeps the characters that people copy into a shell."""
    for plain, roff in (('\\', r'\e'), ('-', r'\-'), ("'", r'\(aq'),
                        ('`', r'\(ga'), ('~', r'\(ti'), ('^', r'\(ha'),
                        ('"', r'\(dq')):
        text = text.replace(plain, roff)
    # Long lists of addresses or choices may break.
    text = re.sub(r'\S{30,}', lambda long: re.sub(r'([,|])', r'\1\\:', long[0]),
                  text)
    return re.sub(r'^\.', r'\\&.', text, flags=re.MULTILINE)


def row(term: str, text: str) -> list[str]:
    if term == '-':
        return [r'.IP \(bu 2', escaped(text)]
    return ['.TP', r'\fB%s\fR' % escaped(term), escaped(text)]


def body(blocks: list[Block], in_subsection: bool) -> list[str]:
    lines = []
    for block in blocks:
        if block.kind == 'row':
            lines += row(block.term, block.text)
        elif block.kind == 'heading' and in_subsection:
            lines += ['.PP', r'\fI%s\fR' % escaped(block.text)]
        elif block.kind == 'heading':
            lines += ['.SS ' + escaped(block.text.rstrip(':'))]
        elif block.kind == 'prose':
            lines += ['.PP', escaped(block.text)]
        else:
            lines += ['.PP', '.EX', escaped(block.text), '.EE']
    return lines


def usage(forms: list[str]) -> list[str]:
    lines = []
    for form in forms:
        name, _, rest = form.partition(' ')
        lines += ['.SY ' + escaped(name), escaped(rest), '.YS']
    return lines


def page(program: Help, date: str, programs: list[str]) -> str:
    name = program.name
    lines = [r'.\" Made of %s --help by the build.' % name,
             '.TH %s %d %s "Baton %s" Baton' % (name.upper(), section(name),
                                                date, VERSION),
             # groff 1.23 returns to these two settings at each paragraph.
             '.nr HY 0', '.ds AD l',
             '.nh', '.ad l', '.SH NAME',
             r'%s \- %s' % (name, escaped(program.summary)),
             '.SH SYNOPSIS', *usage(program.usage), '.nh', '.ad l',
             '.SH DESCRIPTION', *body(program.blocks, in_subsection=False)]
    if program.verbs:
        lines.append('.SH COMMANDS')
    for verb in program.verbs:
        lines += ['.SS ' + escaped(verb.name), *usage(verb.usage), '.nh',
                  '.ad l']
        if verb.summary:
            lines += ['.PP', escaped(verb.summary[0].upper()
                                     + verb.summary[1:].rstrip('.') + '.')]
        lines += body(verb.blocks, in_subsection=True)
    if name in SERVERS:
        lines.append('.SH FILES')
        for path, about in SERVER_FILES:
            lines += row(path % name, about)
    lines += ['.SH SEE ALSO',
              ',\n'.join(r'\fB%s\fR(%d)' % (escaped(other), section(other))
                         for other in sorted(programs) if other != name),
              '.PP', r'The manual starts at \fIshare/doc/baton/README.md\fR.']
    return '\n'.join(lines) + '\n'
