"""The name of a repository, bound to its cluster. Calls block and raise CurveError."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

from curve_py.backup.location import is_name
from curve_py.base.command_text import command_text
from curve_py.errors import NotFoundError
from curve_py.proto import repository_pb2 as pb

Call = Callable[[str, Any], Any]  # like MetaClient.call

# The leader recognizes the remedies of workers by this text.
AWS_VARIABLES = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"


def renewal_remedy(how: str) -> str:
    """Returns the remedy for refused credentials that the cluster stores. The AWS variables do not
    change those.
    """
    return f"If the S3 key has changed, {how}. Otherwise check its rights in the bucket."


def repository_remedy(name: str, managed_by: str) -> str:
    if managed_by == "chart":  # the operator would undo the command
        return renewal_remedy(f"put the new one into the Secret of the chart's repository '{name}'")
    return renewal_remedy(
        command_text("store the new one with `curve repository update {} --credentials`", name)
    )


class BoundName(str):
    """A name that `Repository` can open. In messages and texts it stands where a URL would."""

    record: pb.NamedRepository
    call: Call

    def use(
        self, action: str, key: str, continuation: str = "", data: bytes = b"", after: str = ""
    ) -> str:
        """Returns a signed URL for one request."""
        request = pb.UseRepositoryRequest(
            name=self,
            url=self.record.url,
            action=action,
            key=key,
            continuation=continuation,
            data=data,
            after=after,
        )
        return str(self.call("UseRepository", request).url)

    def unwrap(self, wrapped_key: bytes) -> str:
        """Returns the data key of a backup, or nothing if the cluster lacks the private key."""
        request = pb.UnwrapDataKeyRequest(name=self, wrapped_key=wrapped_key)
        return str(self.call("UnwrapDataKey", request).identity)


def stored_key(url: str, call: Call) -> str:
    """The public key that the cluster stores for a repository, if a name for it has one."""
    with contextlib.suppress(NotFoundError):
        return str(call("GetRepository", pb.RepositoryRequest(name=url, url=url)).recipient)
    return ""


def bind(url: str, call: Call | None, *, with_users: bool = False) -> str:
    """Returns a BoundName for a name, and a URL or a path as it is."""
    if call is None or isinstance(url, BoundName) or not is_name(url.strip()):
        return url
    name = BoundName(url.strip())
    name.record = call("GetRepository", pb.RepositoryRequest(name=name, with_users=with_users))
    name.call = call
    return name
