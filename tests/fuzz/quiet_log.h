// For fuzz targets: hides the log, except for the line with which a program stops. FUZZ_LOG=1 shows
// all of it.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "native/base/log.h"

namespace curve::fuzz {

inline void quieten_log() {
  base::set_log_sink(
      [](void*, base::LogLevel, std::string_view line) {
        static const bool shows_all = std::getenv("FUZZ_LOG") != nullptr;
        if (shows_all || line.find("\"raft_invariant\"") != line.npos)
          std::fprintf(stderr, "%.*s\n", static_cast<int>(line.size()), line.data());
      },
      nullptr);
}

}  // namespace curve::fuzz
