"""backoff_witness.py HOST:PORT connects and prints a line. When its input ends,
the link must be cut. It then sends a byte, and exits once the kernel's next
retransmission is further away than any wait in the tests."""
import socket
import sys

from lab import until

BACKOFF_AT = 4  # the offset of tcpi_backoff in struct tcp_info
DOUBLINGS = 7   # from 0.2 s to 25.6 s

host, port = sys.argv[1].split(':')
with socket.create_connection((host, int(port))) as witness:
    print('connected', flush=True)
    sys.stdin.read()
    witness.send(b'G')
    until('the kernel rarely retransmits', lambda: witness.getsockopt(
        socket.IPPROTO_TCP, socket.TCP_INFO, 8)[BACKOFF_AT] >= DOUBLINGS, 120)
