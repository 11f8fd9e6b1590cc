"""Checks of what is generated from relay/api/openapi.json, apart from C. Each
function returns the problems as text."""
from checks import output_of

import api_manual  # of site_scons/, which checks puts into the path

TOOLS = 'tests/api_types/node_modules/.bin/'


def manual() -> str:
    """The reference's tables of routes and fields must be current."""
    return api_manual.check()


def types() -> str:
    """Generates TypeScript's types with the generator's default options, and
    compiles plain calls against them."""
    return output_of([
        TOOLS + 'openapi-typescript', 'relay/api/openapi.json',
        '--output', 'build/openapi/api.ts',
    ]) or output_of([
        TOOLS + 'tsc', '--strict', '--noEmit', '--skipLibCheck',
        '--target', 'es2022', '--module', 'nodenext',
        'tests/api_types/calls.ts'])
