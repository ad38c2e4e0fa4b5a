"""The cluster's security settings, and the progress of a change."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SecurityStatus:
    strict: bool
    data_tls: bool
    generation: int  # of the keyring
    steps: tuple[str, ...]  # that remain of a change
    is_ready_for_step: bool  # this generation is in effect everywhere
    waits_for: tuple[str, ...]
    managed: bool  # by the Kubernetes operator
    trusted: str  # the CA certificates as PEM; empty without TLS
    authority_expires_at_ms: int
    keyring_file: str  # HOST:PATH

    @property
    def is_settled(self) -> bool:
        return self.is_ready_for_step and not self.steps
