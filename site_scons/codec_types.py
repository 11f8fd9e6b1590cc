"""Writes the C functions that encode and decode each type of message: one
statement for each field, made of the steps in proto/encode.h and
proto/decode.h. The fields come from the descriptors that protoc-c wrote."""
import itertools
import os
import re
from collections.abc import Iterator
from typing import NamedTuple

VARINT, FIXED64, LONG = 0, 1, 2   # protobuf's wire types


class Number(NamedTuple):
    """How a type of number gets to its 64 bits on the wire, and back."""
    wire: int
    to_bits: str
    from_bits: str


NUMBERS = {
    'BOOL': Number(VARINT, '%s != 0', 'bits != 0'),
    'ENUM': Number(VARINT, '(uint64_t)(int32_t)%s', '(int32_t)bits'),
    'FIXED64': Number(FIXED64, '%s', 'bits'),
    'SINT32': Number(VARINT, '(uint32_t)zigzag(%s)',
                     '(int32_t)unzigzag((uint32_t)bits)'),
    'SINT64': Number(VARINT, 'zigzag(%s)', 'unzigzag(bits)'),
    'UINT32': Number(VARINT, '%s', '(uint32_t)bits'),
    'UINT64': Number(VARINT, '%s', 'bits'),
}
STEP = {VARINT: 'varint', FIXED64: 'fixed'}
# An envelope contains a message of the type that contains it. That inner one
# has a decoder of its own, without the envelope, so no input recurses deeply.
ENVELOPES = ('pb__tab_room', 'pb__room_frame')
INSIDE = '_inside'


class Field(NamedTuple):
    number: int
    kind: str       # a key of NUMBERS, or STRING, BYTES, MESSAGE
    member: str
    count: str      # of a repeated field: the member with its length
    choice: str     # in a oneof: the member that names the chosen field
    packed: bool
    inner: str      # of a message: its type, as in pb__path

    def tag(self, wire: int) -> int:
        return self.number << 3 | wire


class Message(NamedTuple):
    name: str       # pb__path
    struct: str     # Pb__Path
    fields: list[Field]
    refused: tuple[int, ...] = ()   # numbers of fields that make it malformed


FIELD = re.compile(
    r'"\w+",\s+(\d+),\s+PROTOBUF_C_LABEL_(\w+),\s+PROTOBUF_C_TYPE_(\w+),\s+'
    r'(?:0,.*|offsetof\(\w+, (\w+)\),)\s+offsetof\(\w+, (\w+)\),\s+'
    r'(?:NULL|&(\w+)__descriptor),\s+\S+,\s+(.*)')
MESSAGE = re.compile(
    r'const ProtobufCMessageDescriptor (\w+)__descriptor =[^;]*?'
    r'sizeof\((\w+)\),\s+(\d+),')


def field_of(found: re.Match[str]) -> Field:
    number, label, kind, other, member, inner, flags = found.groups()
    if label not in ('NONE', 'REPEATED') or kind not in (
            *NUMBERS, 'STRING', 'BYTES', 'MESSAGE'):
        raise ValueError('%s: the codec lacks fields that are %s %s' % (
            member, label, kind))
    return Field(int(number), kind, member,
                 other if label == 'REPEATED' else '',
                 other if 'ONEOF' in flags else '', 'PACKED' in flags, inner)


def messages_of(source: str) -> Iterator[Message]:
    for name, struct, fields_n in MESSAGE.findall(source):
        table = re.search(r' %s__field_descriptors\[[^;]*' % name, source)
        fields = [field_of(one) for one in FIELD.finditer(
            table.group() if table else '')]
        if len(fields) != int(fields_n):
            raise ValueError('%s: protoc-c wrote it in an unknown form' % name)
        yield Message(name, struct, fields)


def block(head: str, lines: list[str]) -> list[str]:
    return [head + ' {'] + ['    ' + line for line in lines] + ['}']


def by_type(messages: list[Message], call: str) -> list[str]:
    """Finds the type of a descriptor. Few types have as many fields."""
    def size(m: Message) -> int:
        return len(m.fields)
    cases = []
    for fields_n, some in itertools.groupby(sorted(messages, key=size), size):
        cases.append('case %d:' % fields_n)
        for m in some:
            cases += block('if (type == &%s__descriptor)' % m.name,
                           [call.format(m=m)])
        cases.append('break;')
    return block('switch (type->n_fields)', cases) + ['ASSERT(false);']


# --- encoding -----------------------------------------------------------------

