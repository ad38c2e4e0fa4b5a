// The body of a kPeerFitness frame (docs/formats/wire.md, "Fitness").
#pragma once

#include <cstdint>

namespace curve::copyset {

enum class FitnessKind : uint32_t {
  kAvoid = 1,         // the sender should not lead for `value` milliseconds
  kComplaint = 2,     // a client of the volume `value` reaches the receiver badly
  kDiskQuestion = 3,  // how fast is the receiver's disk?
  kDiskAnswer = 4,    // a read takes `value` microseconds
  kSlowJobs = 5,
};

struct FitnessBody {
  FitnessKind kind{};
  uint32_t reserved = 0;
  uint64_t value = 0;
};
static_assert(sizeof(FitnessBody) == 16);

}  // namespace curve::copyset
