"""The operations on policies, and the one that lists the protection of volumes."""

from __future__ import annotations

from curve_py.client.backups.operations import check_encryption, target
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.policies.options import PolicyOptions, request_of
from curve_py.errors import InvalidError
from curve_py.proto import policy_pb2 as pb
from curve_py.records.policies import PolicyInfo, ProtectionPage, policy_info, protection_page


def put(name: str, options: PolicyOptions, exists: bool | None = None) -> Operation[PolicyInfo]:
    return (yield from send((yield from prepare(name, options, exists))))


def prepare(
    name: str, options: PolicyOptions, exists: bool | None
) -> Operation[pb.SetPolicyRequest]:
    """Reads the key file, which may be a pipe that can be read only once."""
    request, key_file = request_of(name, options, exists), options.get("key_file")
    check_encryption(key_file, request.no_encryption)
    if url := options.get("backup_to"):
        request.backup.CopyFrom((yield from target(url, key_file, 0, 1)))
    elif key_file:
        raise InvalidError("--key-file needs the repository.", "Add --backup-to.")
    return request


def send(request: pb.SetPolicyRequest) -> Operation[PolicyInfo]:
    return policy_info((yield Rpc("SetPolicy", request, FENCE_SECONDS)))


def list_policies(name: str = "") -> Operation[list[PolicyInfo]]:
    answer = yield Rpc("ListPolicies", pb.ListPoliciesRequest(name=name))
    return [policy_info(each) for each in answer.policies]


def get(name: str) -> Operation[PolicyInfo]:
    if not name:
        raise InvalidError("No policy is named.", "See: curve policy list")
    return (yield from list_policies(name))[0]


def run_now(name: str) -> Operation[PolicyInfo]:
    return policy_info((yield Rpc("RunPolicy", pb.PolicyRequest(name=name), FENCE_SECONDS)))


def pause(name: str) -> Operation[PolicyInfo]:
    return policy_info((yield Rpc("PausePolicy", pb.PolicyRequest(name=name), FENCE_SECONDS)))


def resume(name: str) -> Operation[PolicyInfo]:
    return policy_info((yield Rpc("ResumePolicy", pb.PolicyRequest(name=name), FENCE_SECONDS)))


def delete(name: str) -> Operation[None]:
    yield Rpc("DeletePolicy", pb.PolicyRequest(name=name), FENCE_SECONDS)


def protection(
    volume: str, pool: str, policy: str, state: str, search: str, after: int, limit: int = 0
) -> Operation[ProtectionPage]:
    request = pb.ListProtectionRequest(
        volume_name=volume,
        pool_name=pool,
        policy=policy,
        state=state.lower().replace("-", "_").replace(" ", "_"),
        search=search,
        after=after,
        limit=limit,
    )
    return protection_page((yield Rpc("ListProtection", request)))
