// VolumeChecks serves `curve volume check`. It compares, chunk by chunk, all that the replicas of
// one copyset hold in the layers that a volume reads, and reports the differences. A replica
// that is not heard is reported once, as `missing`, and the others are compared without it.
#pragma once

#include "native/copyset/scrub/comparisons.h"

namespace curve::copyset {

class VolumeChecks {
 public:
  VolumeChecks(const Store& store, const Copysets& copysets, Comparisons& comparisons)
      : store_(store), copysets_(copysets), comparisons_(comparisons) {}

  void check(const CheckRequest& request, std::function<void(CheckReport)> done);
  void cancel(uint64_t ticket);
  void check_again();  // the chunks whose comparison was interrupted
  void stop();

 private:
  struct Check;
  std::vector<std::shared_ptr<Check>> all_checks() const;
  void check_next(const std::shared_ptr<Check>& check);
  bool check_chunk(const std::shared_ptr<Check>& check, const ChunkKey& key);
  static void skip_empty_chunks(Check& check, const Comparison& comparison);
  void checked(const std::shared_ptr<Check>& check, Comparison& comparison, Code code);
  bool is_empty(const Copyset& copyset, const ChunkKey& chunk) const;

  const Store store_;
  const Copysets& copysets_;
  Comparisons& comparisons_;
  std::map<uint64_t, std::shared_ptr<Check>> checks_;  // by ticket
};

}  // namespace curve::copyset
