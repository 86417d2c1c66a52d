"""Derive JSON Schemas from the types of the replies, and declare the responses that only HTTP has."""

from collections.abc import Callable, Mapping
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, NotRequired, TypedDict, Union, get_args, get_origin, is_typeddict

from ...control_protocol import replies
from ...control_protocol.json_schema import (
    Schema,
    array,
    boolean,
    either,
    integer,
    mapping,
    nullable,
    number,
    record,
    string,
)
from ...control_protocol.replies import Count
from ..api.commands import API_VERSION

_SCALARS: Mapping[object, Callable[[], Schema]] = {bool: boolean, int: integer, float: number, str: string, Any: dict}
# The types that are components of the OpenAPI document. Generated clients use these names, so keep them.
_COMPONENTS = (
    "Block Change Check ConfigState Decision Decision6 Device Error Event Explanation Lease Lease6 Map Options Past "
    "Past6 Peer Problem Status Subnet Subnet6 SubnetRedundancy"
)


def schema_of(hint: Any) -> Schema:
    """Return the JSON Schema of a type of :mod:`ddhcp.control_protocol.replies`."""
    origin = get_origin(hint)
    parts = get_args(hint)
    if origin in (Annotated, NotRequired):
        schema = schema_of(parts[0])
        for note in parts[1:]:  # a description, or an object with further schema keywords
            schema = schema | ({"description": note} if isinstance(note, str) else note.schema)
        return schema
    if origin in (Union, UnionType):
        forms = [schema_of(part) for part in parts if part is not NoneType]
        schema = either(*forms) if len(forms) > 1 else forms[0]
        return nullable(schema) if NoneType in parts else schema
    if origin is list:
        return array(schema_of(parts[0]))
    if origin is dict:
        return mapping() if parts[1] is Any else mapping(additionalProperties=schema_of(parts[1]))
    return _record_of(hint) if is_typeddict(hint) else _SCALARS[hint]()


@cache
def _record_of(kind: Any) -> Schema:
    title = kind.__name__ if kind.__name__ in _COMPONENTS.split() else ""
    properties = {name: schema_of(hint) for name, hint in kind.__annotations__.items()}
    return record(title, **properties) | {"required": [name for name in properties if name in kind.__required_keys__]}


def response_of(reply: object) -> Schema:
    """Return the JSON Schema of an API response, given the type of the reply."""
    return _with_version(schema_of(reply))


def response(**properties: Schema) -> Schema:
    """Return the JSON Schema of an API response with these properties."""
    return _with_version(record(**properties))


def _with_version(schema: Schema) -> Schema:
    if "anyOf" in schema:
        return either(*map(_with_version, schema["anyOf"]))
    version = {"api": integer("API version", const=API_VERSION)}
    return schema | {"properties": version | schema["properties"], "required": ["api", *schema["required"]]}


class DocumentError(TypedDict):
    line: Count | None
    message: str


class ErrorDetails(TypedDict):
    kind: replies.Identifier
    text: Annotated[str, "Human-readable message"]
    about: NotRequired[Annotated[str, "The entry or field for which an edit is refused; the text begins with it"]]
    problems: NotRequired[Annotated[list[DocumentError], "The errors of a configuration document"]]


class Error(TypedDict):
    error: ErrorDetails


class Token(TypedDict):
    name: Annotated[str | None, "Name in the token file; null without a valid token"]
    named: Annotated[bool, "Whether the token file gives the token a name"]
    may_change: Annotated[bool, "Whether the token permits changes"]


class Samples(TypedDict):
    every_s: Annotated[Count, "Sampling interval"]
    samples: list[dict[str, Any]]


class Clients(TypedDict):
    clients: replies.AnyLeases
    total: Annotated[Count, "Matching clients on all pages"]
    nodes: replies.QueriedNodes


class Imported(replies.Change):
    ignored_columns: Annotated[list[str], "Columns with content that was not read"]
    ignored_rows: Annotated[list[str], "Numbers of the rows that have no device to reserve"]
    ignored_cells: Annotated[
        list[str], "Single cells that were not used, such as an invalid host name, with their rows"
    ]
