"""The client of varve, a distributed log and work queue. `varve.aio` has the same interface for asyncio.

    with varve.Client("localhost:9640") as client:
        with client.producer() as producer:
            producer.send("orders", b"tea", key=b"anna")
        client.consumer("orders", group="kitchen").run(print)
"""

import pkgutil

from . import aio
from ._admin import PartitionLag, PartitionOffsets, QueueInfo, TopicInfo
from ._appends import AppendedRecords, NewRecord, partition_of_key
from ._blocking import Client, Consumer, IndexedTopic, Ledger, Message, Producer, Reader, Worker
from ._formats import BYTES, TEXT, Format
from ._futures import SendFuture, Stored
from ._handler_output import Output
from ._keys import LoadedKey, StoredOnce
from ._offsets import LogPosition
from ._records import AppendTime, Record, TopicPartition
from ._security import Tls
from ._stats import ConsumerStats
from ._transform_output import TransformOutput
from ._unreadable import skip_gaps
from ._worker import WorkerStats
from .errors import (
    AccessError,
    AlreadyExistsError,
    ConflictError,
    DecodeError,
    DeliveryError,
    FencedError,
    GapError,
    NotFoundError,
    PermanentError,
    TransactionAbortedError,
    UnavailableError,
    UnknownOutcomeError,
    UnreadableError,
    VarveError,
)

__version__ = "0.9.0"
__all__ = [
    "AccessError", "AlreadyExistsError", "Client", "Consumer", "DecodeError", "DeliveryError", "FencedError", "Format",
    "GapError", "Message", "NotFoundError", "PartitionLag", "PartitionOffsets", "Producer", "QueueInfo", "Reader",
    "Record", "SendFuture", "Stored", "Tls", "TopicInfo", "TopicPartition", "TransactionAbortedError",
    "UnavailableError", "UnreadableError", "VarveError", "Worker", "aio", "BYTES", "TEXT",
    "ConflictError", "LogPosition", "NewRecord", "UnknownOutcomeError", "PermanentError", "TransformOutput",
    "skip_gaps", "Ledger", "AppendedRecords", "partition_of_key", "ConsumerStats", "WorkerStats", "AppendTime",
    "IndexedTopic", "LoadedKey", "StoredOnce", "Output",
]
# protoc writes a folder named varve as well, which this package would otherwise hide.
__path__ = pkgutil.extend_path(__path__, __name__)
