"""The kernel's writeback throttle, which Curve relaxes on each device that it creates.

While reads take over 2 ms, the kernel limits a device to a few buffered writes at a time, also
those of fdatasync. That suits a local disk whose reads wait behind its writes. Reads of a volume
can take as long because of the network alone, and fewer writes do not shorten them. Curve raises
that time to 100 ms. Without any throttle, the reads beside a large fdatasync take half as long
again.

These are shell commands, which run in the device's `queue` directory. The kernel waits for the
requests in flight before it changes the setting, and a process cannot be killed meanwhile. Both
commands succeed on a device that has no throttle.
"""

_IS_ABSENT = "! read -r latency 2>/dev/null <wbt_lat_usec"

THROTTLE_RELAXED = f"{{ {_IS_ABSENT} || echo 100000 >wbt_lat_usec; }}"
THROTTLE_DEFAULT = f"{{ {_IS_ABSENT} || echo -1 >wbt_lat_usec; }}"
