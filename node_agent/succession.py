"""Decides which of the agents of one directory is in charge of its devices.

The holder in charge has the directory's lock, and only its worker serves. Any other holder stands
by as a keeper. The lock passes from one holder to the next as a descriptor, so it is never free in
between. Only the instance that came last asks a running agent to hand over; the file `instances`
has their order, so a superseded agent stays superseded when it is restarted. Only the standard
library. Thread: the holder's.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socket
from pathlib import Path

from node_agent import adoption, handover, keeper
from node_agent.descriptors import Descriptors
from node_agent.followers import Followers

_INSTANCES_MAX = 32
_ADOPTION_STEPS = 10  # between two attempts, each of which looks at all processes
_log = logging.getLogger(__name__)


class Succession:
    """One holder's place among the agents of a directory. It is in charge when it has `followers`.

    The owner calls step() when one of watched() is readable, and every keeper.RETRY_SECONDS while
    it is not in charge.
    """

    def __init__(self, claim: handover.Claim, held: Descriptors) -> None:
        self.claim, self._held = claim, held
        self.directory = Path(claim.directory)
        self.lock = -1
        self.followers: Followers | None = None
        self._keeper: keeper.Keeper | None = None
        self._steps_without_holder = 0
        self._obstacle = ""

    @property
    def may_leave(self) -> bool:
        """Whether a holder that stands by may exit, because the devices do not need it."""
        return self._keeper is None or self._keeper.may_leave

    @property
    def can_hand_over(self) -> bool:
        """Whether all devices would survive a change of the worker."""
        return self.claim.resends or not self._held

    def watched(self) -> list[int]:
        role = self.followers or self._keeper
        return role.watched() if role else []

    def step(self, is_ready: bool, is_stopping: bool) -> None:
        """`is_ready`: a worker has started and waits for the devices."""
        if self.followers is not None:
            self.followers.step()
            return
        try:
            self._stand_by(is_ready and not is_stopping, is_stopping)
        except (OSError, adoption.NotYetError) as error:
            self._wait_because(str(error))

    def take_if_free(self) -> bool:
        """Takes charge, with the keepers' copies, if the lock can be had. Raises OSError."""
        if self.lock < 0:
            self.lock = handover.try_lock(self.directory)
        if self.lock < 0:
            return False
        self._stop_keeping()
        self._held.drop_stale(self.directory)
        keeper.collect(self.directory, self._held)
        self._take_charge()
        return True

    def hand_over(self, successor: socket.socket) -> None:
        """Gives the lock to a follower and stands by. The worker must have exited."""
        assert self.followers is not None
        self.followers.close(successor, self.lock)
        self.followers = None
        self.close()
        _log.info("handed the devices over to another agent")
        self.step(is_ready=False, is_stopping=False)

    def close(self) -> None:
        """Leaves the descriptors of the devices open."""
        self._stop_keeping()
        if self.followers is not None:
            self.followers.close()
        if self.lock >= 0:
            os.close(self.lock)
        self.lock, self.followers = -1, None

    def _stand_by(self, wants_devices: bool, is_stopping: bool) -> None:
        insists = wants_devices and self._is_latest()
        if self.lock >= 0:  # A keeper did not answer at the last step.
            self.take_if_free()
            return
        if self._keeper is None:
            self._keeper = keeper.Keeper(self.directory, self._held)
        wish: handover.Wish = "take over" if insists else "serve" if wants_devices else "keep"
        self._keeper.step("leave" if is_stopping else wish)
        if self._keeper.lock >= 0:
            self.lock = self._keeper.lock
            self._take_charge()
        elif self._keeper.follows:
            self._steps_without_holder = 0
            if insists and not self.can_hand_over:
                self._wait_because(handover.CANNOT_RESEND)
        elif wants_devices and not self.take_if_free() and insists:
            self._adopt()

    def _adopt(self) -> None:
        """Not at the first steps: the lock may be on its way to a holder that will listen."""
        self._steps_without_holder += 1
        if self._steps_without_holder % _ADOPTION_STEPS == 0:
            self.lock = adoption.adopt(self.directory, self._held, self.claim.resends)
            _log.info("ended an agent that could not hand its devices over")
            self.take_if_free()

    def _take_charge(self) -> None:
        self._stop_keeping()
        self.followers = Followers(self.directory, self._held)
        self._obstacle = ""

    def _stop_keeping(self) -> None:
        if self._keeper is not None:
            self._keeper.close()
            self._keeper = None

    def _is_latest(self) -> bool:
        """Enters this instance in `instances` if it is new. Raises OSError."""
        if not self.claim.instance:
            return False
        path, instances = self.directory / "instances", []
        with contextlib.suppress(FileNotFoundError):
            instances = path.read_text(errors="replace").split()
        if self.claim.instance not in instances:
            instances = [*instances, self.claim.instance][-_INSTANCES_MAX:]
            fresh = path.with_suffix(f".{self.claim.instance}")
            fresh.write_text("\n".join(instances) + "\n")
            fresh.replace(path)
        return instances[-1] == self.claim.instance

    def _wait_because(self, obstacle: str) -> None:
        if obstacle != self._obstacle:
            _log.warning("this agent cannot take over yet", extra={"why": obstacle})
        self._obstacle = obstacle
