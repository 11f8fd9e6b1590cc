"""Prints the public names of the package baton as JSON, for libraries.mjs."""
import inspect
import json
import re
from typing import Any, Iterator

import baton
import baton.testing

WIDTH = 80
# Private classes that calls return, as their callers use them.
RESULTS = {'TaskTurn[AsyncTerm]': 'AsyncContextManager[AsyncTerm]',
           'Once': 'Decorator'}
Entry = dict[str, str]


class Verbatim(str):
    """An annotation, which a signature would otherwise print in quotes."""

    def __repr__(self) -> str:
        return str(self)


def signature(name: str, function: Any) -> str:
    found = inspect.signature(function)
    parts = []
    for one in found.parameters.values():
        if one.kind == one.KEYWORD_ONLY and '*' not in parts:
            parts.append('*')
        if one.name != 'self':
            parts.append(str(one.replace(annotation=Verbatim(one.annotation))))
    head = 'async def' if inspect.iscoroutinefunction(function) else 'def'
    result = RESULTS.get(found.return_annotation, found.return_annotation)
    form = '%s %s(%%s) -> %s' % (head, name, result)
    if len(line := form % ', '.join(parts)) <= WIDTH:
        return line
    return form % ('\n' + ''.join('    %s,\n' % part for part in parts))


def entry(name: str, code: str, text: str | None) -> Entry:
    return {'name': name, 'code': code, 'text': inspect.cleandoc(text or '')}


def method(name: str, member: Any) -> Entry:
    short = re.findall(r'\.(\w+)', name)[0]
    if isinstance(member, property):
        return entry(name, '@property\n' + signature(short, member.fget),
                     member.__doc__)
    code = signature(short, member)
    if name.startswith('Client.') and hasattr(member, '__wrapped__'):
        # Client adapts this method of AsyncClient, and with it the result.
        code = re.sub(r'AsyncGenerator\[(.*)\]', r'Generator[\1, None]', code)
        code = code.replace('Async', '')
    return entry(name, code, member.__doc__)


def of_class(kind: Any, suffix: str = '') -> Iterator[Entry]:
    members, fields = {}, {}
    for base in reversed(kind.__mro__):
        if base.__module__.startswith('baton'):
            members.update(vars(base))
            fields.update(inspect.get_annotations(base))
    bases = [base.__name__ for base in kind.__mro__[1:-1]
             if not re.match('_|Generic|BaseException', base.__name__)]
    code = 'class %s(%s):' % (kind.__name__, ', '.join(bases))
    for name, field in fields.items():
        if name[0] != '_':
            text = getattr(field, '__forward_arg__', field)
            if name in members.get('__optional_keys__', ()):
                text = 'NotRequired[%s]' % text
            code += '\n    %s: %s' % (name, text)
    if kind in (baton.Client, baton.AsyncClient, baton.testing.Server):
        code += ('\n' + signature('__init__', kind.__init__)).replace(
            '\n', '\n    ')
    yield entry(kind.__name__ + suffix, code.replace('():', ':').rstrip(':'),
                kind.__doc__)
    for name, member in members.items():
        if name[0] != '_' and (inspect.isfunction(member)
                               or isinstance(member, property)):
            yield method('%s.%s%s' % (kind.__name__, name, suffix), member)


def entries() -> Iterator[Entry]:
    for name in baton.__all__:
        value = getattr(baton, name)
        if inspect.isclass(value):
            yield from of_class(value)
        elif hasattr(baton.Client, name):
            yield entry(name, '', f'[`Client.{name}`](#client{name}), with '
                        'the relays and the token of the environment.')
        else:
            yield entry(name, signature(name, value), value.__doc__)
    yield from of_class(baton.testing.Server, ' (testing)')


if __name__ == '__main__':
    print(json.dumps(list(entries())))
