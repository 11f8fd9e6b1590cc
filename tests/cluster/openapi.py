"""Holds requests and answers to a relay's /v1/openapi.json.

It knows only the keywords of JSON Schema that the description uses. Unlike a
client, it refuses an answer with a field that isn't described."""
import functools
import json
import re
from typing import Any, Iterator

from gateway import Gateway

Schema = dict[str, Any]

TYPES = {'object': dict, 'array': list, 'string': str, 'integer': int,
         'boolean': bool, 'null': type(None)}
# For each keyword: the type that it limits, and its rule.
RULES = {
    'minimum': (int, lambda value, n: value >= n),
    'maximum': (int, lambda value, n: value <= n),
    'minLength': (str, lambda value, n: len(value) >= n),
    'pattern': (str, lambda value, pattern: re.search(pattern, value)),
    'minItems': (list, lambda value, n: len(value) >= n),
    'maxItems': (list, lambda value, n: len(value) <= n),
    'maxProperties': (dict, lambda value, n: len(value) <= n),
    'required': (dict, lambda value, names: set(names) <= set(value)),
    'enum': (object, lambda value, words: value in words),
    'const': (object, lambda value, word: value == word),
}
OTHERS = {'$ref', 'type', 'allOf', 'anyOf', 'oneOf', 'items', 'properties',
          'additionalProperties', 'discriminator', 'description', 'x-default',
          'x-values', 'x-name', 'x-checked-by-route', 'contentEncoding'}


class Description:
    def __init__(self, text: bytes) -> None:
        self.whole = json.loads(text)
        self.paths = self.whole['paths']

    def resolve(self, part: Schema) -> Schema:
        if '$ref' not in part:
            return part
        return functools.reduce(dict.__getitem__, part['$ref'].split('/')[1:],
                                self.whole)

    def faults(self, value: Any, schema: Schema, at: str) -> Iterator[str]:
        schema = self.resolve(schema)
        assert set(schema) <= OTHERS | set(RULES), schema
        types = schema.get('type', list(TYPES))
        if 'type' in schema and type(value) not in [
                TYPES[name] for name in
                ([types] if isinstance(types, str) else types)]:
            yield '%s is no %s' % (at, types)
        for word, (kind, holds) in RULES.items():
            if word in schema and isinstance(value, kind) \
                    and not holds(value, schema[word]):
                yield '%s breaks %s %s' % (at, word, schema[word])
        for word in {'anyOf', 'oneOf'} & set(schema):
            each = [list(self.faults(value, one, at)) for one in schema[word]]
            if each.count([]) == 0 or word == 'oneOf' and each.count([]) > 1:
                yield '%s breaks %s: %s' % (at, word, each)
        for one in schema.get('allOf', []):
            yield from self.faults(value, one, at)
        if isinstance(value, list) and 'items' in schema:
            for item in value:
                yield from self.faults(item, schema['items'], at + '[]')
        if isinstance(value, dict) and 'properties' in schema:
            for name, item in value.items():
                if name in schema['properties']:
                    yield from self.faults(item, schema['properties'][name],
                                           '%s.%s' % (at, name))
                else:
                    yield "%s.%s isn't described" % (at, name)

    def check(self, value: Any, schema: Schema, at: str) -> None:
        faults = list(self.faults(value, schema, at))
        assert not faults, (faults, value)

    def json_of(self, part: Schema) -> Schema:
        """Returns the schema of a request's body, or of a response."""
        return self.resolve(
            self.resolve(part)['content']['application/json']['schema'])


class DescribedGateway(Gateway):
    """Checks each answer of post(), and each request that succeeds."""

    @functools.cached_property
    def description(self) -> Description:
        return Description(self.get('/v1/openapi.json')[2])

    def post(self, path: str, body: Any, token: str | None = None,
             **claims: Any) -> tuple[int, Any]:
        described = self.description
        route = described.paths[path]['post']
        status, answer = super().post(path, body, token, **claims)
        response = route['responses']['200' if status == 200 else 'default']
        described.check(answer, described.json_of(response), 'answer')
        if status == 200 and isinstance(body, dict):
            described.check(body, described.json_of(route['requestBody']),
                            'request')
        return status, answer
