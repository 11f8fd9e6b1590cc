"""Opens the page of baton-sim draw in Chromium (apt-get install chromium).
The page must read and draw three kinds of runs without an error: a calm
one, a failed one, and one with changing members."""
import html
import json
import os
import re
import shutil
import subprocess
import sys

PATIENCE = 120.0
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, 'tests'))

from cases import Skip, must, run_in_folders  # noqa: E402

SIM = os.path.join(ROOT, 'build', 'bin', 'baton-sim')
CALM = 'nodes 3\nclients 2 rate 20\nsettle off\nlast 5s\n'
# All nodes are down, so no leader appears.
FAILING = CALM + ('at 2s crash nodes\nat 3s expect leader within 1s\n')
# The partition delays messages by two seconds.
SPLIT = CALM + 'at 1s split { n1 | n2 n3 } for 2s\n'
# One spare node joins during a cut, the other never does.
ADDED = ('nodes 3 spares 2\nclients 2 rate 20\nsettle off\nlast 9s\n'
         'at 1s cut n1 <-> n2 for 4s\nat 2s add n4\nat 4s promote n4\n'
         'at 6s remove n1\n')
# A seed with spare nodes, crashes and changes of members.
SEED = 44

# These scripts run before and after the page's own. They draw and describe
# each view. `hits` has all drawn items.
WATCH = '''<script>
const errors = [];
addEventListener('error', event => { errors.push(String(event.message)); });
</script>
<script id="run"'''
TELL = '''<script>
const kinds = {};
function look(name, from, to) {
  show(from, to);
  paint();
  const arrows = hits.filter(h => h.line).length;
  const seen = hits.map(h => h.words ? h.words() : '').join('\\n');
  const lengths = hits.filter(h => h.line).map(h => Math.abs(h.line[2] - h.line[0]));
  kinds[name] = {lanes: lanes.map(l => l.kind), arrows, seen, longest: Math.max(0, ...lengths), wide: W};
}
try {
  look('whole', 0, END);
  look('second', 1e6, 1.9e6);
  const held = messages.flags.findIndex(flags => flags & HELD);
  look('near', messages.until[Math.max(held, 0)] - 200, messages.until[Math.max(held, 0)] + 200);
  folded.nodes = true; layout(); paint(); folded.nodes = false; layout();
  for (const place of Object.keys(places)) { document.getElementById('jump').value = place; jump(1); jump(-1); }
  hits.filter(h => h.record).slice(0, 50).forEach(h => tell(h.record, h.words()));
} catch (error) { errors.push(String(error)); }
const pixels = view.getContext('2d').getImageData(0, 0, view.width, view.height).data;
const colorsN = new Set(new Uint32Array(pixels.buffer)).size;
const told_ = document.createElement('pre');
told_.id = 'told';
told_.textContent = JSON.stringify({errors, kinds, colorsN, title: document.title, head: $('head').textContent, tools: $('tools').textContent,
  panel: $('panel').textContent});
document.body.append(told_);
</script>
</body>'''


def browser():
    for name in ('chromium', 'chromium-browser', 'google-chrome'):
        path = shutil.which(name)
        if path is not None:
            return path
    raise Skip('needs chromium (apt-get install chromium)')


