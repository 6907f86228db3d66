"""Separates a broker's addresses from the credentials in them, so that only the addresses are logged."""

import re
from dataclasses import dataclass, field
from urllib.parse import unquote

# A password can contain a comma, so only a scheme starts the next URL.
NEXT_URL = re.compile(r",\s*(?=[A-Za-z]*://)")
CREDENTIALS = re.compile(r"([A-Za-z]*://)?(.*)@(.*)", re.DOTALL)


@dataclass
class BrokerUrl:
    addresses: list[str] = field(default_factory=list)
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    token: str | None = field(default=None, repr=False)

    def __str__(self) -> str:
        return ",".join(self.addresses)


def parse(text: str) -> BrokerUrl:
    """Parses comma-separated URLs. The first credentials apply to every address."""
    parsed = BrokerUrl()
    credentials = ""
    for url in NEXT_URL.split(text.strip()):
        hosts = url
        if found := CREDENTIALS.fullmatch(url):
            credentials = credentials or found[2]
            hosts = (found[1] or "") + found[3]
        parsed.addresses.extend(host.strip() for host in hosts.split(","))
    name, colon, password = credentials.partition(":")
    if colon:
        parsed.user, parsed.password = unquote(name), unquote(password)
    elif name:
        parsed.token = unquote(name)
    return parsed
