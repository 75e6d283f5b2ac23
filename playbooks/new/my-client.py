"""Client for my-system. Replace the requests with calls to your system's own library."""
import http.client
import json
import sys

import ordeal_client


class Client(ordeal_client.Client):
    # After one of these exceptions, the operation may have taken effect.
    errors = OSError, http.client.HTTPException

    def __init__(self, node):
        self.http = http.client.HTTPConnection(node["address"], int(sys.argv[1]), timeout=1)
        self.http.connect()

    def close(self):
        self.http.close()

    def call(self, method, op, body=None):
        self.http.request(method, f"/{op['key']}", body)
        response = self.http.getresponse()
        # If your library chooses the server, name the one that has answered, or say `ordeal_client.UNKNOWN`.
        self.answered_by = self.http.host
        answer = json.loads(response.read())
        if response.status not in (200, 404):
            raise ordeal_client.Info(response.status)
        return answer

    def read(self, op):
        return self.call("GET", op)["value"]

    def write(self, op):
        self.call("PUT", op, json.dumps(op["value"]))


ordeal_client.serve(Client)
