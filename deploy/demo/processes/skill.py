"""The skill that the example processes use. It records each effect as a line in `effects.txt`."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from control_plane.skill import Failure, Skill

skill = Skill("acme.ops", "Simulates travel, orders, accounts, payouts and deployments")
status_requests: Counter[str] = Counter()


@dataclass
class Reference:
    id: str


@dataclass
class Line:
    sku: str
    quantity: int


@dataclass
class Order:
    country: str
    lines: list[Line]


@dataclass
class Payout:
    account: str
    cents: int


@dataclass
class Rollout:
    state: str
    error_rate: float


def record(*words: object) -> Reference:
    with Path("effects.txt").open("a") as effects:
        effects.write(" ".join(map(str, words)) + "\n")
    return Reference("-".join(map(str, words[1:])))


@skill.action(effect="write", risk="low")
def book(kind: str, city: str) -> Reference:
    """Books a flight, a hotel or a car."""
    if (kind, city) == ("car", "Venice"):
        raise Failure("UNAVAILABLE", "no cars are available in Venice")
    return record("book", kind, city)


@skill.action(effect="write", risk="low")
def cancel(reference: str) -> Reference:
    """Cancels a booking, a reservation or a deployment."""
    return record("cancel", reference)


@skill.action(effect="read", risk="low")
def get_order(order: str) -> Order:
    """Looks up an order."""
    return Order("CH" if order.startswith("X") else "DE", [Line("lamp", 1), Line("cable", 0), Line("bulb", 4)])


@skill.action(effect="write", risk="low")
def reserve(sku: str, quantity: int) -> Reference:
    """Reserves stock."""
    return record("reserve", sku, quantity)


@skill.action(effect="write", risk="low")
def ship(order: str, carrier: str) -> Reference:
    """Ships an order."""
    return record("ship", carrier, order)


@skill.action(effect="write", risk="low")
def revoke(system: str, employee: str) -> Reference:
    """Revokes an employee's access to a system."""
    if system == "badge":
        raise Failure("OFFLINE", "the badge system is offline")
    return record("revoke", system, employee)


@skill.action(effect="write", risk="low")
def note(text: str) -> Reference:
    """Posts a note for the operations team."""
    return record("note", text)


@skill.action(effect="read", risk="low")
def due_payouts(limit: int) -> list[Payout]:
    """Lists the payouts that are due."""
    return [Payout(f"account-{number}", 1000 + number % 100) for number in range(limit)]


@skill.action(effect="money", risk="medium", amount={"minor": "/cents", "currency": "/currency"})
def pay(account: str, cents: int, currency: str) -> Reference:
    """Pays an account. It fails while a file named `<account>.closed` exists."""
    if Path(f"{account}.closed").exists():
        raise Failure("ACCOUNT_CLOSED", f"{account} is closed")
    return record("pay", account, cents, currency)


@skill.action(effect="write", risk="low")
def deploy(version: str, percent: int) -> Reference:
    """Sends a share of the traffic to a version."""
    status_requests[version] = 0
    return record("deploy", version, percent)


@skill.action(effect="read", risk="low")
def rollout_status(version: str) -> Rollout:
    """Reports on a deployment, which is ready from the third request on. Version 2.0 has many errors."""
    status_requests[version] += 1
    return Rollout("ready" if status_requests[version] >= 3 else "starting", 0.2 if version == "2.0" else 0.001)


if __name__ == "__main__":
    skill.run()
