"""Finds the blocks of code in the manual's pages, and reads their output."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]


def blocks(page: str, *kinds: str) -> list[str]:
    """`page` is a path from the root. With "#Heading" after it, only that
    section counts."""
    path, _, heading = page.partition('#')
    text = (ROOT / path).read_text()
    if heading:
        text = text.split('\n## %s\n' % heading)[1].split('\n## ')[0]
    return blocks_in(text, *kinds)


def blocks_in(text: str, *kinds: str) -> list[str]:
    return [code for kind, code in re.findall(
        r'^ *```(\w+)\n(.*?)^ *```', text, re.M | re.S) if kind in kinds]


def without_delays(output: str) -> str:
    """Python's blocks run with -X dev. Then asyncio warns whenever a busy
    machine delays it by 100 ms. This removes only those lines."""
    return re.sub(r'(?m)^Executing <.*> took [\d.]+ seconds\n', '', output)
