"""Extension messages: round trips, truncation and forward compatibility."""

import struct
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp import swarm
from ddhcp.swarm import DecodeError, Extension, ExtensionMessage, read_extension, write_extension

u8, u32 = st.integers(0, 0xFF), st.integers(0, 0xFFFFFFFF)
bool_ = st.booleans()
chaddrs = st.binary(min_size=16, max_size=16)
identities = st.binary(min_size=1, max_size=256)
clients = st.builds(swarm.WantedClient, u32, chaddrs, identities)
software = st.text(st.characters(min_codepoint=32, max_codepoint=126), max_size=64)
eight, sixteen = st.binary(min_size=8, max_size=8), chaddrs

messages: st.SearchStrategy[ExtensionMessage] = st.one_of(
    st.builds(swarm.Hello, bool_, u32, eight, software, u8, u8, subnets=st.just(b"") | eight),
    st.builds(swarm.LookupMessage, u32, u32, chaddrs, identities),
    st.builds(swarm.Found, bool_, u32, u32, chaddrs, u32, bool_),
    st.builds(swarm.Locate, st.lists(clients, max_size=4).map(tuple)),
    st.builds(swarm.Redirect, u32, u32, chaddrs, sixteen),
    st.builds(swarm.Surrender, u32, u32, chaddrs, identities, bool_),
    st.builds(
        swarm.NamedRenewal,
        u32,
        u32,
        chaddrs,
        u32,
        st.integers(-1, 255),
        *[st.binary(max_size=255)] * 3,
        *[bool_] * 3,
    ),
    st.builds(swarm.SurrenderAck, u32, u32, chaddrs),
)


def refusal(extension: Extension) -> str | None:
    """Return the reason why an extension message is rejected, or None if it is accepted."""
    try:
        read_extension(extension)
    except DecodeError as error:
        return error.reason
    return None


@given(messages)
def test_extension_messages_round_trip(message: ExtensionMessage) -> None:
    command, count, payload = write_extension(message)
    assert read_extension(Extension(command, count, payload)) == message


@given(messages)
def test_truncation_and_trailing_bytes_are_rejected(message: ExtensionMessage) -> None:
    command, count, payload = write_extension(message)
    for size in range(len(payload)):
        assert refusal(Extension(command, count, payload[:size])) == "extension-too-short"
    assert refusal(Extension(command, count, payload + b"\0")) == "extension-malformed"


@given(messages, st.lists(st.tuples(st.integers(64, 255), st.binary(max_size=30)), max_size=3))
def test_fields_of_a_later_version_are_skipped(message: ExtensionMessage, unknown: list[tuple[int, bytes]]) -> None:
    command, count, payload = write_extension(message)
    tail = b"".join(struct.pack("!BH", kind, len(value)) + value for kind, value in unknown)
    assert read_extension(Extension(command, count + len(unknown), payload + tail)) == message


@given(messages)
def test_a_message_that_needs_a_later_version_is_refused(message: ExtensionMessage) -> None:
    command, count, payload = write_extension(message)
    assert refusal(Extension(command, count, bytes((swarm.VERSION + 1,)) + payload[1:])) == "extension-too-new"


@given(st.integers(swarm.FIRST_EXTENSION, swarm.LAST_EXTENSION), u8, st.binary(max_size=200))
def test_any_payload_is_read_or_refused(command: int, count: int, payload: bytes) -> None:
    assert refusal(Extension(command, count, payload)) in {
        None, "unknown-extension", "extension-too-new", "extension-too-short", "extension-malformed"
    }  # fmt: skip


@given(messages, st.data())
def test_any_corruption_of_a_message_is_read_or_refused(message: ExtensionMessage, data: st.DataObject) -> None:
    command, count, payload = write_extension(message)
    position = data.draw(st.integers(0, len(payload) - 1))
    corrupt = payload[:position] + bytes((data.draw(u8),)) + payload[position + 1 :]
    assert refusal(Extension(command, count, corrupt)) in {
        None, "extension-too-new", "extension-too-short", "extension-malformed"
    }  # fmt: skip


@given(clients)
def test_client_size_matches_the_encoding(client: swarm.WantedClient) -> None:
    empty = write_extension(swarm.Locate(()))[2]
    assert len(write_extension(swarm.Locate((client,)))[2]) == len(empty) + swarm.client_size(client)


def test_a_hello_byte_by_byte() -> None:
    hello = swarm.Hello(True, 3, b"incarnat", "ddhcp 1")
    payload = b"\x01\x01" + b"\x01\x01" + b"\0\0\0\x03" + b"incarnat" + b"\x01\0\x07" + b"ddhcp 1"
    assert write_extension(hello) == (32, 1, payload)
    with_blocks = replace(hello, blocks=(1, 0x10000))
    assert write_extension(with_blocks) == (32, 2, payload + b"\x09\0\x08" + b"\0\0\0\x01\0\x01\0\0")
    adopted = replace(with_blocks, are_owned=True)
    assert write_extension(adopted)[2] == b"\x01\x09" + write_extension(with_blocks)[2][2:]
    goodbye = replace(hello, wants_answer=False, is_leaving=True)
    assert write_extension(goodbye) == (32, 1, b"\x01\x02" + payload[2:])
    idle = replace(hello, wants_answer=False, owns_nothing=True)
    assert write_extension(idle) == (32, 1, b"\x01\x04" + payload[2:])


def test_a_hello_with_a_truncated_block_index_is_rejected() -> None:
    command, count, payload = write_extension(swarm.Hello(True, 0, bytes(8), blocks=(7,)))
    torn = payload.replace(b"\x09\0\x04\0\0\0\x07", b"\x09\0\x03\0\0\0")
    with pytest.raises(swarm.DecodeError, match="extension-malformed"):
        read_extension(Extension(command, count, torn))


def test_peer_text_is_made_printable() -> None:
    command, count, payload = write_extension(swarm.Hello(False, 0, bytes(8), "ddhcp"))
    evil = payload.replace(b"ddhcp", b"\x1b[2J\xff")
    message = read_extension(Extension(command, count, evil))
    assert isinstance(message, swarm.Hello)
    assert message.software == "?[2J?"
