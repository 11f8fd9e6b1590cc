"""Writes the reference's tables of routes and fields from
relay/api/openapi.json. ./dev fmt runs it. A table stands between two marks:

    <!-- openapi admit remove -->
    <!-- /openapi -->

The first mark names operations, or is `routes` or `capabilities`."""
import pathlib
import re
import sys

from api_tables import SOURCE, Api, Schema, either
from catalog import ROOT

MARKED = re.compile(r'(<!-- openapi ([\w ]+) -->\n).*?(<!-- /openapi -->)',
                    re.DOTALL)
TYPES = {'string': 'a string', 'integer': 'a whole number', 'array': 'a list',
         'boolean': 'a boolean', 'object': 'an object'}

Rows = list[list[str]]


def code(word: str) -> str:
    return f'`{word}`'


def values(field: Schema) -> str:
    if 'maximum' in field:
        return '{:,} to {:,}'.format(field.get('minimum', 0), field['maximum'])
    if 'enum' in field:
        return either(map(code, field['enum']))
    if 'maxItems' in field:
        return 'a list of up to {:,} items'.format(field['maxItems'])
    if 'enum' in field.get('items', {}):
        return 'a list of ' + values(field['items'])
    return str(field.get('x-values') or field.get('contentEncoding')
               or TYPES.get(str(field.get('type')), 'any JSON'))


def meaning(field: Schema, required: bool) -> str:
    text = ('Required. ' if required else '') + field.get('description', '')
    if 'x-default' in field:
        text += ' Default: %s.' % code(field['x-default'])
    return text.strip()


def field_rows(api: Api, names: list[str]) -> Rows:
    """Operations that describe a field alike share its row."""
    takers: dict[tuple[str, str, str], list[str]] = {}
    for op in api.operations:
        for name, field in op.fields.items():
            if op.name in names and name != 'op':
                row = name, values(field), meaning(field, name in op.required)
                takers.setdefault(row, []).append(code(op.word))
    order = [row[0] for row in takers]
    rows = [['Request field', 'Operations', 'Value', 'Description']] + [
        [code(name), 'all' if len(ops) == len(names) else ', '.join(ops), *rest]
        for (name, *rest), ops in sorted(
            takers.items(), key=lambda item: order.index(item[0][0]))]
    return rows if len(names) > 1 else [row[:1] + row[2:] for row in rows]


def route_rows(api: Api) -> Rows:
    rows = [['Route', 'Description', 'Required permissions']]
    for path, methods in api.whole['paths'].items():
        for method, route in methods.items():
            name = code(f'{method.upper()} {path}')
            page = route.get('x-manual')
            needs = ', '.join(map(code, api.permissions(route)))
            rows.append([f'[{name}]({page})' if page else name,
                         route['summary'], needs or 'None'])
    return rows


def table(api: Api, mark: str) -> str:
    if mark == 'routes':
        rows = route_rows(api)
    elif mark == 'capabilities':
        rows = [['Capability', 'Value']] + [
            [code(name), values(one)] for name, one in api.capabilities.items()]
    else:
        rows = field_rows(api, mark.split())
    rows.insert(1, ['---'] * len(rows[0]))
    return ''.join('| %s |\n' % ' | '.join(row) for row in rows)


def check(rewrite: bool = False) -> str:
    """Returns the problems as text."""
    api = Api()
    wanted = {'routes', 'capabilities', *(op.name for op in api.operations)}
    marked: set[str] = set()
    wrong = []
    for page in sorted(pathlib.Path(ROOT, 'docs/reference').glob('*.md')):
        old = page.read_text(encoding='utf-8')
        new = MARKED.sub(lambda m: m[1] + table(api, m[2]) + m[3], old)
        marked.update(*(m[2].split() for m in MARKED.finditer(old)))
        if new != old and rewrite:
            page.write_text(new, encoding='utf-8')
        elif new != old:
            wrong.append(f'docs/reference/{page.name} differs from {SOURCE} '
                         '(./dev fmt rewrites its tables)')
    wrong += [f'a page of docs/reference/ needs the lines <!-- openapi {name} '
              '--> and <!-- /openapi -->' for name in sorted(wanted - marked)]
    wrong += [f'a mark in docs/reference/ names {name}, which {SOURCE} lacks'
              for name in sorted(marked - wanted)]
    return ''.join(line + '\n' for line in wrong)


if __name__ == '__main__':
    sys.exit(check(rewrite=True) or None)
