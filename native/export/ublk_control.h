// Sends one command to /dev/ublk-control. The driver takes commands only through an io_uring with
// entries of double size, and they may block, so each call uses a small ring of its own.
// curve_py/linux/kernel_ublk.py knows the commands. Thread: any but a loop's. Blocks.
#pragma once

#include <cstdint>

namespace curve::exports {

// Returns 0 or -errno. The command reads or fills `buffer`. A command without a buffer may wait for
// the device's server, and is given up with -ETIME after a minute.
int ublk_control(uint32_t command, uint32_t number, uint64_t argument, void* buffer,
                 uint16_t buffer_bytes);

// Removes the block device once its requests in flight are answered, which ends its UblkExport.
int stop_ublk(uint32_t number);

}  // namespace curve::exports
