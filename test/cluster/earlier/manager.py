"""What all clients of the earlier system share: calls to the manager, and checks that end the program when they fail."""

import json
import os
import urllib.error
import urllib.parse
import urllib.request

MANAGER = os.environ.get("CENTRAL_MANAGER_URL", "http://app:8000")
CLUSTER = "/api/v1/cluster"
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(method, url, body=None, token=None, form=None):
    """Returns the status and the JSON of the answer. A URL without a host is the manager's."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    data = None
    if form is not None:
        data = urllib.parse.urlencode(form).encode()
    elif body is not None:
        data = json.dumps(body).encode()
        headers["Content-Type"] = "application/json"
    request = urllib.request.Request(MANAGER + url if url[0] == "/" else url, data, headers, method=method)
    try:
        with opener.open(request, timeout=60) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as refusal:
        return refusal.code, json.load(refusal)


def check(holds, what):
    if not holds:
        raise SystemExit(f"failed: {what}")


def ok(method, url, body=None, token=None, form=None):
    """Unlike in the original clients, a refused call is a failure."""
    status, answer = call(method, url, body, token, form)
    check(status == 200, f"{method} {url} gave {status}: {answer}")
    return answer


class Session:
    """A client that has logged in with ADMIN_PASSWORD."""

    def __init__(self, field="email", name="admin@trading.system", by_form=False):
        fields = {field: name, "password": os.environ["ADMIN_PASSWORD"]}
        if by_form:
            answer = ok("POST", "/api/v1/auth/token", form=fields)
        else:
            answer = ok("POST", "/api/v1/auth/login", fields)
        check(answer["token_type"] == "bearer", "the token's type")
        self.token = answer["access_token"]

    def get(self, path):
        return ok("GET", CLUSTER + path, token=self.token)

    def post(self, path, body):
        return ok("POST", CLUSTER + path, body, self.token)
