# shellcheck shell=bash
# docs.sh - ./dev docs: builds the manual as a site, with the code of docs/site/.
#
# Its links are relative, so it works from any folder or URL. The demo shows its
# link if it finds the site in its own folder, as manual/.

need_site() {
    need_packages python3 golang-go
    need_modules docs/site
}

build_site() {
    need_site
    rm -rf build/site
    node docs/site/build.mjs build/site
}

docs() {
    (($# == 0)) || fail "docs takes no arguments"
    build_site
    ln -sfn ../../build/site examples/demo/manual
    say "dev: open file://$PWD/build/site/index.html, or follow the demo's link"
}
