"""A small OpenID Connect provider on loopback. It needs PyJWT and cryptography."""
import base64
import http.server
import json
import ssl
import threading
import time
import urllib.parse
from typing import Any, Self

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa

from .certificates import Pair
from .ports import HOST

CLIENT_SECRET = "a secret: 100% +&="


def _number(value: int, size: int) -> str:
    return base64.urlsafe_b64encode(value.to_bytes(size, "big")).decode().rstrip("=")


def _public_jwk(name: str, key: Any) -> dict[str, str]:
    if isinstance(key, ed25519.Ed25519PrivateKey | ed448.Ed448PrivateKey):
        raw = key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
        return {"kid": name, "kty": "OKP", "crv": "Ed25519" if len(raw) == 32 else "Ed448",
                "x": _number(int.from_bytes(raw, "big"), len(raw))}
    public = key.public_key().public_numbers()
    if isinstance(key, rsa.RSAPrivateKey):
        return {"kid": name, "kty": "RSA", "n": _number(public.n, key.key_size // 8), "e": _number(public.e, 3)}
    return {"kid": name, "kty": "EC", "crv": "P-256", "x": _number(public.x, 32), "y": _number(public.y, 32)}


class IdentityProvider:
    """It publishes `keys`, and answers 503 while it is `down`. With `pair`, it serves https.

    Any client id gets a token for CLIENT_SECRET, with its scopes as groups. The client "post" must send the secret
    in the body, and the others in the header. A refusal repeats the secret."""

    def __init__(self, pair: Pair | None = None) -> None:
        self.keys: dict[str, Any] = {}
        self.add_key("first")
        self.down = False
        self.bearer = ""  # If set, every request needs this token.
        self.lifetime = 3600
        self.requests: list[str] = []
        answer = self._answer

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                status, reply = answer(self.path, self.headers.get("Authorization", ""), body)
                data = json.dumps(reply).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            def do_POST(self) -> None:
                self.do_GET()

            def log_message(self, *_: Any) -> None:
                pass

        self._server = http.server.ThreadingHTTPServer((HOST, 0), Handler)
        if pair:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pair.cert, pair.key)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.issuer = f"{'https' if pair else 'http'}://{HOST}:{self._server.server_port}"
        self.settings = {"security.oidc.issuer": self.issuer, "security.oidc.audience": "varve"}

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def add_key(self, name: str, rsa_bits: int = 0) -> None:
        key = rsa.generate_private_key(65537, rsa_bits) if rsa_bits else ec.generate_private_key(ec.SECP256R1())
        self.keys = {**self.keys, name: key}

    def key_set(self) -> dict[str, object]:
        return {"keys": [_public_jwk(name, key) for name, key in self.keys.items()]}

    def token(self, sub: object = "ann", key: str = "first", algorithm: str = "ES256",
              header: dict[str, Any] | None = None, **claims: object) -> str:
        """A claim with the value None is left out."""
        claims = {"iss": self.issuer, "aud": "varve", "sub": sub, "exp": time.time() + self.lifetime, **claims}
        secret = {"none": None, "HS256": "shared"}.get(algorithm, self.keys[key])
        return str(jwt.encode({name: value for name, value in claims.items() if value is not None}, secret, algorithm,
                              {"kid": key, **(header or {})}))

    def _answer(self, path: str, authorization: str, body: str) -> tuple[int, object]:
        self.requests.append(path)
        path = path.partition("?")[0]
        if self.down:
            return 503, {}
        if self.bearer and authorization != f"Bearer {self.bearer}":
            return 403, {}
        if path == "/.well-known/openid-configuration":
            return 200, {"issuer": self.issuer, "jwks_uri": f"{self.issuer}/keys",
                         "token_endpoint": f"{self.issuer}/token"}
        if path == "/keys":
            return 200, self.key_set()
        form = dict(urllib.parse.parse_qsl(body))
        if path != "/token" or form.get("grant_type") != "client_credentials":
            return 404, {}
        client, secret = form.get("client_id"), form.get("client_secret")
        if authorization:
            client, secret = map(urllib.parse.unquote_plus, base64.b64decode(authorization[6:]).decode().split(":"))
        if secret != CLIENT_SECRET or (client == "post") == bool(authorization):
            return 401, {"error": "invalid_client", "error_description": f"{secret} in {authorization or body}"}
        token = self.token(client, groups=form.get("scope", "").split(), aud=form.get("audience", "varve"))
        return 200, {"access_token": token, "token_type": "Bearer", "expires_in": self.lifetime}
