"""Commands for /dev/ublk-control (native/export/ublk_control.h), for curve_py.linux.kernel_ublk. Blocks, without the GIL."""

from libc.stdint cimport uint16_t, uint32_t, uint64_t


cdef extern from "native/export/ublk_control.h" namespace "curve::exports" nogil:
    int ublk_control(uint32_t command, uint32_t number, uint64_t argument, void* buffer, uint16_t buffer_bytes)


def control(uint32_t command, uint32_t number, uint64_t argument, bytes data not None):
    """Returns 0 or -errno, and `data` as the kernel has left it."""
    cdef bytearray copy = bytearray(data)
    cdef char* buffer = copy
    cdef uint16_t buffer_bytes = len(copy)
    cdef int result
    with nogil:
        result = ublk_control(command, number, argument, buffer, buffer_bytes)
    return result, bytes(copy)
