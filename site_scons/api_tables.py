"""Writes the C tables of the HTTP API from relay/api/openapi.json.
relay/api/schema.h explains the tables, and the parts of the description that
they come from. api_manual.py writes the manual's tables."""
import json
import os
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from catalog import ROOT

SOURCE = 'relay/api/openapi.json'
HEADER = 'baton/v1/openapi.h'
# request.c reads these fields for every route.
COMMON = {'op', 'user', 'room', 'device', 'ttl_ms'}
OF_GROUP = {'$ref': '#/components/schemas/OfGroup'}
# Each of these keywords becomes a macro with that suffix.
NUMBERS = {'minimum': 'MIN', 'maximum': 'MAX', 'maxItems': 'MAX',
           'x-default': 'DEFAULT'}

Schema = dict[str, Any]


class Operation(NamedTuple):
    name: str           # its word, unless another route has that: then x-name
    word: str           # the value of `op`, or else the route's name
    fields: dict[str, Schema]
    required: list[str]
    needs_group: bool


class Route(NamedTuple):
    name: str           # the operationId
    path: str
    permissions: list[str]
    operations: list[Operation]


class Api:
    """The routes for POST. The relay's edge serves those for GET itself."""

    def __init__(self) -> None:
        with open(os.path.join(ROOT, SOURCE), encoding='utf-8') as file:
            self.whole = json.load(file)
        self.schemas = self.whole['components']['schemas']
        self.capabilities = self.fields_of(self.schemas['Capabilities'])
        self.routes = [self.route(path, methods['post'])
                       for path, methods in self.whole['paths'].items()
                       if 'post' in methods]
        self.operations = [op for r in self.routes for op in r.operations]
        # For each field, in the order of the checks: whether an operation
        # takes any JSON in it.
        self.raw = dict.fromkeys(self.whole['x-check-order'], False)
        for op in self.operations:
            for name, field in op.fields.items():
                self.raw[name] = (self.raw.get(name, False)
                                  or 'type' not in field)

    def resolve(self, schema: Schema) -> Schema:
        if '$ref' not in schema:
            return schema
        target = self.schemas[schema['$ref'].rpartition('/')[2]]
        return {**target, 'description': '', **schema}

    def fields_of(self, schema: Schema) -> dict[str, Schema]:
        return {name: self.resolve(field)
                for name, field in schema['properties'].items()}

    def permissions(self, method: Schema) -> list[str]:
        return [word for way in method.get('security', self.whole['security'])
                for word in way['token']]

    def operation(self, route: str, schema: Schema) -> Operation:
        word = schema['properties'].get('op', {}).get('const', route)
        return Operation(schema.get('x-name', word), word,
                         self.fields_of(schema), schema.get('required', []),
                         OF_GROUP in schema.get('allOf', []))

    def route(self, path: str, post: Schema) -> Route:
        name = post['operationId']
        body = post['requestBody']['content']['application/json']['schema']
        return Route(name, path, self.permissions(post), [
            self.operation(name, one)
            for one in map(self.resolve, body.get('oneOf', [body]))])


def either(words: Iterable[str]) -> str:
    """Returns a text such as 'a, b or c'."""
    return ' or '.join(', '.join(words).rsplit(', ', 1))


def has_reader(route: Route) -> bool:
    return any(op.fields.keys() - COMMON for op in route.operations)


def enum(tag: str, prefix: str, names: Iterable[str]) -> str:
    return 'enum %s {\n%s};' % (tag, ''.join(
        f'    {prefix}_{name.upper()},\n' for name in names))


def header(api: Api) -> Iterator[str]:
    yield '#ifndef BATON_V1_OPENAPI_H\n#define BATON_V1_OPENAPI_H'
    yield enum('request_path', 'PATH',
               ['none', *(route.name for route in api.routes), 'end'])
    yield enum('request_op', 'OP', (op.name for op in api.operations))
    yield enum('field', 'F', [*api.raw, 'end'])
    for op in api.operations:
        for name, field in op.fields.items():
            for keyword, suffix in NUMBERS.items():
                if type(field.get(keyword)) is int:
                    macro = f'API_{op.name}_{name}_{suffix}'.upper()
                    yield f'#define {macro} ({field[keyword]})'
    yield f'#define API_CAPABILITIES_N {len(api.capabilities)}'
    yield f'#define API_CAPABILITIES_TEXT "{either(api.capabilities)}"'
    yield 'struct api_request;\nstruct backend_job;\nstruct request_fields;'
    for route in api.routes:
        if has_reader(route):
            yield (f'bool route_{route.name}_read(const struct request_fields '
                   '*in, struct api_request *r);')
        yield f'void route_{route.name}_start(struct backend_job *job);'
    yield '#endif'


def rule(name: str, field: Schema, required: bool) -> str:
    """Returns the initializer of a struct api_rule."""
    parts = [f'.name = "{name}"']
    if required and not field.get('x-checked-by-route'):
        parts.append('.required = true')
    if 'enum' in field:
        words = ', '.join(map(json.dumps, field['enum']))
        parts += ['.min = 1, .max = %d' % len(field['enum']),
                  '.words = (const char *const[]){%s}' % words,
                  '.words_text = ' + json.dumps(either(field['enum']))]
    elif field.get('type') == 'boolean':
        parts.append('.max = 1')
    else:
        parts.append('.min = %s, .max = %s' % (
            field.get('minimum', 0), field.get('maximum', 'INT64_MAX')))
    return '{%s}' % ', '.join(parts)


def field_tables(api: Api) -> Iterator[str]:
    yield '#include "client/baton.h"\n#include "relay/api/schema.h"'
    yield 'const struct api_field api_fields[] = {'
    for name, raw in api.raw.items():
        yield f'    {{"{name}", {json.dumps(raw)}}},'
    yield '};\nconst struct api_operation api_operations[] = {'
    for op in api.operations:
        yield f'    {{"{op.word}", {json.dumps(op.needs_group)}, {{'
        for name, field in op.fields.items():
            yield '        [F_%s] = &(const struct api_rule)%s,' % (
                name.upper(), rule(name, field, name in op.required))
        yield '    }},'
    yield '};\nconst struct api_rule api_capabilities[] = {'
    for name, field in api.capabilities.items():
        yield f'    [BATON_{name.upper()}] = {rule(name, field, False)},'
    yield '};'


def route_table(api: Api) -> Iterator[str]:
    yield '#include "relay/api/schema.h"\n#include "relay/token/token.h"'
    yield 'const struct api_route api_routes[] = {'
    for route in api.routes:
        ops = [op.name for op in route.operations]
        words = either(op.word for op in route.operations)
        yield '    [PATH_%s] = {%s},' % (route.name.upper(), ', '.join([
            f'"{route.path}"',
            ' | '.join(word.replace('baton:', 'TOKEN_SCOPE_').upper()
                       for word in route.permissions),
            'OP_' + ops[0].upper(), 'OP_' + ops[-1].upper(), f'"{words}"',
            f'route_{route.name}_read' if has_reader(route) else 'NULL',
            f'route_{route.name}_start']))
    yield '};'


def write(*targets: str) -> None:
    """The routes get a file of their own: their table names the routes'
    functions, and those use the other tables."""
    api = Api()
    for path, make in zip(targets, (header, field_tables, route_table)):
        with open(path, 'w', encoding='utf-8') as file:
            print(f'/* Made of {SOURCE} by site_scons/api_tables.py. */',
                  *make(api), sep='\n', file=file)
