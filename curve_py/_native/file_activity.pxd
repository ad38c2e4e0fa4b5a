# Each extension module has its own copy of native/io, and so its own table of files.
from libc.stdint cimport uint64_t


cdef extern from "native/io/file_activity.h" namespace "curve::io" nogil:
    ctypedef struct FileActivity:  # Cython turns it into a dict.
        uint64_t reads_begun, reads_ended, writes_begun, writes_ended, read_errno, write_errno
        bint is_open

    FileActivity native_file_activity "curve::io::file_activity"(uint64_t device, uint64_t inode)
