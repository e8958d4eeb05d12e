"""Exchanges a short code for an invitation token by SPAKE2, a password-authenticated key exchange.

Both sides prove that they know the words without sending them. An eavesdropper learns nothing. An attacker who guesses
the words, or sits in the middle, has one guess per exchange. The joiner proves its knowledge first, so an attacker who
aborts learns nothing. The token is encrypted and authenticated with the key from this exchange. The `spake2` package
derives that key differently than RFC 9382 does.

| | joiner | inviter |
|---|---|---|
| 1 | `HELLO`, the code's number (2 bytes), its SPAKE2 message (33 bytes) | |
| 2 | | a zero byte and its SPAKE2 message; 1 if there is no such code |
| 3 | proof (32 bytes) | |
| 4 | | a zero byte, a length (2 bytes), and the encrypted token; 2 and the attempts left if the proof is wrong |
| 5 | receipt (32 bytes) | |
"""

from hashlib import blake2b
from hmac import compare_digest

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox
from spake2 import SPAKE2_A, SPAKE2_B

from smeg.errors import RemoteError

HELLO = b"smegmesh code 1\n"
NUMBER_BYTES = 2
MESSAGE_BYTES = 33
"""The length of a SPAKE2 message over Ed25519, with the letter of its side."""
PROOF_BYTES = 32
OPENING_BYTES = len(HELLO) + NUMBER_BYTES + MESSAGE_BYTES
_JOINER = b"joiner"
_INVITER = b"inviter"


class _Keys:
    def __init__(self, shared: bytes) -> None:
        self.proof = _derive(shared, b"smeg-code-proof")
        self.receipt = _derive(shared, b"smeg-code-rcpt")
        self.box = SecretBox(_derive(shared, b"smeg-code-box"))


def _derive(shared: bytes, purpose: bytes) -> bytes:
    return blake2b(key=shared, digest_size=PROOF_BYTES, person=purpose).digest()


class Joiner:
    """Call `prove`, then `decrypt`, then `receipt`. `opening` is its first message."""

    def __init__(self, number: int, words: str) -> None:
        self._side = SPAKE2_A(words.encode(), idA=_JOINER, idB=_INVITER + str(number).encode())
        self.opening = HELLO + number.to_bytes(NUMBER_BYTES, "big") + self._side.start()
        self._keys: _Keys | None = None

    def prove(self, answer: bytes) -> bytes:
        """The joiner's proof, computed from the inviter's SPAKE2 message. Raises `RemoteError`."""
        self._keys = _Keys(_finish(self._side, answer))
        return self._keys.proof

    def decrypt(self, box: bytes) -> bytes:
        """Decrypt the token. Raises `RemoteError` if it was not encrypted with the key from this exchange."""
        assert self._keys is not None, "prove comes first"
        try:
            return bytes(self._keys.box.decrypt(box))
        except CryptoError as error:
            raise RemoteError("code-forged", "the answer is not from the machine that created this code") from error

    def receipt(self) -> bytes:
        assert self._keys is not None, "prove comes first"
        return self._keys.receipt


class Inviter:
    """Send `answer`, then call `check_proof`, `encrypt` and `check_receipt`."""

    def __init__(self, number: int, words: str, message: bytes) -> None:
        """Raises `RemoteError` if `message` is not a SPAKE2 message."""
        side = SPAKE2_B(words.encode(), idA=_JOINER, idB=_INVITER + str(number).encode())
        self.answer: bytes = side.start()
        self._keys = _Keys(_finish(side, message))

    def check_proof(self, proof: bytes) -> bool:
        return compare_digest(proof, self._keys.proof)

    def encrypt(self, token: bytes) -> bytes:
        return bytes(self._keys.box.encrypt(token))

    def check_receipt(self, receipt: bytes) -> bool:
        return compare_digest(receipt, self._keys.receipt)


def read_opening(opening: bytes) -> tuple[int, bytes]:
    """The code's number and the SPAKE2 message in a joiner's first message. Raises `RemoteError`."""
    if len(opening) != OPENING_BYTES or not opening.startswith(HELLO):
        raise RemoteError("malformed", "this is not a request for a token")
    payload = opening[len(HELLO) :]
    return int.from_bytes(payload[:NUMBER_BYTES], "big"), payload[NUMBER_BYTES:]


def _finish(side: SPAKE2_A | SPAKE2_B, message: bytes) -> bytes:
    if len(message) != MESSAGE_BYTES:
        # The library does not check the length, and now and then reads a short message as a valid point.
        raise RemoteError("malformed", "this is not a SPAKE2 message")
    try:
        return bytes(side.finish(message))
    except Exception as error:
        # The library's exceptions for malformed messages have no common base class.
        raise RemoteError("malformed", "this is not a SPAKE2 message") from error
