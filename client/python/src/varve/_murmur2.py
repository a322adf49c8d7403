"""The hash that maps a key to a partition, as in the broker, libvarve and Kafka's Java client."""

import functools
import struct


@functools.lru_cache(maxsize=256)
def _layout(length: int) -> struct.Struct:
    return struct.Struct(f"<{length // 4}I")


def key_hash(key: bytes) -> int:
    """Returns MurmurHash2 with Kafka's seed, without its highest bit."""
    length, factor = len(key), 0x5BD1E995
    state = 0x9747B28C ^ length
    for word in _layout(length).unpack_from(key):
        word = (word * factor) & 0xFFFFFFFF
        state = ((state * factor) ^ ((word ^ (word >> 24)) * factor)) & 0xFFFFFFFF
    if rest := length % 4:
        state = ((state ^ int.from_bytes(key[-rest:], "little")) * factor) & 0xFFFFFFFF
    state = ((state ^ (state >> 13)) * factor) & 0xFFFFFFFF
    return (state ^ (state >> 15)) & 0x7FFFFFFF
