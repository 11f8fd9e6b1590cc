"""Gives a test its own network namespace, so that tests which run together
never compete for a port or reach each other's servers. An ordinary user gets
it through a user namespace, and keeps no extra privileges."""
import functools
import os
import shutil
import subprocess

# Browsers report that they are offline if only the loopback interface is up. So
# there is a second interface, which leads nowhere. It has an IPv6 address where
# the kernel allows one, or NNG's resolver would refuse [::1].
SET_UP = '''ip -batch - <<END
link set lo up
link add idle0 type veth peer name idle1
link set idle0 addrgenmode none
link set idle1 addrgenmode none
address add 192.0.2.254/32 dev idle0
link set idle0 up
link set idle1 up
END
ip address add 2001:db8::fe/128 dev idle0 nodad 2>/dev/null || true
exec "$@"'''


@functools.cache
def own_network() -> list[str]:
    """Returns the words to put before a command. They are empty if the system
    doesn't allow namespaces; tests then lock the ports that they pick."""
    words = ['--net', 'sh', '-ec', SET_UP, 'sh']
    if os.geteuid() != 0:
        words = ['--map-current-user', '--keep-caps', *words,
                 'setpriv', '--ambient-caps=-all', '--inh-caps=-all']
    works = shutil.which('unshare') and subprocess.run(
        ['unshare', *words, 'true'], capture_output=True,
        check=False).returncode == 0
    return ['unshare', *words] if works else []
