// Snapshot files of a metaserver: `state-INDEX` holds exactly what the state machine wrote;
// `snapshot` names the newest complete one with its index, term, size, CRC32C and the replica's
// word on the group. Format: docs/formats/metaserver-log.md. Invariant: `snapshot` is replaced by
// rename, after the state file and itself are durable, and never by an older one; older state files
// go afterwards, but for those that somebody is still to read. A state file has its name once it is
// whole and durable; one that could not be written (a full disk) leaves nothing. The newest may be
// written again: it is the same (R16), whole where the old one was damaged. No state is ever in
// memory as a whole. May block; used by one thread at a time per method group (begin/write/commit
// by control, publish by the loop); keep/release by any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "native/base/status.h"
#include "native/base/types.h"

namespace curve::metanode {

struct Snapshot {
  Index index = 0;  // 0: none
  Term term = 0;
  uint64_t bytes = 0;
  uint32_t crc = 0;
  std::vector<std::byte> blob;
  std::string path;
  uint64_t log_position = 0;  // when `blob` was made; not in the file
};

// The remedy where a metaserver's files are of no use any more (R1: an emptied disk is a new
// store).
inline constexpr const char* kReplaceMetaserver =
    "replace this metaserver: keep the old directory, and start with an empty one, a new node_id "
    "and --join (docs/guides/recovery.md)";

// Makes names in it durable. May block.
bool sync_directory(const std::string& directory);

inline constexpr uint64_t kStatePieceBytes = 512 * 1024;

// Reads a state file piece by piece. If the pieces were read in order from the first, the last one
// fails unless the whole file matches its checksum.
class StateReader {
 public:
  Outcome read(const Snapshot& snapshot, uint64_t offset, std::span<std::byte> into);

 private:
  Index index_ = 0;
  uint64_t checked_bytes_ = 0;
  uint32_t crc_ = 0;
};

// Writes a state file piece by piece. An unfinished file is removed.
class StateWriter {
 public:
  // Writers that may work at the same time need different suffixes for their unfinished files.
  explicit StateWriter(const char* suffix) : suffix_(suffix) {}
  StateWriter(const StateWriter&) = delete;
  ~StateWriter() { abandon(); }

  Outcome begin(const std::string& directory, Index at, Term term);
  Outcome write(std::span<const std::byte> data);
  // The state file alone, durable: nothing names it before SnapshotFiles::publish().
  Result<Snapshot> finish();
  void abandon();
  const Snapshot& written() const { return written_; }

 private:
  Error give_up(const std::string& what);
  const char* suffix_;
  int fd_ = -1;
  Snapshot written_;
};

class SnapshotFiles {
 public:
  std::string directory;
  Index index = 0;  // of the one being written

  // Checked against its CRC. index 0 when there is none; kCorrupt with a sentence.
  Result<Snapshot> newest();
  Outcome begin(Index at, Term term);
  Outcome write(std::span<const std::byte> data);
  Result<Snapshot> commit(std::span<const std::byte> blob);
  Result<Snapshot> publish(Snapshot snapshot);
  // The state file of `at` stays, also when there is a newer one, until release().
  void keep(Index at);
  void release(Index at);

 private:
  StateWriter writer_{".new"};
  std::mutex mutex_;  // what `snapshot` names, and what follows
  Index published_ = 0;
  std::multiset<Index> kept_;
};

}  // namespace curve::metanode
