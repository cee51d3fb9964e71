<?php // hello.php: php hello.php
echo file_get_contents('http://localhost:8080/v1/channels/hello/messages', context: stream_context_create(['http' => [
    'method' => 'POST',
    'header' => ['Authorization: Bearer DEVELOPMENT_KEY', 'Content-Type: application/json'],
    'content' => json_encode(['data' => ['text' => 'Hello from PHP']]),
]]));
