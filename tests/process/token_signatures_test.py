"""Which keys and signatures a broker accepts. PyJWT and cryptography sign the tokens."""
import base64

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from varve_harness import Refused, rpc
from varve_harness.identity_provider import IdentityProvider

CURVES = {"P-256": ec.SECP256R1(), "P-384": ec.SECP384R1(), "P-521": ec.SECP521R1(), "secp256k1": ec.SECP256K1()}
KEYS = {name: ec.generate_private_key(curve) for name, curve in CURVES.items()}
KEYS["rsa"] = rsa.generate_private_key(65537, 2048)
SIGNERS = [("P-256", "ES256"), ("P-384", "ES384"), ("P-521", "ES512"),
           *(("rsa", f"{scheme}{bits}") for scheme in ("RS", "PS") for bits in (256, 384, 512))]
ACCEPTED, WRONG, UNUSABLE = "accepted", "signature is wrong", "no usable key"


def base64url_encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def number(value, size):
    return base64url_encode(value.to_bytes(size, "big")).decode()


def jwk(name):
    if name == "edwards":
        return {}
    public, size = KEYS[name].public_key().public_numbers(), (KEYS[name].key_size + 7) // 8
    if name == "rsa":
        return {"kty": "RSA", "n": number(public.n, size), "e": number(public.e, 3)}
    return {"kty": "EC", "crv": name, "x": number(public.x, size), "y": number(public.y, size)}


POINT, MODULUS = KEYS["P-256"].public_key().public_numbers(), KEYS["rsa"].public_key().public_numbers().n
# Its factors are large primes.
LARGEST_MODULUS = (2**4423 - 1) * (2**3217 - 1) * (2**521 - 1) * (2**31 - 1)
EDWARDS = ed25519.Ed25519PrivateKey.generate()


def edwards(y, curve="Ed25519"):
    point = y.to_bytes(57 if curve == "Ed448" else 32, "little")
    return {"kty": "OKP", "crv": curve, "x": base64url_encode(point).decode()}


ORDER_8 = 0x05fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826
BASE_POINT = 4 * pow(5, -1, 2**255 - 19) % (2**255 - 19)
# The signer, its algorithm, what the provider changes in the published key, and the outcome.
VARIANTS = {
    "padded": ("rsa", "RS256", {"n": number(MODULUS, 256) + "=="}, ACCEPTED),
    "leading-zero": ("rsa", "RS256", {"n": number(MODULUS, 257)}, ACCEPTED),
    "2040-bits": ("rsa", "RS256", {"n": number(2**2040 - 1, 256)}, UNUSABLE),
    "8192-bits": ("rsa", "RS256", {"n": number(LARGEST_MODULUS, 1024)}, WRONG),
    "8193-bits": ("rsa", "RS256", {"n": number(2**8192 + 1, 1025)}, UNUSABLE),
    "no-exponent": ("rsa", "RS256", {"e": ""}, UNUSABLE),
    "not-base64": ("rsa", "RS256", {"e": "AQ AB"}, UNUSABLE),
    "for-encryption": ("rsa", "RS256", {"use": "enc"}, UNUSABLE),
    "may-verify": ("rsa", "RS256", {"key_ops": ["sign", "verify"]}, ACCEPTED),
    "may-only-encrypt": ("rsa", "RS256", {"key_ops": ["encrypt"]}, UNUSABLE),
    "list-of-uses": ("rsa", "RS256", {"use": ["enc"]}, UNUSABLE),
    "exponent-1": ("rsa", "RS256", {"e": number(1, 1)}, UNUSABLE),
    "exponent-3": ("rsa", "RS256", {"e": number(3, 1)}, WRONG),
    "even-exponent": ("rsa", "RS256", {"e": number(65536, 3)}, UNUSABLE),
    "prime-modulus": ("rsa", "RS256", {"n": number(2**2203 - 1, 276)}, UNUSABLE),
    "small-factor": ("rsa", "RS256", {"n": number(3 * MODULUS, 257)}, UNUSABLE),
    "private-part": ("P-256", "ES256", {"d": number(KEYS["P-256"].private_numbers().private_value, 32)}, UNUSABLE),
    "large-order": ("edwards", "EdDSA", edwards(BASE_POINT), WRONG),
    "for-key-agreement": ("edwards", "EdDSA", edwards(BASE_POINT) | {"alg": "ECDH-ES"}, UNUSABLE),
    "order-1": ("edwards", "EdDSA", edwards(1), UNUSABLE),
    "order-2": ("edwards", "EdDSA", edwards(2**448 - 2**224 - 2, "Ed448"), UNUSABLE),
    "order-4": ("edwards", "EdDSA", edwards(2**255), UNUSABLE),
    "order-8": ("edwards", "EdDSA", edwards(ORDER_8), UNUSABLE),
    "for-pss": ("rsa", "RS256", {"alg": "PS256"}, UNUSABLE),
    "off-the-curve": ("P-256", "ES256", {"y": number(POINT.y ^ 1, 32)}, UNUSABLE),
    "origin": ("P-256", "ES256", {"x": number(0, 32), "y": number(0, 32)}, UNUSABLE),
    "long-coordinate": ("P-256", "ES256", {"x": number(POINT.x, 33)}, UNUSABLE),
    "short-coordinates": ("P-384", "ES384", jwk("P-256") | {"crv": "P-384"}, UNUSABLE),
    "unknown-curve": ("secp256k1", "ES256", {"alg": "ES256"}, UNUSABLE),
    "hash-of-another-curve": ("P-256", "ES384", {}, UNUSABLE),
    "labelled-as-another-curve": ("P-256", "ES384", {"alg": "ES384"}, UNUSABLE),
    "rsa-labelled-as-ecdsa": ("P-256", "ES256", jwk("rsa") | {"alg": "ES256"}, UNUSABLE),
    "ecdsa-labelled-as-rsa": ("rsa", "RS256", jwk("P-256") | {"alg": "RS256"}, UNUSABLE),
}


