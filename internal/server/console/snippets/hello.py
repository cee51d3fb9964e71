# hello.py: python3 hello.py
import json
import urllib.request

request = urllib.request.Request(
    "http://localhost:8080/v1/channels/hello/messages",
    data=json.dumps({"data": {"text": "Hello from Python"}}).encode(),
    headers={"Authorization": "Bearer DEVELOPMENT_KEY"},
)
print(urllib.request.urlopen(request).read().decode())
