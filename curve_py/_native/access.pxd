# The rules by which a store or a metanode admits peers (native/wire/access.h).
from libc.stdint cimport uint64_t
from libcpp.string cimport string
from libcpp.vector cimport vector


cdef extern from "native/wire/access.h" namespace "curve::wire" nogil:
    cdef cppclass AccessRules:
        pass
    cdef cppclass Refusals:
        uint64_t count, volume, epoch
        string peer, reason


cdef extern from "curve_py/_native/access_glue.h" namespace "curve::glue" nogil:
    AccessRules access_rules(const vector[string]& secrets, int tickets, int tls)
