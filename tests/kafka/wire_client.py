"""A Kafka client that sends any request of server/kafka_protocol/messages. Messages are dictionaries."""
import struct
import sys

from raw_protocol import connect, receive
from varve_harness import SOURCE

sys.path.insert(0, str(SOURCE / "server/kafka_protocol/messages"))
import generate  # noqa: E402

APIS = {api.name: api for path in (SOURCE / "server/kafka_protocol/messages").glob("*.txt")
        for api in generate.parse(path)}
NUMBERS = {"bool": "?", "int8": "b", "int16": "h", "int32": "i", "int64": "q", "float64": "d"}


class Codec:
    """One version of one message. It writes no tagged fields, and reads those that were sent."""

    def __init__(self, message, version, flexible):
        self.message, self.version, self.flexible = message, version, flexible
        self.data = memoryview(b"")

    def has(self, versions):
        return versions is not None and versions.first <= self.version <= versions.last

    def present(self, fields):
        return [field for field in fields if field.tag is None and self.has(field.versions)]

    def write_length(self, length, form):
        if not self.flexible:
            return struct.pack(form, length)
        value, out = length + 1, b""
        while value >= 128:
            out, value = out + bytes([value & 127 | 128]), value >> 7
        return out + bytes([value])

    def write_struct(self, fields, values):
        unknown = set(values) - {field.name for field in fields}
        assert not unknown, f"{self.message.name} has no field {unknown}"
        out = b""
        for field in self.present(fields):
            value = values.get(field.name)
            if value is None and self.has(field.nullable):
                is_struct = field.type in self.message.structs and not field.is_array
                out += b"\xff" if is_struct else self.write_length(
                    -1, ">h" if field.type == "string" and not field.is_array else ">i")
            elif field.is_array:
                out += self.write_length(len(value or []), ">i")
                out += b"".join(self.write_value(field, item) for item in value or [])
            else:
                present = b"\x01" if field.nullable and field.type in self.message.structs else b""
                out += present + self.write_value(field, value)
        return out + b"\0" * self.flexible

    def write_value(self, field, value):
        if field.type in NUMBERS:
            default = int(field.default.replace("true", "1") or 0)
            return struct.pack(">" + NUMBERS[field.type], default if value is None else value)
        if field.type == "uuid":
            return value or bytes(16)
        if field.type in self.message.structs:
            return self.write_struct(self.message.structs[field.type], value)
        data = (value or "").encode() if field.type == "string" else value or b""
        return self.write_length(len(data), ">h" if field.type == "string" else ">i") + data

    def take(self, count):
        taken, self.data = bytes(self.data[:count]), self.data[count:]
        return taken

    def read_number(self, form):
        return struct.unpack(form, self.take(struct.calcsize(form)))[0]

    def read_varint(self):
        byte = self.take(1)[0]
        return byte if byte < 128 else byte - 128 + (self.read_varint() << 7)

    def read_length(self, form):
        return self.read_varint() - 1 if self.flexible else self.read_number(form)

    def read_struct(self, fields):
        values = {}
        for field in self.present(fields):
            values[field.name] = self.read_field(field)
        for _ in range(self.read_varint() if self.flexible else 0):
            tag, size = self.read_varint(), self.read_varint()
            if known := [field for field in fields if field.tag == tag and self.has(field.versions)]:
                values[known[0].name] = self.read_field(known[0])
            else:
                values[f"tag {tag}"] = self.take(size)
        return values

    def read_field(self, field):
        if not field.is_array:
            return self.read_value(field)
        count = self.read_length(">i")
        return None if count < 0 else [self.read_value(field) for _ in range(count)]

    def read_value(self, field):
        if field.type in NUMBERS:
            return self.read_number(">" + NUMBERS[field.type])
        if field.type == "uuid":
            return self.take(16)
        if field.type in self.message.structs:
            is_null = field.nullable and not field.is_array and self.read_number(">b") < 0
            return None if is_null else self.read_struct(self.message.structs[field.type])
        length = self.read_length(">h" if field.type == "string" else ">i")
        if length < 0:
            return None
        return self.take(length).decode() if field.type == "string" else self.take(length)


class WireClient:
    """One connection. `tls` is an ssl.SSLContext."""

    def __init__(self, address, tls=None, client_id=""):
        self.client_id = client_id.encode()
        self.socket = connect(address)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address.rsplit(":", 1)[0])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send(self, name, version, /, **fields):
        api = APIS[name]
        codec = Codec(api.messages[0], version, version >= api.first_flexible)
        frame = struct.pack(">hhih", api.key, version, 1, len(self.client_id) or -1) + self.client_id
        frame += codec.write_struct([], {})
        frame += codec.write_struct(codec.message.fields, fields)
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def response(self, name, version):
        api = APIS[name]
        codec = Codec(api.messages[1], version, version >= api.first_flexible)
        codec.data = memoryview(receive(self.socket, struct.unpack(">i", receive(self.socket, 4))[0]))[4:]
        if name != "ApiVersions":
            codec.read_struct([])
        return codec.read_struct(codec.message.fields)

    def ask(self, name, version, /, **fields):
        self.send(name, version, **fields)
        return self.response(name, version)

    def try_login(self, user, password):
        """Uses SASL PLAIN, and returns the response to SaslAuthenticate."""
        assert self.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == 0
        return self.ask("SaslAuthenticate", 2, auth_bytes=f"\0{user}\0{password}".encode())

    def await_close(self):
        """Fails if the broker sends anything first."""
        try:
            assert self.socket.recv(1) == b""
        except ConnectionError:
            pass


def error_codes(value):
    """Returns every error code in a response except 0."""
    if isinstance(value, list):
        return set().union(*map(error_codes, value))
    if not isinstance(value, dict):
        return set()
    # CreateTopics succeeds, with topic_config_error_code, for a user who may not read the topic's settings.
    own = {code for name, code in value.items()
           if name.endswith("error_code") and name != "topic_config_error_code" and code}
    return own | error_codes(list(value.values()))
