"""Peer authentication rejects modified, redirected and forged messages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.swarm import (
    MULTICAST_GROUP,
    SEAL_OVERHEAD,
    SEALED_CLAIMS_PER_PACKET,
    DecodeError,
    Key,
    KeyRing,
    Sealer,
    SwarmCodec,
    is_sealed,
)

KEY, OTHER = Key.derive(b"0123456789abcdef"), Key.derive(b"another sixteen bytes")
A, B = b"\xfe\x80" + bytes(13) + b"\x0a", b"\xfe\x80" + bytes(13) + b"\x0b"
CODEC = SwarmCodec(b"12345678", 0x0A008000, 17, 4)
CLAIM = CODEC.update_claim([(7, 60), (9, 60)])


def sealer(*keys: Key, epoch: bytes = b"epoch001") -> Sealer:
    return Sealer(KeyRing(keys[0], keys), epoch)


def refusal(by: Sealer, data: bytes, source: bytes = A, destination: bytes = B) -> str | None:
    try:
        by.open(data, source, destination)
    except DecodeError as error:
        return error.reason
    return None


@given(st.binary(max_size=1400))
def test_authenticated_messages_round_trip(body: bytes) -> None:
    sender, message = sealer(KEY), CLAIM[:16] + body
    for number in (1, 2):
        sealed = sender.seal(message, A, B)
        assert len(sealed) == len(message) + SEAL_OVERHEAD
        opened = sealer(KEY).open(sealed, A, B)
        assert (opened.data, opened.epoch, opened.number) == (message, b"epoch001", number)


def test_authentication_preserves_the_swarm_header() -> None:
    sealed = sealer(KEY).seal(CLAIM, A, B)
    assert sealed[:14] == CLAIM[:14]
    assert is_sealed(sealed)
    assert not is_sealed(CLAIM)


def test_every_flipped_bit_is_noticed() -> None:
    sealed = sealer(KEY).seal(CLAIM, A, B)
    for position in range(len(sealed)):
        for bit in range(8):
            changed = bytearray(sealed)
            changed[position] ^= 1 << bit
            assert refusal(sealer(KEY), bytes(changed)) in {"bad-seal", "unknown-key", "unsealed"}


def test_truncation_and_trailing_bytes_are_rejected() -> None:
    sealed = sealer(KEY).seal(CLAIM, A, B)
    for size in range(len(sealed)):
        assert refusal(sealer(KEY), sealed[:size]) in {"bad-seal", "unsealed"}
    assert refusal(sealer(KEY), sealed + b"\0") == "bad-seal"


@pytest.mark.parametrize(("source", "destination"), [(B, B), (A, A), (B, A), (A, MULTICAST_GROUP)])
def test_the_tag_covers_source_and_destination(source: bytes, destination: bytes) -> None:
    sealed = sealer(KEY).seal(CLAIM, A, B)
    assert refusal(sealer(KEY), sealed, source, destination) == "bad-seal"


def test_messages_without_the_right_key_are_rejected() -> None:
    assert refusal(sealer(KEY), sealer(OTHER).seal(CLAIM, A, B)) == "unknown-key"
    forged = Key(OTHER.secret, KEY.key_id)
    assert refusal(sealer(KEY), sealer(forged).seal(CLAIM, A, B)) == "bad-seal"
    assert refusal(sealer(KEY), CLAIM) == "unsealed"


def test_nested_envelopes_are_rejected() -> None:
    twice = sealer(KEY).seal(sealer(KEY).seal(CLAIM, A, B), A, B)
    assert refusal(sealer(KEY), twice) == "bad-seal"


@given(st.binary(max_size=200))
def test_any_bytes_are_refused(data: bytes) -> None:
    assert refusal(sealer(KEY), CLAIM[:14] + b"\x2b" + data) in {"bad-seal", "unknown-key", "unsealed"}


def test_keys_rotate_without_an_interruption() -> None:
    """All nodes first accept the new key, then sign with it, then drop the old one."""
    old, both_old, both_new, new = sealer(KEY), sealer(KEY, OTHER), sealer(OTHER, KEY), sealer(OTHER)
    for sender, receiver in [(old, both_old), (both_old, old), (both_new, both_old), (new, both_new), (both_new, new)]:
        assert refusal(receiver, sender.seal(CLAIM, A, B)) is None
    sender = sealer(KEY)
    sender.renew(KeyRing(OTHER, (KEY, OTHER)))
    assert refusal(new, sender.seal(CLAIM, A, B)) is None


def test_nonces_differ() -> None:
    one, two = sealer(KEY), sealer(KEY, epoch=b"epoch002")
    nonces = {one.nonce() for _ in range(100)} | {two.nonce() for _ in range(100)}
    assert len(nonces) == 200


def test_the_largest_authenticated_claim_fits_the_ethernet_mtu() -> None:
    full = CODEC.update_claim([(index, 60) for index in range(SEALED_CLAIMS_PER_PACKET)])
    size = len(sealer(KEY).seal(full, A, B))
    assert size <= 1500 - 40 - 8 < size + 7


def test_bad_keys_are_refused() -> None:
    with pytest.raises(ValueError, match="too few"):
        Key.derive(b"short")
    with pytest.raises(ValueError, match="among those accepted"):
        KeyRing(KEY, (OTHER,))
    with pytest.raises(ValueError, match="the same"):
        KeyRing(KEY, (KEY, KEY))


def test_a_key_does_not_show_its_secret() -> None:
    assert KEY.secret.hex() not in repr(KEY)
    assert repr(KEY.secret) not in repr(KeyRing(KEY, (KEY,)))
