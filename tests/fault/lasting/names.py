"""Two name servers on the bridge. Pages and workers ask them through the
system's resolver, with its default timeouts."""
import os
import socket
import struct
import threading

import hosts

SERVERS = (hosts.NETWORK + '.252', hosts.NETWORK + '.253')
# This name follows the relay that works, as a balancer does.
BALANCER = 'relay.test'
# So all relays have one port.
RELAY_PORT = 7400
HEADER_BYTES = 12
TYPE_A = b'\0\1'
FOUND, NO_SUCH_NAME = 0x8180, 0x8183


class NameServers:
    def __init__(self, folder: str) -> None:
        self.addresses: dict[str, str] = {}
        self.first_is_silent = False
        self.delay_s = 0.0
        self.in_front: list[str] = []  # of each name's own address
        self.files = {}
        for name, text in (
                ('resolv.conf', 'nameserver %s\nnameserver %s\n' % SERVERS),
                ('nsswitch.conf', 'hosts: files dns\n')):
            path = self.files['/etc/' + name] = os.path.join(folder, name)
            with open(path, 'w', encoding='ascii') as file:
                file.write(text)
        for address in SERVERS:
            hosts.run('ip', 'addr', 'add', address + '/24', 'dev', 'hub')
            server = socket.socket(type=socket.SOCK_DGRAM)
            server.bind((address, 53))
            threading.Thread(target=self.serve, daemon=True,
                             args=(server, address == SERVERS[0])).start()

    def serve(self, server: socket.socket, is_first: bool) -> None:
        while True:
            query, client = server.recvfrom(512)
            if not (is_first and self.first_is_silent):
                threading.Timer(self.delay_s, server.sendto,
                                (self.answer(query), client)).start()

    def answer(self, query: bytes) -> bytes:
        """RFC 1035, 4.1. Each record points to the question's name, and has
        the TTL 0."""
        labels, at = [], HEADER_BYTES
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        own = self.addresses.get('.'.join(labels))
        found = self.in_front + [own] \
            if own and query[at + 1:at + 3] == TYPE_A else []
        header = query[:2] + struct.pack(
            '>5H', FOUND if own else NO_SUCH_NAME, 1, len(found), 0, 0)
        return header + query[HEADER_BYTES:at + 5] + b''.join(
            struct.pack('>3HIH', 0xc000 | HEADER_BYTES, 1, 1, 0, 4)
            + socket.inet_aton(address) for address in found)
