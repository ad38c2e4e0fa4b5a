curve_library(replica SOURCES codec.cc replica.cc batches.cc links.cc recovery.cc relocate.cc membership.cc
  history.cc witness.cc DEPS raft wire wal io base)
