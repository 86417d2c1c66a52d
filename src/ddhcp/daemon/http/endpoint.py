"""Define a JSON API endpoint and parse requests according to that definition."""

from __future__ import annotations

import json
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ..api.arguments import RequestError
from .json_schema import JSON, Schema, media_type

MAX_DIGITS = 16  # enough for 2**53, the largest exact integer in JSON


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One API operation: the source of its route, its parameter validation and its OpenAPI description."""

    method: str
    path: str
    handler: str | Callable[..., Awaitable[Any]]  # a control command, or a function of Queries and the arguments
    summary: str
    response: Schema
    parameters: Mapping[str, Schema] = field(default_factory=dict)  # in the query, unless the path names them
    body: Schema | None = None  # a record, whose values the control command validates, or a file: the argument "data"
    errors: tuple[int, ...] = ()  # status codes besides those that every endpoint can return

    @property
    def pattern(self) -> str:
        """The URL path in Starlette's syntax. A network or prefix in CIDR notation contains a slash."""
        return re.sub("{(address|subject)}", r"{\1:prefix}", self.path.replace("{network}", "{network:path}"))

    def is_in_path(self, name: str) -> bool:
        """Return whether an API parameter is a URL path segment."""
        return f"{{{name}}}" in self.path

    def arguments(self, path: Mapping[str, str], query: Iterable[tuple[str, str]], body: bytes) -> dict[str, Any]:
        """Parse an HTTP request into its handler's keyword arguments. Raises :class:`RequestError`."""
        given = {**path, **self._query(query)}
        arguments = {name: _parse(name, given.get(name), schema) for name, schema in self.parameters.items()}
        if self.body is None:
            return arguments
        return arguments | (_parse_body(body, self.body) if media_type(self.body) == JSON else {"data": body})

    def _query(self, query: Iterable[tuple[str, str]]) -> dict[str, str]:
        known = [name for name in self.parameters if not self.is_in_path(name)]
        is_strict = self.body is not None and self.body.get("additionalProperties") is False
        if not (known or is_strict or self.method == "GET"):
            return {}  # these endpoints have always ignored the query
        given: dict[str, str] = {}
        for name, value in query:
            if name not in known:
                raise RequestError(f"unknown parameter {name[:40]!r}; supported: {', '.join(known) or 'none'}")
            if name in given:
                raise RequestError(f"parameter {name!r} is given twice")
            given[name] = value
        return given


def _parse(name: str, text: str | None, schema: Schema) -> object:
    if text is None or (not text and "enum" in schema):
        return schema.get("default")
    if schema["type"] == "integer":
        least, most = schema["minimum"], schema["maximum"]
        if not (text.isascii() and text.isdigit() and len(text) <= MAX_DIGITS and least <= int(text) <= most):
            raise RequestError(f"{name} must be an integer from {least} to {most}")
        return int(text)
    if schema["type"] == "boolean":
        if text not in ("true", "false"):
            raise RequestError(f"{name} must be true or false")
        return text == "true"
    if "enum" in schema and text not in schema["enum"]:
        raise RequestError(f"{name} must be one of {', '.join(schema['enum'])}")
    if "maxLength" in schema and len(text) > schema["maxLength"]:
        raise RequestError(f"{name} is limited to {schema['maxLength']} characters")
    return text


def _parse_body(data: bytes, schema: Schema) -> dict[str, Any]:
    known = schema["properties"]
    try:
        body = json.loads(data or b"{}")
    except (ValueError, RecursionError):
        body = None
    if not isinstance(body, dict):
        raise RequestError(f"the body must be a JSON object; supported keys: {', '.join(known)}")
    if missing := [name for name in schema["required"] if body.get(name) is None]:
        raise RequestError(f'the body lacks "{missing[0]}"')
    if schema.get("additionalProperties") is False and (unknown := body.keys() - known):
        raise RequestError(f"unknown key {min(unknown)[:40]!r}; supported: {', '.join(known)}")
    return {name: body.get(name) for name in known}
