"""The worker that pays refunds. It writes each payment to `payments.txt`."""

from pathlib import Path

from control_plane.skill import Call, Skill

skill = Skill("bank", "Pays refunds")


@skill.action(effect="money", risk="medium", amount={"minor": "/cents", "currency": "/currency"})
def refund(order: str, cents: int, currency: str, call: Call) -> str:
    """Refunds an order."""
    with Path("payments.txt").open("a") as payments:
        payments.write(f"{order} {cents} {currency}\n")
    return f"receipt-{call.key[:8]}"


if __name__ == "__main__":
    skill.run()
