from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TakeIoCountersRequest(_message.Message):
    __slots__ = ("header", "store_id", "by_copyset")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    BY_COPYSET_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    by_copyset: ByCopyset
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., by_copyset: _Optional[_Union[ByCopyset, _Mapping]] = ...) -> None: ...

class ByCopyset(_message.Message):
    __slots__ = ("counting_ms", "rows_max")
    COUNTING_MS_FIELD_NUMBER: _ClassVar[int]
    ROWS_MAX_FIELD_NUMBER: _ClassVar[int]
    counting_ms: int
    rows_max: int
    def __init__(self, counting_ms: _Optional[int] = ..., rows_max: _Optional[int] = ...) -> None: ...

class VolumeIo(_message.Message):
    __slots__ = ("volume_id", "reads", "writes", "read_bytes", "written_bytes", "read_ns", "write_ns", "epoch", "copyset_id")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    READ_BYTES_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_BYTES_FIELD_NUMBER: _ClassVar[int]
    READ_NS_FIELD_NUMBER: _ClassVar[int]
    WRITE_NS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    reads: int
    writes: int
    read_bytes: int
    written_bytes: int
    read_ns: int
    write_ns: int
    epoch: int
    copyset_id: int
    def __init__(self, volume_id: _Optional[int] = ..., reads: _Optional[int] = ..., writes: _Optional[int] = ..., read_bytes: _Optional[int] = ..., written_bytes: _Optional[int] = ..., read_ns: _Optional[int] = ..., write_ns: _Optional[int] = ..., epoch: _Optional[int] = ..., copyset_id: _Optional[int] = ...) -> None: ...

class IoCounters(_message.Message):
    __slots__ = ("duration_ns", "volumes")
    DURATION_NS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    duration_ns: int
    volumes: _containers.RepeatedCompositeFieldContainer[VolumeIo]
    def __init__(self, duration_ns: _Optional[int] = ..., volumes: _Optional[_Iterable[_Union[VolumeIo, _Mapping]]] = ...) -> None: ...

class GetActivityRequest(_message.Message):
    __slots__ = ("header", "volume_ids", "limit")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_ids: _containers.RepeatedScalarFieldContainer[int]
    limit: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_ids: _Optional[_Iterable[int]] = ..., limit: _Optional[int] = ...) -> None: ...

class IoRates(_message.Message):
    __slots__ = ("read_iops", "write_iops", "read_bytes_per_second", "write_bytes_per_second", "read_latency_us", "write_latency_us", "near_percent")
    READ_IOPS_FIELD_NUMBER: _ClassVar[int]
    WRITE_IOPS_FIELD_NUMBER: _ClassVar[int]
    READ_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    WRITE_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    READ_LATENCY_US_FIELD_NUMBER: _ClassVar[int]
    WRITE_LATENCY_US_FIELD_NUMBER: _ClassVar[int]
    NEAR_PERCENT_FIELD_NUMBER: _ClassVar[int]
    read_iops: float
    write_iops: float
    read_bytes_per_second: float
    write_bytes_per_second: float
    read_latency_us: float
    write_latency_us: float
    near_percent: float
    def __init__(self, read_iops: _Optional[float] = ..., write_iops: _Optional[float] = ..., read_bytes_per_second: _Optional[float] = ..., write_bytes_per_second: _Optional[float] = ..., read_latency_us: _Optional[float] = ..., write_latency_us: _Optional[float] = ..., near_percent: _Optional[float] = ...) -> None: ...

class VolumeActivity(_message.Message):
    __slots__ = ("volume_id", "name", "rates")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RATES_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    rates: IoRates
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., rates: _Optional[_Union[IoRates, _Mapping]] = ...) -> None: ...

class StoreActivity(_message.Message):
    __slots__ = ("store_id", "rates")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    RATES_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    rates: IoRates
    def __init__(self, store_id: _Optional[bytes] = ..., rates: _Optional[_Union[IoRates, _Mapping]] = ...) -> None: ...

class Activity(_message.Message):
    __slots__ = ("at_ms", "total", "volumes", "stores")
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    STORES_FIELD_NUMBER: _ClassVar[int]
    at_ms: int
    total: IoRates
    volumes: _containers.RepeatedCompositeFieldContainer[VolumeActivity]
    stores: _containers.RepeatedCompositeFieldContainer[StoreActivity]
    def __init__(self, at_ms: _Optional[int] = ..., total: _Optional[_Union[IoRates, _Mapping]] = ..., volumes: _Optional[_Iterable[_Union[VolumeActivity, _Mapping]]] = ..., stores: _Optional[_Iterable[_Union[StoreActivity, _Mapping]]] = ...) -> None: ...
