"""The steps of a move. Each can be repeated, so a new command continues at the recorded phase.

Invariants:
- The old claim is untouched before the phase SWITCHING, and the old volume is never written.
- A last copy counts only if one gate stayed closed since its start, and no Pod used the claim.
- The gate opens only in a recorded phase in which the name is bound to the current data.
- Both volumes have the reclaim policy Retain before either claim is deleted.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable

from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, CurveError, UnavailableError
from kube_operator.move_in.api import REPEAT, VOLUMES, Api, Json, RefusedError
from kube_operator.move_in.application import check_may_stop, users_of, wake_controllers
from kube_operator.move_in.checks import (
    PROTECTION,
    Options,
    check_rights,
    check_users,
    choose_resources,
    movable_claim,
    plan_move,
    pull_secret_advice,
)
from kube_operator.move_in.copier_pod import copier_pod, remove_copiers, run_copier
from kube_operator.move_in.gate import close_gate, delete_gate, gate_identity, open_gate
from kube_operator.move_in.record import Phase, Plan, Record, key_of

FORMER_CLAIM = "curve.storage/former-claim"
Tell = Callable[[str], None]


def move_in(api: Api, name: str, options: Options, tell: Tell) -> None:
    check_rights(api)
    record = Record(api, name)
    if plan := record.load():
        if plan.phase == Phase.ABORTING:
            raise ConflictError("This move is partly aborted.", "Finish that with --abort.")
        if options.size not in ("", plan.size) or options.storage_class not in (
            "",
            plan.storage_class,
        ):
            raise ConflictError(
                f"A move to {plan.size} of the class {plan.storage_class} has begun.",
                "Give it up with --abort first.",
            )
        if options.copy_only and plan.phase != Phase.COPYING:
            raise ConflictError("The stop has begun already.", "Leave out --copy-only.")
    elif plan := plan_move(api, name, options):
        record.save(plan, Phase.COPYING)
    else:
        tell(f"The claim {api.namespace}/{name} is on Curve already.")
        return
    _Move(api, record, plan, tell).run(options)


def abort(api: Api, name: str, tell: Tell) -> None:
    record = Record(api, name)
    if plan := record.load():
        _Move(api, record, plan, tell).abort()
    else:
        delete_gate(api, key_of(api.namespace, name))  # A gate outlives a deleted namespace.
        tell(f"No move of {api.namespace}/{name} is under way.")


class _Move:
    def __init__(self, api: Api, record: Record, plan: Plan, tell: Tell) -> None:
        self._api, self._record, self._plan, self._tell = api, record, plan, tell

    def run(self, options: Options) -> None:
        api, plan = self._api, self._plan
        if plan.phase == Phase.COPYING:
            self._copy_first(options)
            if options.copy_only:
                self._tell("The first copy is done. Repeat without --copy-only to switch.")
                return
            self._refresh_claim()
            check_users(api, plan, options)
            self._record.save(plan, Phase.STOPPING)
        if plan.phase == Phase.STOPPING:
            try:
                self._copy_last()
            except (CurveError, KeyboardInterrupt, SystemExit):
                if not Record(api, plan.name).load():
                    self._open_gate()  # An abort has overtaken the closing of the gate.
                self._record.check()
                self._check_old_claim()  # Without it, the Pods would start on an empty volume.
                self._record.save(plan, Phase.COPYING)
                self._let_pods_start()
                self._tell("The claim keeps its old volume, and its Pods may start again.")
                remove_copiers(api, plan)
                raise
            self._record.save(plan, Phase.SWITCHING)
        if plan.phase == Phase.SWITCHING:
            self._switch()
            self._record.save(plan, Phase.STARTING)
        self._let_pods_start()
        self._set_policy(plan.new_volume, plan.new_policy)
        self._record.delete()
        self._tell(
            f"The claim {api.namespace}/{plan.name} is on Curve, and its Pods may start.\n"
            f"Its volume is {plan.new_volume}, with the reclaim policy {plan.new_policy}. "
            f"The old volume {plan.old_volume} is retained.\n"
            f"If the claim has a manifest, give it the class {plan.storage_class} and the size "
            f"{plan.size} now."
        )

    def abort(self) -> None:
        api, plan = self._api, self._plan
        is_switching = plan.phase == Phase.SWITCHING and not self._is_copy_in_doubt()
        if is_switching or plan.phase == Phase.STARTING:
            raise ConflictError(
                "The copy is verified, and the switch has begun.",
                "Finish it without --abort. Then see docs/guides/kubernetes-using.md, Going back.",
            )
        self._record.save(plan, Phase.ABORTING)
        self._let_pods_start()
        remove_copiers(api, plan)
        temporary = self._claim(plan.temporary_name)
        if temporary and (volume := temporary["spec"].get("volumeName")):
            self._set_policy(volume, "Delete")
        self._remove_claim(temporary)
        # If the claim was deleted meanwhile, its former policy would delete the only copy.
        if self._has_old_claim():
            self._set_policy(plan.old_volume, plan.old_policy)
        self._record.delete()
        self._tell(f"The move is aborted. The data is on the old volume {plan.old_volume}.")

    def _copy_first(self, options: Options) -> None:
        api, plan = self._api, self._plan

        def check() -> None:
            self._record.check()
            nodes = {pod["spec"].get("nodeName") for pod in users_of(api, plan)} - {None}
            if nodes and plan.node not in nodes and not plan.has_mode("ReadWriteMany"):
                raise ConflictError(f"A Pod on {min(nodes)} needs the old volume now.", REPEAT)

        if gate_identity(api, plan):
            self._let_pods_start()
        self._refresh_claim()
        check_users(api, plan, options)
        if options.memory and options.memory != plan.resources.get("limits", {}).get("memory"):
            choose_resources(api, plan, options.memory)
        if advice := pull_secret_advice(api, plan):
            self._tell(advice)
        self._set_policy(plan.old_volume, "Retain")
        api.ensure(api.claims, plan.temporary_claim())
        copies = options.copy_only or (plan.node and not options.offline)
        pod = copier_pod(plan, "first" if copies else "probe")
        name = pod["metadata"]["name"]
        earlier = api.find(f"{api.pods}/{name}")
        if earlier and (
            earlier["status"]["phase"] in ("Succeeded", "Failed")  # Its copy may be days old.
            or earlier["spec"].get("affinity") != pod["spec"].get("affinity")
        ):
            api.delete(api.pods, earlier)
        doing = "Copying while the claim stays in use" if copies else "Trying the new volume"
        self._tell(
            f"{doing}. " + command_text("To watch: kubectl -n {} logs -f {}", api.namespace, name)
        )
        try:
            run_copier(api, plan, pod, check)
        except UnavailableError:
            raise  # The copier needs no API server.
        except CurveError:
            self._record.check()
            remove_copiers(api, plan)
            raise
        remove_copiers(api, plan)

    def _copy_last(self) -> None:
        api, plan = self._api, self._plan
        gate = plan.gate = close_gate(api, plan)

        def check() -> None:
            self._record.check()
            if gate_identity(api, plan) != gate or users_of(api, plan):
                raise ConflictError("A Pod may have used the claim during the last copy.", REPEAT)

        self._refresh_claim()
        if users := users_of(api, plan):
            self._record.check()
            remove_copiers(api, plan)  # An earlier last copy lacks what these Pods wrote.
            self._stop(users)
        self._tell("Copying and verifying the rest.")
        run_copier(api, plan, copier_pod(plan, "last", gate), check)
        # The finished copier still keeps both claims from disappearing.
        plan.new_volume = movable_claim(api, plan.temporary_name)["spec"]["volumeName"]
        self._set_policy(plan.new_volume, "Retain")
        self._refresh_claim()

    def _stop(self, users: list[Json]) -> None:
        def obstacle() -> str:
            self._record.check()
            left = users_of(self._api, self._plan)
            check_may_stop(self._api, left, ignore_budget=True)
            for pod in left:
                self._api.delete(self._api.pods, pod)
            return f"the Pod {left[0]['metadata']['name']} has not stopped" if left else ""

        self._tell(f"Stopping {', '.join(pod['metadata']['name'] for pod in users)}.")
        self._api.wait(obstacle, max(pod["spec"]["terminationGracePeriodSeconds"] for pod in users))

    def _switch(self) -> None:
        api, plan = self._api, self._plan

        def obstacle() -> str:
            claim = self._claim(plan.name)
            is_bound = claim and claim["status"]["phase"] == "Bound"
            if claim and is_bound and claim["spec"]["volumeName"] == plan.new_volume:
                return ""
            return f"the claim is not bound to {plan.new_volume}"

        self._tell("Switching. If this is interrupted, the Pods wait until you repeat the command.")
        claim = self._claim(plan.name)
        if not claim or claim["spec"].get("volumeName") != plan.new_volume:
            if self._is_copy_in_doubt():
                raise ConflictError(
                    f"The policy {plan.key} was removed, so Pods may have written since the copy.",
                    "Give up the move with --abort, which retains the old volume.",
                )
            remove_copiers(api, plan)
            kept = {
                "metadata": {"annotations": {FORMER_CLAIM: json.dumps(plan.old_claim())}},
                "spec": {"persistentVolumeReclaimPolicy": "Retain"},
            }
            api.call("PATCH", f"{VOLUMES}/{plan.old_volume}", kept)
            self._remove_claim(self._claim(plan.temporary_name))
            self._remove_claim(claim)
            api.wait(self._reserve_new_volume)
            api.create_within_quota(api.claims, plan.new_claim())
        api.wait(obstacle)

    def _reserve_new_volume(self) -> str:
        """Returns an obstacle until Kubernetes has seen that the volume waits for the name."""
        path = f"{VOLUMES}/{self._plan.new_volume}"
        volume = self._api.call("GET", path)
        if volume["spec"]["claimRef"]["name"] == self._plan.name:
            return f"{path} is not available" if volume["status"]["phase"] == "Released" else ""
        volume["spec"]["claimRef"] = {"namespace": self._api.namespace, "name": self._plan.name}
        try:
            self._api.call("PUT", path, volume)
        except RefusedError as error:
            if error.status != 409:
                raise
        return f"{path} is not reserved"

    def _is_copy_in_doubt(self) -> bool:
        """Whether the gate was removed by hand, while the name leads to another volume."""
        claim = self._claim(self._plan.name)
        if not claim or claim["spec"].get("volumeName") == self._plan.new_volume:
            return False
        return gate_identity(self._api, self._plan) != self._plan.gate

    def _remove_claim(self, claim: Json | None) -> None:
        if not claim:
            return
        api, name, uid = self._api, claim["metadata"]["name"], claim["metadata"]["uid"]

        def obstacle() -> str:
            found = self._claim(name)
            if not found or (meta := found["metadata"])["uid"] != uid:
                return ""
            finalizers = meta.get("finalizers", [])
            if (
                name == self._plan.name
                and finalizers == [PROTECTION]
                and not users_of(api, self._plan)
            ):
                # Finished Pods, such as those of a CronJob, would hold the claim for ever.
                freed = {"resourceVersion": meta["resourceVersion"], "finalizers": None}
                with contextlib.suppress(RefusedError):
                    api.call("PATCH", f"{api.claims}/{name}", {"metadata": freed})
            return f"the claim {name} is still held by {', '.join(finalizers)}"

        api.delete(api.claims, claim)
        api.wait(obstacle)

    def _let_pods_start(self) -> None:
        self._record.check()
        self._open_gate()

    def _open_gate(self) -> None:
        open_gate(self._api, self._plan)
        wake_controllers(self._api, self._plan)

    def _claim(self, name: str) -> Json | None:
        return self._api.find(f"{self._api.claims}/{name}")

    def _has_old_claim(self) -> bool:
        meta = (self._claim(self._plan.name) or {}).get("metadata", {})
        is_same = meta.get("uid") == self._plan.claim["metadata"]["uid"]
        return bool(is_same) and "deletionTimestamp" not in meta

    def _check_old_claim(self) -> None:
        if not self._has_old_claim():
            raise ConflictError(
                f"The claim was deleted during the move. Its volume was {self._plan.old_volume}.",
                "Scale the application to zero, so that it does not start on an empty volume. "
                "Then give up the move with --abort, which retains the old one.",
            )

    def _refresh_claim(self) -> None:
        self._check_old_claim()
        self._plan.claim = movable_claim(self._api, self._plan.name)

    def _set_policy(self, volume: str, policy: str) -> None:
        patch = {"spec": {"persistentVolumeReclaimPolicy": policy}}
        self._api.call("PATCH", f"{VOLUMES}/{volume}", patch)
