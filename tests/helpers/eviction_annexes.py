"""Signs the annex with which 1.9.0 and earlier evicted devices. Today's daemon only reads it."""

import orjson

from smeg.documents.keys import base64, sign
from smeg.model.devices.evictions import _bytes_to_sign


def signed_body(mesh, admin, signing_key, devices):
    keys = sorted(devices)
    fields = {"admin": base64(admin.document.raw), "devices": [base64(key) for key in keys]}
    signature = sign(signing_key, _bytes_to_sign(mesh, keys))
    return orjson.dumps({**fields, "signature": base64(signature)})
