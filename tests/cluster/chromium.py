"""Opens a page in headless Chromium, and controls it over a pipe."""
import base64
import fcntl
import json
import os
import select
import shutil
import signal
import subprocess
import tempfile

from lab import Skip, until

PATIENCE = 90.0  # Chromium starts slowly on a busy machine


class Page:
    """A browser with one tab. `complaints` has the page's exceptions and its
    violations of security policies."""

    def __init__(self, lab):
        program = shutil.which(os.environ.get('CHROMIUM', 'chromium'))
        if program is None:
            raise Skip('chromium is not installed')
        theirs_in, self.out = os.pipe()
        self.input, theirs_out = os.pipe()

        def wire_up():
            ends = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 10)
                    for fd in (theirs_in, theirs_out)]
            os.dup2(ends[0], 3)
            os.dup2(ends[1], 4)
        self.process = subprocess.Popen(
            [program, '--headless=new', '--no-sandbox', '--disable-gpu',
             '--no-first-run', '--disable-background-networking',
             '--remote-debugging-pipe',
             '--user-data-dir=' + tempfile.mkdtemp(dir=lab.folder),
             'about:blank'],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL, preexec_fn=wire_up, close_fds=False,
            start_new_session=True)
        lab.undo.append(self.end)
        os.close(theirs_in)
        os.close(theirs_out)
        self.unread, self.asked, self.complaints = b'', 0, []
        self.session = {}
        target = self.ask('Target.createTarget', url='about:blank')
        self.session = self.ask('Target.attachToTarget', flatten=True, **target)
        self.ask('Runtime.enable')
        self.ask('Log.enable')

    def end(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.out)
        os.close(self.input)

    def read(self):
        while b'\0' not in self.unread:
            assert select.select([self.input], [], [], PATIENCE)[0], \
                'Chromium does not answer'
            more = os.read(self.input, 1 << 20)
            assert more, 'Chromium ended'
            self.unread += more
        text, self.unread = self.unread.split(b'\0', 1)
        return json.loads(text)

    def ask(self, method, **params):
        self.asked += 1
        os.write(self.out, json.dumps(dict(
            self.session, id=self.asked, method=method,
            params=params)).encode() + b'\0')
        while True:
            message = self.read()
            if message.get('id') == self.asked:
                assert 'error' not in message, (method, message['error'])
                return message['result']
            entry = message.get('params', {}).get('entry', {})
            if message.get('method') == 'Runtime.exceptionThrown' \
                    or entry.get('source') == 'security':
                self.complaints.append(message['params'])

    def open(self, url):
        self.ask('Page.navigate', url=url)

    def run(self, expression):
        return self.ask('Runtime.evaluate', expression=expression,
                        returnByValue=True)['result'].get('value')

    def text(self, selector):
        """Returns an element's text, or '' if it isn't displayed."""
        return self.run(
            '(e => e?.checkVisibility() ? e.innerText : "")'
            '(document.querySelector(%s))' % json.dumps(selector)) or ''

    def wait(self, selector, words):
        try:
            until('%s shows %r' % (selector, words),
                  lambda: words in self.text(selector) or self.complaints,
                  PATIENCE)
        except AssertionError as error:
            raise AssertionError('%s, but %r' % (
                error, self.text(selector))) from error
        assert not self.complaints, self.complaints

    def enter(self, selector, text):
        """Types into a field, and submits its form."""
        self.run('(e => { e.value = %s; e.form.requestSubmit(); })'
                 '(document.querySelector(%s))'
                 % (json.dumps(text), json.dumps(selector)))

    def press(self, key):
        """Presses a key that types a character; '\\r' is Enter."""
        name = 'Enter' if key == '\r' else key
        for kind, text in (('keyDown', key), ('keyUp', '')):
            self.ask('Input.dispatchKeyEvent', type=kind, key=name, text=text,
                     windowsVirtualKeyCode=ord(key.upper()))

    def resize(self, width, height, scheme='light', scale=1):
        self.ask('Emulation.setDeviceMetricsOverride', width=width,
                 height=height, deviceScaleFactor=scale, mobile=False)
        self.ask('Emulation.setEmulatedMedia', features=[
            {'name': 'prefers-color-scheme', 'value': scheme}])

    def picture(self, path):
        """Saves what is visible. The path's ending gives the format."""
        made = self.ask('Page.captureScreenshot',
                        format=path.rsplit('.', 1)[1])
        with open(path, 'wb') as file:
            file.write(base64.b64decode(made['data']))
