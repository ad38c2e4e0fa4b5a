// Asks Linux about an NVMe namespace. The kernel shows a namespace twice: as a block device
// (/dev/nvmeXnY), and as a generic character device (/dev/ngXnY) that takes NVMe commands. The
// kernel shares no lock and no cache between the two, and their numbers X can differ.
// Start-up only: everything here may block. Any thread.
#pragma once

#include <string>

#include "native/base/status.h"
#include "native/io/nvme_commands.h"

namespace curve::io {

// Whether `path` is the generic device of a namespace, under any name. The simulation has none.
bool is_nvme_generic(const std::string& path);

// The block device of the same namespace if `path` is a generic device, and otherwise `path`.
Result<std::string> resolve_nvme_generic(const std::string& path);

// Identifies the namespace and tries a read by passthrough. The error says why the namespace cannot
// be used that way.
Result<NvmeNamespace> probe_nvme(int generic_fd, int block_fd);

}  // namespace curve::io
