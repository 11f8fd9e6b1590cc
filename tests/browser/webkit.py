"""A browser of tabs on WebKitGTK, for webkit.mjs.

It reads a command from each line, {id, method, params}, and answers with a
line {id, result} or {id, error}."""
import json
import os
import sys

import gi

gi.require_versions({'Gtk': '3.0', 'WebKit2': '4.1'})
from gi.repository import GLib, Gtk, WebKit2  # noqa: E402

COMMITTED = WebKit2.LoadEvent.COMMITTED


class Browser:
    """Each command gets a function that sends its answer."""

    def __init__(self):
        self.contexts = []
        self.views = []
        self.tabs = None

    def version(self, answer):
        answer('%d.%d' % (WebKit2.get_major_version(),
                          WebKit2.get_minor_version()))

    def context(self, answer, private):
        folder = os.path.expanduser('~/profile-%d' % len(self.contexts))
        data = (WebKit2.WebsiteDataManager.new_ephemeral() if private else
                WebKit2.WebsiteDataManager(base_data_directory=folder,
                                           base_cache_directory=folder))
        data.set_network_proxy_settings(WebKit2.NetworkProxyMode.NO_PROXY, None)
        self.contexts.append(WebKit2.WebContext(
            website_data_manager=data,
            process_swap_on_cross_site_navigation_enabled=True))
        answer(len(self.contexts) - 1)

    def open(self, answer, url, context, window, settings):
        if window or not self.tabs:
            self.tabs = Gtk.Notebook()
            Gtk.Window(child=self.tabs, default_width=400,
                       default_height=300).show_all()
        view = WebKit2.WebView(web_context=self.contexts[context],
                               settings=WebKit2.Settings(**settings))
        page = len(self.views)
        self.views.append(view)
        view.show()
        self.tabs.set_current_page(self.tabs.append_page(view))
        view.connect('load-changed',
                     lambda _view, step: step == COMMITTED and answer(page))
        view.connect('load-failed', lambda _view, _step, _url, error:
                     answer(error=error.message))
        view.load_uri(url)

    def call(self, answer, page, body):
        """Runs the body of an async function, which returns text."""
        def done(view, result):
            try:
                value = view.call_async_javascript_function_finish(result)
                answer(value.to_string() if value.is_string() else None)
            except GLib.Error as error:
                answer(error=error.message)
        self.views[page].call_async_javascript_function(
            body, -1, None, None, None, None, done)

    def activate(self, answer, page):
        tabs = self.views[page].get_parent()
        tabs.set_current_page(tabs.page_num(self.views[page]))
        answer()

    def navigate(self, answer, page, url):
        answer(self.views[page].load_uri(url))

    def reload(self, answer, page):
        answer(self.views[page].reload())

    def back(self, answer, page):
        answer(self.views[page].go_back())

    def kill(self, answer, page):
        answer(self.views[page].terminate_web_process())

    def close(self, answer, page):
        def closed(view):
            self.views[page] = None
            answer(view.destroy())
        self.views[page].connect('close', closed)
        self.views[page].try_close()


def serve(browser, line):
    command = json.loads(line)

    def answer(result=None, error=None):
        print(json.dumps({'id': command['id'], 'result': result,
                          'error': error}), flush=True)
    try:
        getattr(browser, command['method'])(answer, **command['params'])
    except Exception as error:
        answer(error=repr(error))


def main():
    browser = Browser()

    def read(channel, _condition):
        line = channel.readline()
        if not line:
            sys.exit(0)
        serve(browser, line)
        return True
    GLib.io_add_watch(GLib.IOChannel.unix_new(0), GLib.PRIORITY_DEFAULT,
                      GLib.IO_IN | GLib.IO_HUP, read)
    Gtk.main()


main()
