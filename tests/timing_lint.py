"""Finds two misuses of the clock in a Python test, for tidy.py:

    until('later', lambda: time.monotonic() > began + 3)    a disguised sleep
    assert time.monotonic() - began < 3                     fails under load

A test may assert that something did not happen too early, since load can't
break that. A polling loop may compare the clock with a variable `deadline`."""
import ast
import re
from collections.abc import Iterator

CLOCK = re.compile(r'(time\.)?(monotonic|time|perf_counter)(_ns)?')
SLEEP = 'polls the clock: wait for evidence from the product'
TIMED = 'limits a duration: check that with a fake clock'


def grows(node: ast.expr, times: set[str]) -> bool:
    """True if a slower machine makes the value larger. `times` names the
    variables that hold a clock reading or a duration."""
    if isinstance(node, ast.Call):
        name = ast.unparse(node.func)
        return bool(CLOCK.fullmatch(name)) or (
            name in ('int', 'round') and grows(node.args[0], times))
    if isinstance(node, ast.BinOp):
        return grows(node.left, times) or (
            isinstance(node.op, ast.Sub) and ast.unparse(node.right) in times)
    return isinstance(node, ast.Name) and node.id in times


def is_appointment(node: ast.expr) -> bool:
    """True for a time that the test chooses, such as `time.time() + 3`."""
    return isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add)


def comparisons(node: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yields (smaller, larger) for each inequality."""
    for one in ast.walk(node):
        if isinstance(one, ast.Compare):
            for left, op, right in zip([one.left, *one.comparators], one.ops,
                                       one.comparators):
                if isinstance(op, (ast.Lt, ast.LtE)):
                    yield left, right
                elif isinstance(op, (ast.Gt, ast.GtE)):
                    yield right, left


def findings(code: str) -> Iterator[tuple[int, str]]:
    """Yields (line, text)."""
    for definition in ast.parse(code).body:
        nodes = list(ast.walk(definition))
        times: set[str] = set()
        for node in nodes:
            if isinstance(node, ast.Assign) and grows(node.value, times) \
                    and not is_appointment(node.value):
                times.update(map(ast.unparse, node.targets))
        for node in nodes:
            if isinstance(node, (ast.Lambda, ast.Return)):
                yield from ((larger.lineno, SLEEP)
                            for _, larger in comparisons(node)
                            if grows(larger, set()))
            elif isinstance(node, ast.Assert):
                yield from ((smaller.lineno, TIMED)
                            for smaller, larger in comparisons(node.test)
                            if grows(smaller, times)
                            and not grows(larger, set())
                            and ast.unparse(larger) != 'deadline')
