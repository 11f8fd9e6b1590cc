"""Reads the procedures in docs/, so that the drill runs what operators read."""
import collections
import os
import re

import wire

# `where`: '' for any machine, 'node' for that of node $N, or 'node3'.
Command = collections.namedtuple('Command', 'where text')


def blocks(link, kind):
    """Returns the code blocks of one kind from a heading (PAGE#Heading) to the
    next."""
    page, heading = link.split('#')
    with open(os.path.join(wire.ROOT, 'docs', page), encoding='utf-8') as file:
        text = file.read()
    section = re.search(
        r'^#+ %s\n((?:```.*?^```\n|[^#\n][^\n]*\n|\n)*)' % re.escape(heading),
        text, re.M | re.S)
    assert section, 'docs/%s has no heading "%s"' % (page, heading)
    found = re.findall(r'^```%s\n(.*?)^```' % kind, section.group(1),
                       re.M | re.S)
    assert found, 'docs/%s has no %s block' % (link, kind)
    return found


def procedures(link):
    """Returns a list of commands for each block. Other lines are output."""
    return [[Command(*found) for found
             in re.findall(r'^(node\d*|)\$ (.*)$',
                           re.sub(r'\\\n +', '', block), re.M)]
            for block in blocks(link, 'console')]