def encode_value(f: Field, value: str) -> list[str]:
    if f.kind == 'MESSAGE':
        return ['s = encode_begin(s, %d);' % f.tag(LONG),
                'uint8_t *body = s.at;',
                's = encode_end(encode_%s(s, %s), body);' % (f.inner, value)]
    if f.kind in NUMBERS:
        number = NUMBERS[f.kind]
        return ['s = encode_%s(encode_varint(s, %d), %s);' % (
            STEP[number.wire], f.tag(number.wire), number.to_bits % value)]
    return ['s = encode_%s(encode_varint(s, %d), %s);' % (
        f.kind.lower(), f.tag(LONG), value)]


def encode_repeated(f: Field) -> list[str]:
    each = 'for (size_t i = 0; i < m->%s; i++)' % f.count
    value = 'm->%s[i]' % f.member
    if not f.packed:
        return block(each, encode_value(f, value))
    number = NUMBERS[f.kind]
    return block('if (m->%s > 0)' % f.count, [
        's = encode_begin(s, %d);' % f.tag(LONG), 'uint8_t *body = s.at;',
        *block(each, ['s = encode_%s(s, %s);' % (STEP[number.wire],
                                              number.to_bits % value)]),
        's = encode_end(s, body);'])


def encode_field(f: Field) -> list[str]:
    """A field at its default isn't written, but the chosen field of a oneof
    always is."""
    value = 'm->' + f.member
    if f.count:
        return encode_repeated(f)
    if f.choice and f.kind != 'MESSAGE':
        return encode_value(f, value)
    is_set = {'STRING': "{0} != NULL && {0}[0] != '\\0'", 'BYTES': '{0}.len > 0',
              'MESSAGE': '{0} != NULL'}.get(f.kind, '{0} != 0')
    return block('if (%s)' % is_set.format(value), encode_value(f, value))


def encode_message(m: Message) -> list[str]:
    lines = ['ASSERT(m->base.descriptor == &%s__descriptor);' % m.name]
    for choice, fields in itertools.groupby(m.fields, lambda f: f.choice):
        if choice:
            lines += block('switch ((uint32_t)m->%s)' % choice, [
                line for f in fields for line in
                block('case %d:' % f.number, encode_field(f) + ['break;'])])
        else:
            lines += [line for f in fields for line in encode_field(f)]
    return lines + ['return encode_unknown(s, &m->base);']


def encoder(messages: list[Message]) -> list[str]:
    head = 'static struct space encode_{m.name}(struct space s, const {m.struct} *m)'
    lines = ['#include "proto/encode.h"']
    lines += [head.format(m=m) + ';' for m in messages]
    for m in messages:
        lines += block(head.format(m=m), encode_message(m))
    return lines + block(
        'struct space encode_message(struct space s, const ProtobufCMessage *m)',
        ['const ProtobufCMessageDescriptor *type = m->descriptor;'] + by_type(
            messages, 'return encode_{m.name}(s, (const {m.struct} *)m);'))


# --- decoding -----------------------------------------------------------------

def need(condition: str) -> list[str]:
    return ['if (!%s) return NULL;' % condition]


def decode_value(f: Field, reader: str) -> list[str]:
    to = 'm->' + f.member
    lines = []
    if f.count:
        lines += need('({0} = decode_room({0}, m->{1}, sizeof *{0}, a))'.format(
            to, f.count))
        to = '%s[m->%s - 1]' % (to, f.count)
        lines.append('m->%s++;' % f.count)
    if f.kind == 'MESSAGE' and (f.count or f.choice):
        # Another field of the oneof may have left its value there.
        lines.append('%s%s = NULL;' % (
            'if (m->%s != %d) ' % (f.choice, f.number) if f.choice else '', to))
    if f.choice:
        lines.append('m->%s = %d;' % (f.choice, f.number))
    if f.kind in NUMBERS:
        number = NUMBERS[f.kind]
        return (need('decode_%s(&%s, &bits)' % (STEP[number.wire], reader))
                + lines + ['%s = %s;' % (to, number.from_bits)])
    store = ('({0} = decode_%s({0}, part, a))' % f.inner if f.kind == 'MESSAGE'
             else 'decode_%s(part, &{0}, a)' % f.kind.lower())
    return need('decode_long(&r, &part)') + lines + need(store.format(to))


def decode_field(f: Field) -> list[str]:
    wire = NUMBERS[f.kind].wire if f.kind in NUMBERS else LONG
    lines = []
    if f.count and wire != LONG:
        lines = block('if (tag == %d)' % f.tag(LONG), [
            *need('decode_long(&r, &part)'),
            *block('for (struct reader packed = reader_of(part); '
                   'packed.at < packed.end;)', decode_value(f, 'packed')),
            'break;'])
    return block('case %d:' % f.number, lines + need(
        '(tag == %d)' % f.tag(wire)) + decode_value(f, 'r') + ['break;'])


