"""Opens a channel. VARVE_TLS_CA names a CA file and turns on TLS; VARVE_USER and VARVE_PASSWORD log in."""
import base64, os, pathlib, sys, grpc  # noqa: E401

OPTIONS = [("grpc.keepalive_time_ms", 20_000), ("grpc.keepalive_timeout_ms", 20_000),  # The broker's host can vanish.
           ("grpc.http2.ping_timeout_ms", 20_000), ("grpc.http2.max_pings_without_data", 0),
           ("grpc.max_receive_message_length", 64 << 20)]  # A message can exceed gRPC's default of 4 MiB.

def channel(address: str) -> grpc.Channel:
    ca, user = os.getenv("VARVE_TLS_CA"), os.getenv("VARVE_USER")
    if not ca:
        if user:
            sys.exit("a login requires TLS: set VARVE_TLS_CA")
        return grpc.insecure_channel(address, OPTIONS)
    credentials = grpc.ssl_channel_credentials(pathlib.Path(ca).read_bytes())
    if user:
        basic = "Basic " + base64.b64encode(f"{user}:{os.environ['VARVE_PASSWORD']}".encode()).decode()
        login = grpc.metadata_call_credentials(lambda _, give: give([("authorization", basic)], None))
        credentials = grpc.composite_channel_credentials(credentials, login)
    return grpc.secure_channel(address, credentials, OPTIONS)
