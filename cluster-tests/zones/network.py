"""Sites that are far apart. Each site is a network namespace, and a thread delays the IP packets between them.

The caller must have its own network and mount namespaces. It needs no kernel module for the delay.
"""

import collections
import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from dataclasses import dataclass

TUNSETIFF = 0x400454CA
IFF_TUN_WITHOUT_PACKET_INFO = 0x1001
# Large packets save the thread CPU time.
MTU = 9000
# The offset of the third byte of the destination in an IPv4 header. That byte is the number of the site.
DESTINATION_SITE_OFFSET = 18


@dataclass
class Site:
    """A network namespace with one address."""

    name: str
    number: int
    region: str
    device: int
    # The start of a command that runs in the site.
    prefix: list[str]
    is_connected: bool = True

    @property
    def address(self) -> str:
        return f"10.99.{self.number}.1"


class Network:
    """Delays packets between regions, and drops the packets of disconnected sites."""

    def __init__(self, round_trip_seconds: float) -> None:
        self.delay_seconds = round_trip_seconds / 2
        self.sites: list[Site] = []
        # All packets have the same delay, so the first one is always due first.
        self.delayed: collections.deque[tuple[float, Site, bytes]] = collections.deque()
        subprocess.run(["mount", "--types", "tmpfs", "tmpfs", "/run"], check=True)

    def add_site(self, name: str, region: str, *, is_here: bool = False) -> Site:
        """Adds a new namespace, or with `is_here` the caller's."""
        device = os.open("/dev/net/tun", os.O_RDWR)
        link = f"site{len(self.sites)}"
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", link.encode(), IFF_TUN_WITHOUT_PACKET_INFO))
        site = Site(name, len(self.sites), region, device, prefix=[] if is_here else ["ip", "netns", "exec", name])
        if not is_here:
            subprocess.run(["ip", "netns", "add", name], check=True)
            subprocess.run(["ip", "link", "set", link, "netns", name], check=True)
        for command in ("link set lo up", f"address add {site.address}/16 dev {link}", f"link set {link} mtu {MTU} up"):
            subprocess.run([*site.prefix, "ip", *command.split()], check=True)
        self.sites.append(site)
        return site

    def start(self) -> None:
        """Forwards packets until the process exits."""
        threading.Thread(target=self._forward, daemon=True).start()

    def _forward(self) -> None:
        # A network does not wait for a CPU.
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -10)
        by_device = {site.device: site for site in self.sites}
        while True:
            timeout = max(0, self.delayed[0][0] - time.monotonic()) if self.delayed else None
            readable, _, _ = select.select(by_device, [], [], timeout)
            for device in readable:
                self._accept(by_device[device], os.read(device, MTU))
            while self.delayed and self.delayed[0][0] <= time.monotonic():
                _, destination, packet = self.delayed.popleft()
                os.write(destination.device, packet)

    def _accept(self, source: Site, packet: bytes) -> None:
        is_ipv4 = packet[0] >> 4 == 4
        if not is_ipv4 or packet[DESTINATION_SITE_OFFSET] >= len(self.sites):
            return
        destination = self.sites[packet[DESTINATION_SITE_OFFSET]]
        if not (source.is_connected and destination.is_connected):
            return
        if source.region == destination.region:
            os.write(destination.device, packet)
        else:
            self.delayed.append((time.monotonic() + self.delay_seconds, destination, packet))
