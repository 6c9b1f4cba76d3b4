"""Signed requests for the bucket `test`, with the key that setup.sh imports."""
import hmac
import time
from hashlib import sha256
from http.client import HTTPConnection


def send(connection: HTTPConnection, method: str, key: str, body: bytes = b"") -> None:
    now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), sha256(body).hexdigest()
    headers = {"host": "s3", "x-amz-content-sha256": digest, "x-amz-date": now}
    path, names, scope = f"/test/{key}", ";".join(headers), f"{now[:8]}/garage/s3/aws4_request"
    request = "\n".join([method, path, "", *map(":".join, headers.items()), "", names, digest])
    signature = b"AWS4" + b"0" * 64
    for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{sha256(request.encode()).hexdigest()}"]:
        signature = hmac.digest(signature, part.encode(), "sha256")
    headers["authorization"] = f"AWS4-HMAC-SHA256 Credential=GK{0:024}/{scope},SignedHeaders={names},Signature={signature.hex()}"
    connection.request(method, path, body, headers)


def ask(connection: HTTPConnection, method: str, key: str, body: bytes = b"") -> bytes | None:
    """Returns the body of the answer, or None if the object does not exist."""
    send(connection, method, key, body)
    response = connection.getresponse()
    content = response.read()
    if response.status == 404 and b"NoSuchKey" in content:
        return None
    if response.status != 200:
        raise ConnectionError(content)
    return content
