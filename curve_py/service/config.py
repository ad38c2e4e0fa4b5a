"""Configuration of services: a TOML file, the environment (CURVE_*), flags; the later wins.

Owns: where settings come from and the sentence when one is wrong. Each service declares its keys as
a subclass of ServiceSettings; every key is a TOML key, CURVE_<KEY> and --<key>. Tables come from
the file, or as JSON from the environment. The types below read a value alike from every source.
"""

from __future__ import annotations

import argparse
import difflib
import json
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal, TypeVar, get_args, get_origin

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    ValidationError,
    ValidationInfo,
    field_validator,
)
from pydantic.fields import FieldInfo
from pydantic_core import ErrorDetails
from pydantic_settings import (
    BaseSettings,
    EnvSettingsSource,
    InitSettingsSource,
    PydanticBaseSettingsSource,
    SettingsConfigDict,
)

from curve_py.base.types import ENV_POLL_US, ENV_PREFIX, uuid_bytes
from curve_py.errors import ConfigError, CurveError
from curve_py.parsing.addresses import numeric_address, parse_address, parse_addresses
from curve_py.parsing.arguments import Parser, unique_keys
from curve_py.parsing.sizes import parse_rate, parse_sector_size, parse_size
from curve_py.parsing.user_files import expand_home, read_toml


