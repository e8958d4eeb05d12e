"""libsodium's ML-KEM and OpenSSL's work together, and the daemon uses whichever is installed."""

import subprocess
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.paths.edges import openssl_ml_kem, sodium_ml_kem
from actors.paths.ml_kem import CIPHERTEXT_BYTES, PUBLIC_BYTES, SEED_BYTES, MlKem

SODIUM, OPENSSL = sodium_ml_kem.load(), openssl_ml_kem.load()
SEED = bytes(SEED_BYTES)
seeds = st.binary(min_size=SEED_BYTES, max_size=SEED_BYTES)
each_library = pytest.mark.parametrize("ml_kem", [SODIUM, OPENSSL], ids=["sodium", "openssl"])


@given(seeds)
def test_members_with_different_libraries_get_the_same_secret(seed: bytes) -> None:
    assert SODIUM.public_key(seed) == OPENSSL.public_key(seed)
    for initiator, responder in ((SODIUM, OPENSSL), (OPENSSL, SODIUM)):
        shared, ciphertext = responder.encapsulate(initiator.public_key(seed))
        assert initiator.decapsulate(seed, ciphertext) == shared


@given(seeds, st.binary(min_size=CIPHERTEXT_BYTES, max_size=CIPHERTEXT_BYTES))
def test_both_reject_an_invalid_ciphertext_implicitly(seed: bytes, ciphertext: bytes) -> None:
    assert SODIUM.decapsulate(seed, ciphertext) == OPENSSL.decapsulate(seed, ciphertext)


@each_library
def test_each_encapsulation_has_a_new_secret(ml_kem: MlKem) -> None:
    public = ml_kem.public_key(SEED)
    assert ml_kem.encapsulate(public)[0] != ml_kem.encapsulate(public)[0]


@each_library
@pytest.mark.parametrize("excess", [-1, 1])
def test_input_of_the_wrong_size_is_refused(ml_kem: MlKem, excess: int) -> None:
    with pytest.raises(ValueError, match=r"bytes|Invalid"):
        ml_kem.public_key(bytes(SEED_BYTES + excess))
    with pytest.raises(ValueError, match=r"bytes|Invalid"):
        ml_kem.encapsulate(bytes(PUBLIC_BYTES + excess))
    with pytest.raises(ValueError, match=r"bytes|Invalid"):
        ml_kem.decapsulate(SEED, bytes(CIPHERTEXT_BYTES + excess))


@each_library
def test_a_public_key_with_impossible_coefficients_is_refused(ml_kem: MlKem) -> None:
    with pytest.raises(ValueError, match="ML-KEM"):
        ml_kem.encapsulate(b"\xff" * PUBLIC_BYTES)


# The extension module of another package stands for a libzmq without ML-KEM.
OLD_SODIUM = "import msgspec, zmq.backend; zmq.backend.Context = msgspec.Raw; msgspec.__file__ = msgspec._core.__file__"
OLD_OPENSSL = "from cryptography.hazmat.backends.openssl import backend; backend.mlkem_supported = lambda: False"


@pytest.mark.parametrize(
    ("installation", "chosen"),
    [
        ([], "SodiumMlKem"),
        ([OLD_SODIUM], "OpenSslMlKem"),
        ([OLD_SODIUM, OLD_OPENSSL], "NoneType"),
    ],
    ids=["new", "old-sodium", "old-openssl"],
)
def test_the_smallest_installed_library_is_chosen(installation: list[str], chosen: str) -> None:
    lines = ["from actors.paths.edges.installed_ml_kem import INSTALLED", "print(type(INSTALLED).__name__)"]
    script = "\n".join([*installation, *lines])
    assert subprocess.check_output([sys.executable, "-c", script], text=True).strip() == chosen
