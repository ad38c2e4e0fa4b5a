"""Keeps background loads from using a whole core while a test waits for a timeout or a restart."""

import time

_PAUSE_SECONDS = 0.05
_SPARE_REQUESTS = 300


class Pace:
    """Lets the threads of a load run at full speed on demand, and slowly otherwise."""

    def __init__(self):
        self._unpaused = _SPARE_REQUESTS

    def hurry(self, count=0):
        """Runs this many requests and some more without a pause. A test calls it right before a
        fault, so that the fault meets requests in flight.
        """
        self._unpaused = count + _SPARE_REQUESTS

    def pause(self):
        """A thread calls this before each request."""
        if self._unpaused > 0:
            self._unpaused -= 1
        else:
            time.sleep(_PAUSE_SECONDS)


class PacedVolume(Pace):
    """Wraps an open volume for a load that has no pace of its own."""

    def __init__(self, volume):
        super().__init__()
        self._volume = volume

    def read(self, offset, size):
        self.pause()
        return self._volume.read(offset, size)

    def write(self, offset, data):
        self.pause()
        return self._volume.write(offset, data)
