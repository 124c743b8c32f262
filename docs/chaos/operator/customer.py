"""The operator's user. `order` places an order, and cancels every third one later; `verify` checks the tickets."""

import sys
from collections import Counter

from kube import by_name, get, send

items = by_name(get())
orders = {name for name in items if name.startswith("order-")}
tickets = [item["data"] for name, item in items.items() if name.startswith("ticket-")]

if sys.argv[1] == "order":
    number = max((int(name.removeprefix("order-")) for name in orders), default=0) + 1
    send("POST", "", {"metadata": {"name": f"order-{number}"}})
    if number % 3 == 0 and f"order-{number - 2}" in orders:
        send("DELETE", f"/order-{number - 2}")
    sys.exit()

issued, numbers = Counter(ticket["order"] for ticket in tickets), Counter(ticket["number"] for ticket in tickets)
problems = [f"{order} has {issued[order]} tickets" for order in sorted(orders) if issued[order] != 1]
problems += [f"{order} was deleted, but its ticket is left" for order in issued if order not in orders]
problems += [f"{count} tickets have the number {number}" for number, count in numbers.items() if count > 1]
print("\n".join(problems) or f"{len(orders)} orders have their tickets")
sys.exit(1 if problems else 0)
