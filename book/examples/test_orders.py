"""A test with the fixture `lab`."""

from collections.abc import Callable

from gateway import Client
from orders import store


def test_an_order_survives_a_dead_endpoint(lab: Callable[..., None]) -> None:
    lab("refuse clients<>m1")
    assert store(Client(timeout=1), "orders/1", careful=False) == "failed"
    assert store(Client(timeout=1), "orders/1", careful=True) == "paid"
