# SPDX-License-Identifier: Apache-2.0
"""A client for the TLS ports of workers and stores, and the means to imitate such a server."""
import base64
import hashlib
import http.client
import socket
import ssl
import subprocess

P256_KEY = bytes.fromhex("3059301306072a8648ce3d0201")  # how such a public key begins in a certificate
CLIENT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CLIENT.check_hostname, CLIENT.verify_mode = False, ssl.CERT_NONE
CLIENT.set_ecdh_curve("prime256v1")


def pin_of(certificate):
    start = certificate.index(P256_KEY)
    return "sha256//" + base64.b64encode(hashlib.sha256(certificate[start : start + 2 + P256_KEY[1]]).digest()).decode()


def connect(address, pin=None):
    """Returns a TLS socket. Without a pin, any server is accepted."""
    host, _, port = address.rpartition(":")
    connection = CLIENT.wrap_socket(socket.create_connection((host, int(port)), 120))
    assert pin in (None, pin_of(connection.getpeercert(True)))
    return connection


def get(record, path):
    """Sends a request to the worker that a record of logkeys describes, and returns the response."""
    with connect(record["log"], record.get("pin")) as connection:
        connection.sendall(
            ("GET %s HTTP/1.1\r\nHost: worker\r\nAuthorization: Bearer %s\r\n\r\n" % (path, record["token"])).encode()
        )
        response = http.client.HTTPResponse(connection)
        response.begin()
        return response


def status(record, path):
    with get(record, path) as response:
        return response.status


def create_server_context(folder):
    """Returns a context with a new key, and its pin."""
    subprocess.run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=zkq -keyout tls.key -out tls.crt".split(),
        cwd=folder,
        capture_output=True,
        check=True,
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder + "/tls.crt", folder + "/tls.key")
    with open(folder + "/tls.crt", encoding="ascii") as file:
        return context, pin_of(ssl.PEM_cert_to_DER_cert(file.read()))
