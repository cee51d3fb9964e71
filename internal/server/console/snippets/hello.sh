curl http://localhost:8080/v1/channels/hello/messages \
  -H 'Authorization: Bearer DEVELOPMENT_KEY' \
  -d '{"data": {"text": "Hello from curl"}}'