class Provider(IdentityProvider):
    def key_set(self):
        return {"keys": [*(jwk(name) | {"kid": name} for name in KEYS),
                         *(jwk(key) | changes | {"kid": name} for name, (key, _, changes, _) in VARIANTS.items())]}

    def signed(self, key, algorithm, **options):
        message, signature = self.token(key=key, algorithm=algorithm, **options).encode().rsplit(b".", 1)
        return message, base64.urlsafe_b64decode(signature + b"==")


@pytest.fixture(scope="module")
def provider():
    with Provider() as running:
        running.keys = KEYS | {"edwards": EDWARDS}
        yield running


@pytest.fixture(scope="module")
def broker(make_shared_cluster, provider):
    return make_shared_cluster(1, {**provider.settings, "security.authentication": "optional"})[1]


@pytest.fixture(scope="module")
def outcome(broker):
    def log_in(message, signature):
        token = (message + b"." + base64url_encode(signature)).decode()
        with rpc.open_channel(broker.grpc, None) as channel:
            try:
                assert rpc.call(channel, "WhoAmI", {}, {"authorization": f"Bearer {token}"}, 20).user.endswith("ann")
            except Refused as error:
                return str(error)
        return ACCEPTED

    return log_in


@pytest.mark.parametrize(("key", "algorithm"), SIGNERS)
def test_only_the_exact_signature_passes(provider, outcome, key, algorithm):
    message, signature = provider.signed(key, algorithm)
    assert outcome(message, signature) == ACCEPTED
    for wrong in (provider.signed(key, algorithm, sub="bob")[1], signature[:-1], bytes(len(signature)),
                  b"\xff" * len(signature), b"\0" + signature, signature + b"\0"):
        assert WRONG in outcome(message, wrong)


@pytest.mark.parametrize("variant", VARIANTS)
def test_a_published_key_must_be_sound_and_fit_the_algorithm(provider, outcome, variant):
    key, algorithm, _, expected = VARIANTS[variant]
    assert expected in outcome(*provider.signed(key, algorithm, header={"kid": variant}))


@pytest.mark.parametrize(("algorithm", "scheme", "expected"), [
    ("PS256", padding.PSS(padding.MGF1(hashes.SHA256()), 32), ACCEPTED),
    ("PS256", padding.PSS(padding.MGF1(hashes.SHA256()), 0), WRONG),
    ("PS256", padding.PSS(padding.MGF1(hashes.SHA256()), 33), WRONG),
    ("PS256", padding.PSS(padding.MGF1(hashes.SHA384()), 32), WRONG),
    ("RS256", padding.PSS(padding.MGF1(hashes.SHA256()), 32), WRONG),
    ("PS256", padding.PKCS1v15(), WRONG), ("RS384", padding.PKCS1v15(), WRONG)])
def test_the_algorithm_fixes_the_padding_and_the_hash(provider, outcome, algorithm, scheme, expected):
    message, _ = provider.signed("rsa", algorithm)
    assert expected in outcome(message, KEYS["rsa"].sign(message, scheme, hashes.SHA256()))


def test_an_ecdsa_signature_in_der_is_refused(provider, outcome):
    message, _ = provider.signed("P-256", "ES256")
    assert WRONG in outcome(message, KEYS["P-256"].sign(message, ec.ECDSA(hashes.SHA256())))


def test_the_log_names_a_skipped_key(broker):
    broker.await_log("usable_keys")
    for name, reason in (("may-only-encrypt", "key_ops"), ("exponent-1", "weak")):
        (line,) = (line for line in broker.log().splitlines() if name in line and "skipped" in line)
        assert reason in line
