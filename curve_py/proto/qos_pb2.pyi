from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class QosLimits(_message.Message):
    __slots__ = ("iops", "read_iops", "write_iops", "bandwidth", "read_bandwidth", "write_bandwidth", "burst_seconds")
    IOPS_FIELD_NUMBER: _ClassVar[int]
    READ_IOPS_FIELD_NUMBER: _ClassVar[int]
    WRITE_IOPS_FIELD_NUMBER: _ClassVar[int]
    BANDWIDTH_FIELD_NUMBER: _ClassVar[int]
    READ_BANDWIDTH_FIELD_NUMBER: _ClassVar[int]
    WRITE_BANDWIDTH_FIELD_NUMBER: _ClassVar[int]
    BURST_SECONDS_FIELD_NUMBER: _ClassVar[int]
    iops: int
    read_iops: int
    write_iops: int
    bandwidth: int
    read_bandwidth: int
    write_bandwidth: int
    burst_seconds: int
    def __init__(self, iops: _Optional[int] = ..., read_iops: _Optional[int] = ..., write_iops: _Optional[int] = ..., bandwidth: _Optional[int] = ..., read_bandwidth: _Optional[int] = ..., write_bandwidth: _Optional[int] = ..., burst_seconds: _Optional[int] = ...) -> None: ...

class AttachmentQos(_message.Message):
    __slots__ = ("limits", "attachment_count", "writer_count")
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_COUNT_FIELD_NUMBER: _ClassVar[int]
    WRITER_COUNT_FIELD_NUMBER: _ClassVar[int]
    limits: QosLimits
    attachment_count: int
    writer_count: int
    def __init__(self, limits: _Optional[_Union[QosLimits, _Mapping]] = ..., attachment_count: _Optional[int] = ..., writer_count: _Optional[int] = ...) -> None: ...

class SetVolumeQosRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "limits")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    limits: QosLimits
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., limits: _Optional[_Union[QosLimits, _Mapping]] = ...) -> None: ...
