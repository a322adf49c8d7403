"""Faults of varve that are not fixed yet. Each matches as little as it can, and goes away with its fix."""
from comparison import Difference

KAFKA: dict[str, Difference] = {}
RABBITMQ: dict[str, Difference] = {}

KNOWN_FAULTS = {"kafka": KAFKA, "rabbitmq": RABBITMQ}