def for_pydantic(parse: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """The parser with ValueError in place of CurveError, so that pydantic adds the key's name."""

    def validate(value: Any) -> Any:
        try:
            return parse(value)
        except CurveError as error:
            raise ValueError(str(error)) from None

    return validate


def _address(value: Any) -> str:
    return parse_address(str(value))


def _address_or_none(value: Any) -> str:
    return _address(value) if value else ""


def _addresses(value: Any) -> list[str]:
    addresses = parse_addresses(value if isinstance(value, list | tuple) else str(value))
    if not addresses:
        raise ValueError("The list is empty.")
    return addresses


def _uuid(value: Any) -> bytes:
    if isinstance(value, bytes):
        return value
    if not value:
        return b""
    try:
        return uuid_bytes(str(value).strip())
    except ValueError:
        raise ValueError(f"'{value}' is not a UUID.") from None


SizeBytes = Annotated[int, BeforeValidator(for_pydantic(parse_size))]
SectorBytes = Annotated[int, BeforeValidator(for_pydantic(parse_sector_size))]
BytesPerSecond = Annotated[int, BeforeValidator(for_pydantic(parse_rate))]
Address = Annotated[str, BeforeValidator(for_pydantic(_address))]
OptionalAddress = Annotated[str, BeforeValidator(for_pydantic(_address_or_none))]
# For the native code, which resolves no names.
NumericAddress = Annotated[Address, AfterValidator(for_pydantic(numeric_address))]
Addresses = Annotated[list[str], BeforeValidator(for_pydantic(_addresses))]
UserPath = Annotated[Path, AfterValidator(for_pydantic(expand_home))]
Uuid = Annotated[bytes, BeforeValidator(_uuid)]


class _Environment(EnvSettingsSource):
    def decode_complex_value(self, field_name: str, field: FieldInfo, value: Any) -> Any:
        if _is_list_of_words(field.annotation):
            return value
        try:
            return json.loads(value, object_pairs_hook=for_pydantic(unique_keys))
        except (ValueError, RecursionError) as error:
            raise ConfigError(
                f"{ENV_PREFIX}{field_name.upper()} in the environment is not JSON: {error}.",
                "Write it as JSON, or set the key in the configuration file.",
            ) from None


class ServiceSettings(BaseSettings):
    """What every service has."""

    model_config = SettingsConfigDict(
        env_prefix=ENV_PREFIX, env_nested_delimiter="__", extra="forbid"
    )

    secret_file: UserPath = Field(description="File with the cluster's secret, mode 0600.")
    http_listen: OptionalAddress = Field(
        "",
        description="HOST:PORT for /metrics, /healthz and /readyz, and for a metaserver's REST API "
        "and dashboard. Empty: no HTTP port.",
    )
    log_level: Literal["DEBUG", "INFO", "WARNING", "ERROR"] = Field(
        "INFO", description="Lowest level that is logged: DEBUG, INFO, WARNING or ERROR."
    )
    poll_us: int = Field(
        400,
        ge=0,
        le=2000,
        description="Microseconds for which a thread that moves data polls before it sleeps, while "
        "that pays. 0: never. Exports and the library read it from the environment.",
    )

    @field_validator("*", mode="before")
    @classmethod
    def _as_declared(cls, value: Any, info: ValidationInfo) -> Any:
        """Takes a choice in any letter case, and a name such as zone = 1 without its quotes."""
        kind = cls.model_fields[info.field_name or ""].annotation
        if get_origin(kind) is Literal and isinstance(value, str):
            choices = {choice.lower(): choice for choice in get_args(kind)}
            word = value.strip().lower()
            return choices.get("warning" if word == "warn" else word, value)
        return str(value) if kind is str and type(value) is int else value

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        assert isinstance(init_settings, InitSettingsSource)
        values = dict(init_settings.init_kwargs)
        in_file = InitSettingsSource(settings_cls, values.pop("from_file", {}))
        flags = InitSettingsSource(settings_cls, values)
        return (flags, _Environment(settings_cls), in_file)


class StoreServerSettings(ServiceSettings):
    """What chunkservers and metaservers have, because each keeps a store on a disk."""

    serve: bool = Field(
        True,
        description="With --no-serve, a first start exits once it has created the store.",
    )
    disk_timeout_seconds: int = Field(
        15,
        ge=2,
        le=3600,
        description="A disk hangs if reads or writes wait for this long and none of them ends. "
        "The server then counts as down until the disk answers.",
    )
    reopen_attempts_max: int = Field(
        20,
        ge=0,
        le=1000,
        description="How often the server tries to reopen its store after disk faults. The count "
        "starts again after 10 minutes of service.",
    )


Settings = TypeVar("Settings", bound=ServiceSettings)


def load_settings(
    cls: type[Settings],
    program: str,
    about: str,
    arguments: Sequence[str] | None = None,
    epilog: str | None = None,
) -> Settings:
    """The settings of a service from its command line. Raises ConfigError; --help exits."""
    parser = Parser(
        prog=program,
        description=about,
        epilog=epilog,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--config", metavar="F", type=Path, help="TOML file")
    for name, field in cls.model_fields.items():
        _add_flag(parser, name, field.annotation, field.description or "")
    given = vars(parser.parse_args(arguments))
    path: Path | None = given.pop("config")
    flags = {name: value for name, value in given.items() if value is not None}
    in_file = read_toml(expand_home(path)) if path else {}
    unknown = sorted(in_file.keys() - cls.model_fields.keys())
    if unknown:
        close = difflib.get_close_matches(unknown[0].lower(), cls.model_fields, 1)
        remedy = f"Did you mean '{close[0]}'?" if close else f"See {program} --help."
        raise ConfigError(f"{path} has the unknown key '{unknown[0]}'.", remedy)
    try:
        settings = cls(**flags, from_file=in_file)  # type: ignore[call-arg]
    except ValidationError as error:
        raise ConfigError(_sentence(error, path), _remedy(error, cls, program)) from None
    if "poll_us" in settings.model_fields_set:
        os.environ[ENV_POLL_US] = str(settings.poll_us)
    return settings


def _add_flag(parser: argparse.ArgumentParser, name: str, annotation: Any, about: str) -> None:
    flag = "--" + name.replace("_", "-")
    if annotation is bool:
        parser.add_argument(
            flag, dest=name, action=argparse.BooleanOptionalAction, default=None, help=about
        )
        return
    inner = get_args(annotation)
    if annotation is dict or any(
        isinstance(part, type) and issubclass(part, BaseModel) for part in inner
    ):
        return
    if inner and annotation is not None and getattr(annotation, "__origin__", None) is dict:
        return
    if _is_list_of_words(annotation):
        parser.add_argument(flag, dest=name, action="append", metavar="V", help=about)
        return
    parser.add_argument(flag, dest=name, metavar="V", help=about)


def _is_list_of_words(annotation: Any) -> bool:
    inner = get_args(annotation)
    is_table = any(isinstance(part, type) and issubclass(part, BaseModel) for part in inner)
    return getattr(annotation, "__origin__", None) in (list, tuple) and not is_table


def _first(error: ValidationError) -> ErrorDetails:
    """An unknown key comes first: it is usually the reason why another one is missing."""
    return min(error.errors(), key=lambda each: each["type"] != "extra_forbidden")


def _remedy(error: ValidationError, cls: type[ServiceSettings], program: str) -> str:
    first = _first(error)
    if first["type"] == "extra_forbidden":
        if first["loc"][-1] in cls.model_fields:
            return f"Move {first['loc'][-1]} above the first table of the file."
        return "docs/reference/settings.md lists the keys."
    if first["type"] != "missing" or len(first["loc"]) > 1:
        return ""
    key = str(first["loc"][0])
    return (
        f"Set {key} in the file given with --config, or {ENV_PREFIX}{key.upper()} in the "
        f"environment; {program} --help lists the settings."
    )


def _sentence(error: ValidationError, path: Path | None) -> str:
    first = _first(error)
    key = ".".join(str(part) for part in first["loc"])
    where = f" (in {path}, the environment or the flags)" if path else ""
    if first["type"] == "missing":
        return f"The setting '{key}' is missing{where}."
    if first["type"] == "extra_forbidden":
        return f"There is no setting '{key}'{where}."
    text = first["msg"].removeprefix("Value error, ").rstrip(".")
    if not key:
        return f"The settings are wrong{where}: {text}."
    return f"The setting '{key}' is wrong{where}: {text}."