def decode_message(m: Message) -> list[str]:
    cases = [line for f in m.fields for line in decode_field(f)]
    cases += ['case %d: return NULL;' % number for number in m.refused]
    cases += ['default:'] + need('(r.at = decode_unknown(r, tag, &m->base, a))')
    return [
        *block('if (m == NULL)', need('(m = arena_alloc(a, sizeof *m))') + [
            '*m = (%s)%s__INIT;' % (m.struct,
                                    m.name.removesuffix(INSIDE).upper())]),
        *block('for (struct reader r = reader_of(in); r.at < r.end;)', [
            'uint32_t tag;', 'uint64_t bits;', 'struct bytes part;',
            '(void)bits, (void)part;', *need('decode_tag(&r, &tag)'),
            *block('switch (tag >> 3)', cases)]),
        'return m;']


def without_cycles(messages: list[Message]) -> Iterator[Message]:
    for m in messages:
        if m.name in ENVELOPES:
            yield m._replace(fields=[
                f._replace(inner=f.inner + INSIDE) if f.kind == 'MESSAGE' else f
                for f in m.fields])
            continue
        yield m
        refused = tuple(f.number for f in m.fields if f.inner in ENVELOPES)
        if refused:
            yield m._replace(name=m.name + INSIDE, refused=refused, fields=[
                f for f in m.fields if f.number not in refused])


def decoder(messages: list[Message]) -> list[str]:
    head = ('static {m.struct} *decode_{m.name}({m.struct} *m, struct bytes in, '
            'struct arena *a)')
    lines = ['#include "proto/decode.h"']
    lines += [head.format(m=m) + ';' for m in without_cycles(messages)]
    for m in without_cycles(messages):
        lines += block(head.format(m=m), decode_message(m))
    return lines + block(
        'ProtobufCMessage *decode_message(const ProtobufCMessageDescriptor *type,'
        ' struct bytes in, struct arena *a)', by_type(
            messages, 'return (ProtobufCMessage *)decode_{m.name}(NULL, in, a);'))


# --- dropping unknown fields --------------------------------------------------

def strip_field(f: Field) -> list[str]:
    if f.count:
        return block('for (size_t i = 0; i < m->%s; i++)' % f.count,
                     ['strip_%s(m->%s[i]);' % (f.inner, f.member)])
    return ['strip_%s(m->%s);' % (f.inner, f.member)]


def strip_message(m: Message) -> list[str]:
    lines = ['if (m == NULL) return;', 'm->base.n_unknown_fields = 0;']
    inner = (f for f in m.fields if f.kind == 'MESSAGE')
    for choice, fields in itertools.groupby(inner, lambda f: f.choice):
        if choice:
            lines += block('switch ((uint32_t)m->%s)' % choice, [
                line for f in fields for line in
                block('case %d:' % f.number, strip_field(f) + ['break;'])])
        else:
            lines += [line for f in fields for line in strip_field(f)]
    return lines


def inner_first(by_name: dict[str, Message], name: str) -> Iterator[str]:
    """Yields the type after all that it contains, some more than once."""
    for f in by_name[name].fields:
        if f.kind == 'MESSAGE':
            yield from inner_first(by_name, f.inner)
    yield name


def stripper(messages: list[Message]) -> list[str]:
    by_name = {m.name: m for m in messages}
    lines = ['#include "proto/codec.h"']
    for name in dict.fromkeys(inner_first(by_name, 'pb__command')):
        m = by_name[name]
        lines += block('static void strip_%s(%s *m)' % (m.name, m.struct),
                       strip_message(m))
    return lines + block('void codec_strip_command(Pb__Command *command)',
                         ['strip_pb__command(command);'])


def write(sources: list[str], *targets: str) -> None:
    """`sources` are the .c files of protoc-c."""
    messages: list[Message] = []
    head = ['/* Made by the build, see site_scons/codec_types.py. */']
    for path in sources:
        with open(path, encoding='utf-8') as file:
            messages += messages_of(file.read())
        head.append('#include "baton/v1/%sh"' % os.path.basename(path)[:-1])
    for path, make in zip(targets, (encoder, decoder, stripper)):
        with open(path, 'w', encoding='utf-8') as file:
            file.write('\n'.join(head + make(messages)) + '\n')
