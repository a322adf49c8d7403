"""The hash that maps a key to a partition, as in the broker, libvarve and Kafka's Java client.

Python needs about a microsecond to hash one short key. So keys of the same length are hashed together: each has a lane
of 64 bits in one large integer, in which the product of two words cannot reach the next lane.
"""

import collections
import struct
from collections.abc import Sequence

_FACTOR = 0x5BD1E995
_SEED = 0x9747B28C


def key_hash(key: bytes) -> int:
    return _hash_together([key])[0]


def key_hashes(keys: Sequence[bytes]) -> Sequence[int]:
    """Returns MurmurHash2 of each key with Kafka's seed, without its highest bit."""
    if len(set(map(len, keys))) == 1:
        return _hash_together(keys)
    by_length = collections.defaultdict(list)
    for key in keys:
        by_length[len(key)].append(key)
    hashes = {length: iter(_hash_together(group)) for length, group in by_length.items()}
    return [next(hashes[len(key)]) for key in keys]


def _hash_together(keys: Sequence[bytes]) -> Sequence[int]:
    count, length = len(keys), len(keys[0])
    ones = int.from_bytes(b"\1\0\0\0\0\0\0\0" * count, "little")
    low = ones * 0xFFFFFFFF  # the lower half of each lane
    padding = bytes(-length % 8)
    pairs, pairs_per_key = memoryview(padding.join(keys) + padding).cast("Q"), (length + 7) // 8
    state, pair = ones * (_SEED ^ length), 0
    for start in range(0, length, 4):
        pair = pair >> 32 if start % 8 else int.from_bytes(pairs[start // 8::pairs_per_key].tobytes(), "little")
        word = pair & low
        if start + 4 <= length:
            word = word * _FACTOR & low
            state = (state * _FACTOR ^ ((word ^ word >> 24) & low) * _FACTOR) & low
        else:
            state = (state ^ word) * _FACTOR & low
    state = ((state ^ state >> 13) & low) * _FACTOR & low
    state = (state ^ state >> 15) & ones * 0x7FFFFFFF
    return struct.unpack(f"<{count}Q", state.to_bytes(8 * count, "little"))
