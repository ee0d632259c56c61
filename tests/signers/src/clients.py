"""Checks the fake KMS servers with boto3 and google-cloud-kms."""

import os
import sys

import boto3
import requests
from botocore.config import Config
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.serialization import load_der_public_key, load_pem_public_key
from google.api_core import exceptions
from google.auth.exceptions import RefreshError
from google.auth.transport.requests import Request
from google.cloud import kms_v1
from google.oauth2 import credentials, service_account


def raised(kind, call):
    try:
        call()
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}")


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    return crc ^ 0xFFFFFFFF


def check_aws(arn, alias):
    endpoint = os.environ["AWS_ENDPOINT_URL_KMS"]
    message = b"m" * 4096

    def connect(session=boto3, region=os.environ["AWS_REGION"], **keys):
        config = Config(retries={"total_max_attempts": 1})
        return session.client("kms", region, endpoint_url=endpoint, config=config, **keys)

    def sign(client, **changes):
        request = {"KeyId": alias, "Message": message, "MessageType": "RAW", "SigningAlgorithm": "ED25519_SHA_512"}
        return client.sign(**request | changes)

    def code(client, **changes):
        return raised(ClientError, lambda: sign(client, **changes)).response["Error"]["Code"]

    kms = connect()
    key, signed = kms.get_public_key(KeyId=alias), sign(kms)
    assert key["KeyId"] == signed["KeyId"] == arn
    assert key["KeySpec"] in kms.meta.service_model.shape_for("KeySpec").enum
    load_der_public_key(key["PublicKey"]).verify(signed["Signature"], message)

    assert code(kms, Message=message + b"m") == "ValidationException"
    assert code(kms, MessageType="DIGEST") == "ValidationException"
    assert code(kms, SigningAlgorithm="ECDSA_SHA_256") == "InvalidKeyUsageException"
    raised(kms.exceptions.NotFoundException, lambda: sign(kms, KeyId="alias/other"))
    assert code(connect(region="us-east-1")) == "InvalidSignatureException"
    access_key = os.environ.pop("AWS_ACCESS_KEY_ID")
    assert code(connect(aws_access_key_id=access_key, aws_secret_access_key="wrong")) == "InvalidSignatureException"

    os.environ["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"{endpoint}/credentials"
    assert sign(connect(boto3.Session()))["Signature"] == signed["Signature"]
    requests.post(f"{endpoint}/fake/throttle")
    assert code(kms) == "ThrottlingException"


def check_gcp(endpoint, name):
    account = service_account.Credentials.from_service_account_file(
        os.environ["GOOGLE_APPLICATION_CREDENTIALS"], scopes=["https://www.googleapis.com/auth/cloudkms"]
    )
    raised(RefreshError, lambda: account.with_scopes(["other"]).refresh(Request()))
    account.refresh(Request())
    # The client gets only the token. With the account, it would look up an access boundary at Google.
    kms = kms_v1.KeyManagementServiceClient(
        credentials=credentials.Credentials(account.token), transport="rest", client_options={"api_endpoint": endpoint}
    )

    def sign(**fields):
        return kms.asymmetric_sign(request={"name": name} | fields, retry=None)

    key, signed = kms.get_public_key(name=name), sign(data=b"123456789", data_crc32c=0xE3069283)
    assert key.algorithm == kms_v1.CryptoKeyVersion.CryptoKeyVersionAlgorithm.EC_SIGN_ED25519
    assert key.name == signed.name == name and key.pem_crc32c == crc32c(key.pem.encode())
    assert signed.verified_data_crc32c and signed.signature_crc32c == crc32c(signed.signature)
    load_pem_public_key(key.pem.encode()).verify(signed.signature, b"123456789")

    assert not sign(data=bytes(65536)).verified_data_crc32c
    raised(exceptions.BadRequest, lambda: sign(data=bytes(65537)))
    raised(exceptions.BadRequest, lambda: sign(data=b"m", data_crc32c=1))
    raised(exceptions.BadRequest, lambda: sign(digest={"sha256": bytes(32)}))
    raised(exceptions.NotFound, lambda: sign(name=name + "0", data=b"m"))
    requests.post(f"{endpoint}/fake/throttle")
    raised(exceptions.TooManyRequests, lambda: sign(data=b"m"))


check_aws(*sys.argv[1:3])
check_gcp(*sys.argv[3:5])