def opened(folder, run):
    """Opens the page of a seed or a scenario. Returns its description after
    drawing."""
    program = browser()
    source = str(run)
    path = os.path.join(folder, 'x.html')
    if run != SEED:
        source = os.path.join(folder, 'x.scn')
        with open(source, 'w', encoding='utf-8') as file:
            file.write(run)
    made = subprocess.run([SIM, 'draw', source, '-o', path],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=PATIENCE, check=False)
    with open(path, encoding='utf-8') as file:
        page = file.read()
    must(page.count('<script id="run"') == 1 and page.count('</body>') == 1,
         made.stdout)
    page = page.replace('<script id="run"', WATCH).replace('</body>', TELL)
    with open(path, 'w', encoding='utf-8') as file:
        file.write(page)
    loaded = subprocess.run(
        [program, '--headless=new', '--no-sandbox', '--disable-gpu',
         '--disable-quic', '--no-first-run', '--disable-background-networking',
         '--disable-component-update', '--disable-sync',
         '--user-data-dir=' + os.path.join(folder, 'browser'),
         '--window-size=1400,900', '--dump-dom', 'file://' + path],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.PIPE, text=True, timeout=PATIENCE, check=False)
    found = re.findall(r'<pre id="told">(.*?)</pre>', loaded.stdout, re.DOTALL)
    must(len(found) == 1, 'the page told nothing: exit code %d, %s' % (
        loaded.returncode, loaded.stderr[-300:]))
    told = json.loads(html.unescape(found[0]))
    must(not told['errors'], 'errors: %s' % told['errors'])
    must(told['colorsN'] > 10, '%d colors' % told['colorsN'])
    return told


def whole(told):
    """Checks the lanes of all nodes, clients and scopes."""
    seen = told['kinds']['whole']
    for kind, n in (('node', 3), ('client', 2), ('network', 1),
                    ('traffic', 1)):
        must(seen['lanes'].count(kind) == n, '%s: %s' % (kind, seen['lanes']))
    must(seen['lanes'].count('scope') >= 2, 'scopes: %s' % seen['lanes'])
    for words in (r'node \d is leader in term \d', r'node \d is follower',
                  r'g\d(/d\d)? is held by client \d', r'believes that it leads'):
        must(re.search(words, seen['seen']), words)
    second = told['kinds']['second']
    must(second['arrows'] >= 5, '%d arrows' % second['arrows'])
    must('append from node' in second['seen'], second['seen'][:500])


def calm(folder):
    told = opened(folder, CALM)
    whole(told)
    must('PASS' in told['head'] and 'pass' in told['title'], told['head'])
    must('is down' not in told['kinds']['whole']['seen'], 'no node is down')
    must('failure' not in told['tools'], told['tools'])


def split(folder):
    """No arrow extends far beyond the view at any zoom level, because the
    browser would take forever to draw a long one."""
    told = opened(folder, SPLIT)
    whole(told)
    seen = told['kinds']['whole']['seen']
    must('Line 5 of the scenario: at 1s split { n1 | n2 n3 } for 2s' in seen,
         'the scenario\'s step')
    must('Partition: 1' in seen, 'the partition')
    near = told['kinds']['near']
    must(near['arrows'] >= 1, 'delayed messages arrive')
    must(near['longest'] <= near['wide'] + 50,
         'an arrow of %d pixels' % near['longest'])


def added(folder):
    told = opened(folder, ADDED)
    lanes = told['kinds']['whole']['lanes']
    must(lanes.count('node') == 5 and lanes.count('members') == 1, lanes)
    seen = told['kinds']['whole']['seen']
    for words in ('1 2 3, learner 4', '1 2 3 4', '2 3 4'):
        must('by the committed log: %s: ' % words in seen, words)
    must('node 4 is follower' in seen and 'node 5 ' not in seen, 'the spares')
    must('3 nodes, 2 to be added' in told['head'], told['head'])


def drawn(folder):
    told = opened(folder, SEED)
    must('PASS' in told['head'] and ' to be added' in told['head'],
         told['head'])
    must('members' in told['kinds']['whole']['lanes'], 'they change')


def failing(folder):
    told = opened(folder, FAILING)
    whole(told)
    must('NOT LIVE' in told['head'] and 'not live' in told['title'],
         told['head'])
    seen = told['kinds']['whole']['seen']
    must(len(re.findall('node \\d is down .killed', seen)) == 3, 'three down')
    must('The failure' in seen, 'where it failed')
    must('failure' in told['tools'], told['tools'])


if __name__ == '__main__':
    sys.exit(run_in_folders(calm, split, added, drawn, failing))
