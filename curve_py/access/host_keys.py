"""The names of the keys that `curve join` creates for a host and its optional services. Pure."""

from urllib.parse import quote

from curve_py.access.key import Role

SERVICE_ROLES = (Role.GATEWAY, Role.SHARE_SERVER, Role.WORKER)  # each is its service's name too


def host_key_name(role: str, host: str) -> str:
    return f"{role}:{quote(host)}".replace("~", "%7E")


def host_key_subject(role: str, host: str) -> str:
    return "" if role == Role.WORKER else host
